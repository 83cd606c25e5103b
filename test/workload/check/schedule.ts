/** Checks schedules by the messages that they sent: a schedule fires once for each of its times. */

import type { Millis } from '../../../src/base/time.ts'
import { EPOCH } from '../../../src/testing/simulation/world/event-queue.ts'

/** A calendar time in microseconds, as in the name of a firing. */
export type FiringTime = number

/** A delivery of the message that a firing of a schedule sent. */
export interface FiringRecord {
  readonly type: 'firing'
  readonly schedule: string
  /** The id of the message. */
  readonly id: string
  /** The time for which the schedule fired, from the message's header. */
  readonly time: FiringTime
  /** When the message was sent, by the leader's clock. */
  readonly sentAt: FiringTime
}

/** A pause of a schedule that skips missed times. */
export interface PauseRecord {
  readonly type: 'pause'
  readonly schedule: string
  /** When the schedule was certainly paused. */
  readonly from: Millis
  /** When the schedule was about to be resumed. */
  readonly until: Millis
}

/** A successful acknowledgement of a firing's message. */
export interface DoneRecord {
  readonly type: 'done'
  readonly schedule: string
  readonly time: FiringTime
  /** When the acknowledgement began: until then the message was not done. */
  readonly from: Millis
}

export type ScheduleEvent = FiringRecord | PauseRecord | DoneRecord

/** How recent a time may be for which a schedule still fires after it was resumed. */
const PUNCTUAL_MS: Millis = 1000
/** The largest difference between the leader's time and the programs' time. */
const TOLERANCE_MS: Millis = 100

export interface SchedulePromise {
  readonly schedule: string
  /** The interval between two times; Infinity for a single time. */
  readonly everyMs: number
  /** Whether the times are multiples of the interval, as for a cron. */
  readonly isAligned: boolean
  /** Whether the schedule fires for every time, even if there was no leader at that time. */
  readonly isComplete: boolean
  /** Whether the schedule sends no message while the last one is not done. */
  readonly isExclusive?: boolean
}

/**
 * Checks the history of all schedules. Returns a sentence for each broken promise.
 *
 * @param steps how far each correction has moved a calendar, in microseconds. An interval keeps its pace, so each step
 * puts it on another grid. A message keeps its age, so a step back moves its `sentAt`.
 */
export function checkSchedules(
  history: readonly ScheduleEvent[],
  promises: readonly SchedulePromise[],
  steps: readonly number[] = [],
): readonly string[] {
  const back = steps.reduce((sum, step) => sum + Math.max(0, -step), 0)
  return promises.flatMap((promise) => {
    const events = history.filter(({ schedule }) => schedule === promise.schedule)
    const firings = events.filter((event) => event.type === 'firing')
    const pauses = events.filter((event) => event.type === 'pause')
    const dones = promise.isExclusive === true ? events.filter((event) => event.type === 'done') : []
    return [
      ...checkOnce(firings, back),
      ...checkTimes(firings, promise, steps.length),
      ...checkPauses(firings, pauses),
      ...checkExclusive(firings, dones),
    ]
  })
}

/** Checks that no message is sent while an earlier one is not done. */
function checkExclusive(firings: readonly FiringRecord[], dones: readonly DoneRecord[]): string[] {
  return dones.flatMap(({ schedule, time, from }) => {
    const wrong = firings.find((firing) => firing.time > time && firing.sentAt / 1000 - EPOCH < from - TOLERANCE_MS)
    return wrong === undefined ? [] : [`${schedule} fired for ${wrong.time} while its message for ${time} was not done`]
  })
}

/** Checks that a schedule does not fire for a time that passed during a pause. */
function checkPauses(firings: readonly FiringRecord[], pauses: readonly PauseRecord[]): string[] {
  return pauses.flatMap(({ schedule, from, until }) => {
    const wrong = firings.find(({ time }) => {
      const at = time / 1000 - EPOCH
      return at > from + TOLERANCE_MS && at < until - PUNCTUAL_MS - TOLERANCE_MS
    })
    return wrong === undefined ? [] : [`${schedule} fired for ${wrong.time}, and was paused from ${from} to ${until}`]
  })
}

/** Checks that each scheduled time has one message, which is not sent too early. */
function checkOnce(firings: readonly FiringRecord[], back: number): string[] {
  const broken: string[] = []
  const ids = new Map<FiringTime, string>()
  const times = new Map<string, FiringTime>()
  for (const { schedule, id, time, sentAt } of firings) {
    const other = ids.get(time)
    if (other !== undefined && other !== id) broken.push(`${schedule} fired twice for ${time}: as ${other} and ${id}`)
    if (times.has(id) && times.get(id) !== time)
      broken.push(`${id} of ${schedule} was delivered for ${times.get(id)} and ${time}`)
    if (sentAt + back < time) broken.push(`${schedule} fired at ${sentAt} for ${time}`)
    ids.set(time, id)
    times.set(id, time)
  }
  return broken
}

/** Checks that a schedule fires only at its times, and skips none if it must be complete. */
function checkTimes(firings: readonly FiringRecord[], promise: SchedulePromise, steps: number): string[] {
  const { schedule, everyMs, isAligned, isComplete } = promise
  const times = [...new Set(firings.map(({ time }) => time))].sort((a, b) => a - b)
  const [first] = times
  if (first === undefined) return [`${schedule} never fired`]
  const broken: string[] = []
  const base = isAligned ? 0 : first
  const every = everyMs * 1000
  const grids = new Set([0])
  for (const [at, time] of times.entries()) {
    const grid = (time - base) % every
    if (!isAligned && Number.isFinite(every) && grids.size <= steps) grids.add(grid)
    if (!grids.has(grid)) broken.push(`${schedule} fired for ${time}, which is none of its times`)
    const next = times[at + 1]
    if (isComplete && next !== undefined && next - time > every) {
      broken.push(`${schedule} did not fire between ${time} and ${next}`)
    }
  }
  return broken
}
