import { expect, test } from 'vitest'
import { LEVEL_0_2 } from '../../../../../src/native/format/command/level.ts'
import { TestCluster } from './cluster.ts'

test('two nodes that join a single one are members within half a second', async () => {
  const cluster = new TestCluster(['n1'])
  await cluster.run(5000)
  const joined = ['n2', 'n3'].map((name) => cluster.join(name, 'n1'))
  await cluster.run(500)
  const members = [...cluster.nodes.slice(0, 1), ...joined].map((node) => node.status().members.map(({ node }) => node))
  expect(members).toEqual([1, 2, 3].map(() => ['n1', 'n2', 'n3']))
})

test('a new node waits, and is not refused, while the members run an older version', { tags: 'long' }, async () => {
  const settings = { level: LEVEL_0_2 - 1 }
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4, { settings })
  await cluster.run(5000)
  settings.level = LEVEL_0_2
  const joined = cluster.join('n4', 'n1')
  await cluster.run(60_000)
  expect(joined.isFounded).toBe(false)
  expect(cluster.events.filter(({ type }) => type === 'stranger')).toEqual([])
})

test('nodes that ask to join while the cluster is being founded are not refused, and become members', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const joined = [cluster.join('n4', 'n1'), cluster.join('n5', 'n2')]
  await cluster.run(10_000)
  expect(joined.map((node) => node.status().members.length)).toEqual([5, 5])
  expect(cluster.events.filter(({ type }) => type === 'stranger')).toEqual([])
})
