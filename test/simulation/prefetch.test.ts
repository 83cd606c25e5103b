/** With `prefetch`, a handler waits only for a commit that it could depend on. The nodes are 200 ms apart. */

import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap, defineQueue, type HandlerContext, type Troupe } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const ROUND_TRIP_MS = 200
const JOBS = [0, 1, 2, 3, 4]
const totals = defineMap<number>('totals')
const next = defineQueue<number>('next')

let scene: Scene
let troupe: Troupe
let queues = 0

beforeAll(async () => {
  scene = await Scene.begin({ delayMs: ROUND_TRIP_MS / 2 })
  troupe = scene.application().troupe
})
afterAll(() => scene.close())

async function filled(key = '') {
  const queue = troupe.queue(defineQueue<number>(`jobs-${++queues}`))
  await scene.settled(queue.sendAll(JOBS, key === '' ? {} : { key }))
  return queue
}

/** Handles all jobs, and returns how many handlers have waited for the network. */
async function waitsOf(queue: Awaited<ReturnType<typeof filled>>, effect: (context: HandlerContext) => void) {
  const starts: number[] = []
  const values: number[] = []
  const worker = queue.work(
    ({ value }, context) => {
      starts.push(scene.now)
      values.push(value)
      effect(context)
    },
    { prefetch: 10 },
  )
  await scene.until(scene.now + 60_000, () => values.length === JOBS.length)
  await scene.settled(worker.drain())
  expect(values.toSorted((one, other) => one - other)).toEqual(JOBS)
  expect(await scene.settled(queue.stats())).toMatchObject({ waiting: 0, leased: 0, dead: 0 })
  return starts.filter((start, at) => start - (starts[at - 1] ?? start) >= ROUND_TRIP_MS).length
}

test.each<[string, number, (context: HandlerContext) => void]>([
  ['changes nothing', 0, () => {}],
  ['has a result', 0, ({ result }) => result(1)],
  ['emits without a key', 0, ({ emit }) => emit(next, 1)],
  ['emits with a key', 4, ({ emit }) => emit(next, 1, { key: 'ann' })],
  ['emits with a `deduplicate` id', 4, ({ emit }) => emit(next, 1, { deduplicate: 'once' })],
  ['changes a map', 4, ({ set }) => set(totals, 'all', 1)],
])('if each of five handlers %s, %i of them wait for the commit before', async (_, waits, effect) => {
  expect(await waitsOf(await filled(), effect)).toBe(waits)
})

test('a message waits for the commit of the one before it with the same key', async () => {
  expect(await waitsOf(await filled('ann'), () => {})).toBe(4)
})

test('a message that has lost a worker commits before the next handler begins, which may crash again', async () => {
  const queue = await filled()
  const doomed = scene.application()
  let begun = 0
  doomed.troupe.queue(defineQueue(queue.name)).work(
    () =>
      new Promise(() => {
        begun++
      }),
    { concurrency: 5 },
  )
  await scene.until(scene.now + 60_000, () => begun === JOBS.length)
  await scene.pass(1000)
  scene.cluster.abandon(doomed.computer)
  await scene.pass(35_000)
  expect(await waitsOf(queue, () => {})).toBe(4)
})

test('a worker that closes first ends the commits of its finished handlers', async () => {
  const queue = await filled()
  const values: number[] = []
  let closed: Promise<void> | undefined
  const worker = queue.work(
    ({ value }, { emit }) => {
      emit(next, value)
      if (values.push(value) === JOBS.length) closed = worker.close()
    },
    { prefetch: 10 },
  )
  await scene.until(scene.now + 60_000, () => closed !== undefined)
  await scene.settled(Promise.resolve(closed))
  await scene.pass(1000)
  const { waiting, leased } = await scene.settled(queue.stats())
  expect(waiting + leased).toBeLessThanOrEqual(1)
})
