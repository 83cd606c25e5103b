/** The routes to all shards, and the shard of each key. */

import { indexOfPoint, pointOf } from '../../../base/key/key-interval.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { HashSharding } from '../../format/sharding/hash.ts'
import { NO_SHARD } from '../../format/wire/request.ts'
import type { RangeOwner, ShardOwner, Topology } from '../../format/wire/topology.ts'
import { NO_RECEIPT, type Operation } from './operation.ts'
import { Lane } from './shard-route.ts'

export class Lanes {
  /** The route of operations that any node can answer. */
  readonly anywhere: Lane = new Lane(NO_SHARD, NO_RECEIPT)
  /** The shards of hashed keys, in order; empty until the topology is known. */
  shards: readonly number[] = []
  /** The shards of the maps that are sharded by ranges, in the order of their intervals. */
  ranges: readonly RangeOwner[] = []
  /** By the shard's number. */
  readonly #lanes: Lane[] = []
  #sharding: HashSharding | undefined

  get isKnown(): boolean {
    return this.#sharding !== undefined
  }

  /** The routes to all shards that were ever known. */
  get toShards(): readonly Lane[] {
    return this.#lanes
  }

  /** The shards that own intervals of keys. */
  get rangeShards(): readonly number[] {
    return [...new Set(this.ranges.map(({ shard }) => shard))]
  }

  get all(): readonly Lane[] {
    return [this.anywhere, ...this.#lanes]
  }

  /** The shard of a key; {@link NO_SHARD} until it is known. */
  shardOf(map: string, key: string): number {
    if (isRanged(map)) return this.ranges[indexOfPoint(this.ranges, pointOf(map, key))]?.shard ?? NO_SHARD
    return this.#sharding?.shardOf(map, key) ?? NO_SHARD
  }

  at(shard: number): Lane | undefined {
    return this.#lanes[shard]
  }

  /** Returns the route of an operation that has already been sent. */
  of({ shard }: Operation<unknown>): Lane {
    return this.#lanes[shard] ?? this.anywhere
  }

  /** Adds routes to new shards. Returns the owner of each shard. */
  adopt({ shards, ranges = [], spares = [], durability }: Topology): ReadonlyMap<number, ShardOwner> {
    this.#sharding = new HashSharding(shards.length)
    this.shards = [...shards.keys()]
    this.ranges = ranges
    const owners = new Map<number, ShardOwner>([
      ...shards.entries(),
      ...[...ranges, ...spares].map((range) => [range.shard, range] as const),
    ])
    const count = Math.max(...owners.keys()) + 1
    for (let shard = this.#lanes.length; shard < count; shard++)
      this.#lanes.push(new Lane(shard, { guarantee: 'linearizable', shard, ageMs: 0, durability }))
    return owners
  }
}
