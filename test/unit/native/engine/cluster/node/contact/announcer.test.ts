import { expect, test } from 'vitest'
import type { ClusterNode } from '../../../../../../../src/native/engine/cluster/node/node.ts'
import { FRAME } from '../../../../../../../src/native/format/wire/request.ts'
import { TestCluster } from '../../cluster.ts'

test('a node learns the leaders of all shards although the first announcements to it were lost', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3', 'n4', 'n5'], 8)
  const [first] = cluster.nodes as [ClusterNode]
  const { network, queue } = cluster
  const send = network.send.bind(network)
  network.send = (from, to, frame) =>
    (to === first.settings.node && frame[0] === FRAME.leaders && queue.now() < 3000) || send(from, to, frame)
  const leaderless = (): number => first.status().groups.filter(({ leader }) => leader === undefined).length
  await cluster.run(3000)
  expect(leaderless()).toBeGreaterThan(0)
  await cluster.run(2000)
  expect(leaderless()).toBe(0)
})
