import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import type { MemberProgress } from '../../../../../src/contract/model/member.ts'
import type { MemberRequest } from '../../../../../src/native/engine/cluster/member/request.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const SHARDS = 12

async function clusterOf(names: readonly string[]): Promise<TestCluster> {
  const cluster = new TestCluster(names, SHARDS, { snapshots: () => new MemorySnapshots() })
  await cluster.run(8000)
  return cluster
}

/** Repeats a request until it is done, for at most 20 seconds. */
async function change(cluster: TestCluster, request: MemberRequest): Promise<MemberProgress | undefined> {
  let progress: MemberProgress | undefined
  for (let step = 0; step < 80 && progress?.isDone !== true; step++) {
    const leader = cluster.nodes.find(({ groups }) => groups.get(0 as never)?.isLeader === true)
    progress = leader?.changeMembers(request)
    await cluster.run(250)
  }
  return progress
}

/** How many groups each node leads, without the meta group. */
function loadOf(cluster: TestCluster): Record<string, number> {
  const load = cluster.nodes.map(({ settings, groups }) => {
    const led = [...groups.values()].filter(({ id, isLeader }) => id > 0 && isLeader)
    return [settings.node, led.length] as const
  })
  return Object.fromEntries(load)
}

test('a node that an operator relieves of its leaderships gets none of them back while the members stay the same', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'])
  expect((await change(cluster, { type: 'lead', node: 'n1' }))?.isDone).toBe(true)
  await cluster.run(60_000)
  expect(loadOf(cluster)).toEqual({ n1: 0, n2: 6, n3: 6 })
  expect(cluster.nodes[0]?.groups.get(0 as never)?.isLeader).toBe(false)
})

test('an operator can choose the node that takes over the leaderships of another node, or that of one shard', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'])
  await change(cluster, { type: 'lead', node: 'n1', to: 'n2' })
  expect(loadOf(cluster)).toEqual({ n1: 0, n2: 8, n3: 4 })
  await change(cluster, { type: 'lead', shard: 5, to: 'n1' })
  expect(cluster.nodes[1]?.status().groups.find(({ shard }) => shard === 5)?.leader).toBe('n1')
})

test('a node that hands over its leaderships also hands over those that it has only in place of a lost node', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'])
  const leadsMeta = ({ groups }: (typeof cluster.nodes)[number]) => groups.get(0 as never)?.isLeader === true
  const [lost = '', node = ''] = cluster.nodes.filter((one) => !leadsMeta(one)).map(({ settings }) => settings.node)
  const meta = cluster.nodes.find(leadsMeta)
  cluster.crash(lost)
  await cluster.run(8000)
  expect((await change(cluster, { type: 'lead', node }))?.isDone).toBe(true)
  expect(loadOf(cluster)).toMatchObject({ [node]: 0, [meta?.settings.node ?? '']: SHARDS })
  expect(() => meta?.changeMembers({ type: 'lead', shard: 0, to: lost })).toThrow('because it cannot be reached')
})

test('the leaders are spread evenly again when a node has joined, and when one has left', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'])
  await change(cluster, { type: 'lead', node: 'n1' })
  cluster.join('n4', 'n1')
  await cluster.run(40_000)
  expect(loadOf(cluster)).toEqual({ n1: 3, n2: 3, n3: 3, n4: 3 })
  await change(cluster, { type: 'remove', node: 'n2', fewerCopies: false })
  await cluster.run(40_000)
  expect(loadOf(cluster)).toEqual({ n1: 4, n2: 0, n3: 4, n4: 4 })
})

test('an operator cannot transfer leadership to a node that cannot lead: the call is refused and changes nothing', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3', 'n4'])
  const [meta] = cluster.nodes.filter(({ groups }) => groups.get(0 as never)?.isLeader === true)
  const places = meta?.status().groups.filter(({ shard }) => shard !== 'meta') ?? []
  const elsewhere = places.find(({ replicas }) => !replicas.includes('n4'))
  const refusals: readonly [MemberRequest, string][] = [
    [{ type: 'lead', shard: Number(elsewhere?.shard), to: 'n4' }, 'because it has no replica of this shard'],
    [{ type: 'lead', shard: SHARDS, to: 'n1' }, `the cluster has no shard ${SHARDS}: its shards are 0 to 11`],
    [{ type: 'lead', node: 'n9' }, "the cluster has no member 'n9'"],
  ]
  for (const [request, message] of refusals) expect(() => meta?.changeMembers(request)).toThrow(message)
  const alone = new TestCluster(['n1'], 1)
  await alone.run(1000)
  expect(() => alone.nodes[0]?.changeMembers({ type: 'lead', node: 'n1' as NodeId })).toThrow(
    'no other node than n1 can lead shard 0 now',
  )
})
