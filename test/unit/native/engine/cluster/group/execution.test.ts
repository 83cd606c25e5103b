import { expect, test } from 'vitest'
import type { GroupId } from '../../../../../../src/base/identity.ts'
import { MemoryCold } from '../../records/cold.ts'
import { TestCluster } from '../cluster.ts'

test.each([
  { bytes: 1, count: 800, what: 'small' },
  { bytes: 1500, count: 800, what: 'large' },
])(
  'a follower never gathers more $what entries than a local read executes at once',
  { tags: 'long' },
  async ({ bytes, count }) => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 16)
    const { maps } = cluster.application(true)
    await cluster.run(3000)
    const most = { entries: 0, bytes: 0 }
    for (let at = 0; at < count; at++) {
      // The other keys keep all groups busy, so that they take turns.
      for (const key of ['hot', `key ${at % 50}`]) void maps.set('map', key, new Uint8Array(bytes), {})
      await cluster.run(0.1)
      for (const node of cluster.nodes) {
        for (const { core, applied } of node.groups.values()) {
          most.entries = Math.max(most.entries, core.commit - applied.index)
          most.bytes = Math.max(most.bytes, core.bytes(applied.index, core.commit))
        }
      }
    }
    // Entries do gather, or the limits below would hold for no reason.
    expect(most.entries).toBeGreaterThan(40)
    expect(most.entries).toBeLessThanOrEqual(256)
    expect(most.bytes).toBeLessThanOrEqual(256 * 1024)
  },
)

test.for([
  { keys: 'on the disk', evictedBytes: Number.POSITIVE_INFINITY, executed: 'one' },
  { keys: 'in memory', evictedBytes: 0, executed: 'all' },
])(
  'once its node has waited long for the disk, a follower executes $executed of its entries with keys $keys',
  async ({ evictedBytes, executed }) => {
    const cold = new MemoryCold()
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { cold })
    const { maps } = cluster.application(true)
    const set = (at: number): void => void maps.set('map', `key ${at}`.padEnd(100), new Uint8Array(100), {})
    for (let at = 0; at < 200; at++) set(at)
    await cluster.run(3000)
    const follower = cluster.nodes
      .map(({ groups }) => groups.get(1 as GroupId))
      .find((group) => group?.isLeader === false)
    if (follower === undefined) throw new Error('the group has a follower')
    follower.machine.evict(evictedBytes)
    cold.readsLeft = -1
    const before = follower.applied.index
    for (let at = 0; follower.core.commit < before + 3; at++) {
      set(at)
      await cluster.run(2)
    }
    follower.execute()
    expect(follower.applied.index - before).toBe(executed === 'one' ? 1 : follower.core.commit - before)
    await cluster.run(1000)
    expect(follower.applied.index).toBe(follower.core.last.index)
  },
)

test('a follower that has gathered many entries removes only some hundred expired keys at once', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  const { maps } = cluster.application(true)
  await cluster.run(3000)
  for (let at = 0; at < 700; at++) void maps.set('map', `key ${at}`, new Uint8Array(1), { ttl: 1000 })
  await cluster.run(500)
  const follower = cluster.nodes
    .map(({ groups }) => groups.get(1 as GroupId))
    .find((group) => group?.isLeader === false)
  const machine = follower?.machine.shards.get(0)
  if (follower === undefined || machine === undefined) throw new Error('the group has a follower')
  for (let ms = 0; ms < 1000 && follower.core.commit < follower.applied.index + 4; ms++) await cluster.run(1)
  const before = machine.expiredKeys
  follower.execute()
  expect(machine.expiredKeys - before).toBe(256)
  await cluster.run(1000)
  expect(machine.expiredKeys).toBe(700)
})
