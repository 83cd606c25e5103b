import { describe, expect, test, vi } from 'vitest'
import type { GroupId, NodeId } from '../../../../../src/base/identity.ts'
import type { MemberRequest } from '../../../../../src/native/engine/cluster/member/request.ts'
import { encodeManifest, NO_MANIFEST } from '../../../../../src/native/engine/cluster/node/join/manifest.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { listOf } from '../../../../../src/native/engine/wire/member.ts'
import { createShardMap } from '../../../../../src/native/format/sharding/shard-map.ts'
import { TestCluster } from './cluster.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const clusterOf = (names: readonly string[], shards = 4) =>
  new TestCluster(names, shards, { snapshots: () => new MemorySnapshots() })

/** The voters of each group, as the group's leader sees them. */
function votersOf(cluster: TestCluster): Map<number, readonly NodeId[]> {
  const found = new Map<number, readonly NodeId[]>()
  for (const { groups } of cluster.nodes) {
    for (const group of groups.values())
      if (group.isLeader) found.set(group.id, group.core.configuration.incoming.toSorted())
  }
  return found
}

function membersOf(cluster: TestCluster, at = 0): readonly string[] | undefined {
  return cluster.nodes[at]?.status().members.map(({ node }) => node)
}

/** Adds to a counter every 50 ms, and checks before that no acknowledged addition is lost. Returns how to stop. */
function count(cluster: TestCluster): () => Promise<void> {
  const driver = cluster.application(true)
  const computer = cluster.computerOf(driver)
  let isOver = false
  const run = async (): Promise<void> => {
    for (let n = 1; !isOver; n++) {
      const { value } = await driver.maps.get('counters', 'c', {})
      const found = value === undefined ? 0 : Number(new TextDecoder().decode(value))
      expect(found, 'the value after the last acknowledged write').toBe(n - 1)
      await driver.maps.set('counters', 'c', bytes(`${n}`), {})
      await new Promise<void>((resolve) => computer.at(computer.now() + 50, resolve))
    }
  }
  const done = run()
  return () => {
    isOver = true
    return done
  }
}

describe('members', () => {
  test('a new node that knows one member joins, and takes over replicas and votes', { tags: 'long' }, async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    const stop = count(cluster)
    await cluster.run(3000)
    const joined = cluster.join('n4', 'n2')
    await cluster.run(20_000)
    const stopped = stop()
    await cluster.run(1000)
    await stopped
    expect(joined.status().members.map(({ node, state }) => `${node} ${state}`)).toEqual(
      ['n1', 'n2', 'n3', 'n4'].map((node) => `${node} up`),
    )
    const voters = votersOf(cluster)
    expect(voters.size).toBe(5)
    for (const nodes of voters.values()) expect(nodes).toHaveLength(3)
    expect([...voters.values()].flat()).toContain('n4')
    for (const node of cluster.nodes)
      expect(node.status().groups.filter(({ leader }) => leader === undefined)).toEqual([])
    // The meta group has a replica on each node, each shard on three: the replaced ones are deleted.
    expect(cluster.nodes.flatMap(({ groups }) => [...groups.keys()])).toHaveLength(4 + 4 * 3)
  })

  test('no node is refused while a single node becomes a cluster of three', { tags: 'long' }, async () => {
    for (let round = 0; round < 4; round++) {
      const cluster = clusterOf(['n1'], 1)
      await cluster.run(1000)
      cluster.join('n2', 'n1')
      await cluster.run(5 + round * 5)
      cluster.join('n3', 'n2')
      await cluster.run(8000)
      expect(membersOf(cluster)).toEqual(['n1', 'n2', 'n3'])
      expect(cluster.events.filter(({ type }) => type === 'stranger')).toEqual([])
    }
  })

  test('a cluster grows from one node to three and five, and shrinks to three, while it serves', {
    tags: 'long',
  }, async () => {
    const cluster = clusterOf(['n1'])
    const stop = count(cluster)
    await cluster.run(2000)
    for (const node of ['n2', 'n3']) cluster.join(node, 'n1')
    await cluster.run(15_000)
    for (const voters of votersOf(cluster).values()) expect(voters).toEqual(['n1', 'n2', 'n3'])
    for (const node of ['n4', 'n5']) cluster.join(node, 'n2')
    await cluster.run(15_000)
    expect(votersOf(cluster).get(0)).toHaveLength(5)
    expect(new Set([...votersOf(cluster).values()].flat()).size).toBe(5)
    for (const node of ['n1', 'n2']) await ask(cluster, { type: 'remove', node, fewerCopies: false })
    await cluster.run(15_000)
    const stopped = stop()
    await cluster.run(1000)
    await stopped
    for (const voters of votersOf(cluster).values()) expect(voters).toEqual(['n3', 'n4', 'n5'])
    expect(membersOf(cluster, 3)).toEqual(['n3', 'n4', 'n5'])
    expect(membersOf(cluster, 0)).toEqual([])
  })

  test('a new node takes over the name and the replicas of a lost one only after an operator has allowed it', {
    tags: 'long',
  }, async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    const stop = count(cluster)
    await cluster.run(3000)
    cluster.crash('n3')
    await cluster.run(3000)
    const again = cluster.join('n3', 'n1', 'a new directory')
    await expect(cluster.run(3000)).rejects.toThrow('run `troupe replace n3`')
    cluster.failures.length = 0
    expect(again.groups.size).toBe(0)
    await ask(cluster, { type: 'replace', node: 'n3' })
    const third = cluster.join('n3', 'n1', 'another directory')
    await cluster.run(20_000)
    const stopped = stop()
    await cluster.run(1000)
    await stopped
    expect(third.groups.size).toBe(5)
    for (const voters of votersOf(cluster).values()) expect(voters).toEqual(['n1', 'n2', 'n3'])
  })

  test('each leader copies only one shard to a new node at a time', { tags: 'long' }, async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'], 24)
    await cluster.run(3000)
    cluster.join('n4', 'n2')
    let most = 0
    for (let step = 0; step < 3000; step++) {
      await cluster.run(2)
      for (const { groups } of cluster.nodes) {
        const copied = [...groups.values()].filter(
          ({ id, isLeader, core }) =>
            id > 0 &&
            isLeader &&
            core.configuration.learners.includes('n4' as NodeId) &&
            core.progress().some(({ node, match }) => node === 'n4' && match === 0),
        )
        most = Math.max(most, copied.length)
      }
    }
    expect(most).toBe(1)
    expect([...votersOf(cluster).values()].filter((voters) => voters.includes('n4' as NodeId))).toHaveLength(18)
  })

  test('a new replica gets its vote only once it has executed nearly all of a long log', { tags: 'long' }, async () => {
    const cluster = clusterOf(['n1'], 1)
    await cluster.run(1000)
    const { maps } = cluster.application(true)
    for (let at = 0; at < 1500; at++) {
      void maps.set('m', `k${at}`, bytes(''), {})
      await cluster.run(2)
    }
    const joined = ['n2', 'n3'].map((node) => cluster.join(node, 'n1'))
    const replicas = () => joined.flatMap(({ groups }) => groups.get(1 as GroupId) ?? [])
    while (replicas().length < 2) await cluster.run(1)
    // From now on, the new replicas seem to be too slow to execute anything.
    const slow = replicas().map((group) => vi.spyOn(group, 'applied', 'get').mockReturnValue({ index: 1, term: 1 }))
    await cluster.run(3000)
    expect(replicas().map(({ core }) => core.commit > 1500)).toEqual([true, true])
    expect(votersOf(cluster).get(1)).toEqual(['n1'])
    for (const spy of slow) spy.mockRestore()
    await cluster.run(3000)
    expect(votersOf(cluster).get(1)).toEqual(['n1', 'n2', 'n3'])
  })

  test('one request moves all data from three nodes to three others, or is refused as a whole', {
    tags: 'long',
  }, async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(3000)
    for (const node of ['n4', 'n5']) cluster.join(node, 'n1')
    await cluster.run(10_000)
    const request = { type: 'remove', node: 'n1', others: ['n2', 'n3'], fewerCopies: false } as const
    await expect(ask(cluster, request)).rejects.toThrow('without n1, n2, n3, the cluster has only 2 copies')
    await expect(ask(cluster, { ...request, others: ['n9'] })).rejects.toThrow("the cluster has no member 'n9'")
    expect(cluster.nodes[0]?.status().members.filter(({ isLeaving }) => isLeaving)).toEqual([])
    cluster.join('n6', 'n1')
    await cluster.run(10_000)
    const stop = count(cluster)
    await ask(cluster, request)
    await cluster.run(15_000)
    const stopped = stop()
    await cluster.run(1000)
    await stopped
    for (const voters of votersOf(cluster).values()) expect(voters).toEqual(['n4', 'n5', 'n6'])
    const agreed = cluster.nodes.slice(3).map((node, at) => [node.status().membersVersion, membersOf(cluster, at + 3)])
    // Three nodes have joined, three have begun to leave in one change, and each of them has left.
    expect(agreed).toEqual(Array(3).fill([7, ['n4', 'n5', 'n6']]))
  })

  test('by option, an emptied node joins again without an operator, once all other members are up', {
    tags: 'long',
  }, async () => {
    const names = ['n1', 'n2', 'n3', 'n4', 'n5']
    const settings = { replacesEmptied: true }
    const cluster = new TestCluster(names, 4, { snapshots: () => new MemorySnapshots(), settings })
    await cluster.run(3000)
    cluster.computers[4]?.pause()
    cluster.network.paused('n5' as NodeId)
    cluster.crash('n3')
    await cluster.run(5000)
    const again = cluster.join('n3', 'n1', 'a new directory')
    await cluster.run(20_000)
    expect([again.groups.size, cluster.nodes[0]?.status().membersVersion]).toEqual([0, 0])
    cluster.computers[4]?.resume()
    await cluster.run(40_000)
    expect(again.status().members.map(({ node, state }) => `${node} ${state}`)).toEqual(
      names.map((node) => `${node} up`),
    )
    expect(again.groups.size).toBeGreaterThan(1)
  })

  test('each node of a cluster with two members warns of it, unless the third joins within seconds', {
    tags: 'long',
  }, async () => {
    const warnings = async (thirdAfterMs: number): Promise<number> => {
      const cluster = clusterOf(['n1'], 1)
      await cluster.run(1000)
      cluster.join('n2', 'n1')
      await cluster.run(thirdAfterMs)
      cluster.join('n3', 'n1')
      await cluster.run(30_000)
      return cluster.events.filter(({ type }) => type === 'two-members').length
    }
    expect([await warnings(3000), await warnings(30_000)]).toEqual([0, 2])
  })

  test('a node that restarts after others have taken over some of its replicas serves the groups that it still has', async () => {
    const [self, successor] = ['n1', 'n2'].map((node) => ({
      node,
      directory: `directory of ${node}`,
      address: `${node}:7400`,
    }))
    const founders = self ? [self] : []
    const first = createShardMap({ shards: 4 }, ['n1' as NodeId])
    const groups = first.groups.map(({ group }) => ({ group, replicas: ['n2' as NodeId], leader: 'n2' as NodeId }))
    const manifest = encodeManifest({
      ...NO_MANIFEST,
      membership: { founders, founded: true },
      members: { ...listOf(successor ? [...founders, successor] : []), version: 1 },
      shardMap: { ...first, epoch: 2, groups },
    })
    const store = { read: () => manifest, replace: (_: unknown, done: (error: undefined) => void) => done(undefined) }
    const cluster = new TestCluster(['n1'], 4, { manifest: () => store })
    await cluster.run(1000)
    expect(new Set(votersOf(cluster).keys())).toEqual(new Set([0, 1, 2, 3, 4]))
  })

  test('a node can restart while it has an incomplete replica that it still has to delete', async () => {
    const [founder, self] = ['n1', 'n2'].map((node) => ({
      node,
      directory: `directory of ${node}`,
      address: `${node}:7400`,
    }))
    const founders = founder ? [founder] : []
    const manifest = encodeManifest({
      ...NO_MANIFEST,
      membership: { founders, founded: true },
      members: { ...listOf(self ? [...founders, self] : []), version: 1 },
      shardMap: { ...createShardMap({ shards: 4 }, ['n1' as NodeId]), epoch: 2 },
    })
    const unfinished = {
      term: 1,
      vote: undefined,
      start: { index: 0, term: 0 },
      log: [{ term: 1, size: 0 }],
      configurations: [],
    }
    const cluster = new TestCluster(['n2'], 4, {
      manifest: () => ({ read: () => manifest, replace: (_, done) => done(undefined) }),
      recovered: new Map([[3 as GroupId, unfinished]]),
      snapshots: () => new MemorySnapshots(),
    })
    await cluster.run(100)
    expect([...(cluster.nodes[0]?.groups.keys() ?? [])]).toEqual([0, 3])
  })

  test('the last member cannot leave, and an operator cannot replace it', async () => {
    const cluster = clusterOf(['n1'])
    await cluster.run(1000)
    for (const type of ['remove', 'replace'] as const)
      await expect(ask(cluster, { type, node: 'n1', fewerCopies: true })).rejects.toThrow('let another node join first')
  })

  test('a node cannot leave the cluster while it holds data in place of a lost node', async () => {
    const cluster = clusterOf(['n1', 'n2', 'n3'])
    await cluster.run(3000)
    cluster.crash('n3')
    await cluster.run(3000)
    for (const type of ['remove', 'replace'] as const)
      await expect(ask(cluster, { type, node: 'n2', fewerCopies: true })).rejects.toThrow('run `troupe replace n3`')
  })

  test('one of the nodes that have created the cluster can leave it if it has no replica of a shard', async () => {
    const cluster = clusterOf(['n1', 'n2'], 1)
    await cluster.run(2000)
    const [holder] = votersOf(cluster).get(1) ?? []
    await ask(cluster, { type: 'remove', node: holder === 'n1' ? 'n2' : 'n1', fewerCopies: true })
    await cluster.run(5000)
    expect(membersOf(cluster, holder === 'n1' ? 0 : 1)).toEqual([holder])
  })
})

/** Repeats a request until the leader of the meta group has accepted it. */
async function ask(cluster: TestCluster, request: MemberRequest): Promise<void> {
  const leader = cluster.nodes.find(({ groups }) => groups.get(0 as never)?.isLeader === true)
  leader?.changeMembers(request)
  await cluster.run(100)
}
