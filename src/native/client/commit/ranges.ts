/** Divides the ranges that a transaction has scanned among the shards that can have keys of them. */

import { appendTo } from '../../../base/collection/lists.ts'
import { rangeInSlot, SLOTS } from '../../../base/key/hash-range.ts'
import { boundsOf } from '../../../base/key/key-interval.ts'
import { isHashRanged, isRanged } from '../../../base/key/ranged-name.ts'
import type { KeyRange, RangeExpectation } from '../../../contract/contract.ts'
import { RangeDigest, rangePart } from '../../format/command/range.ts'
import type { Part } from '../../format/command/transaction.ts'
import { partsOf } from '../../format/sharding/ranges.ts'
import { keyIn } from '../map/hash-ranges.ts'
import type { Router } from '../route/router.ts'
import type { Hold } from './turn.ts'

const ENCODER = new TextEncoder()

/** Adds one part for each range to each shard that can have keys of it now. Returns `parts`. */
export function withRangeParts(
  router: Router,
  expected: readonly RangeExpectation[],
  parts: Map<number, Part[]> = new Map(),
): Map<number, Part[]> {
  for (const { map, from, until, entries } of expected) {
    const digests = new Map<number, RangeDigest>()
    for (const { key, revision } of entries) {
      const stored = keyIn(map, key)
      const shard = router.shardOf(map, stored)
      const digest = digests.get(shard) ?? new RangeDigest()
      digest.add(ENCODER.encode(stored), Number(revision))
      digests.set(shard, digest)
    }
    for (const [shard, ranges] of rangesByShard(router, map, { from, until })) {
      appendTo(
        parts,
        shard,
        rangePart({ map, ranges, isExclusive: false, digest: digests.get(shard) ?? new RangeDigest() }),
      )
    }
  }
  return parts
}

/** Describes a range as the holds of a turn, one for each of its shards. */
export function rangeHolds(
  router: Router,
  range: KeyRange & { readonly map: string },
  isExclusive: boolean,
): readonly Hold[] {
  const { map } = range
  return Array.from(rangesByShard(router, map, range), ([shard, ranges]) => ({ shard, map, ranges, isExclusive }))
}

/** Returns the ranges of stored keys that each shard has. A new key of a hashed map can appear in any hash shard. */
export function rangesByShard(router: Router, map: string, range: KeyRange): ReadonlyMap<number, readonly KeyRange[]> {
  if (!isRanged(map)) return new Map(router.shards.map((shard) => [shard, [range]]))
  const stored = isHashRanged(map) ? Array.from({ length: SLOTS }, (_, slot) => rangeInSlot(slot, range)) : [range]
  const shards = new Map<number, KeyRange[]>()
  for (const part of stored.flatMap((each) => partsOf(router.routes.ranges, { map, ...each }))) {
    appendTo(shards, part.shard, boundsOf(map, part))
  }
  return shards
}
