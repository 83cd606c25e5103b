import { expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const values = defineMap<string>('values')

test('a second process on an older copy of a directory replaces its original only while that is silent, and no write is lost', async () => {
  const scene = await Scene.begin()
  const { cluster } = scene
  const [node = scene.leader] = scene.followers
  const map = scene.application().troupe.map(values)
  const connections = (): number => cluster.coverage.counts()['twin-connected']
  cluster.crash(node)
  cluster.backUp(node)
  await scene.restart(node, 0)
  await scene.settled(map.set('before', 'kept'))
  const stopTwin = cluster.roster.startTwin(node)
  await scene.pass(5000)
  expect(connections()).toBe(0)

  cluster.pause(node)
  await scene.pass(10_000)
  expect(connections()).toBeGreaterThan(0)
  expect(cluster.coverage.counts()['node-recovered']).toBe(1)
  // With the leader down, this write needs the vote of the twin.
  const { leader } = scene
  cluster.crash(leader)
  await scene.settled(map.set('meanwhile', 'kept', { timeout: 30_000 }))
  cluster.restart(leader)
  await scene.pass(3000)

  stopTwin()
  cluster.resume(node)
  await scene.pass(15_000)
  expect(cluster.coverage.counts()['node-recovered']).toBe(2)
  const near = scene.application([node]).troupe.map(values)
  for (const key of ['before', 'meanwhile'])
    expect((await scene.settled(near.get(key, { read: 'local' })))?.value).toBe('kept')
  scene.close()
})
