/** The recent requests of one client, and the rules by which `@nestjs/throttler` counts them in a sliding window. */

import type { Millis } from '../../base/time.ts'

/** With this many groups, further hits are grouped by this fraction of the window. That bounds the size of a value. */
const EXACT_GROUPS = 100

export interface Rule {
  readonly ttl: Millis
  readonly limit: number
  /** With 0, a client waits only until its oldest hit has expired. */
  readonly blockDuration: Millis
}

export interface Hits {
  groups: [expiresAt: Millis, count: number][]
  /** The time that the header `X-RateLimit-Reset` names. */
  resetAt: Millis
  /** 0 if the client is not blocked. */
  blockedUntil: Millis
}

/** The times are in seconds. */
export interface Answer {
  readonly totalHits: number
  readonly timeToExpire: number
  readonly isBlocked: boolean
  readonly timeToBlockExpire: number
}

/** Answers a request, and adds it to `hits` if it counts. */
export function countHit(hits: Hits, { ttl, limit, blockDuration }: Rule, now: Millis): Answer {
  if (hits.resetAt <= now) hits.resetAt = now + ttl
  const answer = (totalHits: number, blockedUntil: Millis): Answer => ({
    totalHits,
    timeToExpire: Math.ceil((hits.resetAt - now) / 1000),
    isBlocked: blockedUntil > 0,
    timeToBlockExpire: Math.ceil(Math.max(blockedUntil - now, 0) / 1000),
  })
  // A client begins anew after its block.
  const isPardoned = hits.blockedUntil > 0 && hits.blockedUntil <= now
  const groups = isPardoned ? [] : hits.groups.filter(([expiresAt]) => expiresAt > now)
  const total = groups.reduce((sum, [, count]) => sum + count, 0)
  if (hits.blockedUntil > now) return answer(total, hits.blockedUntil)
  if (total >= limit && blockDuration <= 0) return answer(total + 1, groups[0]?.[0] ?? hits.resetAt)

  const step = groups.length < EXACT_GROUPS ? 1 : Math.ceil(ttl / EXACT_GROUPS) || 1
  const expiresAt = Math.ceil((now + ttl) / step) * step
  const group = groups.findLast(([time]) => time === expiresAt)
  if (group === undefined) groups.push([expiresAt, 1])
  else group[1]++
  hits.groups = groups.sort(([a], [b]) => a - b)
  hits.blockedUntil = total + 1 > limit && blockDuration > 0 ? now + blockDuration : 0
  return answer(total + 1, hits.blockedUntil)
}
