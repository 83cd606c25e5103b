import { expect, test } from 'vitest'
import { defineEntity } from '../../../src/entity/definition/define.ts'
import type { EntitySelf } from '../../../src/entity/definition/entity.ts'
import { openWorld, replacing } from './world.ts'

const IDS = Array.from({ length: 40 }, (_, at) => `id-${at}`)

test('handlers that call other entities finish without delay while their program hands its entities over', async () => {
  const { open, until, pass, sleep, time } = openWorld()
  const typed = defineEntity('node', { state: () => 0, handlers: { ask: (_self, _next?: string): number => 0 } })
  const node: typeof typed = defineEntity('node', {
    state: () => 0,
    handlers: {
      ask: async (self: EntitySelf<number>, next?: string): Promise<number> => {
        await sleep(20)
        return next === undefined ? ++self.state : self.entity(node, next).ask()
      },
    },
  }) as never
  const leaving = open(node)
  open(node)
  const caller = open()
  await pass(3000)
  const began = time.now()
  const calls = Promise.all(IDS.map((id) => caller.entity(typed, id).ask(`after-${id}`)))
  await pass(10)
  const drained = leaving.drain()
  expect(await until(calls)).toEqual(IDS.map(() => 1))
  await until(drained)
  expect(time.now() - began).toBeLessThan(1000)
})

test('a handler that is stopped because its entity moves runs again in the next program', async () => {
  const { open, until, pass } = openWorld()
  const workerAt = (program: string) =>
    defineEntity('worker', {
      state: () => ({}),
      handlers: {
        work: async ({ signal }) => {
          if (program === 'next') return program
          return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
        },
      },
    })
  const leaving = open(workerAt('first'))
  const worked = open().entity(workerAt('caller'), 'a').with({ timeout: 60_000 }).work()
  await pass(1000)
  open(workerAt('next'))
  await pass(10)
  void leaving.drain({ timeout: 30_000 })
  expect(await until(worked)).toBe('next')
})

test('after the loss of a program, each of its entities is loaded once, also if its calls come a moment later', {
  tags: 'long',
}, async () => {
  const loads: string[] = []
  const { open, until, pass } = openWorld(({ keyValue }) => ({
    keyValue: replacing(keyValue, {
      get: (map, key, options) => {
        loads.push(key)
        return keyValue.get(map, key, options)
      },
    }),
  }))
  const counter = defineEntity('counter', { state: () => 0, handlers: { add: (self) => ++self.state } })
  const lost = open(counter)
  await pass(100)
  for (let others = 0; others < 2; others++) open(counter)
  const caller = open()
  const addAll = () => until(Promise.all(IDS.map((id) => caller.entity(counter, id).add())))
  await pass(3000)
  await addAll()
  loads.length = 0
  await until(lost.close())
  for (let round = 0; round < 20; round++) {
    await addAll()
    await pass(100)
  }
  expect(loads.length).toBeGreaterThan(0)
  expect(loads).toEqual([...new Set(loads)])
})
