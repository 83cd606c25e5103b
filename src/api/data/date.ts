/** Checks the dates that applications pass. */

import { badArgument, checkTime } from '../../base/argument.ts'
import type { TroupeError } from '../../base/error.ts'
import type { WallMillis } from '../../base/time.ts'

export function checkDate(name: string, value: WallMillis): void {
  checkTime(name, value)
  if (isInSeconds(value)) throw dateInSeconds(name, value)
}

/** As seconds, these are the years from 2001 to 2286. As milliseconds, they are in the first months of 1970. */
export function isInSeconds(date: WallMillis): boolean {
  return date >= 1e9 && date < 1e10
}

export function dateInSeconds(name: string, value: WallMillis): TroupeError {
  return badArgument(name, 'a date in milliseconds', value, { remedy: 'multiply seconds by 1000' })
}
