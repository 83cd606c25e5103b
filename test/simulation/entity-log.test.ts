import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

test('a small change of an entity whose state has 100 kB adds less than two kilobytes to the log', async () => {
  const scene = await Scene.begin()
  const { cluster } = scene
  const page = defineEntity('page', {
    state: () => ({ title: '', text: Array.from({ length: 10_000 }, (_, at) => `line ${at}`), visits: 0 }),
    handlers: {
      visit: (self) => ++self.state.visits,
      edit: (self, line: number, text: string) => {
        self.state.text[line] = text
      },
    },
  })
  const computer = new Computer(cluster.queue, 'program')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [page] })
  await scene.pass(5000)
  const { troupe } = scene.application()
  const entity = troupe.entity(page, 'home')
  let bytes = 0
  // Watch the network, because nodes send each other what they write to their logs.
  cluster.network.onSend((_from, _to, frame) => {
    bytes += frame.length
  })
  const costOf = async (calls: () => Promise<unknown>): Promise<number> => {
    bytes = 0
    await scene.settled(calls())
    return bytes
  }

  expect(await costOf(() => entity.visit())).toBeGreaterThan(100_000)
  expect(await costOf(() => entity.visit())).toBeLessThan(2000)
  expect(await costOf(() => entity.edit(5000, 'another, longer line'))).toBeLessThan(2000)
  scene.close()
})
