import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { META_GROUP, type NodeId } from '../../../../../src/base/identity.ts'
import { Groups } from '../../../../../src/native/engine/cluster/group/groups.ts'
import { appliedMoveRules, appliedShardMap } from '../../../../../src/native/engine/cluster/group/meta.ts'
import type { ClusterNode } from '../../../../../src/native/engine/cluster/node/node.ts'
import type { NodeSettings } from '../../../../../src/native/engine/cluster/node/shared/settings.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

type Nodes = [ClusterNode, ClusterNode, ClusterNode, ClusterNode, ClusterNode]

afterEach(() => vi.restoreAllMocks())

const metaOf = ({ groups }: ClusterNode) => required(groups.get(META_GROUP), 'a meta group')
const nameOf = ({ settings }: ClusterNode): NodeId => settings.node

/** Starts five nodes with a range shard. The first of `nodes` leads the meta group. */
async function begin(settings: Partial<NodeSettings> = {}) {
  const names = ['n1', 'n2', 'n3', 'n4', 'n5']
  const cluster = new TestCluster(names, 4, { snapshots: () => new MemorySnapshots(), settings })
  await cluster.run(3000)
  const nodes = cluster.nodes.toSorted((one, other) => Number(metaOf(other).isLeader) - Number(metaOf(one).isLeader))
  nodes[0]?.changeMembers({ type: 'ranges' })
  await cluster.run(3000)
  const cut = (one: ClusterNode, other: ClusterNode): void => {
    cluster.network.cut(nameOf(one), nameOf(other))
    cluster.network.cut(nameOf(other), nameOf(one))
  }
  return { cluster, nodes: nodes as Nodes, cut }
}

/** Lets the leader handle the request of an outdated member. Returns whether it hands over. */
function handsOver(leader: ClusterNode, node: ClusterNode, to: ClusterNode): boolean {
  leader.changeMembers({ type: 'bridge', node: nameOf(node), to: nameOf(to), digest: 0 })
  return metaOf(leader).core.isTransferring
}

test('a new leader of the meta group leads for two seconds before it hands over for a member that it does not reach', async () => {
  const { cluster, nodes } = await begin()
  const [first, second, third, , away] = nodes
  cluster.crash(nameOf(away))
  await cluster.run(1000)
  expect(handsOver(first, away, second)).toBe(true)
  await cluster.run(1500)
  expect(handsOver(second, away, third)).toBe(false)
  await cluster.run(2000)
  expect(handsOver(second, away, third)).toBe(true)
})

test('the leader of the meta group does not hand over to a voter that is not ready', async () => {
  const { cluster, nodes } = await begin()
  const [leader, loading, ready, , away] = nodes
  cluster.crash(nameOf(away))
  const loaded = vi.spyOn(Groups.prototype, 'loaded', 'get').mockImplementation(function (this: Groups) {
    return this.all === loading.groups ? 0.5 : 1
  })
  onTestFinished(() => loaded.mockRestore())
  await cluster.run(2000)
  expect([handsOver(leader, away, loading), handsOver(leader, away, ready)]).toEqual([false, true])
})

test('the leader of the meta group does not hand over to a voter that drains', { tags: 'long' }, async () => {
  const { cluster, nodes, cut } = await begin()
  const [leader, draining, one, other, outdated] = nodes
  for (const node of [leader, one, other]) cut(outdated, node)
  draining.drain(1000, () => undefined)
  leader.changeMembers({ type: 'moves', action: 'pause' })
  await cluster.run(10_000)
  expect(metaOf(leader).isLeader).toBe(true)
})

test('a member without a link to the leader of the meta group learns that the moves are paused', {
  tags: 'long',
}, async () => {
  const { cluster, nodes, cut } = await begin()
  const [leader, member] = nodes
  cut(leader, member)
  leader.changeMembers({ type: 'moves', action: 'pause' })
  await cluster.run(10_000)
  expect(appliedMoveRules(metaOf(member)).isPaused).toBe(true)
})

test('the replicas of a dead node are taken over although no node reaches all others', { tags: 'long' }, async () => {
  const { cluster, nodes, cut } = await begin({ takeOverAfterMs: 15_000 })
  const [a, b, c, d, dead] = nodes
  const hasReplicas = () => appliedShardMap(metaOf(a))?.groups.some(({ replicas }) => replicas.includes(nameOf(dead)))
  expect(hasReplicas()).toBe(true)
  cluster.crash(nameOf(dead))
  await cluster.run(1000)
  cut(a, b)
  cut(c, d)
  await cluster.run(40_000)
  expect(hasReplicas()).toBe(false)
})
