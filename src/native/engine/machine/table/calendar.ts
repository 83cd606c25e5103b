/** The relation between the time of a shard, which measures durations, and the calendar: see decision 8. */

import { DOUBT, FIRST_DATE, type LeaderMicros } from '../../../format/command/batch.ts'
import type { ShardTime } from '../../../format/command/interval.ts'

/** Clocks that go back by more than this were wrong before. A smaller step may be a mistake itself, as for cron(8). */
export const GROSS_MICROS: LeaderMicros = 3 * 3_600_000_000
/** A smaller change of `lead` is not worth a pass over all messages. Entries that were under way together bring such. */
const LEAST_CHANGE: LeaderMicros = 100_000
/** Calendars that differ by at most this time agree. */
const MOST_SKEW: LeaderMicros = 1_000_000
/** A handover that takes longer lets the keys live longer by its time. */
const LONGEST_HANDOVER: LeaderMicros = 60_000_000

export interface CalendarState {
  /** How far the shard's time is ahead of the calendar, because wrong clocks were ahead once. Usually 0. */
  readonly lead: LeaderMicros
  /** One of `DOUBT`. While the calendar may be behind, the clocks cannot tell how long a full stop has lasted. */
  readonly doubt: number
}

export const ON_TIME: CalendarState = { lead: 0, doubt: DOUBT.none }

/** The effect of a correction on the times that a shard has stored. */
export interface Correction {
  /** How far the shard's time jumps. No time has passed, so the ends of durations move with it. */
  readonly jump: LeaderMicros
  /** How far the shard's time of a fixed date moves. */
  readonly dates: LeaderMicros
  /** The corrected calendar. */
  readonly date: LeaderMicros
}

export class Calendar implements CalendarState {
  lead: LeaderMicros = 0
  doubt: number = DOUBT.none

  adopt({ lead, doubt }: CalendarState): void {
    this.lead = lead
    this.doubt = doubt
  }

  /** Notes that the calendar shows `date` at the shard's `time`. Returns undefined if no stored time changes. */
  correct(time: LeaderMicros, date: LeaderMicros): Correction | undefined {
    this.doubt = date < FIRST_DATE ? date : DOUBT.none
    if (date < FIRST_DATE) return undefined
    const jump = Math.max(0, date - time)
    const dates = time + jump - date - this.lead
    if (jump === 0 && Math.abs(dates) < LEAST_CHANGE) return undefined
    this.lead += dates
    return { jump, dates, date }
  }
}

/**
 * How far the expiry of a key moves when another shard takes the key over. It keeps its date if both calendars agree, apart
 * from the time that the handover may take. Otherwise it keeps its remaining time.
 */
export function shiftBetween(source: ShardTime, target: ShardTime): LeaderMicros {
  const [ofTimes, ofLeads] = [target.time - source.time, target.lead - source.lead]
  const passed = ofTimes - ofLeads
  return passed >= -MOST_SKEW && passed <= LONGEST_HANDOVER ? ofLeads : ofTimes
}

/** Converts a time of the shard to the calendar. 0 and the times that mean "never" stay. */
export function dateOf(time: LeaderMicros, { lead }: CalendarState): LeaderMicros {
  return moved(time, -lead)
}

/** Converts a date to the time of the shard. */
export function timeOf(date: LeaderMicros, { lead }: CalendarState): LeaderMicros {
  return moved(date, lead)
}

/** Moves a time within what the formats can store. 0 and the times that mean "never" stay. */
export function moved(time: LeaderMicros, by: LeaderMicros): LeaderMicros {
  if (by === 0 || time === 0 || time >= Number.MAX_SAFE_INTEGER) return time
  return Math.min(Math.max(1, time + by), Number.MAX_SAFE_INTEGER - 1)
}
