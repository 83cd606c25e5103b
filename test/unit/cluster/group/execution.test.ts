import { expect, test } from 'vitest'
import { TestCluster } from '../cluster.ts'

test.each([
  { bytes: 1, count: 800, what: 'small' },
  { bytes: 1500, count: 800, what: 'large' },
])('a follower never gathers more $what entries than a local read executes at once', async ({ bytes, count }) => {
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
  expect(most.entries).toBeGreaterThan(50)
  expect(most.entries).toBeLessThanOrEqual(256)
  expect(most.bytes).toBeLessThanOrEqual(256 * 1024)
})
