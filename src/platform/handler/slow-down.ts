/** The error with which a handler or a step asks for a pause. */

import { LONGEST_HOLD_MS } from '../../api/message/slow-down.ts'
import { badArgument, checkChoice, refuseUnknownOptions } from '../../base/argument.ts'
import { millisOf } from '../../base/duration.ts'

/** Options of {@link slowDown}. */
export interface SlowDownOptions {
  /**
   * The work that waits. `'key'` (the default): the messages with the same key, or the whole queue if the message has no
   * key. `'all'`: the whole queue.
   */
  readonly scope?: 'key' | 'all'
  /** The reason for the pause, such as the error of a request that got the status 429. */
  readonly cause?: unknown
}

const OPTIONS: ReadonlySet<string> = new Set(['scope', 'cause'])

/**
 * Returns an error that a handler throws to hold its key, or its whole queue, for a time. The attempt does not count,
 * and the message is delivered again after that time.
 *
 * @param time a duration, a date, a Unix time, or the text of a header `Retry-After`. A hold lasts 1 ms to ten years.
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed time or option
 * @example
 * if (answer.status === 429) throw slowDown(answer.headers.get('retry-after') ?? '30s')
 */
export function slowDown(time: number | string | Date, options: SlowDownOptions = {}): Error {
  refuseUnknownOptions('slowDown', options, OPTIONS)
  const { scope = 'key', cause } = options
  checkChoice('scope', scope, ['key', 'all'])
  const holdMs = Math.min(LONGEST_HOLD_MS, Math.max(1, Math.ceil(lengthOf(time))))
  if (Number.isNaN(holdMs)) throw badArgument('time', 'a duration, a date, or the text of a header `Retry-After`', time)
  const error = new Error(`asked to slow down for ${holdMs} ms`, cause === undefined ? undefined : { cause })
  return Object.assign(error, { name: 'SlowDown', holdMs, scope })
}

/** Headers have seconds, a Unix time or a date. The oldest form of a date ends with the year, and names no zone. */
function lengthOf(time: unknown): number {
  if (time instanceof Date) return time.getTime() - Date.now()
  if (typeof time === 'string' && time.includes(':')) return lengthOf(new Date(time.replace(/ \d{4}$/, '$& GMT')))
  const [now, isDigits] = [Date.now(), typeof time === 'string' && /^-?[\d.]+$/.test(time)]
  const given = isDigits ? Number(time) : millisOf(time)
  // As milliseconds, today's Unix time in seconds would be about three weeks.
  const isSeconds = isDigits ? given < LONGEST_HOLD_MS : given === time && Math.abs(given * 1000 - now) <= 86_400_000
  const ms = isSeconds ? given * 1000 : given
  return ms > now - LONGEST_HOLD_MS ? ms - now : ms
}
