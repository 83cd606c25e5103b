import { expect, test } from 'vitest'
import { META_GROUP } from '../../../../../../src/base/identity.ts'
import { begin, membersOf, settled, until } from './operator.ts'

test('an emptied member does not count as alive, so that the registers of two members go on without it', {
  tags: 'long',
}, async () => {
  const cluster = await begin(['n1'], 1)
  cluster.join('n2', 'n1')
  await cluster.run(5000)
  const { registers } = cluster.applicationAt('n1')
  await settled(cluster, registers.set('flags', 'a', Uint8Array.of(1), {}))
  cluster.crash('n2')
  cluster.join('n2', 'n1', 'a new directory')
  await cluster.run(30_000)
  expect(membersOf(cluster)).toEqual(['n1 up', 'n2 up'])
  expect((await settled(cluster, registers.get('flags', 'a', {}))).value).toEqual(Uint8Array.of(1))
})

test('an emptied member is not replaced while shards need its vote, because another one is still catching up', {
  tags: 'long',
}, async () => {
  const cluster = await begin(['n1', 'n2', 'n3'], 24)
  cluster.crash('n3')
  const third = cluster.join('n3', 'n1', 'a new directory')
  await until(
    cluster,
    () => third.groups.get(META_GROUP)?.core.configuration.incoming.length === 3 && third.groups.size > 3,
  )
  cluster.crash('n2')
  cluster.join('n2', 'n1', 'a new directory')
  await cluster.run(10_000)
  expect(membersOf(cluster)).toEqual(['n1 up', 'n2 down', 'n3 up'])
})

test('a member that is emptied again while it catches up is replaced again', async () => {
  const cluster = await begin(['n1', 'n2', 'n3'], 12)
  cluster.crash('n3')
  const second = cluster.join('n3', 'n1', 'a second directory')
  await until(cluster, () => second.groups.size > 3)
  cluster.computers.at(-1)?.powerOff()
  second.stop()
  const third = cluster.join('n3', 'n1', 'a third directory')
  await cluster.run(20_000)
  expect([membersOf(cluster), third.groups.size]).toEqual([['n1 up', 'n2 up', 'n3 up'], 13])
})
