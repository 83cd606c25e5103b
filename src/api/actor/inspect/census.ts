/** Describes the actors of a program, for people and tools. The description asks no actor, and copies no message. */

import type { Millis } from '../../../base/time.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { LostMessages } from '../process/lost-messages.ts'
import { Process } from '../process/process.ts'
import type { Program } from '../process/program.ts'
import { referenceTo } from '../process/reference.ts'

/** The state of an actor: it starts, waits for messages, or handles them. */
export type ActorState = 'starting' | 'idle' | 'busy'

/** The facts about one actor, for people and tools. */
export interface ActorInfo {
  /** The id of the actor, unique in the whole cluster. */
  readonly id: string
  /** The name of the actor's definition. */
  readonly type: string
  /** The registered name of the actor in its program. */
  readonly name: string | undefined
  /** The id of the actor that started this one with a link, such as its supervisor. */
  readonly parent: string | undefined
  /** The state of the actor: whether it starts, waits or works. */
  readonly state: ActorState
  /** The number of messages in the actor's mailbox. */
  readonly waiting: number
  /** The age of the oldest message in the mailbox, in milliseconds. */
  readonly oldestMs: Millis
  /** How many messages the actor has taken from its mailbox. */
  readonly handled: number
  /** How often its supervisor has started the actor again. */
  readonly restarts: number
}

/** The actors of one program. */
export interface ProgramActors {
  /** The name of the program, with which the ids of its actors begin. */
  readonly program: string
  /** The name by which people know the program, such as `billing@n1`. Absent if it is silent, or has no name. */
  readonly name?: string
  /** Whether the program did not answer in time: its event loop may be blocked. Then nothing else is known. */
  readonly isSilent: boolean
  /** How many actors the program has. */
  readonly count: number
  /** How many messages for its actors were lost: because a mailbox was full, or because the actor had ended. */
  readonly lost: number
  /** The lost messages by their kind and reason: the 50 latest kinds, the latest first. */
  readonly losses: readonly LostMessages[]
  /** All actors, oldest first; of more than 1,000 those with the longest mailboxes, and their ancestors. */
  readonly actors: readonly ActorInfo[]
}

/** The most actors that are described, besides their ancestors. */
const MOST_ACTORS = 1000

export function censusOf(program: Program): Omit<ProgramActors, 'isSilent'> {
  const { processes, losses, name } = program
  const described = processes.size <= MOST_ACTORS ? processes : withParents(busiest(processes))
  const actors = Array.from(described, (each) => infoOf(each, program))
  const known = program.ports.program && { name: program.ports.program.name }
  return { program: name, ...known, count: processes.size, lost: losses.count, losses: losses.latest, actors }
}

export function findActors(program: Program, text: string): readonly ActorRef[] {
  const named = program.find(text)
  if (named !== undefined) return [referenceTo(named)]
  const prefix = `${program.name}/`
  const number = text.startsWith(prefix) ? Number(text.slice(prefix.length)) : Number.NaN
  for (const process of Number.isNaN(number) ? [] : program.processes) {
    if (process.number === number) return [referenceTo(process)]
  }
  return []
}

function infoOf(process: Process, program: Program): ActorInfo {
  const { id, type, name, parent, phase, mailbox, restarts } = process
  return {
    id,
    type,
    name,
    parent: parent?.id,
    state: phase === 'starting' || phase === 'idle' ? phase : 'busy',
    waiting: mailbox.count,
    oldestMs: mailbox.first === undefined ? 0 : program.ageOf(mailbox.first),
    handled: mailbox.removals,
    restarts,
  }
}

/** Selects the processes with the longest mailboxes; among equal ones, the oldest. */
function busiest(processes: Iterable<Process>): readonly Process[] {
  const found: Process[] = []
  let least = -1
  const shorten = (): void => {
    found.sort((one, other) => other.mailbox.count - one.mailbox.count)
    found.length = Math.min(found.length, MOST_ACTORS)
    least = found.at(-1)?.mailbox.count ?? -1
  }
  for (const process of processes) {
    if (process.mailbox.count > least) found.push(process)
    if (found.length === 2 * MOST_ACTORS) shorten()
  }
  shorten()
  return found
}

function withParents(processes: readonly Process[]): Iterable<Process> {
  const found = new Set<Process>()
  for (const process of processes) {
    for (let each: unknown = process; each instanceof Process && !each.hasEnded; each = each.parent) found.add(each)
  }
  return [...found].sort((one, other) => one.number - other.number)
}
