import { expect, test } from 'vitest'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { META_GROUP, type NodeId } from '../../../../../src/base/identity.ts'
import { defineMap, isTroupeError, type Troupe } from '../../../../../src/entry/index.ts'
import type { NodeSettings } from '../../../../../src/native/engine/cluster/node/shared/settings.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

const KEYS = Array.from({ length: 8 }, (_, at) => `key-${at}`)

async function started(nodes: number, settings: Partial<NodeSettings> = {}): Promise<TestCluster> {
  const names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`)
  const cluster = new TestCluster(names, 4, { snapshots: () => new MemorySnapshots(), settings })
  await cluster.run(10_000)
  return cluster
}

function programAt(cluster: TestCluster, node: string): Troupe {
  const driver = cluster.applicationAt(node)
  const computer = cluster.computerOf(driver)
  return createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })
}

/** A time during which the program on a node owned a key. */
interface Ownership {
  readonly key: string
  readonly node: string
  readonly token: bigint
  readonly from: number
  until: number
}

/** Lets a program on a node compete for the lock of each key, for ever. */
function compete(cluster: TestCluster, node: string, log: Ownership[]): void {
  const troupe = programAt(cluster, node)
  const { queue } = cluster
  const ask = (key: string): void => {
    const again = (): void => void queue.at(queue.now() + 1000, () => ask(key))
    troupe.lock(key, { ttl: 3000, timeout: 5000 }).then(({ token, signal }) => {
      const ownership = { key, node, token, from: queue.now(), until: Number.POSITIVE_INFINITY }
      log.push(ownership)
      signal.addEventListener('abort', () => {
        ownership.until = queue.now()
        again()
      })
    }, again)
  }
  for (const key of KEYS) ask(key)
}

/**
 * Cuts the nodes n1 and n2 off from the others, while a program on n1 owns all keys, and heals the network again. Checks
 * that each owner of a key begins after the one before has ended, with a higher token. Returns the owners during the cut.
 */
async function ownersInSplit(cluster: TestCluster): Promise<readonly string[]> {
  const log: Ownership[] = []
  const owners = () => log.filter(({ until }) => until === Number.POSITIVE_INFINITY).map(({ node }) => node)
  compete(cluster, 'n1', log)
  await cluster.run(1000)
  compete(cluster, 'n3', log)
  await cluster.run(4000)
  expect(owners()).toEqual(KEYS.map(() => 'n1'))
  const names = cluster.nodes.map((node) => node.settings.node)
  const links = names
    .slice(0, 2)
    .flatMap((one) => names.slice(2).flatMap((other) => [[one, other] as const, [other, one] as const]))
  for (const [from, to] of links) cluster.network.cut(from, to)
  await cluster.run(12_000)
  const during = owners()
  for (const [from, to] of links) cluster.network.heal(from, to)
  await cluster.run(10_000)
  expect(owners()).toHaveLength(KEYS.length)
  for (const [at, next] of log.entries()) {
    const before = log.slice(0, at).findLast(({ key }) => key === next.key)
    expect(next.from).toBeGreaterThan(before?.until ?? 0)
    expect(next.token).toBeGreaterThan(before?.token ?? 0n)
  }
  return during
}

test('when five nodes with five copies split three to two, the minority gives up each key before the majority owns it with a higher token', {
  tags: 'long',
}, async () => {
  expect(await ownersInSplit(await started(5, { copies: 5 }))).toEqual(KEYS.map(() => 'n3'))
})

test('when four nodes that all vote split two to two, nobody owns a key until they meet again', {
  tags: 'long',
}, async () => {
  // A group that grows keeps an odd number of voters. It gets an even one only if a voter leaves.
  const cluster = await started(5, { copies: 5 })
  const leader = cluster.nodes.find(({ groups }) => groups.get(META_GROUP)?.isLeader)
  leader?.changeMembers({ type: 'remove', node: 'n5', fewerCopies: true })
  await cluster.run(5000)
  expect(await ownersInSplit(cluster)).toEqual([])
})

test.each([4, 5])(
  'when %i nodes with three copies split, each key has one owner, on the side with most copies of its shard',
  { tags: 'long' },
  async (nodes) => {
    const owners = await ownersInSplit(await started(nodes))
    expect(owners).toHaveLength(KEYS.length)
    expect(new Set(owners)).toEqual(new Set(['n1', 'n3']))
  },
)

test('a leader that was frozen for 30 s while its shards moved away accepts no write on its old data, and no write is lost', {
  tags: 'long',
}, async () => {
  const values = defineMap<string>('values')
  const cluster = await started(4, { takeOverAfterMs: 10_000 })
  const frozen = 'n4' as NodeId
  const [near, far] = [programAt(cluster, frozen).map(values), programAt(cluster, 'n1').map(values)]
  const within = async <Value>(ms: number, calls: readonly Promise<Value>[]): Promise<Value[]> =>
    (await Promise.all([Promise.all(calls), cluster.run(ms)]))[0]
  const shards = () => cluster.nodes[0]?.status().groups.filter(({ shard }) => shard !== 'meta') ?? []
  const old = await within(
    1000,
    KEYS.map((key) => near.set(key, 'old')),
  )
  const led = shards()
    .filter(({ leader }) => leader === frozen)
    .map(({ shard }) => shard)
  expect(old.some(({ receipt }) => led.includes(receipt.shard))).toBe(true)

  cluster.computers[3]?.pause()
  cluster.network.paused(frozen)
  // These calls wait at the frozen node. By its old data, it would accept the writes.
  const longTimeout = { timeout: 120_000 }
  const stale = KEYS.map((key, at) =>
    near
      .set(key, 'stale', { ...longTimeout, ifRevision: old[at]?.revision ?? 0n })
      .catch((error: unknown) => isTroupeError(error) && error.code),
  )
  const added = KEYS.map((key) => near.set(`added-${key}`, 'added', longTimeout))
  await within(
    29_000,
    KEYS.map((key) => far.set(key, 'new', longTimeout)),
  )
  const reads = KEYS.map((key) => near.get(key, longTimeout))
  await cluster.run(1000)
  expect(shards().flatMap(({ replicas }) => replicas)).not.toContain(frozen)

  cluster.computers[3]?.resume()
  expect(await within(5000, stale)).toEqual(KEYS.map(() => 'CONFLICT'))
  await Promise.all(added)
  const last = await within(
    1000,
    KEYS.flatMap((key) => [far.get(key), far.get(`added-${key}`)]),
  )
  expect((await Promise.all(reads)).map((found) => found?.value)).toEqual(KEYS.map(() => 'new'))
  expect(last.map((found) => found?.value)).toEqual(KEYS.flatMap(() => ['new', 'added']))
})
