/** Waits until no work is due for a program: see docs/decisions/0113-due-work-is-read-from-the-engine.md. */

import { type Pauses, pauseLength } from '../../base/backoff.ts'
import { messageOf, TroupeError } from '../../base/error.ts'
import { DEFAULT_DRAIN_MS, DEFAULT_TIMEOUT_MS, type Millis } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted, pause } from '../../call/pause.ts'
import { isTransient } from '../../call/retry.ts'
import type { CallOptions, InspectedMessage, NamedQueue, QueueStats, ScheduleStatus } from '../../contract/contract.ts'
import { ifSupported } from '../../contract/errors.ts'
import { FIRING_HEADER } from '../../contract/model/rules.ts'
import { within } from '../data/waiting.ts'
import type { Activity, WorkCounts } from '../message/activity.ts'
import type { MessageParts } from '../message/parts.ts'

/** The result of `workDue`. */
export interface WorkDueResult extends WorkCounts {
  /** Whether the call has ended because nothing more was due. If false, another call may find work at once. */
  readonly isDone: boolean
}

export interface DuePorts {
  readonly parts: MessageParts
  readonly activity: Activity
  /** See `Connection.catchUp`. */
  readonly catchUp: (options: CallOptions) => Promise<void> | undefined
  /** Names a workflow that has work for this program. */
  readonly dueRuns: (options: CallOptions) => Promise<string | undefined> | undefined
  readonly drain: (timeout: Millis) => Promise<void>
}

/** The pauses between two looks. They grow while no message is handled. */
const PAUSES: Pauses = { firstMs: 5, longestMs: 200 }
/** The most messages that a look reads to find those that wait behind a retry. */
const MOST_PEEKED = 1000
/** The most time that `workDue` keeps for closing. */
const CLOSE_MS: Millis = 1000

export class DueWork {
  readonly #ports: DuePorts
  readonly #parts: MessageParts
  /** The work that the last look has found. */
  #left = 'the engine has not answered'

  constructor(ports: DuePorts) {
    this.#ports = ports
    this.#parts = ports.parts
  }

  async idle({ timeout = DEFAULT_TIMEOUT_MS, signal }: CallOptions): Promise<void> {
    if (await this.#waitUntil(this.#parts.clock.now() + timeout, signal)) return
    const message = `the Troupe was not idle within the \`timeout\` of ${timeout} ms, because ${this.#left}: allow more time`
    throw new TroupeError('TIMEOUT', message)
  }

  /** Does the work of `workDue`. A handler that is cut off has worked in vain, so no work begins near the end. */
  async run(timeout: Millis, opened: Promise<void>, begin: () => unknown): Promise<WorkDueResult> {
    const { clock, problems } = this.#parts
    const deadline = clock.now() + timeout
    const lastStart = deadline - Math.min(timeout / 5, DEFAULT_DRAIN_MS)
    const closeMs = Math.min(timeout / 20, CLOSE_MS)
    const lastEnd = deadline - closeMs
    // The failure of an attempt must be stored before the Troupe closes.
    this.#ports.activity.limit = { early: deadline - 0.9 * timeout, end: lastEnd - closeMs }
    let isOpen = false
    let isDone = false
    try {
      await within(opened, 'the opening', { deadline: lastStart }, this.#parts)
      isOpen = true
      await within(Promise.resolve(begin()), '`begin`', { deadline: lastStart, outcome: 'unknown' }, this.#parts)
      isDone = (await this.#workUntil(lastStart)) && problems.present().ended.length === 0
    } finally {
      await this.#ports.drain(isOpen ? Math.max(0, lastEnd - clock.now()) : 0)
    }
    return { ...this.#ports.activity.counts, isDone }
  }

  /** If the engine cannot count its messages, the workers get all the time. */
  async #workUntil(deadline: Millis): Promise<boolean> {
    const { clock, ending } = this.#parts
    const isIdle = await ifSupported(undefined, () => this.#waitUntil(deadline, undefined))
    if (isIdle === undefined) await pause(this.#parts, Math.max(0, deadline - clock.now()), ending)
    return isIdle === true
  }

  /** Resolves with false if work is still due at the deadline. */
  async #waitUntil(deadline: Millis, signal: AbortSignal | undefined): Promise<boolean> {
    const over = new JoinedSignal([signal, this.#parts.ending])
    const late = new Error('the time is over')
    const timer = atDeadline(this.#parts, deadline, () => over.abort(late))
    try {
      await orAborted(this.#wait(over.signal), over.signal)
      return true
    } catch (error) {
      if (error === late) return false
      throw error
    } finally {
      timer.cancel()
      over.release()
    }
  }

  /**
   * A look reads one queue after the other, so it counts only if no message was handled meanwhile. The second look finds
   * the messages that the engine has moved during the first, such as the notice of a dead letter.
   */
  async #wait(signal: AbortSignal): Promise<void> {
    const { activity } = this.#ports
    for (let [emptyLooks, stillLooks] = [0, 0]; emptyLooks < 2;) {
      signal.throwIfAborted()
      const { handled } = activity
      const found = this.#busy() ?? (await this.#look({ signal }, stillLooks > 0).catch(asOutage)) ?? this.#busy()
      stillLooks = handled === activity.handled ? stillLooks + 1 : 0
      emptyLooks = found === undefined && stillLooks > 0 ? emptyLooks + 1 : 0
      this.#left = found ?? 'messages kept coming'
      if (emptyLooks === 0) await this.#rest(pauseLength(PAUSES, stillLooks), signal)
    }
  }

  /** Under the fake timers of a test, a pause might never end. */
  #rest(length: Millis, signal: AbortSignal): Promise<void> {
    const { scheduler } = this.#parts
    if (scheduler.isFaked !== true) return pause(this.#parts, length, signal)
    return new Promise((resolve) => scheduler.defer(resolve))
  }

  #busy(): string | undefined {
    if (this.#ports.activity.starting > 0) return 'a worker of dead letters has not begun'
    for (const { isBusy, queue } of this.#parts.workers)
      if (isBusy === true) return `a handler of ${queue ? `queue '${queue.name}'` : 'an entity or a run'} is running`
    return undefined
  }

  /** Describes some work that is due. Reads the sources of messages before the queues that get them. */
  async #look(options: CallOptions, isStalled: boolean): Promise<string | undefined> {
    const queues = new Map<string, NamedQueue>()
    for (const { queue } of this.#parts.workers) if (queue !== undefined) queues.set(queue.name, queue)
    const { driver } = this.#parts
    const all = (await ifSupported(undefined, () => driver.schedules.schedules(options))) ?? []
    const schedules = all.filter(({ queue }) => queues.has(queue))
    const schedule = await this.#dueSchedule(schedules, options)
    if (schedule !== undefined) return schedule
    await this.#ports.catchUp(options)
    const runs = await this.#ports.dueRuns(options)
    if (runs !== undefined) return runs
    const lookAt = async (queue: NamedQueue): Promise<string | undefined> => {
      const stats = await driver.queueAdmin.stats(queue.name, options)
      const waiting = this.#dueMessages(stats)
      if (waiting === 0) return undefined
      if (isStalled && waiting === (await this.#behindRetries(queue, stats, schedules, options))) return undefined
      return `queue '${queue.name}' has messages that are due`
    }
    return (await Promise.all([...queues.values()].map(lookAt))).find((found) => found !== undefined)
  }

  async #dueSchedule(schedules: readonly ScheduleStatus[], options: CallOptions): Promise<string | undefined> {
    const { driver, clock } = this.#parts
    let first: ScheduleStatus | undefined
    for (const schedule of schedules) if (timeOf(schedule) < timeOf(first)) first = schedule
    if (first === undefined) return undefined
    const { id, queue } = first
    const now = (await ifSupported(undefined, async () => driver.messages.time?.(queue, options))) ?? clock.wallTime()
    return timeOf(first) <= now ? `schedule '${id}' of queue '${queue}' is due` : undefined
  }

  /** A leased message may be on its way to this program. A call of `workDue` leaves out those of other programs. */
  #dueMessages({ waiting, held = 0, leased, isPaused, consumers, unknown }: QueueStats): number {
    const { suffix } = this.#ports.activity
    const isOwn = consumers.some(({ consumer, unsettled }) => unsettled > 0 && consumer.endsWith(suffix))
    const mayBeOwn = isOwn || suffix === '' || unknown?.includes('consumers') === true
    return (isPaused ? 0 : waiting - held) + (mayBeOwn ? leased : 0)
  }

  /** Counts the waiting messages that cannot be delivered before an earlier one of their key has had its next attempt. */
  async #behindRetries(
    { name, rules }: NamedQueue,
    { holds = [] }: QueueStats,
    schedules: readonly ScheduleStatus[],
    options: CallOptions,
  ): Promise<number> {
    if (rules?.order === 'none') return 0
    const peek = async (state: 'waiting' | 'delayed', limit: number): Promise<readonly InspectedMessage[]> =>
      (await ifSupported(undefined, () =>
        Array.fromAsync(this.#parts.driver.messages.peek(name, state, { ...options, limit })),
      )) ?? []
    const [first] = await peek('waiting', 1)
    if (first === undefined || first.key === '') return 0
    const holdsKey = ({ key, headers, attempts, lastError }: InspectedMessage): boolean =>
      (attempts > 0 || lastError !== undefined) &&
      (headers[FIRING_HEADER] === undefined ||
        schedules.some(({ queue, id, overlap }) => queue === name && id === key && overlap === 'ordered'))
    const retried = (await peek('delayed', MOST_PEEKED)).filter(holdsKey)
    const isBehind = ({ key, sentAt }: InspectedMessage): boolean =>
      key !== '' && retried.some((earlier) => earlier.key === key && earlier.sentAt <= sentAt)
    const isHeld = ({ key }: InspectedMessage): boolean => holds.some((hold) => hold.key === key)
    if (!isBehind(first) && !isHeld(first)) return 0
    return (await peek('waiting', MOST_PEEKED)).filter((each) => isBehind(each) && !isHeld(each)).length
  }
}

function timeOf(schedule: ScheduleStatus | undefined): number {
  return schedule?.nextAt ?? Number.POSITIVE_INFINITY
}

function asOutage(error: unknown): string {
  if (!isTransient(error)) throw error
  return `the engine has not answered (${messageOf(error)})`
}
