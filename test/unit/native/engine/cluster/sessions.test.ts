import { expect, test } from 'vitest'
import { sessionsIn } from '../machine/operations.ts'
import { TestCluster } from './cluster.ts'

test('when clients close, the shards that they wrote to delete their sessions', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 2)
  await cluster.run(5000)
  const machines = cluster.nodes.flatMap((node) => [...node.groups.values()]).map(({ machine }) => machine)
  const sessions = () => machines.map(sessionsIn)
  const before = sessions()
  const during: number[] = []
  for (let client = 0; client < 5; client++) {
    const driver = cluster.application(client % 2 === 0)
    for (const key of ['a', 'b', 'c', 'd']) void driver.maps.set('m', key, Uint8Array.of(client), {})
    await cluster.run(100)
    during.push(Math.max(...sessions()))
    void driver.close()
    await cluster.run(200)
  }
  expect(during).toEqual([1, 1, 1, 1, 1])
  expect(sessions()).toEqual(before)
})
