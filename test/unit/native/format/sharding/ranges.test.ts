import { describe, expect, test } from 'vitest'
import type { GroupId, NodeId, ShardId } from '../../../../../src/base/identity.ts'
import { FIRST_POINT, intervalOf } from '../../../../../src/base/key/key-interval.ts'
import { isRanged, rangedName } from '../../../../../src/base/key/ranged-name.ts'
import {
  withFirstRange,
  withMerge,
  withSplit,
  withTaken,
} from '../../../../../src/native/format/sharding/range-plan.ts'
import { partsOf, type RangeShard, withOwner } from '../../../../../src/native/format/sharding/ranges.ts'
import {
  createShardMap,
  decodeShardMap,
  encodeShardMap,
  ownerOf,
  type ShardMap,
} from '../../../../../src/native/format/sharding/shard-map.ts'

const MAP = rangedName('events')
const nodes = ['n1', 'n2', 'n3'].map((node) => ({ node: node as NodeId, directory: `directory of ${node}` }))
const room = { nodes, copies: 3 }
const hashed = createShardMap(
  { shards: 4 },
  nodes.map(({ node }) => node),
)

function splitAt(map: ShardMap, key: string): ShardMap {
  const next = withSplit(map, { map: MAP, key }, room)
  const taken = next && withTaken(next, next.epoch)
  if (taken === undefined) throw new Error('nothing was split')
  return taken
}

describe('ranges', () => {
  test('a border stays that of the operator when the cluster gives the whole interval to another shard', () => {
    const three = splitAt(splitAt(withFirstRange(hashed, room) as ShardMap, 'f'), 'm')
    const [first, second, third] = (three.ranges?.shards ?? []) as [RangeShard, RangeShard, RangeShard]
    const shards = [first, second, { ...first, from: third.from }]
    const moving = withSplit(
      { ...three, ranges: { shards, moves: [], spares: [] } },
      third.from,
      room,
      true,
    ) as ShardMap
    expect(moving.ranges?.moves).toMatchObject([{ isAutomatic: true }])
    expect(withTaken(moving, moving.epoch)?.ranges?.shards[2]).not.toHaveProperty('isAutomatic')
  })

  test('the first range shard has all keys, and a group of its own on three nodes', () => {
    const map = withFirstRange(hashed, room) as ShardMap
    expect(map.ranges?.shards).toEqual([{ from: FIRST_POINT, shard: 4, group: 5, first: nodes }])
    expect(map.groups.at(-1)?.replicas).toHaveLength(3)
    expect(ownerOf(map, 4)).toBe(5)
    expect(withFirstRange(map, room)).toBeUndefined()
  })

  test('a shard map keeps its ranges and splits when it is stored, and one without ranges has its old format', () => {
    const ranged = withFirstRange(hashed, room) as ShardMap
    const splitting = withSplit(ranged, { map: MAP, key: 'm' }, room) as ShardMap
    for (const map of [hashed, ranged, splitting]) expect(decodeShardMap(encodeShardMap(map))).toEqual(map)
    expect(encodeShardMap(hashed)[0]).toBe(1)
    expect(encodeShardMap(ranged)[0]).toBe(3)
  })

  test('only one split of a shard can be under way, and a shard cannot be split at its first key', () => {
    const ranged = withFirstRange(hashed, room) as ShardMap
    const splitting = withSplit(ranged, { map: MAP, key: 'm' }, room) as ShardMap
    expect(withSplit(splitting, { map: MAP, key: 'q' }, room)).toBeUndefined()
    const split = splitAt(ranged, 'm')
    expect(withSplit(split, { map: MAP, key: 'm' }, room)).toBeUndefined()
    expect(split.ranges?.shards.map(({ shard }) => shard)).toEqual([4, 5])
  })

  test('after any splits, the ranges of the shards follow each other without a gap, in the order of UTF-8 bytes', () => {
    const map = ['\uff04', '\u{1f600}', 'm'].reduce(splitAt, withFirstRange(hashed, room) as ShardMap)
    const shards = map.ranges?.shards ?? []
    const parts = partsOf(shards, { map: MAP, from: 'a', until: '' })
    expect(parts.map(({ from }) => from.key)).toEqual(['a', 'm', '\uff04', '\u{1f600}'])
    expect(parts.at(-1)?.until).toEqual(intervalOf(MAP, '', '').until)
    for (const [at, { until }] of parts.slice(0, -1).entries()) expect(until).toEqual(parts[at + 1]?.from)
    expect(partsOf(shards, { map: MAP, from: 'b', until: 'm' }).map(({ shard }) => shard)).toEqual([4])
    expect(partsOf(shards, { map: MAP, from: 'm', until: 'n' })).toHaveLength(1)
  })

  test('a shard can lose an interval in the middle of its keys, and keeps those before and after it', () => {
    const whole = (withFirstRange(hashed, room) as ShardMap).ranges?.shards ?? []
    const at = (key: string) => ({ map: MAP, key })
    const other = { shard: 9 as ShardId, group: 9 as GroupId, first: [] }
    const ownersOf = (shards: readonly RangeShard[]) => shards.map(({ from, shard }) => [from.key, shard])
    const divided = withOwner(whole, { ...other, from: at('c'), until: at('f') })
    expect(ownersOf(divided)).toEqual([
      ['', 4],
      ['c', 9],
      ['f', 4],
    ])
    expect(ownersOf(withOwner(divided, { ...other, from: at('f'), until: at('h') }))).toEqual([
      ['', 4],
      ['c', 9],
      ['h', 4],
    ])
    const [first] = whole
    const returned = { ...first, ...other, shard: 4 as ShardId, from: at('c'), until: at('f') }
    expect(ownersOf(withOwner(divided, returned))).toEqual([['', 4]])
  })

  test('after a merge, the emptied shard is spare, and the next split uses it with a leader on another node', () => {
    const split = splitAt(withFirstRange(hashed, room) as ShardMap, 'm')
    const merging = withMerge(split, { map: MAP, key: 'm' }) as ShardMap
    expect(withMerge(merging, { map: MAP, key: 'm' })).toBeUndefined()
    expect(withSplit(merging, { map: MAP, key: 'c' }, room)).toBeUndefined()
    expect(withTaken(merging, split.epoch - 1)).toBeUndefined()
    const merged = withTaken(merging, merging.epoch) as ShardMap
    expect(merged.ranges).toMatchObject({ shards: [{ shard: 4 }], moves: [], spares: [{ shard: 5 }] })
    for (const map of [merging, merged]) expect(decodeShardMap(encodeShardMap(map))).toEqual(map)
    const again = splitAt(merged, 'x')
    expect(again.ranges).toMatchObject({ shards: [{ shard: 4 }, { shard: 5 }], spares: [] })
    expect(new Set(again.groups.slice(4).map(({ leader }) => leader)).size).toBe(2)
  })

  test("an operator's split at a border that the cluster has made keeps that border", () => {
    const splitting = withSplit(
      withFirstRange(hashed, room) as ShardMap,
      { map: MAP, key: 'm' },
      room,
      true,
    ) as ShardMap
    const split = withTaken(splitting, splitting.epoch) as ShardMap
    expect(decodeShardMap(encodeShardMap(split)).ranges?.shards[1]?.isAutomatic).toBe(true)
    expect(withSplit(split, { map: MAP, key: 'm' }, room)?.ranges?.shards[1]).not.toHaveProperty('isAutomatic')
  })

  test('a split never cuts a tenant apart', () => {
    const ranged = withFirstRange(hashed, room) as ShardMap
    const splitting = withSplit(ranged, { map: '+directory', key: 'acme/cart-7' }, room)
    expect(splitting?.ranges?.moves[0]?.from).toEqual({ map: '+directory', key: 'acme/' })
  })

  test('no application can give one of its maps the full name of a range-sharded map', () => {
    expect(isRanged(MAP)).toBe(true)
    expect(isRanged('events')).toBe(false)
    expect(isRanged('events@range')).toBe(false)
  })
})
