import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { Absences, abandonedMember } from '../../../../../../src/native/engine/cluster/member/absences.ts'
import type { ClusterState } from '../../../../../../src/native/engine/cluster/member/plan.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'

const NODE = 'n2' as NodeId
const HOUR_MS = 3_600_000

test('a node that was suspended itself does not count that time as an absence of the other nodes', () => {
  const absences = new Absences()
  let isAlive = true
  const pass = (from: number, until: number): void => {
    for (let now = from; now <= until; now += 1000) absences.review([NODE], () => isAlive, now)
  }
  pass(0, 5000)
  isAlive = false
  pass(6000, 36_000)
  expect([absences.isAway(NODE), absences.silentMs(NODE, 36_000)]).toEqual([true, 30_000])
  pass(HOUR_MS, HOUR_MS + 20_000)
  expect([absences.isAway(NODE), absences.silentMs(NODE, HOUR_MS + 20_000)]).toEqual([true, 20_000])
})

const nodes = ['a', 'b', 'c', 'd', 'e'] as NodeId[]

/** A cluster of some nodes, of which those in `away` have been silent for so many hours. */
function takeOver(
  count: number,
  away: Readonly<Record<string, number>>,
  { isUpgrading = false, isMoving = false } = {},
): NodeId | undefined {
  const members = nodes.slice(0, count)
  const state: ClusterState = {
    list: listOf(members.map((node) => ({ node, directory: node, address: `${node}:7400` }))),
    shardMap: createShardMap({ shards: 8 }, members),
    metaVoters: members,
    metaLearners: [],
    replicas: () => (isMoving ? undefined : members),
    holders: () => members,
    isAway: (node) => away[node] !== undefined,
  }
  const silentMs = (node: NodeId): number => (away[node] ?? 0) * HOUR_MS
  return abandonedMember(state, { limitMs: HOUR_MS, silentMs, isUpgrading })
}

test('if several members are away for long, the others first take over the data of the one that has been away longest', () => {
  expect(takeOver(5, { b: 2 })).toBe('b')
  expect(takeOver(5, { b: 2, c: 3 })).toBe('c')
  expect(takeOver(5, { b: 0.5 })).toBeUndefined()
})

test('nobody takes over the data of a lost member while it would leave a group with fewer voters', () => {
  expect(takeOver(3, { b: 2 })).toBeUndefined()
  expect(takeOver(4, { b: 2, c: 0.5 })).toBeUndefined()
})

test('while the cluster is upgraded, or other data still moves, nobody takes over the data of a lost member', () => {
  expect(takeOver(5, { b: 2 }, { isUpgrading: true })).toBeUndefined()
  expect(takeOver(5, { b: 2 }, { isMoving: true })).toBeUndefined()
})
