import { expect, test, vi } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { TestCluster } from './cluster.ts'

test('a disk that fails while the node answers a client stops the node, not its process', async () => {
  const cluster = new TestCluster(['n1'], 1)
  await cluster.run(1000)
  const driver = cluster.application(true)
  const failure = new TroupeError('DISK_FAILED', 'a value on the disk is damaged')
  const group = [...(cluster.nodes[0]?.groups.values() ?? [])].at(-1)
  vi.spyOn(required(group?.shard(0), 'the shard').machine, 'query').mockImplementation(() => {
    throw failure
  })
  driver.maps.get('users', 'ann', { read: 'local' }).catch(() => undefined)
  await expect(cluster.run(1000)).rejects.toBe(failure)
  expect(cluster.failures).toEqual([failure])
})
