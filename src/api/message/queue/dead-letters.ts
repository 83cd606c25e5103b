/** Works through dead letters: sends them back, deletes or moves them, as far as they fit a filter. */

import {
  badArgument,
  checkChoice,
  checkFlag,
  checkFunction,
  checkIntegerOrInfinity,
  invalidArgument,
} from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { inSteps, type Step } from '../../../call/steps.ts'
import type { CallOptions, DeathReason, InspectedMessage } from '../../../contract/contract.ts'
import { type Checked, callOf, refuseUndefined } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { isPromise } from '../../data/waiting.ts'
import { decodeFailure, type FailureRecord } from '../failure-record.ts'
import { checkHeaders } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'
import { type QueueRate, rateOf } from '../queue.ts'
import type { InspectedQueueMessage } from './inspected-message.ts'

/** Options that select dead letters: those that match all given options. An undefined option is refused. */
export interface DeadLetterFilter {
  /** Only dead letters that died for this reason. */
  readonly reason?: DeathReason
  /** The whole key. */
  readonly key?: string
  /** A part of the last error, which may be in its name, message, code or causes. Upper and lower case are the same. */
  readonly error?: string
  /** Headers that the message must have. */
  readonly headers?: Readonly<Record<string, string>>
  /** The earliest time at which the message became a dead letter, in milliseconds since 1970. */
  readonly diedAfter?: WallMillis
  /** The time before which the message became a dead letter, in milliseconds since 1970. */
  readonly diedBefore?: WallMillis
  /** A function that returns true for the dead letters to select. It must be synchronous. */
  readonly filter?: (message: InspectedQueueMessage) => boolean
}

/** How far a call has got with the dead letters of a queue. */
export interface DeadLetterProgress {
  /** The number of dead letters when the call began. */
  readonly total: number
  /** How many of them the call has looked at. */
  readonly examined: number
  /** How many of the examined dead letters fit the filter. */
  readonly matched: number
  /** How many dead letters were sent back, moved or deleted. */
  readonly changed: number
  /** The id of the last dead letter that the call has looked at, for the option `after`. */
  readonly last: string | undefined
}

/** Options of calls that work through dead letters. */
export interface DeadLetterOptions extends CallOptions<Duration>, DeadLetterFilter {
  /** The id of a dead letter: the call begins behind it. Default: with the oldest. */
  readonly after?: string
  /** The most dead letters that the call changes. Default: all. */
  readonly limit?: number
  /** Whether the call only counts: it then changes nothing, and resolves with the number of dead letters that fit. */
  readonly dryRun?: boolean
  /** Called after each step of at most 1,000 dead letters, and at the end. */
  readonly onProgress?: (progress: DeadLetterProgress) => void
  /**
   * Stops the call after its present step when it aborts. The call then rejects with the signal's reason. Each dead
   * letter is then either done or unchanged, and `onProgress` has told how many are done. Call again to continue.
   */
  readonly signal?: AbortSignal
}

export const DEAD_LETTER_OPTIONS: readonly string[] = [
  'reason',
  'key',
  'error',
  'headers',
  'diedAfter',
  'diedBefore',
  'filter',
  'after',
  'limit',
  'dryRun',
  'onProgress',
]
/** The options of `purge` and `redrive` that decide which messages change, and where they go. */
const DEFINED = [...DEAD_LETTER_OPTIONS.filter((name) => name !== 'onProgress'), 'ids', 'to']
export const REASONS: readonly DeathReason[] = ['attempts', 'rejected', 'expired', 'overflow', 'validation']
/** The limits of one step, so that it takes little time and memory. */
const MOST_CHANGED = 500
const MOST_BYTES = 4 * 1024 * 1024
const MOST_EXAMINED = 1000

interface Sweep extends Checked<DeadLetterOptions> {
  readonly rate?: QueueRate | undefined
}

export interface SweepPorts {
  readonly parts: MessageParts
  readonly queue: string
  readonly inspected: (message: InspectedMessage) => InspectedQueueMessage
  /** Changes dead letters, and returns how many of them were still dead letters. */
  readonly change: (letters: readonly InspectedMessage[], options: CallOptions) => Promise<number>
}

export function checkDeadLetterOptions(call: string, options: DeadLetterOptions): void {
  refuseUndefined(call, options, DEFINED)
  const { reason, key, error, headers, diedAfter, diedBefore, filter, after, limit, dryRun, onProgress } = options
  if (reason !== undefined) checkChoice('reason', reason, REASONS)
  if (key !== undefined && typeof key !== 'string') throw badArgument('key', 'a string', key)
  if (error !== undefined && (typeof error !== 'string' || error === ''))
    throw badArgument('error', 'a string of at least 1 character', error)
  if (headers !== undefined) checkHeaders(headers)
  if (diedAfter !== undefined) checkDate('diedAfter', diedAfter)
  if (diedBefore !== undefined) checkDate('diedBefore', diedBefore)
  if (filter !== undefined) checkFunction('filter', filter)
  if (after !== undefined && typeof after !== 'string') throw badArgument('after', 'the id of a dead letter', after)
  if (limit !== undefined) checkIntegerOrInfinity('limit', limit, 0)
  if (dryRun !== undefined) checkFlag('dryRun', dryRun)
  if (onProgress !== undefined) checkFunction('onProgress', onProgress)
}

/**
 * Reads the dead letters once, from the oldest on, so that a message that dies again meanwhile stays dead. Returns how
 * many were changed, or with `dryRun` how many fit.
 */
export function sweep(ports: SweepPorts, options: Sweep): Promise<number> {
  rateOf(options.rate)
  return inSteps((step) => sweepAll(ports, options, step))
}

async function sweepAll(ports: SweepPorts, options: Sweep, step: Step): Promise<number> {
  const { parts, queue } = ports
  const { limit = Number.POSITIVE_INFINITY, signal, after, dryRun = false, onProgress } = options
  const rate = options.rate && rateOf(options.rate)
  const { signal: _signal, ...call } = callOf(options)
  const total = onProgress === undefined ? 0 : (await parts.driver.queueAdmin.stats(queue, callOf(options))).dead
  const most = Math.min(rate?.limit ?? MOST_CHANGED, MOST_CHANGED)
  let [examined, matched, changed, bytes] = [0, 0, 0, 0]
  let last = after
  let chosen: InspectedMessage[] = []
  // Reports the progress. Whenever this is called, all dead letters up to `last` are done.
  const tell = (): void => onProgress?.({ total: Math.max(total, examined), examined, matched, changed, last })
  const change = async (): Promise<void> => {
    if (rate !== undefined && changed > 0 && chosen.length > 0)
      await pause(parts, (rate.per * most) / rate.limit, signal)
    // Pass no signal: aborting a change would leave its outcome unknown.
    if (chosen.length > 0) changed += await step(ports.change(chosen, call))
    chosen = []
    bytes = 0
    tell()
    signal?.throwIfAborted()
  }
  const range = { ...callOf(options), limit: Number.MAX_SAFE_INTEGER, ...(after === undefined ? {} : { after }) }
  for await (const message of limit === 0 ? [] : parts.driver.messages.peek(queue, 'dead', range)) {
    examined++
    last = message.id
    const isChosen = fits(message, options, ports)
    if (isChosen) matched++
    if (isChosen && !dryRun) {
      chosen.push(message)
      bytes += message.payload.length
    }
    if (chosen.length === most || bytes > MOST_BYTES || examined % MOST_EXAMINED === 0) await change()
    if (matched >= limit) break
  }
  if (chosen.length > 0) await change()
  tell()
  return dryRun ? matched : changed
}

function fits(message: InspectedMessage, options: DeadLetterFilter, { inspected }: SweepPorts): boolean {
  const { reason, key, error, headers = {}, diedAfter, diedBefore, filter } = options
  if ((reason ?? message.death) !== message.death || (key ?? message.key) !== message.key) return false
  if (Object.entries(headers).some(([name, text]) => message.headers[name] !== text)) return false
  if (diedAfter !== undefined && diedAtOf(message) < diedAfter) return false
  if (diedBefore !== undefined && diedAtOf(message) >= diedBefore) return false
  if (error !== undefined && !mentions(decodeFailure(message.lastError), error)) return false
  const isChosen: unknown = filter === undefined || filter(inspected(message))
  if (isPromise(isChosen)) throw isAsync('filter')
  return Boolean(isChosen)
}

/** Whether the name, message, code or causes of an error contain a text. */
export function mentions(failure: FailureRecord | undefined, text: string): boolean {
  if (failure === undefined) return text === ''
  const { name, message, code = '', causes = [], errors = [] } = failure
  return [`${name}: ${message}`, code, ...causes, ...errors].some((line) =>
    line.toLowerCase().includes(text.toLowerCase()),
  )
}

function diedAtOf({ diedAt }: InspectedMessage): WallMillis {
  if (diedAt !== undefined) return diedAt
  throw invalidArgument(
    'the engine does not tell when a message died: upgrade all nodes, or leave `diedAfter` and `diedBefore` out',
  )
}

export function isAsync(name: string): Error {
  return invalidArgument(`\`${name}\` must be a synchronous function, got one that returned a promise`)
}
