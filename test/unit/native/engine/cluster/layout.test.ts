import { expect, test } from 'vitest'
import { Source } from '../../../../../src/native/engine/cluster/stream/source.ts'
import { anonymousCommand, COMMAND, encodeSet } from '../../../../../src/native/format/command/command.ts'
import { HashSharding } from '../../../../../src/native/format/sharding/hash.ts'
import { createShardMap, encodeShardMap } from '../../../../../src/native/format/sharding/shard-map.ts'
import { NO_SHARD, OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { TestCluster } from './cluster.ts'

const NODES = ['n1', 'n2', 'n3']
const KEYS = Array.from({ length: 20 }, (_, at) => `key-${at}`)

test('if a Raft group has two shards, the keys, messages and sessions of each shard stay separate', async () => {
  const cluster = new TestCluster(NODES, 2, { groups: 1 })
  await cluster.run(3000)
  const driver = cluster.application(true)
  const { maps, watches } = driver
  const watched: string[] = []
  void (async () => {
    for await (const { key } of watches.watch('m', { from: '', until: '' }, {})) watched.push(key)
  })()
  await cluster.run(100)
  const writes = Promise.all(KEYS.map((key) => maps.set('m', key, Uint8Array.of(1), {})))
  await cluster.run(500)
  const sharding = new HashSharding(2)
  expect((await writes).map(({ receipt }) => receipt.shard)).toEqual(KEYS.map((key) => sharding.shardOf('m', key)))
  expect(watched.sort()).toEqual([...KEYS].sort())
  for (const { groups } of cluster.nodes) {
    const [, group] = [...groups.values()]
    expect([groups.size, group?.machine.shards.size]).toEqual([2, 2])
    const revisions = Array.from(group?.machine.shards.values() ?? [], ({ revision }) => revision)
    expect(new Set(revisions).size).toBe(2)
  }
  const asked = driver.status({})
  await cluster.run(100)
  expect((await asked).groups.map(({ group, shard }) => [group, shard])).toEqual([
    [0, 'meta'],
    [1, 0],
    [1, 1],
  ])
})

test('applications continue to work when the shard map changes, which says which nodes have which shards', async () => {
  const cluster = new TestCluster(NODES, 2)
  await cluster.run(3000)
  const { maps } = cluster.application(true)
  const first = maps.set('m', 'a', Uint8Array.of(1), {})
  await cluster.run(500)
  const { revision } = await first
  const meta = cluster.nodes
    .flatMap(({ groups }) => [...groups.values()])
    .find(({ id, isLeader }) => id === 0 && isLeader)
  const state = meta?.shard(NO_SHARD)
  if (meta === undefined || state === undefined) throw new Error('the meta group has no leader')
  const shardMap = { ...createShardMap({ shards: 2 }, meta.core.configuration.incoming), epoch: 2 }
  const change = { map: '~cluster', key: 'shard-map', value: encodeShardMap(shardMap), ifRevision: undefined }
  const bytes = anonymousCommand(COMMAND.set, (writer) => encodeSet(writer, change))
  const request = { id: 0, operation: OPERATION.command, shard: NO_SHARD, bytes }
  meta.command(state, new Source(false, () => true, []), request)
  await cluster.run(500)
  const second = maps.set('m', 'a', Uint8Array.of(2), { ifRevision: revision })
  await cluster.run(500)
  expect((await second).revision).toBeGreaterThan(revision)
})
