import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import type { GroupId } from '../../../../../src/base/identity.ts'
import { TestCluster } from './cluster.ts'

const GROUP = 1 as GroupId

test('a new replica that replaces a damaged one votes for nobody while a leader may still rely on the lease for reads that the damaged one had granted', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1, { settings: { leaseReads: true } })
  await cluster.run(3000)
  const [follower, other] = cluster.nodes.filter(({ groups }) => groups.get(GROUP)?.isLeader === false)
  const damaged = follower?.groups.get(GROUP)
  if (other === undefined || damaged === undefined) throw new Error('a follower is missing')
  const { machine } = required(damaged.shard(0), 'a shard')
  machine.apply = () => {
    throw new TroupeError('DATA_DAMAGED', 'the log is damaged')
  }
  const { maps } = cluster.application(true)
  const until = cluster.queue.now() + 5000
  const written = maps.set('m', 'k', Uint8Array.of(1), { timeout: 5000 })
  const replica = () => follower?.groups.get(GROUP)
  while ((replica() === damaged || replica() === undefined) && cluster.queue.step(until))
    await new Promise((resolve) => setImmediate(resolve))
  await written
  expect(replica()).not.toBe(damaged)
  const { core } = replica() ?? damaged
  const { term, last } = damaged.core
  expect([core.term, core.leader]).toEqual([term, undefined])
  const vote = { type: 'vote', term: term + 1, last: { index: last.index + 1, term }, transfer: false } as const
  core.receive(other.settings.node, vote, cluster.queue.now())
  expect(core.term).toBe(term)
})
