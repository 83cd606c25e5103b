/** Computes the next times of schedules, which exist or are about to be set. */

import { checkInteger, refuseUnknownOptions } from '../../../base/argument.ts'
import { CronTimes } from '../../../base/calendar/cron.ts'
import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions, ScheduleStatus } from '../../../contract/contract.ts'
import { CALL_OPTIONS, checkedCall } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import type { MessageParts } from '../parts.ts'
import { timesOf } from './firing-times.ts'
import { checkNames, ruleOf, type ScheduleTime } from './schedule.ts'

/** Options that say which of the next times to compute. */
export interface NextFiringsOptions {
  /** The most times to compute, from 1 to 1000. Default 5. */
  readonly count?: number
  /** The time after which the computed times must be, in milliseconds since 1970. Default: now. */
  readonly after?: WallMillis
  /** The last time that may be computed, in milliseconds since 1970. */
  readonly until?: WallMillis
}

const DEFAULT_COUNT = 5
const MOST = 1000
const OPTIONS: ReadonlySet<string> = new Set(['count', 'after', 'until'])
const CALL: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'count'])

export function firingsOf(time: ScheduleTime, options: NextFiringsOptions, now: WallMillis): readonly WallMillis[] {
  refuseUnknownOptions('nextFirings', options, OPTIONS)
  const { after = now, until = Number.POSITIVE_INFINITY } = options
  const count = countOf(options)
  checkDate('after', after)
  if (until !== Number.POSITIVE_INFINITY) checkDate('until', until)
  const rule = ruleOf(time)
  if ('cron' in rule) new CronTimes().check(rule.cron, rule.timeZone)
  return timesOf(rule, after, count).filter((at) => at <= until)
}

export async function readNextFirings(
  { driver }: MessageParts,
  { queue, id }: { readonly queue: { readonly name: string }; readonly id: string },
  given: CallOptions<Duration> & Pick<NextFiringsOptions, 'count'>,
): Promise<readonly WallMillis[] | undefined> {
  const options = checkedCall('troupe.schedules.nextFirings', given, CALL)
  checkNames(queue, id)
  const { count: _count, ...call } = options
  const count = countOf(options)
  const found = (await driver.schedules.schedules(call)).find((each) => each.queue === queue.name && each.id === id)
  return found && nextFiringsOf(found, count)
}

/** Computes the next times of a schedule that exists; none while it is paused. */
export function nextFiringsOf(
  { rule, nextAt, until = Number.POSITIVE_INFINITY }: Pick<ScheduleStatus, 'rule' | 'nextAt' | 'until'>,
  count: number,
): readonly WallMillis[] {
  if (nextAt === undefined) return []
  const later = timesOf('every' in rule ? { ...rule, from: nextAt } : rule, nextAt, count - 1)
  return [nextAt, ...later].filter((at) => at <= until)
}

function countOf({ count = DEFAULT_COUNT }: Pick<NextFiringsOptions, 'count'>): number {
  checkInteger('count', count, 1, MOST)
  return count
}
