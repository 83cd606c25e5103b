/** Rate limits that hold for all programs of a cluster together. */

import { badArgument, checkInteger, refuseUnknownOptions } from '../../base/argument.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { KEY_LIMIT_BYTES, TTL_LIMIT_MS } from '../../base/limit.ts'
import { publicCall } from '../../call/public-call.ts'
import type { CallOptions, Demand, Verdict } from '../../contract/contract.ts'
import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { CALL_OPTIONS, callOf, checkedCall, NO_OPTIONS } from './call.ts'
import { checkBound } from './key.ts'
import { checkName } from './name.ts'

/** The map with the state of all rate limits. A key expires when it has all its units again. */
const RATES = 'troupe/rate'
const RULE_OPTIONS: ReadonlySet<string> = new Set(['limit', 'per', 'burst'])
const TAKE_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'cost'])

/** The rule of a rate limit. Each key gets `limit` units back in each period, one by one. */
export interface RateLimitOptions<Time = Duration> {
  /** How many units a key gets in each period. At most a million a second. */
  readonly limit: number
  /** The length of a period, exact to a microsecond. */
  readonly per: Time
  /** The most units that a key can save, and then take at once. Default: `limit`. */
  readonly burst?: number
}

/** Options of `limiter.take`. */
export interface TakeOptions extends CallOptions<Duration> {
  /** How many units the request takes, at most `burst`. Default 1. */
  readonly cost?: number
}

/** A handle on a rate limit. It keeps no state. */
export interface RateLimiter {
  /**
   * Takes a unit of this key, such as the id of a user, if the key has one left. The call does not wait for a unit.
   *
   * @example
   * const { allowed, retryAfter } = await logins.take(address)
   * if (!allowed) response.writeHead(429, { 'retry-after': String(Math.ceil(retryAfter / 1000)) }).end()
   */
  take(key: string, options?: TakeOptions): Promise<Verdict>
  /** Gives a key all its units back. */
  reset(key: string, options?: CallOptions<Duration>): Promise<void>
}

/** Checks a rule, and returns it as drivers take it. */
export function checkedRule(what: string, rule: RateLimitOptions): Omit<Demand, 'cost'> {
  refuseUnknownOptions(what, rule, RULE_OPTIONS)
  const { limit, per, burst = limit } = rule
  const perMs = checkedDuration('per', per, 1)
  checkInteger('limit', limit, 1, Math.floor(perMs * 1000))
  checkInteger('burst', burst, 1)
  const rate = { units: limit, micros: Math.round(perMs * 1000) }
  const intervalMicros = Math.ceil(rate.micros / limit)
  if ((burst * intervalMicros) / 1000 > TTL_LIMIT_MS)
    throw badArgument('per', 'so short that all units come back within ten years', perMs)
  return { intervalMicros, rate, burst }
}

export function rateLimit({ maps, atomics }: CompleteDriver, name: string, rule: RateLimitOptions): RateLimiter {
  checkName('the name of a rate limit', name)
  const checked = checkedRule('troupe.rateLimit', rule)
  const keyOf = (key: string): string => {
    checkBound('key', key, KEY_LIMIT_BYTES - name.length - 1)
    return `${name} ${key}`
  }
  return {
    take: publicCall(async (key, given = NO_OPTIONS) => {
      const options = checkedCall('limiter.take', given, TAKE_OPTIONS)
      const { cost = 1 } = options
      checkInteger('cost', cost, 1, checked.burst)
      return await atomics.throttle(RATES, keyOf(key), { ...checked, cost }, callOf(options))
    }),
    reset: publicCall(async (key, given = NO_OPTIONS) => {
      const options = checkedCall('limiter.reset', given, CALL_OPTIONS)
      await maps.delete(RATES, keyOf(key), options)
    }),
  }
}
