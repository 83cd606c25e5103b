/** Hash sharding spreads all keys evenly, so a range of keys lies in all shards. */

import { assert } from '../../../base/assert.ts'
import { PrefixedHash } from '../../../base/binary/hash.ts'
import type { ShardId } from '../../../base/identity.ts'

/**
 * The shard of a key is the MurmurHash3 of its placement, a zero character and the key, modulo the number of shards.
 * The placement of `name@placement` is the part after the `@`. The placement of any other name is the name itself,
 * without its namespace. So datasets with the same placement have equal keys in the same shard. This rule never changes,
 * because it says where stored data lies.
 */
export class HashSharding {
  readonly shards: number
  // The last map, because many calls in a row are on the same one.
  #map = ''
  #hash = new PrefixedHash('\0')

  constructor(shards: number) {
    assert(Number.isSafeInteger(shards) && shards > 0, 'there is at least one shard')
    this.shards = shards
  }

  shardOf(map: string, key: string): ShardId {
    if (map !== this.#map) {
      this.#hash = new PrefixedHash(`${placementOf(map)}\0`)
      this.#map = map
    }
    return (this.#hash.of(key) % this.shards) as ShardId
  }
}

/** Like `HashSharding.shardOf` for keys with one prefix, which is hashed only once. */
export function shardsAfter(shards: number, map: string, prefix: string): (rest: string) => number {
  const hash = new PrefixedHash(`${placementOf(map)}\0${prefix}`)
  return (rest) => hash.of(rest) % shards
}

function placementOf(name: string): string {
  const at = name.lastIndexOf('@')
  if (at >= 0) return name.slice(at + 1)
  // The names of the engine's own maps begin with this mark.
  const mark = name.indexOf('~')
  return mark > 0 ? name.slice(mark + 1) : name
}
