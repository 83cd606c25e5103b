import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { isTroupeError } from '../../../../../src/base/error.ts'
import type { GroupId, NodeId } from '../../../../../src/base/identity.ts'
import {
  createShardMap,
  decodeShardMap,
  encodeShardMap,
  shardsByGroup,
} from '../../../../../src/native/format/sharding/shard-map.ts'

const nodes = ['a', 'b', 'c'] as NodeId[]

describe('a shard map', () => {
  test('in a new shard map each shard has a Raft group of its own, and none belongs to the group that manages the cluster', () => {
    const map = createShardMap({ shards: 16 }, nodes)
    expect(map.shards).toEqual(Array.from({ length: 16 }, (_, shard) => shard + 1))
    expect(shardsByGroup(map).get(4 as GroupId)).toEqual([3])
  })

  test('a shard map is decoded as it was encoded', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 40 }),
        fc.integer({ min: 1, max: 40 }),
        fc.integer({ min: 1, max: 3 }),
        (shards, groups, count) => {
          const map = createShardMap({ shards, groups }, nodes.slice(0, count))
          expect(decodeShardMap(encodeShardMap(map))).toEqual(map)
        },
      ),
    )
  })

  test('damaged bytes of a shard map give DATA_DAMAGED or a valid map, never another error', async () => {
    const bytes = encodeShardMap(createShardMap({ shards: 4 }, nodes))
    await fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.integer({ min: 0, max: 255 }), fc.nat(9), (at, value, cut) => {
        const damaged = bytes.slice(0, bytes.length - cut)
        if (at < damaged.length) damaged[at] = value
        expect(['read', 'DATA_DAMAGED']).toContain(outcomeOf(damaged))
      }),
    )
  })
})

function outcomeOf(bytes: Uint8Array): string {
  try {
    const map = decodeShardMap(bytes)
    for (const group of map.shards) expect(map.groups.some((placed) => placed.group === group)).toBe(true)
    return 'read'
  } catch (error) {
    return isTroupeError(error) ? error.code : String(error)
  }
}
