/** The binary format of the signals between the actors of different programs. */

import type { ByteReader } from '../../../base/binary/bytes.ts'
import type { LogLevel } from '../../../telemetry/log/event.ts'

/**
 * The types of signals: the first byte of each signal. Processes have the number that follows the name of their program
 * in their id.
 */
export const SIGNAL = {
  /** `[to u53, kind u8, trace blob, name text, value]`: a message, a cast, or a request to stop. */
  message: 1,
  /** `[to u53, call u32, caller u53, trace blob, name text, value]`. The caller is a process of the sender, or 0. */
  call: 2,
  /** `[call u32, value]` */
  reply: 3,
  /** `[call u32, error]` */
  failure: 4,
  /** `[call u32]`: the called process does not exist. */
  missing: 5,
  /** `[call u32, error]`: the caller does not wait any more, for this reason. */
  abandoned: 6,
  /** `[to u53, from, reason]`: an exit signal. */
  exit: 7,
  /** `[to u53, from]` */
  link: 8,
  /** `[to u53, from]` */
  unlink: 9,
  /** `[to u53, from, reason]`: the other end of a link has ended. */
  broken: 10,
  /** `[to u53, monitor u32]`: a monitor on a process of the receiver. */
  monitor: 11,
  /** `[monitor u32]` */
  demonitor: 12,
  /** `[monitor u32, reason]`: the monitored process has ended. */
  down: 13,
  /** `[call u32, value]`: a request to the program itself; see `Questions`. */
  question: 14,
  /** `[value]`: memberships of groups, or a message to a group. */
  group: 15,
  /** `[value]`: the names of all definitions that the sender offers. */
  offer: 16,
} as const

/** Reads the number with which a signal begins: that of a process, a call or a monitor. 0 if there is none. */
export function readNumber(reader: ByteReader, type: number): number {
  if (type === SIGNAL.group || type === SIGNAL.offer) return 0
  const isToProcess = type <= SIGNAL.call || (type >= SIGNAL.exit && type <= SIGNAL.monitor)
  return isToProcess ? reader.u53() : reader.u32()
}

/** The process that sends a signal: `from` stands for `[number u53, type text]`. */
export interface Sender {
  /** The number of the process; 0 if the signal comes from no process. */
  readonly number: number
  readonly type: string
}

/** Requests to programs themselves, and their answers. */
export interface Questions {
  /** Asks to start an actor. The answer is a reference to the actor. */
  readonly spawn: readonly ['spawn', definition: string, input: unknown, name: string | undefined]
  /** Asks whether the process with this number runs. */
  readonly runs: readonly ['runs', process: number]
  /** Asks for a description of all actors: see `ProgramActors`. */
  readonly actors: readonly ['actors']
  /** Asks to log this module from this level on. */
  readonly level: readonly ['level', module: string, level: LogLevel]
  /** Asks for the actors with this name or id. */
  readonly find: readonly ['find', text: string]
}
