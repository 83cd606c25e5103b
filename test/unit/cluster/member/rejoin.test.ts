import { expect, test } from 'vitest'
import { begin, membersOf, settled } from './operator.ts'

test('an emptied member does not count as alive, so that the registers of two members go on without it', async () => {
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
