/** Transactions and handlers of several programs that want the same keys. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineEntity, defineMap, type Transaction } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const hashed = defineMap<number>('hashed')
const ranged = defineMap<number>('ranged', { sharding: 'range' })
let scene: Scene

beforeEach(async () => {
  scene = await Scene.begin()
})
afterEach(() => scene.close())

async function add({ get, set }: Transaction): Promise<void> {
  const [one = 0, other = 0] = await Promise.all([get(hashed, 'k'), get(ranged, 'k')])
  set(hashed, 'k', one + 1)
  set(ranged, 'k', other + 1)
}

test('three programs that keep changing the same two keys all get their share', { tags: 'long' }, async () => {
  const end = scene.now + 3000
  const programs = [0, 1, 2].map(() => ({ troupe: scene.application().troupe, commits: 0 }))
  const loops = programs.flatMap((program) =>
    [0, 1, 2, 3].map(async () => {
      for (; scene.now < end; program.commits++) await program.troupe.transaction(add)
    }),
  )
  await scene.settled(Promise.all(loops))
  const total = programs.reduce((sum, { commits }) => sum + commits, 0)
  expect((await scene.settled(scene.application().troupe.map(ranged).get('k')))?.value).toBe(total)
  for (const { commits } of programs) expect(commits).toBeGreaterThan(total / 10)
})

test('entities that write the same keys of other shards keep their own states', { tags: 'long' }, async () => {
  const counter = defineEntity('counter', {
    state: () => ({ count: 0 }),
    handlers: {
      add: (self, isShared: boolean) => {
        if (isShared) for (const map of [hashed, ranged]) self.set(map, 'last', Number(self.id), { ttl: 60_000 })
        return ++self.state.count
      },
    },
  })
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'entities')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const troupe = createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [counter] })
  const addThrice = (id: number): Promise<number[]> =>
    Promise.all([0, 1, 2].map((at) => troupe.entity(counter, `${id}`).add((id + at) % 2 === 0)))
  const counts = await scene.settled(Promise.all(Array.from({ length: 12 }, (_, id) => addThrice(id))))
  expect(counts).toEqual(Array.from({ length: 12 }, () => [1, 2, 3]))
  const [one, other] = await scene.settled(Promise.all([hashed, ranged].map((map) => troupe.map(map).get('last'))))
  expect(other).toMatchObject({ value: one?.value, ttl: expect.any(Number) })
})
