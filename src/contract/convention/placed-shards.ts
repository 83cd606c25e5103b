/** Finds a key for each shard, so that callers can place a lock in any shard: beside that key. */

import type { Shards } from '../contract.ts'

/**
 * @param shardOf returns the shard of a key, which depends on the placement
 * @param isNear see {@link Shards.isNear}
 */
export function placedShards(count: number, shardOf: Shards['shardOf'], isNear?: Shards['isNear']): Shards {
  const keys: string[] = []
  // The search takes about `count * ln(count)` attempts.
  for (let found = 0, attempt = 0; found < count; attempt++) {
    const key = String(attempt)
    const shard = shardOf(key)
    if (keys[shard] !== undefined) continue
    keys[shard] = key
    found++
  }
  return isNear === undefined ? { keys, shardOf, isNear: () => false, isSettled: true } : { keys, shardOf, isNear }
}
