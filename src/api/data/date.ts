/** Checks the dates that applications pass. */

import { checkTime } from '../../base/argument.ts'
import type { WallMillis } from '../../base/time.ts'
import type { Log } from '../../telemetry/log/log.ts'

/** As seconds, these are the years from 2001 to 2286. As milliseconds, they are in the first months of 1970. */
const SECONDS = { from: 1e9, until: 1e10 }

/** Checks a date, and warns of one in seconds. */
export function checkDate(name: string, value: WallMillis, log: Log | undefined): void {
  checkTime(name, value)
  if (value < SECONDS.from || value >= SECONDS.until) return
  const message = `\`${name}\` is ${value}, which is a date in 1970. Dates are in milliseconds: multiply seconds by 1000`
  log?.addOnce(name, { level: 'warn', module: 'program', code: 'DATE_IN_SECONDS', message })
}
