import { expect, onTestFinished, test, vi } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../../src/base/identity.ts'
import type { ClusterNode } from '../../../../../src/native/engine/cluster/node/node.ts'
import { Snapshotter } from '../../../../../src/native/engine/cluster/snapshot/snapshotter.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const VALUE = new Uint8Array(8)

/** Makes one call after the other for a while, and returns how many there were. */
async function repeat(cluster: TestCluster, ms: number, call: (count: number) => Promise<unknown>): Promise<number> {
  const end = cluster.queue.now() + ms
  let count = 0
  const calls = (async () => {
    while (cluster.queue.now() < end) await call(count++)
  })()
  await cluster.run(ms + 100)
  await calls
  return count
}

test('one write after the other costs three nodes little more than two syncs, although it spreads over 16 groups', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 16, { delayMs: 0.1 })
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  const before = cluster.commits
  const writes = await repeat(cluster, 200, (count) => maps.set('map', `key ${count}`, VALUE, {}))
  expect(writes).toBeGreaterThan(150)
  expect((cluster.commits - before) / writes).toBeLessThan(2.4)
})

test("a write with `ack: 'all'` does not wait until a busy leader thinks of its spare", async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { delayMs: 0.1 })
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  const write = (count: number) => maps.writeWithAck?.('map', `key ${count}`, VALUE, { ack: 'all' }) as Promise<unknown>
  expect(await repeat(cluster, 100, write)).toBeGreaterThan(60)
})

test('a group whose replica on the fastest node has stopped does not wait for its spare again and again', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 6, { delayMs: 0.1 })
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  const [n1, n2] = cluster.nodes
  const led = [...(n1?.groups.values() ?? [])].find(({ id, isLeader }) => isLeader && id !== META_GROUP)
  n2?.groups.get(led?.id as GroupId)?.stop()
  cluster.network.delay('n1' as NodeId, 'n3' as NodeId, 1)
  let waits = 0
  await repeat(cluster, 500, async (count) => {
    const begun = cluster.queue.now()
    await Promise.all([0, 1, 2, 3].map((at) => maps.set('map', `key ${count} ${at}`, VALUE, {})))
    if (count > 10 && cluster.queue.now() - begun > 5) waits++
  })
  expect(waits).toBe(0)
})

test('a leadership returns to its preferred node while writes go on, although this node is the slower follower', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { snapshots: () => new MemorySnapshots() })
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  const groupOf = (node: ClusterNode | undefined) => node?.groups.get(1 as GroupId)
  const preferred = cluster.nodes.find((node) => groupOf(node)?.isLeader)
  const [first, other] = [preferred, cluster.nodes.find((node) => node !== preferred)].map(
    (node) => node?.settings.node as NodeId,
  ) as [NodeId, NodeId]
  cluster.network.delay(first, other, 2)
  groupOf(preferred)?.submit({ type: 'transfer', to: other })
  await cluster.run(500)
  expect(groupOf(preferred)?.leader).toBe(other)
  let leader: NodeId | undefined
  await repeat(cluster, 7000, async (count) => {
    await maps.set('map', `key ${count}`, VALUE, {})
    leader = groupOf(preferred)?.leader
  })
  expect(leader).toBe(first)
})

test('a busy leader that frees its log keeps the entries that its spare has not got yet', async () => {
  const review = vi.spyOn(Snapshotter.prototype, 'review')
  onTestFinished(() => review.mockRestore())
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { delayMs: 0.1, snapshots: () => new MemorySnapshots() })
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  const { groups } = cluster.nodes.find((node) => node.groups.get(1 as GroupId)?.isLeader) as ClusterNode
  const group = required(groups.get(1 as GroupId), 'the group')
  const snapshotter = review.mock.contexts[review.mock.calls.findIndex(([seen]) => seen === groups)] as Snapshotter
  await repeat(cluster, 300, async (count) => {
    await maps.set('map', 'key', VALUE, {})
    if (count % 70 < 69) return
    snapshotter.holdingOf(group).save(false)
    snapshotter.review(groups, [])
  })
  expect(group.core.first.index).toBeGreaterThan(50)
  expect(cluster.events).not.toContainEqual(
    expect.objectContaining({ event: expect.objectContaining({ state: 'snapshot' }) }),
  )
})
