import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import type { GroupId } from '../../../../../src/base/identity.ts'
import { type DamagedReplica, decodeManifest } from '../../../../../src/native/engine/cluster/node/join/manifest.ts'
import type { ManifestStore } from '../../../../../src/native/engine/cluster/node/shared/ports.ts'
import { TestCluster } from './cluster.ts'

const GROUP = 1 as GroupId

/** Starts three nodes. Returns the leader of one group, and what all nodes have noted about damaged replicas. */
async function begin() {
  const noted: DamagedReplica[] = []
  const manifest = (): ManifestStore => ({
    read: () => undefined,
    replace: (bytes, done) => {
      noted.push(...decodeManifest(bytes).damaged)
      done(undefined)
    },
  })
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { manifest })
  await cluster.run(5000)
  const at = cluster.nodes.findIndex(({ groups }) => groups.get(GROUP)?.isLeader)
  const node = required(cluster.nodes[at], 'a leader')
  return { cluster, noted, at, node, replica: required(node.groups.get(GROUP), 'a replica') }
}

test('a node keeps a damaged replica while no other node leads its group, and replaces it then', async () => {
  const { cluster, at, node, replica } = await begin()
  const others = cluster.computers.filter((_, other) => other !== at)
  for (const computer of others) computer.pause()
  replica.differs(replica.core.last.index)
  await cluster.run(5000)
  expect(node.groups.get(GROUP) === replica).toBe(true)
  for (const computer of others) computer.resume()
  await cluster.run(10_000)
  expect(node.groups.get(GROUP) === replica).toBe(false)
  expect(node.isWhole).toBe(true)
})

test('a node notes what a damaged replica had confirmed when it replaces the replica', async () => {
  const { cluster, noted, replica } = await begin()
  const { index } = replica.core.last
  replica.differs(index)
  await cluster.run(10_000)
  expect(noted[0]?.group).toBe(GROUP)
  expect(noted[0]?.confirmed.index).toBeGreaterThanOrEqual(index)
  expect(cluster.events).toContainEqual({ type: 'repaired', group: GROUP })
})
