import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../src/base/identity.ts'
import { TestCluster } from './cluster.ts'

test('if a shard has no leader, a write ends with NO_QUORUM when its timeout is over, however long that is', {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  const driver = cluster.application(true)
  await cluster.run(3000)
  // Two nodes are up, but cannot elect a leader.
  cluster.crash('n3')
  cluster.network.cut('n1' as NodeId, 'n2' as NodeId)
  cluster.network.cut('n2' as NodeId, 'n1' as NodeId)
  await cluster.run(12_000)
  const codes = new Set<unknown>()
  for (let at = 0; at < 1000; at++) {
    const written = driver.maps.set('m', `${at}`, Uint8Array.of(1), { timeout: 500 + at })
    written.catch(({ code }) => codes.add(code))
  }
  await cluster.run(2000)
  expect([...codes]).toEqual(['NO_QUORUM'])
})
