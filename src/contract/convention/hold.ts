/** The holds of queues and their keys, as all engines show them. */

import type { Millis, WallMillis } from '../../base/time.ts'
import type { QueueStats } from '../facet/queue-admin.ts'

/** Engines store the pause of a key as a hold of this length, which no `slowDown` reaches. */
export const PAUSE_MS: Millis = 2 ** 42
/** The most holds of a queue that `stats` and `overview` list. */
export const MOST_HOLDS = { stats: 1000, overview: 10 } as const

export type HoldEnd = readonly [key: string, until: WallMillis]

/**
 * Returns the part of `QueueStats` that describes holds. A key may come once for each shard.
 *
 * @param ofKeys how many of the `waiting` messages have a held key
 */
export function heldStats(
  ends: readonly HoldEnd[],
  waiting: number,
  ofKeys: number,
): Pick<QueueStats, 'holds' | 'held'> {
  if (ends.length === 0) return {}
  const latest = new Map(ends.toSorted(([a, one], [b, other]) => (a === b ? one - other : a < b ? -1 : 1)))
  const holds = Array.from(latest, ([key, until]) => (until < PAUSE_MS ? { key, until: Math.ceil(until) } : { key }))
  return { holds: holds.slice(0, MOST_HOLDS.stats), held: latest.has('') ? waiting : Math.min(waiting, ofKeys) }
}
