import { expect, test } from 'vitest'
import { TestCluster } from './cluster.ts'

test("when a thousand Raft groups of a node get writes at the same time, one sync of the node's log serves many of them", {
  tags: 'long',
}, async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1000)
  await cluster.run(5000)
  const driver = cluster.application(true)
  const writes = 4000
  let acknowledged = 0
  const before = cluster.commits
  const work = Array.from({ length: writes }, (_, at) => driver.maps.set('m', `key ${at}`, new Uint8Array(100), {}))
  for (const write of work) void write.then(() => acknowledged++)
  await cluster.run(5000)
  expect(acknowledged).toBe(writes)
  const commitsOfANode = (cluster.commits - before) / cluster.nodes.length
  expect(commitsOfANode).toBeLessThan(writes * 0.05)
})
