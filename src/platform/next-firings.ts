/** `nextFirings` for applications, with the clock of this computer. */

import { firingsOf, type NextFiringsOptions } from '../api/message/schedule/next-firings.ts'
import type { ScheduleTime } from '../api/message/schedule/schedule.ts'
import type { WallMillis } from '../base/time.ts'

/**
 * Returns the next times at which a schedule would fire, in milliseconds since 1970. The function needs no cluster, and
 * throws for the same mistakes as `troupe.schedule`.
 *
 * ```ts
 * nextFirings({ every: '2 weeks', on: 'friday', at: '09:00', timeZone: 'Europe/Berlin', from: '2026-12-25' })
 * ```
 */
export function nextFirings(time: ScheduleTime, options: NextFiringsOptions = {}): readonly WallMillis[] {
  return firingsOf(time, options, Date.now())
}
