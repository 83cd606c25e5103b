/** `troupe.schedules`: the calls for schedules that are set. */

import type { Duration } from '../../base/duration.ts'
import type { WallMillis } from '../../base/time.ts'
import type { CallOptions, Sent } from '../../contract/contract.ts'
import { NO_OPTIONS } from '../data/call.ts'
import type { MessageParts } from '../message/parts.ts'
import { type BackfillRange, backfill, type TriggerOptions, trigger } from '../message/schedule/manual-firings.ts'
import { readNextFirings } from '../message/schedule/next-firings.ts'
import { listSchedules, pauseSchedule, removeSchedule, type ScheduleState } from '../message/schedule/schedule.ts'

/**
 * The calls for the schedules that `troupe.schedule` has set.
 *
 * @example
 * await troupe.schedules.pause(reports, 'nightly')
 */
export interface TroupeSchedules {
  /** Lists all schedules, with the next due time and the missed times of each. */
  list(options?: CallOptions<Duration>): Promise<readonly ScheduleState[]>

  /** Deletes a schedule. Resolves with false if the schedule does not exist. */
  remove(queue: { readonly name: string }, id: string, options?: CallOptions<Duration>): Promise<boolean>

  /**
   * Pauses a schedule until `resume`, even if a program sets it again. Times that pass meanwhile are missed,
   * and the option `missed` applies to them when the schedule is resumed. Resolves with false if the schedule does not
   * exist.
   */
  pause(queue: { readonly name: string }, id: string, options?: CallOptions<Duration>): Promise<boolean>

  /** Resumes a paused schedule. Resolves with false if the schedule does not exist. */
  resume(queue: { readonly name: string }, id: string, options?: CallOptions<Duration>): Promise<boolean>

  /**
   * Returns the next times of a schedule in milliseconds since 1970, at most `count` (default 5); none while the
   * schedule is paused. Resolves with undefined if the schedule does not exist. The function `nextFirings` computes the
   * times of a schedule that is not set yet.
   */
  nextFirings(
    queue: { readonly name: string },
    id: string,
    options?: CallOptions<Duration> & { readonly count?: number },
  ): Promise<readonly WallMillis[] | undefined>

  /**
   * Sends the message of a schedule now, even if the schedule is paused. Its times stay as they are. Resolves with
   * undefined if the schedule does not exist.
   */
  trigger(queue: { readonly name: string }, id: string, options?: TriggerOptions): Promise<Sent | undefined>

  /**
   * Sends the messages of a schedule for its past times in a range, at most 1,000 and the oldest first. A time that got
   * a message within the last hour gets no second one, so the call can be repeated after a failure. Resolves with the
   * times that got a message, or with undefined if the schedule does not exist.
   *
   * @example
   * await troupe.schedules.backfill(reports, 'nightly', { from: Date.now() - 7 * 86_400_000 })
   */
  backfill(
    queue: { readonly name: string },
    id: string,
    range: BackfillRange,
    options?: CallOptions<Duration>,
  ): Promise<readonly WallMillis[] | undefined>
}

export function scheduleCalls(parts: MessageParts): TroupeSchedules {
  return {
    list: (options = NO_OPTIONS) => listSchedules(parts, options),
    remove: (queue, id, options = NO_OPTIONS) => removeSchedule(parts, queue, id, options),
    pause: (queue, id, options = NO_OPTIONS) => pauseSchedule(parts, { queue, id }, true, options),
    resume: (queue, id, options = NO_OPTIONS) => pauseSchedule(parts, { queue, id }, false, options),
    nextFirings: (queue, id, options = NO_OPTIONS) => readNextFirings(parts, { queue, id }, options),
    trigger: (queue, id, options = NO_OPTIONS) => trigger(parts, { queue, id }, options),
    backfill: (queue, id, range, options = NO_OPTIONS) => backfill(parts, { queue, id }, range, options),
  }
}
