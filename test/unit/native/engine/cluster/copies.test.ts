import { expect, test } from 'vitest'
import type { ClusterNode } from '../../../../../src/native/engine/cluster/node/node.ts'
import type { NodeSettings } from '../../../../../src/native/engine/cluster/node/shared/settings.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const clusterOf = (nodes: number, settings: Partial<NodeSettings>) => {
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`)
  return new TestCluster(names, 4, { snapshots: () => new MemorySnapshots(), settings })
}

/** The voters of each shard's group, as its leader sees them. */
function votersOf(nodes: readonly ClusterNode[]): readonly string[] {
  const led = nodes.flatMap(({ groups }) => [...groups.values()].filter(({ id, isLeader }) => id > 0 && isLeader))
  return led.sort((one, other) => one.id - other.id).map(({ core }) => core.configuration.incoming.toSorted().join(' '))
}

test('each shard gets five voting replicas if one node asks for five copies', { tags: 'long' }, async () => {
  const cluster = clusterOf(5, { copies: 5 })
  await cluster.run(20_000)
  expect(votersOf(cluster.nodes)).toEqual(Array(4).fill('n1 n2 n3 n4 n5'))
  const [leader] = cluster.nodes.filter(({ groups }) => groups.get(0 as never)?.isLeader === true)
  expect(() => leader?.changeMembers({ type: 'remove', node: 'n5', fewerCopies: false })).toThrow(
    'without n5, the cluster has only 4 copies of its data instead of 5',
  )
})

test('if one node asks for more copies than the cluster keeps, the whole cluster keeps that many; if it asks for fewer, nothing changes', {
  tags: 'long',
}, async () => {
  const cluster = clusterOf(5, {})
  await cluster.run(10_000)
  for (const voters of votersOf(cluster.nodes)) expect(voters.split(' ')).toHaveLength(3)
  const [leader] = cluster.nodes.filter(({ groups }) => groups.get(0 as never)?.isLeader === true)
  leader?.changeMembers({ type: 'copies', copies: 5 })
  leader?.changeMembers({ type: 'copies', copies: 3 })
  await cluster.run(20_000)
  expect(votersOf(cluster.nodes)).toEqual(Array(4).fill('n1 n2 n3 n4 n5'))
})

test('other nodes take over the replicas of a node that stays away too long, and the node gets replicas back when it returns', {
  tags: 'long',
}, async () => {
  const cluster = clusterOf(4, { takeOverAfterMs: 60_000 })
  await cluster.run(10_000)
  const before = votersOf(cluster.nodes)
  const away = cluster.computers[3]
  away?.pause()
  cluster.network.paused('n4' as never)
  await cluster.run(50_000)
  const others = cluster.nodes.slice(0, 3)
  expect(votersOf(others)).toEqual(before)
  await cluster.run(40_000)
  expect(votersOf(others)).toEqual(Array(4).fill('n1 n2 n3'))
  away?.resume()
  await cluster.run(60_000)
  expect(votersOf(cluster.nodes)).toEqual(before)
})

test('the replicas of a node that is away are not replaced if a group would then have fewer voters', async () => {
  const cluster = clusterOf(3, { takeOverAfterMs: 10_000 })
  await cluster.run(10_000)
  cluster.crash('n3')
  await cluster.run(60_000)
  expect(votersOf(cluster.nodes.slice(0, 2))).toEqual(Array(4).fill('n1 n2 n3'))
})

test('if a voter of the group that manages the cluster stays away too long, another member votes in its place', {
  tags: 'long',
}, async () => {
  const cluster = clusterOf(3, { takeOverAfterMs: 20_000 })
  await cluster.run(5000)
  cluster.join('n4', 'n1')
  await cluster.run(20_000)
  const votersOfMeta = () => cluster.nodes[0]?.groups.get(0 as never)?.core.configuration.incoming.toSorted()
  expect(votersOfMeta()).toEqual(['n1', 'n2', 'n3'])
  cluster.crash('n3')
  await cluster.run(60_000)
  expect(votersOfMeta()).toEqual(['n1', 'n2', 'n4'])
})
