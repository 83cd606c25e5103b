import { expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const values = defineMap<number>('values')

test('when a follower that was cut off for a minute returns, it causes no election and no failed write', async () => {
  const scene = await Scene.begin({ shards: 1 })
  const { cluster } = scene
  const { troupe } = scene.application()
  const terms = async () => {
    const { groups } = await scene.settled(troupe.cluster.status())
    return groups.map(({ group, leader, term }) => ({ group, leader, term }))
  }
  await scene.settled(troupe.map(values).set('k', 0))
  const before = await terms()
  const isolated = scene.followers.find((node) => before.every(({ leader }) => leader !== node)) ?? ''
  const others = cluster.nodes.filter((node) => node !== isolated)
  const written: Promise<unknown>[] = []
  const writeFor = async (seconds: number): Promise<void> => {
    for (let at = 0; at < seconds * 10; at++) {
      written.push(troupe.map(values).set(`k${at}`, at))
      await scene.pass(100)
    }
  }
  const cutOff = cluster.nodes.filter((node) => node === isolated)
  expect([cutOff.length, others.length]).toEqual([1, 2])
  for (const node of cutOff)
    for (const other of others) {
      cluster.network.cut(node, other)
      cluster.network.cut(other, node)
    }
  await writeFor(60)
  for (const node of cutOff)
    for (const other of others) {
      cluster.network.heal(node, other)
      cluster.network.heal(other, node)
    }
  await writeFor(20)
  expect(await scene.settled(Promise.all(written))).toHaveLength(800)
  expect(await terms()).toEqual(before)
  scene.close()
})
