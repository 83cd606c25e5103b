import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions } from './call.ts'
import type { NamedQueue } from './queue.ts'

/** When a schedule fires, and which message it sends. */
export interface ScheduleRule {
  /**
   * When the schedule fires. `cron` is a cron expression, or a calendar such as `every 2 weeks on friday at 09:00 from
   * 2026-12-25`.
   */
  readonly rule:
    | { readonly cron: string; readonly timeZone: string }
    | { readonly every: Millis; readonly from?: WallMillis }
    | { readonly at: WallMillis }
  /** The time after which the schedule does not fire any more; undefined for no end. */
  readonly until: WallMillis | undefined
  /** For which missed times messages are sent. */
  readonly missed: 'skip' | 'latest' | 'all'
  /**
   * The rule for a firing that comes before the message of the last firing is done. `'queue'`, the default: the new
   * message waits, but not for the retry of a failed one. `'ordered'`: the new message waits, also for retries.
   * `'skip'`: no message is sent. `'replace'`: the earlier message is cancelled.
   */
  readonly overlap?: 'queue' | 'ordered' | 'skip' | 'replace'
  /** The encoded value of each message. */
  readonly payload: Uint8Array
  /** The headers of each message, by their names. */
  readonly headers: Readonly<Record<string, string>>
}

/** A schedule and its state. */
export interface ScheduleStatus extends ScheduleRule {
  /** The name of the schedule in its queue. */
  readonly id: string
  /** The queue that gets the messages. */
  readonly queue: string
  /** Whether the schedule is paused, so that it sends no messages. */
  readonly isPaused: boolean
  /** The next due time; undefined while the schedule is paused, and after it has ended. */
  readonly nextAt: WallMillis | undefined
  /** The header `troupe-firing` of the schedule's latest message; undefined before the first one. */
  readonly lastFiring: string | undefined
  /** How many due times of the schedule passed without a message. */
  readonly missedCount: number
  /** The latest due times without a message, in ascending order, at most 16. */
  readonly missedTimes: readonly WallMillis[]
  /** How many due times passed without a message, because the message before was not done. Default 0. */
  readonly skippedCount?: number
}

/** Schedules, which send messages at set times. */
export interface Schedules {
  /**
   * Sets a schedule, which sends exactly one message for each due time in the whole cluster. The message has the header
   * `troupe-firing`. A malformed cron expression is refused with `INVALID_ARGUMENT`.
   */
  schedule(queue: NamedQueue, id: string, rule: ScheduleRule, options: CallOptions): Promise<void>
  /** Deletes a schedule. Resolves with false if the schedule does not exist. */
  unschedule(queue: string, id: string, options: CallOptions): Promise<boolean>
  /**
   * Pauses or resumes a schedule, and resolves with false if it does not exist. Times that pass during a pause count as
   * missed when the schedule is resumed. Setting a paused schedule again does not resume it.
   */
  pauseSchedule(
    name: { readonly queue: string; readonly id: string },
    isPaused: boolean,
    options: CallOptions,
  ): Promise<boolean>
  /** Lists all schedules. */
  schedules(options: CallOptions): Promise<readonly ScheduleStatus[]>
}
