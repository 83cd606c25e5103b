import { expect, test } from 'vitest'
import type { Millis } from '../../src/base/time.ts'
import { defineMap, defineQueue } from '../../src/entry/index.ts'
import { EPOCH } from '../../src/testing/simulation/world/event-queue.ts'
import { backUp, operator, reading } from './backup-scene.ts'
import { Scene } from './scene.ts'

const [HOUR, DAY] = [3_600_000, 86_400_000]
const ranged = defineMap<string>('ranged', { sharding: 'range' })
const sessions = defineMap<string>('sessions')
const alarms = defineQueue<string>('alarms')

/** Starts a single node again, with a clock that has this error. */
async function restart(scene: Scene, error: Millis): Promise<void> {
  const { cluster, leader } = scene
  cluster.crash(leader)
  cluster.restart(leader)
  cluster.stepClock(leader, error)
  await scene.pass(2000)
}

/** Lets the time in the log run a day ahead of the calendar. */
async function gainLead(scene: Scene, map = ranged): Promise<void> {
  await restart(scene, DAY)
  await scene.settled(scene.application().troupe.map(map).delete('nobody'))
  await restart(scene, 0)
}

test.each([
  ['one of them was once a day ahead', gainLead],
  ['the clock has just been set a day ahead', async (scene: Scene) => scene.cluster.stepClock(scene.leader, DAY)],
])('keys keep their remaining time when they move between shards, although %s', async (_, fault) => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const map = troupe.map(ranged)
  await scene.settled(map.set('a', 'stays'))
  await fault(scene)
  const ends = new Map<string, Millis>()
  const write = async (key: string): Promise<void> => {
    await scene.settled(map.set(key, 'in', { ttl: HOUR }))
    ends.set(key, scene.now + HOUR)
  }
  const expectEnds = async (): Promise<void> => {
    for (const [key, end] of ends) expect((await scene.settled(map.get(key)))?.ttl).toBeCloseTo(end - scene.now, -3)
  }
  await scene.settled(troupe.cluster.split(ranged, 'x'))
  await write('b')
  await write('y')
  await scene.settled(troupe.cluster.merge(ranged, 'x'))
  await expectEnds()
  await scene.settled(troupe.cluster.split(ranged, 'x'))
  await expectEnds()
  scene.close()
})

test('a restore keeps keys and delays, although the time of the new cluster was once a day ahead', async () => {
  const old = await Scene.begin({ nodes: 1 })
  const before = old.application().troupe
  const due = old.now + 40_000
  await old.settled(before.map(sessions).set('ann', 'in', { ttl: 40_000 }))
  await old.settled(before.queue(alarms).send('delay', { delay: 40_000 }))
  await old.settled(before.queue(alarms).send('at', { at: Math.round(EPOCH + due) }))
  const backup = await backUp(old)
  old.close()

  const scene = await Scene.begin({ nodes: 1 })
  await gainLead(scene, sessions)
  await scene.settled(operator(scene).driver.backups.restore(reading(backup), { timeout: 60_000 }))
  const { troupe } = scene.application()
  const delivered: Millis[] = []
  troupe.queue(alarms).work(() => void delivered.push(scene.now))
  expect((await scene.settled(troupe.map(sessions).get('ann')))?.ttl).toBeCloseTo(due - scene.now, -3)
  await scene.pass(40_000)
  expect(delivered).toEqual([expect.closeTo(due, -3), expect.closeTo(due, -3)])
  scene.close()
})

test('the first writes of a program succeed, although its clock is a day ahead', async () => {
  const scene = await Scene.begin({ nodes: 1, shards: 2 })
  const { troupe, computer } = scene.application()
  computer.stepWall(DAY)
  await scene.settled(troupe.map(sessions).get('ann'))
  await scene.settled(Promise.all(['first', 'last'].map((value) => troupe.map(ranged).set('ann', value))))
  expect((await scene.settled(troupe.map(ranged).get('ann')))?.value).toBe('last')
  scene.close()
})
