import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { GroupId, NodeId } from '../../../../../src/base/identity.ts'
import { place } from '../../../../../src/native/format/sharding/placement.ts'
import { withFirstRange } from '../../../../../src/native/format/sharding/range-plan.ts'
import {
  createShardMap,
  decodeShardMap,
  encodeShardMap,
  firstPlacesOf,
} from '../../../../../src/native/format/sharding/shard-map.ts'
import { chooseVoters, criticalZones, type Zones } from '../../../../../src/native/format/sharding/zones.ts'
import { type Layout, layoutOf, layouts } from './layout.ts'

const groupsOf = (count: number) => Array.from({ length: count }, (_, at) => (at + 1) as GroupId)
const copies = fc.constantFrom(3, 5)
const RUNS = { numRuns: 300 }

const sharing = (nodes: readonly NodeId[], node: NodeId, zones: Zones): number =>
  nodes.filter((other) => other !== node && zones.has(node) && zones.get(other) === zones.get(node)).length

/** Whether no replica would share its zone with fewer others on another node. */
function isEven(replicas: readonly NodeId[], { nodes, zones }: Layout): boolean {
  return replicas.every((replica) => {
    const others = replicas.filter((node) => node !== replica)
    const free = nodes.filter((node) => !replicas.includes(node))
    return free.every((node) => sharing(others, node, zones) >= sharing(others, replica, zones))
  })
}

test('the replicas of each group are spread as evenly as the zones allow', { tags: 'long' }, async () => {
  const property = fc.property(layouts(5, 64), copies, (layout, count) => {
    const placed = place(groupsOf(8), layout.nodes, { count, zones: layout.zones })
    return placed.every(({ replicas }) => new Set(replicas).size === count && isEven(replicas, layout))
  })
  await expect(fc.assert(property, RUNS)).resolves.toBeUndefined()
})

test('a node that joins a zone takes replicas, and no replica moves between other nodes', {
  tags: 'long',
}, async () => {
  const property = fc.property(layouts(6, 30), copies, ({ nodes, zones }, count) => {
    const before = place(groupsOf(8), nodes.slice(1), { count, zones })
    return place(groupsOf(8), nodes, { count, zones }).every(({ replicas }, at) =>
      replicas.every((node) => node === nodes[0] || before[at]?.replicas.includes(node)),
    )
  })
  await expect(fc.assert(property, RUNS)).resolves.toBeUndefined()
})

test('a group goes to nodes that are fit before it goes to another zone', { tags: 'long' }, async () => {
  const property = fc.property(layouts(5, 12), fc.nat(12), ({ nodes, zones }, fitting) => {
    const fit = nodes.slice(0, fitting)
    return place(groupsOf(4), nodes, { count: 3, zones, isFit: (node) => fit.includes(node) }).every(({ replicas }) =>
      fit.length >= 3
        ? replicas.every((node) => fit.includes(node)) && isEven(replicas, { nodes: fit, zones })
        : new Set(replicas).size === 3 && fit.every((node) => replicas.includes(node)),
    )
  })
  await expect(fc.assert(property, RUNS)).resolves.toBeUndefined()
})

test('the home of a tenant leads its shard, and the other replicas are in the other zones', () => {
  const { nodes, zones } = layoutOf('a1 a2 a3 b1 b2 c1 c2')
  for (const home of nodes) {
    const [placed] = place(groupsOf(1), nodes, { zones, homeOf: () => home })
    expect([placed?.leader, placed?.replicas.map((node) => zones.get(node) ?? '').sort()]).toEqual([
      home,
      ['a', 'b', 'c'],
    ])
  }
})

test('the first node that names a zone moves no replica', () => {
  const { nodes } = layoutOf('a1 a2 b1 b2 c1 c2')
  expect(place(groupsOf(64), nodes, { zones: new Map([['a1', 'a']]) })).toEqual(place(groupsOf(64), nodes))
})

test('the nodes of a zone share its replicas, so the only node of a third zone has all of them', () => {
  const { nodes, zones } = layoutOf('a1 a2 a3 a4 b1 b2 c1')
  const placed = place(groupsOf(1000), nodes, { zones })
  const quarters = nodes.map((node) =>
    Math.round(placed.filter(({ replicas }) => replicas.includes(node)).length / 250),
  )
  expect(quarters).toEqual([1, 1, 1, 1, 2, 2, 4])
})

test('three nodes vote instead of five only if the three survive the loss of any zone, and the five do not', () => {
  const chosen = (names: string, least = 3) => {
    const { nodes, zones } = layoutOf(names)
    return chooseVoters(nodes, zones, { most: 5, least }).toSorted().join(' ')
  }
  expect(chosen('a1 a2 a3 b1 b2 c1')).toBe('a1 a2 b1 b2 c1')
  expect(chosen('a1 a2 a3 a4 b1 c1')).toBe('a1 b1 c1')
  expect(chosen('a1 a2 a3 a4 b1 c1', 5)).toBe('a1 a2 a3 b1 c1')
  expect(chosen('a1 a2 a3 b1 b2 b3')).toBe('a1 a2 a3 b1 b2')
})

test('the chosen voters survive the loss of any of three or more zones, and stay chosen', async () => {
  const property = fc.property(layouts(5, 20), ({ nodes, zones }) => {
    const voters = chooseVoters(nodes, zones, { most: 5, least: 3 })
    const again = chooseVoters([...new Set([...voters.toReversed(), ...nodes])], zones, { most: 5, least: 3 })
    const isEnough = new Set(nodes.map((node) => zones.get(node) ?? node)).size >= 3
    return (
      isEnough === (criticalZones(voters, zones).length === 0) &&
      again.length === voters.length &&
      again.every((node) => voters.includes(node))
    )
  })
  await expect(fc.assert(property)).resolves.toBeUndefined()
})

test('a later shard map still says where its groups began, by the zones that the founders had', () => {
  const { nodes, zones } = layoutOf('a1 a2 b1 b2 c1 c2')
  const first = createShardMap({ shards: 16 }, nodes, zones)
  const room = { nodes: nodes.map((node) => ({ node, directory: node })), copies: 3 }
  for (const map of [first, withFirstRange(first, room) ?? first])
    expect(firstPlacesOf(decodeShardMap(encodeShardMap(map)), nodes)).toEqual(first.groups)
  expect(first.groups).not.toEqual(createShardMap({ shards: 16 }, nodes).groups)
})
