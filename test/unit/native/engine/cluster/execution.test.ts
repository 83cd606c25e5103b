import { expect, test, vi } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { GroupId } from '../../../../../src/base/identity.ts'
import type { Group } from '../../../../../src/native/engine/cluster/group/group.ts'
import { Source } from '../../../../../src/native/engine/cluster/stream/source.ts'
import { decodeGetReply, encodeGet } from '../../../../../src/native/format/command/command.ts'
import { TestCluster } from './cluster.ts'

function get(group: Group, key: string): Uint8Array {
  const query = new ByteWriter()
  encodeGet(query, { map: 'm', key })
  const replies: Uint8Array[] = []
  const source = new Source(false, () => true, [])
  source.reply = (_, __, bytes) => replies.push(bytes.slice())
  group.localQuery(source, {
    id: 1,
    shard: [...group.machine.shards.keys()][0] ?? 0,
    ageLimit: 60_000,
    query: query.take(),
  })
  return decodeGetReply(replies[0]?.subarray(8) ?? new Uint8Array(0)).value
}

async function write(cluster: TestCluster, key: string): Promise<readonly Group[]> {
  await cluster.run(5000)
  const driver = cluster.application(true)
  await cluster.run(100)
  void driver.maps.set('m', key, Uint8Array.of(7), {})
  const replicas = cluster.nodes.flatMap((node) => [...node.groups.values()])
  const behind = () => replicas.filter(({ core, applied }) => applied.index < core.commit)
  for (let at = 0; at < 10_000 && behind().length < 2; at++) await cluster.run(0.05)
  return behind()
}

test('followers execute committed entries within 30 ms, even if nobody reads from them', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const behind = await write(cluster, 'k')
  expect(behind.map(({ isLeader }) => isLeader)).toEqual([false, false])
  await cluster.run(30)
  expect(behind.map(({ core, applied }) => core.commit - applied.index)).toEqual([0, 0])
})

test('a leader answers plain sets after their commit and before their execution, with the revisions that reads find', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  await cluster.run(8000)
  const driver = cluster.application(true)
  const groups = cluster.nodes.map((node) => required(node.groups.get(1 as GroupId), 'the shard'))
  const leader = required(
    groups.find(({ isLeader }) => isLeader),
    'a leader',
  )
  const flush = Reflect.get(Source.prototype, 'flush')
  const ahead: boolean[] = []
  using _ = vi.spyOn(Source.prototype, 'flush').mockImplementation(function (this: Source) {
    if (leader.applied.index < leader.core.last.index) ahead.push(leader.core.commit === leader.core.last.index)
    return flush.call(this)
  })
  for (let value = 0; value < 20; value++) {
    const written = driver.maps.set('m', 'k', Uint8Array.of(value), {})
    const found = written.then(() => driver.maps.get('m', 'k', { read: 'linearizable' }))
    await cluster.run(100)
    expect(await found).toMatchObject({ value: Uint8Array.of(value), revision: (await written).revision })
  }
  expect(new Set(ahead)).toEqual(new Set([true]))
})

test('before a follower answers a local read, it executes all entries that it knows to be committed', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const behind = await write(cluster, 'k')
  expect(behind.map((group) => get(group, 'k'))).toEqual([Uint8Array.of(7), Uint8Array.of(7)])
})

test.each([
  ['keeps its shard if it executes them within two seconds', 16, 'leader'],
  ['hands over its shard if it falls behind by many seconds', 24, 'follower'],
])('a leader with a burst of large writes %s', { tags: 'long' }, async (_, writes, role) => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
  await cluster.run(8000)
  const groups = cluster.nodes.map((node) => required(node.groups.get(1 as GroupId), 'the shard'))
  const at = groups.findIndex(({ isLeader }) => isLeader)
  const { core, machine } = required(groups[at], 'a leader')
  const shard = required(machine.shards.get(0), 'the shard')
  const apply = shard.apply.bind(shard)
  shard.apply = (entry, reply) => {
    cluster.computers[at]?.spin(role === 'leader' ? 100 : 300)
    apply(entry, reply)
  }
  const { maps } = cluster.application(true)
  let written = 0
  for (let key = 0; key < writes; key++) void maps.set('m', `${key}`, new Uint8Array(600_000), {}).then(() => written++)
  await cluster.run(role === 'leader' ? 4000 : 9000)
  expect([written, core.role]).toEqual([writes, role])
})
