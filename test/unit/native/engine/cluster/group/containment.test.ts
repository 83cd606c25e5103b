import { expect, test } from 'vitest'
import type { GroupId } from '../../../../../../src/base/identity.ts'
import type { CompleteDriver } from '../../../../../../src/contract/middleware/complete.ts'
import type { Group } from '../../../../../../src/native/engine/cluster/group/group.ts'
import { TestCluster } from '../cluster.ts'

const POISON = Uint8Array.of(66, 6, 66, 6)

/** From now on, this replica fails to execute an entry that contains the poison, as if its machine had a bug. */
function makeFail({ machine: { shards } }: Group): void {
  for (const machine of shards.values()) {
    const apply = machine.apply.bind(machine)
    machine.apply = (entry, reply) => {
      if (Buffer.from(entry).includes(Buffer.from(POISON))) throw new RangeError('no room')
      apply(entry, reply)
    }
  }
}

async function outcomeOf(cluster: TestCluster, call: Promise<unknown>, ms = 12_000): Promise<unknown> {
  const outcome = call.then(
    () => 'done',
    (error: { code: string; message: string }) => `${error.code}: ${error.message}`,
  )
  await cluster.run(ms)
  return outcome
}

async function begin(): Promise<{ cluster: TestCluster; driver: CompleteDriver; replicas: Group[]; others: string[] }> {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4)
  await cluster.run(5000)
  const driver = cluster.application(true)
  let shard = -1
  void driver.maps.set('m', 'poisoned', Uint8Array.of(1), {}).then(({ receipt }) => {
    shard = receipt.shard
  })
  await cluster.run(100)
  const replicas = cluster.nodes.flatMap((node) => [...node.groups.values()].filter(({ id }) => id === shard + 1))
  return { cluster, driver, replicas, others: ['a', 'b', 'c', 'd', 'e'] }
}

test('if no replica can execute a log entry, only its shard stops, and callers get the reason', {
  tags: 'long',
}, async () => {
  const { cluster, driver, replicas, others } = await begin()
  replicas.forEach(makeFail)
  void driver.maps.set('m', 'poisoned', POISON, { timeout: 1000 }).catch(() => {})
  await cluster.run(10_000)
  const outcomes = await Promise.all(
    others.map((key) => outcomeOf(cluster, driver.maps.set(key, key, Uint8Array.of(1), {}))),
  )
  expect(outcomes.filter((outcome) => outcome === 'done').length).toBeGreaterThan(2)
  const next = driver.maps.set('m', 'poisoned', Uint8Array.of(1), {})
  expect(await outcomeOf(cluster, next)).toMatch(
    /INTERNAL: this shard has stopped, .*: entry \d+ of its log cannot be executed: no room/,
  )
  const { groups } = cluster.nodes[0]?.status() ?? { groups: [] }
  expect(groups.map(({ failure = '' }) => failure).filter((failure) => failure !== '')).toEqual([
    expect.stringContaining('no room'),
  ])
})

test('if only the leader cannot execute an entry, another replica takes over and the shard continues', async () => {
  const { cluster, driver, replicas } = await begin()
  const leader = replicas.find(({ isLeader }) => isLeader) as Group
  makeFail(leader)
  expect(await outcomeOf(cluster, driver.maps.set('m', 'poisoned', POISON, {}))).toBe('done')
  expect(leader.failure?.message).toContain('no room')
  expect(replicas.filter(({ failure, isLeader }) => failure === undefined && isLeader)).toHaveLength(1)
  expect(await outcomeOf(cluster, driver.maps.get('m', 'poisoned', {}))).toBe('done')
})

test('if the replica of a node has failed, another replica answers the local reads of that node', async () => {
  const { cluster, driver, replicas } = await begin()
  const failing = cluster.nodes[0]?.groups.get(replicas[0]?.id as GroupId) as Group
  failing.fail('the test has stopped it', new Error('a bug'))
  await cluster.run(2000)
  expect(await outcomeOf(cluster, driver.maps.set('m', 'poisoned', Uint8Array.of(2), {}))).toBe('done')
  // This program uses only the first node.
  const reading = cluster.application(false).maps.get('m', 'poisoned', { read: 'local' })
  await cluster.run(1000)
  expect((await reading)?.value).toEqual(Uint8Array.of(2))
})

test('if a query makes the state machine throw, only this query is refused', async () => {
  const { cluster, driver } = await begin()
  const groups = cluster.nodes.flatMap((node) => [...node.groups.values()])
  for (const machine of groups.flatMap((group) => [...group.machine.shards.values()])) {
    const query = machine.query.bind(machine)
    machine.query = (bytes) => {
      if (Buffer.from(bytes).includes('strange')) throw new RangeError('no answer')
      return query(bytes)
    }
  }
  expect(await outcomeOf(cluster, driver.maps.get('m', 'strange', {}))).toMatch(/^INTERNAL.*no answer/)
  expect(groups.filter(({ failure }) => failure !== undefined)).toEqual([])
})
