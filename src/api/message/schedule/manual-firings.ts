/** Sends the messages of a schedule by hand: one now, or those of times that have passed. */

import { invalidArgument, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { WallMillis } from '../../../base/time.ts'
import { inSteps } from '../../../call/steps.ts'
import type { CallOptions, OutgoingMessage, ScheduleStatus, Sent } from '../../../contract/contract.ts'
import { dueTimeOf, firingOf } from '../../../contract/convention/schedule.ts'
import { CALL_OPTIONS, checkedCall } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import { checkBound } from '../../data/key.ts'
import type { MessageParts } from '../parts.ts'
import { timesOf } from './firing-times.ts'
import { checkNames } from './schedule.ts'

/** The times for which `troupe.schedules.backfill` sends messages, in milliseconds since 1970. */
export interface BackfillRange {
  /** The first time that counts. */
  readonly from: WallMillis
  /** The last time that counts. Default, and at most: now. */
  readonly until?: WallMillis
}

/** Options of `troupe.schedules.trigger`. */
export interface TriggerOptions extends CallOptions<Duration> {
  /** A repeat with this id sends nothing. */
  readonly deduplicate?: string
}

interface Named {
  readonly queue: { readonly name: string }
  readonly id: string
}

const RANGE_OPTIONS: ReadonlySet<string> = new Set(['from', 'until'])
const TRIGGER_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'deduplicate'])
const MOST_TIMES = 1000
const MICROSECOND = 0.001

export async function trigger(parts: MessageParts, named: Named, given: TriggerOptions): Promise<Sent | undefined> {
  const { deduplicate, ...options } = checkedCall('troupe.schedules.trigger', given, TRIGGER_OPTIONS)
  if (deduplicate !== undefined) checkBound('deduplicate', deduplicate)
  const schedule = await find(parts, named, options)
  if (schedule === undefined) return undefined
  // A microsecond tells this firing from a due one, and from other triggers of the same millisecond.
  for (let at = Math.floor(parts.clock.wallTime()) + MICROSECOND; ; at += MICROSECOND) {
    const firing = firingOf(schedule.id, schedule, at)
    const own = firing.deduplication && deduplicate && { ...firing.deduplication, id: `${schedule.id}#${deduplicate}` }
    const sent = await send(parts, schedule, own ? { ...firing, deduplication: own } : firing, options)
    if (own || !sent.isDuplicate) return sent
  }
}

export async function backfill(
  parts: MessageParts,
  named: Named,
  range: BackfillRange,
  given: CallOptions<Duration>,
): Promise<readonly WallMillis[] | undefined> {
  const options = checkedCall('troupe.schedules.backfill', given, CALL_OPTIONS)
  refuseUnknownOptions('the range of a backfill', range, RANGE_OPTIONS)
  const now = parts.clock.wallTime()
  const { from, until = now } = range
  checkDate('from', from)
  checkDate('until', until)
  const last = Math.min(until, now)
  if (from > last)
    throw invalidArgument(`\`from\` must not be after \`until\` or in the future, got ${from}, which is after ${last}`)
  const schedule = await find(parts, named, options)
  if (schedule === undefined) return undefined
  const times = timesFrom(schedule, from).filter((at) => at >= from && at <= last)
  if (times.length > MOST_TIMES)
    throw invalidArgument(`a backfill must have at most ${MOST_TIMES} times, got more: divide its range`)
  return inSteps(async (step) => {
    const fired: WallMillis[] = []
    for (const at of times) {
      const { isDuplicate } = await step(send(parts, schedule, firingOf(schedule.id, schedule, at), options))
      if (!isDuplicate) fired.push(Math.floor(at))
    }
    return fired
  })
}

/** An interval continues its rhythm backwards, also before the schedule was set. */
function timesFrom({ rule, nextAt, lastFiring }: ScheduleStatus, from: WallMillis): readonly WallMillis[] {
  const count = MOST_TIMES + 2
  if (!('every' in rule)) return timesOf(rule, Math.ceil(from) - 1, count)
  const known = nextAt ?? rule.from ?? dueTimeOf(lastFiring) ?? from
  const first = known - Math.floor((known - from) / rule.every) * rule.every
  return Array.from({ length: count }, (_, at) => first + at * rule.every)
}

async function find({ driver }: MessageParts, named: Named, options: CallOptions): Promise<ScheduleStatus | undefined> {
  checkNames(named.queue, named.id)
  const all = await driver.schedules.schedules(options)
  return all.find(({ queue, id }) => queue === named.queue.name && id === named.id)
}

/** A broker gets the message without the key or the deduplication that it lacks, as from the schedule itself. */
async function send(
  parts: MessageParts,
  schedule: ScheduleStatus,
  message: OutgoingMessage,
  options: CallOptions,
): Promise<Sent> {
  try {
    return await parts.driver.queues.send({ name: schedule.queue }, message, options)
  } catch (error) {
    const lacked = isTroupeError(error, 'UNSUPPORTED') ? error.details.feature : undefined
    if (lacked === 'queues.order') return send(parts, schedule, { ...message, key: '' }, options)
    const isCallersId = message.deduplication?.id.startsWith(`${schedule.id}#`)
    if (lacked !== 'queues.deduplication' || isCallersId) throw error
    return send(parts, schedule, { ...message, deduplication: undefined }, options)
  }
}
