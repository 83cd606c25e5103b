/** Checks and applies the options by which keys expire: `ttl`, `keepTtl`, and the `limit` of a cache. */

import { badArgument, checkFlag, checkInteger, inheriting, refuseUnknownOptions } from '../../../base/argument.ts'
import { type Duration, durationRule, millisOf } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import { TTL_LIMIT_MS } from '../../../base/limit.ts'
import type { Millis } from '../../../base/time.ts'
import type { ExpiryOptions, MapLimit } from '../../../contract/contract.ts'
import { type CompleteDriver, requireFacet } from '../../../contract/middleware/complete.ts'
import { NO_OPTIONS } from '../call.ts'

export const EXPIRY_OPTIONS: ReadonlySet<string> = new Set(['ttl', 'keepTtl'])
const LIMIT_OPTIONS: ReadonlySet<string> = new Set(['keys', 'bytes'])

/** The parts of a map's definition by which its keys expire. */
export interface Lifetime {
  /** The time to live of keys whose write names none. */
  readonly ttl?: Millis
  /** The size above which the map drops keys. */
  readonly limit?: MapLimit
}

export function checkedTtl(given: Duration): Millis {
  const ttl = millisOf(given)
  if (ttl >= 1 && (ttl <= TTL_LIMIT_MS || ttl === Number.POSITIVE_INFINITY)) return ttl
  const remedy = ttl > TTL_LIMIT_MS ? 'for a point in time, subtract Date.now()' : 'to end a key now, delete it'
  throw badArgument(
    'ttl',
    `${durationRule(1, TTL_LIMIT_MS)}, or Infinity`,
    given,
    typeof given === 'number' ? { remedy } : {},
  )
}

/** Checks the options, and copies them only if `ttl` is a text. */
export function checkedExpiry<Options extends ExpiryOptions<Duration>>(options: Options): Options & ExpiryOptions {
  const ttl = options.ttl === undefined ? undefined : checkedTtl(options.ttl)
  if (options.keepTtl !== undefined) checkFlag('keepTtl', options.keepTtl)
  return (ttl === options.ttl ? options : inheriting(options, { ...options, ttl })) as Options & ExpiryOptions
}

/** Checks the options of `defineMap`, and returns those that were given. */
export function checkedLifetime(options: Pick<Lifetime, 'limit'> & ExpiryOptions<Duration>): Lifetime {
  const { ttl, limit } = checkedExpiry(options)
  const timed = ttl === undefined || ttl === Number.POSITIVE_INFINITY ? {} : { ttl }
  if (limit === undefined) return timed
  refuseUnknownOptions('limit', limit, LIMIT_OPTIONS)
  const { keys, bytes } = limit
  if (keys === undefined && bytes === undefined) throw badArgument('limit', '{ keys }, { bytes }, or both', limit)
  if (keys !== undefined) checkInteger('limit.keys', keys, 1)
  if (bytes !== undefined) checkInteger('limit.bytes', bytes, 1)
  return { ...timed, limit: { ...limit } }
}

/**
 * Returns the options of a write for the driver: with the map's `ttl` as the default, and without what has no effect.
 * Throws `UNSUPPORTED` if the write needs expiry, and the driver has none.
 */
export function expiryOf(map: Lifetime, given: ExpiryOptions, driver: CompleteDriver): ExpiryOptions {
  if (map.limit !== undefined && driver.expiry.trim === undefined) throw cannotTrim(driver.name)
  const ttl = given.ttl ?? map.ttl ?? Number.POSITIVE_INFINITY
  const isTimed = ttl !== Number.POSITIVE_INFINITY
  if (!isTimed && given.keepTtl !== true) return NO_OPTIONS
  requireFacet(driver, 'expiry')
  return { ...(isTimed && { ttl }), ...(given.keepTtl === true && { keepTtl: true }) }
}

function cannotTrim(driver: string): TroupeError {
  return new TroupeError(
    'UNSUPPORTED',
    `the driver '${driver}' cannot drop the least recently used keys of a map: define the map with \`ttl\` instead of \`limit\``,
    { details: { driver } },
  )
}
