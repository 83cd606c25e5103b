import { expect, test } from 'vitest'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import type { MemberProgress } from '../../../../../src/contract/model/member.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

const namesOf = (count: number) => Array.from({ length: count }, (_, at) => `n${at + 1}`)

async function clusterOf(nodes: number): Promise<TestCluster> {
  const cluster = new TestCluster(namesOf(nodes), 8, { snapshots: () => new MemorySnapshots() })
  await cluster.run(5000)
  return cluster
}

/** Sends a request to the leader of the meta group. */
function ask(cluster: TestCluster, type: 'remove' | 'replace', node: string): MemberProgress | undefined {
  const isAlive = (at: number): boolean => cluster.computers[at]?.isOff === false
  const leader = cluster.nodes.find(({ groups }, at) => isAlive(at) && groups.get(0 as never)?.isLeader === true)
  return leader?.changeMembers({ type, node, fewerCopies: false })
}

const membersOf = (cluster: TestCluster, at: number) => cluster.nodes[at]?.status().members.map(({ node }) => node)

test('when a node leaves the cluster, a member that is away takes over its data only if no other member can', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(5)
  cluster.crash('n5')
  await cluster.run(3000)
  ask(cluster, 'remove', 'n1')
  await cluster.run(30_000)
  expect(membersOf(cluster, 1)).toEqual(['n2', 'n3', 'n4', 'n5'])
})

test('a node cannot leave the cluster if only a member that is away could take over its data', async () => {
  const cluster = await clusterOf(4)
  cluster.crash('n4')
  await cluster.run(3000)
  expect(() => ask(cluster, 'remove', 'n1')).toThrow(
    'n1 cannot leave before n4 has taken over some of its data, and n4 cannot be reached: start n4',
  )
  await cluster.run(1000)
  expect(cluster.nodes[0]?.status().members.some(({ isLeaving }) => isLeaving)).toBe(false)
})

test('if a node cannot leave the cluster because a member is away, the error names that member', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(4)
  ask(cluster, 'remove', 'n1')
  cluster.crash('n4')
  await cluster.run(20_000)
  expect(() => ask(cluster, 'remove', 'n1')).toThrow('run `troupe replace n4` if it is lost')
})

test('if an operator removes a node and replaces it at the same time, the node leaves the cluster, and its name is free', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(4)
  // Like a driver, repeat each request until it is done: of two changes at the same time, only the first takes effect.
  let isReplaced = false
  for (let round = 0; round < 200 && !isReplaced; round++) {
    if (membersOf(cluster, 0)?.includes('n4') === true) ask(cluster, 'remove', 'n4')
    isReplaced = ask(cluster, 'replace', 'n4')?.isDone === true
    await cluster.run(100)
  }
  expect(membersOf(cluster, 0)).toEqual(['n1', 'n2', 'n3'])
  cluster.join('n4', 'n1', 'a new directory')
  await cluster.run(5000)
  expect(membersOf(cluster, 0)).toContain('n4')
})

test('a new node with the name of a lost founder does not campaign before it has caught up', async () => {
  const cluster = await clusterOf(3)
  cluster.crash('n3')
  await cluster.run(5000)
  ask(cluster, 'replace', 'n3')
  await cluster.run(20_000)
  const successor = cluster.join('n3', 'n1', 'a new directory')
  for (let steps = 0; steps < 100_000 && !successor.isFounded; steps++) await cluster.run(0.1)
  for (const computer of cluster.computers.slice(0, 2)) computer.pause()
  await cluster.run(10_000)
  expect(new Set([...successor.groups.values()].map(({ core }) => core.role))).toEqual(new Set(['follower']))
})

test('once a node was removed, the calls of the program in its process fail at once and say so', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(4)
  const driver = cluster.applicationAt('n4')
  const isRead = driver.maps.get('users', 'ann', {})
  await cluster.run(1000)
  await isRead
  ask(cluster, 'remove', 'n4')
  await cluster.run(20_000)
  const refusal = driver.maps.get('users', 'ann', {}).catch((error: unknown) => error)
  await cluster.run(100)
  expect(await refusal).toMatchObject({
    code: 'CLOSED',
    message: expect.stringContaining('this node was removed from the cluster') as string,
  })
})

test('when a node is removed, watches and workers in its process end with an error, and those of clients continue at other nodes', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(4)
  const watched: string[] = []
  const failures: unknown[] = []
  const watch = async (driver: CompleteDriver): Promise<void> => {
    for await (const { key } of driver.watches.watch('users', { from: '', until: '' }, {})) watched.push(key)
  }
  const consume = async (driver: CompleteDriver): Promise<void> => {
    const films = { name: 'films', rules: RULES }
    for await (const { id } of driver.queues.consume(films, { consumer: 'w', credit: 4 })) watched.push(id)
  }
  const inside = cluster.applicationAt('n4')
  const outside = cluster.application(true)
  for (const stream of [watch(inside), consume(inside), watch(outside)]) stream.catch((error) => failures.push(error))
  await cluster.run(1000)
  ask(cluster, 'remove', 'n4')
  await cluster.run(20_000)
  const refusal = { code: 'CLOSED', message: expect.stringContaining('this node was removed') as string }
  expect(failures).toEqual([expect.objectContaining(refusal), expect.objectContaining(refusal)])
  void outside.maps.set('users', 'ann', Uint8Array.of(1), {})
  await cluster.run(1000)
  expect(watched).toEqual(['ann'])
})

test('while a node leaves the cluster, the status shows which replicas move, and afterwards none', {
  tags: 'long',
}, async () => {
  const cluster = await clusterOf(4)
  const moves = () =>
    cluster.nodes
      .slice(1)
      .flatMap((node) => node.status().groups.flatMap(({ move }) => (move === undefined ? [] : [move])))
  expect(moves()).toEqual([])
  ask(cluster, 'remove', 'n1')
  for (let ms = 0; ms < 10_000 && moves().length === 0; ms++) await cluster.run(1)
  expect(moves()[0]).toEqual({ from: ['n1'], to: [expect.stringMatching(/^n[234]$/)] })
  await cluster.run(30_000)
  expect(moves()).toEqual([])
})
