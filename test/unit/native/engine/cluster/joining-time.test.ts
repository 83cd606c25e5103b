import { expect, onTestFinished, test, vi } from 'vitest'
import { Transport } from '../../../../../src/native/engine/cluster/node/contact/transport.ts'
import { TestCluster } from './cluster.ts'

test('two nodes that join a single one are members within half a second', async () => {
  const cluster = new TestCluster(['n1'])
  await cluster.run(5000)
  const joined = ['n2', 'n3'].map((name) => cluster.join(name, 'n1'))
  await cluster.run(500)
  const members = [...cluster.nodes.slice(0, 1), ...joined].map((node) => node.status().members.map(({ node }) => node))
  expect(members).toEqual([1, 2, 3].map(() => ['n1', 'n2', 'n3']))
})

test('a new node refuses a cluster before 0.5.0 with the remedy, founds none beside it, and names no level that stops it', async () => {
  const introduce = Reflect.get(Transport.prototype, 'introduce')
  const told = new Set<number>()
  const spy = vi.spyOn(Transport.prototype, 'introduce').mockImplementation(function (this: Transport, to, own) {
    if (own.self.node === 'n2') told.add(own.levels.agreed)
    introduce.call(this, to, own.self.node === 'n1' ? { ...own, levels: { own: 5, agreed: 5 } } : own)
  })
  onTestFinished(() => spy.mockRestore())
  const cluster = new TestCluster(['n1'], 1)
  await cluster.run(1000)
  const joined = cluster.join('n2', 'n1', undefined, 1)
  await cluster.run(5000)
  expect([joined.isFounded, told]).toEqual([false, new Set([0])])
  expect(cluster.events).toContainEqual({
    type: 'stranger',
    node: 'n1',
    reason: expect.stringContaining('stop all nodes'),
  })
})

test('nodes that ask to join while the cluster is being founded are not refused, and become members', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const joined = [cluster.join('n4', 'n1'), cluster.join('n5', 'n2')]
  await cluster.run(10_000)
  expect(joined.map((node) => node.status().members.length)).toEqual([5, 5])
  expect(cluster.events.filter(({ type }) => type === 'stranger')).toEqual([])
})
