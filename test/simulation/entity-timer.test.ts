import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const IDS = Array.from({ length: 500 }, (_, at) => `alarm-${at}`)

test('each timer of 500 entities fires once, and not before its time, although the whole cluster restarts before they are due', async () => {
  const scene = await Scene.begin({ shards: 4 })
  const { cluster } = scene
  const alarm = defineEntity('alarm', {
    state: () => ({ due: 0, rings: [] as number[] }),
    handlers: {
      set: (self, delay: number) => {
        self.state.due = scene.now + delay
        self.setTimer('ring', { delay })
      },
      ring: (self) => void self.state.rings.push(scene.now),
    },
    queries: { get: (self) => self.state },
  })
  for (const node of cluster.nodes) {
    const computer = new Computer(cluster.queue, `program-${node}`)
    const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
    createTroupe({ driver: cluster.connect(computer, [node]), ...ports, entities: [alarm] })
  }
  const { troupe } = scene.application()
  await scene.settled(Promise.all(IDS.map((id, at) => troupe.entity(alarm, id).set(5000 + 20 * at))))
  for (const node of cluster.nodes) cluster.crash(node)
  await scene.pass(8000)
  for (const node of cluster.nodes) cluster.restart(node)
  await scene.pass(60_000)
  const states = await scene.settled(Promise.all(IDS.map((id) => troupe.entity(alarm, id).get())))
  expect(states.filter(({ rings }) => rings.length !== 1)).toEqual([])
  expect(states.filter(({ due, rings }) => (rings[0] ?? 0) < due)).toEqual([])
  scene.close()
})
