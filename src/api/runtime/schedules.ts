/** `troupe.schedules`: the calls for schedules that are set. */

import type { WallMillis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { NO_OPTIONS } from '../data/call.ts'
import type { MessageParts } from '../message/parts.ts'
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
  list(options?: CallOptions): Promise<readonly ScheduleState[]>

  /** Deletes a schedule. Resolves with false if the schedule does not exist. */
  remove(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>

  /**
   * Pauses a schedule until `resume`, even if a program sets it again. Times that pass meanwhile are missed,
   * and the option `missed` applies to them when the schedule is resumed. Resolves with false if the schedule does not
   * exist.
   */
  pause(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>

  /** Resumes a paused schedule. Resolves with false if the schedule does not exist. */
  resume(queue: { readonly name: string }, id: string, options?: CallOptions): Promise<boolean>

  /**
   * Returns the next times of a schedule in milliseconds since 1970, at most `count` (default 5); none while the
   * schedule is paused. Resolves with undefined if the schedule does not exist. The function `nextFirings` computes the
   * times of a schedule that is not set yet.
   */
  nextFirings(
    queue: { readonly name: string },
    id: string,
    options?: CallOptions & { readonly count?: number },
  ): Promise<readonly WallMillis[] | undefined>
}

export function scheduleCalls(parts: MessageParts): TroupeSchedules {
  return {
    list: (options = NO_OPTIONS) => listSchedules(parts, options),
    remove: (queue, id, options = NO_OPTIONS) => removeSchedule(parts, queue, id, options),
    pause: (queue, id, options = NO_OPTIONS) => pauseSchedule(parts, { queue, id }, true, options),
    resume: (queue, id, options = NO_OPTIONS) => pauseSchedule(parts, { queue, id }, false, options),
    nextFirings: (queue, id, options = NO_OPTIONS) => readNextFirings(parts, { queue, id }, options),
  }
}
