/** Entities that write keys of a shard which has forgotten the tokens of some locks. Only levels below 7 keep tokens. */

import { expect, onTestFinished, test, vi } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineEntity, defineMap } from '../../src/entry/index.ts'
import { SHARD_LIMITS } from '../../src/native/engine/machine/shard/shard.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const totals = defineMap<number>('totals')
const KEYS = Array.from({ length: 8 }, (_, at) => `key-${at}`)
const counter = defineEntity('counter', {
  state: () => ({ count: 0 }),
  handlers: {
    add: (self, keys: readonly string[]) => {
      for (const key of keys) self.set(totals, key, self.state.count + 1)
      return ++self.state.count
    },
  },
})

test('an entity writes keys of a shard that has forgotten locks newer than its own', { tags: 'long' }, async () => {
  const limit = vi.spyOn(SHARD_LIMITS, 'fences', 'get').mockReturnValue(2)
  onTestFinished(() => limit.mockRestore())
  const scene = await Scene.begin({ shards: 2, level: 6 })
  onTestFinished(() => scene.close())
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'entities')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const troupe = createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [counter] })
  await scene.settled(troupe.entity(counter, 'one').add([]))
  for (let order = 0; order < 16; order++) {
    const fence = await scene.settled(troupe.lock(`order-${order}`))
    await scene.settled(Promise.all(KEYS.map((key) => troupe.map(totals).set(key, 0, { fence }))))
  }
  expect(await scene.settled(troupe.entity(counter, 'one').add(KEYS))).toBe(2)
  expect(await scene.settled(troupe.map(totals).getMany(KEYS))).toMatchObject(KEYS.map(() => ({ value: 2 })))
})
