import { expect, test } from 'vitest'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { MemorySnapshots } from '../../../../../src/native/engine/host/snapshot/memory-snapshots.ts'
import { TestCluster } from './cluster.ts'

test('in a cluster that has grown to two nodes, a tenant can move to the node that has no vote yet, and back', async () => {
  const cluster = new TestCluster(['n1'], 1, { snapshots: () => new MemorySnapshots() })
  const driver = cluster.applicationAt('n1')
  const computer = cluster.computerOf(driver)
  const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.random.fork() })
  const leaderAfterPlacing = async (on: string): Promise<string | undefined> => {
    await Promise.all([troupe.cluster.placeTenant('acme', { on, timeout: 4000 }), cluster.run(5000)])
    return cluster.nodes[0]?.status().groups.find(({ home }) => home === on)?.leader
  }
  expect(await leaderAfterPlacing('n1')).toBe('n1')
  cluster.join('n2', 'n1')
  await cluster.run(5000)
  expect(await leaderAfterPlacing('n2')).toBe('n2')
  expect(await leaderAfterPlacing('n1')).toBe('n1')
})
