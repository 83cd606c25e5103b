/** Encodes fences: a write with a fence fails if the lock has a newer fencing token. */

import type { Fence } from '../../../contract/contract.ts'
import { fencePart, placeOfLock } from '../../format/command/lease.ts'
import type { Part } from '../../format/command/transaction.ts'
import type { Router } from './router.ts'

/** Encodes a fence as a part of a transaction in this shard. The driver must know the shards already. */
export function fenceOf(router: Router, { name, token }: Fence, shard: number): Part {
  const { map, key } = placeOfLock(name)
  return fencePart(name, tokenNumber(token), router.shardOf(map, key) === shard)
}

/**
 * Turns a fencing token into the number that shards store. A token above the safe integers was never granted, and
 * becomes 0, the oldest.
 */
export function tokenNumber(token: bigint): number {
  return token > 0n && token <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(token) : 0
}
