/**
 * The results of schedules that differ between the levels of log entries. A node must execute an old entry as the version
 * did that wrote it, or its replicas would differ. See docs/decisions/0017-log-entries-have-a-level.md.
 */

import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { GRACE_MICROS, PUNCTUAL_MICROS } from '../../../../contract/model/rules.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { LEVEL_0_2, LEVEL_0_4, type Level } from '../../../format/command/level.ts'

export interface ScheduleBehaviour {
  /** How late a time may fire before it counts as missed. */
  readonly grace: LeaderMicros
  /** The id of a firing is a deduplication id, whose length is limited too. */
  readonly idLimitBytes: number
  /** Whether ended schedules stay for a while, can be paused, and do not count towards the limit of schedules. */
  readonly keepsEnded: boolean
  /** Whether setting or resuming a schedule takes account of the times that have passed. */
  readonly tracksPassedTimes: boolean
  /** Whether a cron whose plan has run out waits for the times that have passed since, instead of skipping them. */
  readonly catchesUp: boolean
}

/** Maximum bytes that follow the schedule's id in the id of a firing. */
const FIRING_TIME_BYTES = 17

const VERSION_0_1: ScheduleBehaviour = {
  grace: PUNCTUAL_MICROS,
  idLimitBytes: KEY_LIMIT_BYTES,
  keepsEnded: false,
  tracksPassedTimes: false,
  catchesUp: false,
}

const VERSION_0_2: ScheduleBehaviour = {
  grace: GRACE_MICROS,
  idLimitBytes: KEY_LIMIT_BYTES - FIRING_TIME_BYTES,
  keepsEnded: true,
  tracksPassedTimes: true,
  catchesUp: false,
}

const PRESENT: ScheduleBehaviour = { ...VERSION_0_2, catchesUp: true }

export function behaviourAt(level: Level): ScheduleBehaviour {
  if (level >= LEVEL_0_4) return PRESENT
  return level >= LEVEL_0_2 ? VERSION_0_2 : VERSION_0_1
}
