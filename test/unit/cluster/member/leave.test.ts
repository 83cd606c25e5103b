import { expect, test } from 'vitest'
import type { NodeId } from '../../../../src/base/identity.ts'
import { defineMap } from '../../../../src/index.ts'
import { begin, membersOf, settled, troupeOf, until } from './operator.ts'

test('nodes that leave together stay members until the new ones have their eventually consistent maps', async () => {
  const [old, added] = [
    ['n1', 'n2', 'n3'],
    ['n4', 'n5', 'n6'],
  ] as [NodeId[], NodeId[]]
  const cluster = await begin(old, 1)
  const troupe = troupeOf(cluster)
  const map = troupe.map(defineMap<string>('texts', { consistency: 'eventual', merge: 'last-writer-wins' }))
  for (let round = 0; round < 10; round++) {
    const writes = Array.from({ length: 100 }, (_, at) => map.set(`${round} ${at}`, 'x'.repeat(10_000)))
    await settled(cluster, Promise.all(writes))
  }
  await cluster.run(1000)
  const digest = cluster.nodes[0]?.leaderless.eventual.digest
  for (const from of old) for (const to of added) cluster.network.slowDown(from, to, 1000)
  for (const node of added) cluster.join(node, 'n1')
  await until(cluster, () => membersOf(cluster).length === 6)
  await settled(cluster, troupe.removeNode(old))
  for (const node of old) cluster.crash(node)
  await cluster.run(10_000)
  expect(cluster.nodes.slice(3).map((node) => node.leaderless.eventual.digest === digest)).toEqual([true, true, true])
})
