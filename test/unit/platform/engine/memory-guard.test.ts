import { performance } from 'node:perf_hooks'
import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import type { Millis } from '../../../../src/base/time.ts'
import { MemoryGuard } from '../../../../src/platform/engine/memory-guard.ts'

const MB = 2 ** 20

afterEach(() => {
  vi.restoreAllMocks()
})

test('a node that found nothing to move to its disk searches again when its memory has grown, or after five seconds', async () => {
  const now = vi.spyOn(performance, 'now')
  // Each process exceeds this limit, so the guard measures often.
  const guard = new MemoryGuard(1)
  const excess = vi.spyOn(guard.budget, 'excess', 'get')
  const look = vi.spyOn(guard.budget, 'look')
  vi.spyOn(guard.budget, 'keyExcess', 'get').mockReturnValue(0)
  vi.spyOn(guard.budget, 'isFull', 'get').mockReturnValue(false)
  const searches: number[] = []
  guard.budget.evict = () => {
    searches.push(performance.now())
    return 0
  }
  const excessAt = { 0: 20, 100: 21, 200: 25, 300: 10, 400: 15, 5000: 15, 5400: 15 }
  for (const [time, megabytes] of Object.entries(excessAt)) {
    now.mockReturnValue(Number(time))
    excess.mockReturnValue(megabytes * MB)
    await new Promise<void>((measured) => look.mockImplementation(() => measured()))
  }
  guard.close()
  expect(searches).toEqual([0, 200, 400, 5400])
})

/**
 * Runs a guard with a limit of 256 MiB on a model of the memory. Its sizes count from the point at which keys must leave.
 * Keys that leave become garbage.
 */
function modelled({ mayLeave = true } = {}) {
  const memory = { live: 0, garbage: 0, left: 0, collections: 0 }
  const now = vi.spyOn(performance, 'now').mockReturnValue(0)
  vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(256 * MB)
  const guard = new MemoryGuard(256 * MB, () => () => {
    memory.garbage = 0
    memory.collections++
  })
  onTestFinished(() => guard.close())
  const { budget } = guard
  const judge = budget.look.bind(budget)
  const look = vi.spyOn(budget, 'look')
  budget.evict = (_, urgentBytes = 0) => {
    const megabytes = mayLeave ? urgentBytes / MB : 0
    memory.live -= megabytes
    memory.garbage += megabytes
    memory.left += megabytes
    return megabytes * MB
  }
  /** Lets the guard measure once after each of these pauses. */
  const pass = async (...pauses: Millis[]): Promise<void> => {
    for (const ms of pauses) {
      now.mockReturnValue(performance.now() + ms)
      const bytes = (224 + memory.live + memory.garbage) * MB
      await new Promise<void>((measured) =>
        look.mockImplementation(() => measured(judge({ resident: bytes, buffers: bytes }))),
      )
    }
  }
  return { memory, guard, budget, pass }
}

test('garbage that comes and goes causes no full collection', async () => {
  const { memory, pass } = modelled()
  for (const garbage of [12, 0, 12, 0, 12, 0]) {
    memory.garbage = garbage
    await pass(400, 400)
  }
  expect(memory).toMatchObject({ collections: 0, left: 0 })
})

test('garbage that lasts is collected, and no key leaves the memory for it', async () => {
  const { memory, pass } = modelled()
  memory.garbage = 12
  await pass(900)
  expect(memory.collections).toBe(0)
  await pass(100, 50, 9000)
  expect(memory).toMatchObject({ collections: 1, left: 0 })
})

test('keys leave the memory for an excess that lasts, and the node gets their memory back', async () => {
  const { memory, budget, pass } = modelled()
  memory.live = 6
  await pass(1000, 50, 50, 5000, 50)
  expect(memory).toMatchObject({ collections: 2, left: 6, garbage: 0 })
  expect(budget.keyExcess).toBe(0)
})

test('a node that can move nothing collects again only when its memory has grown', async () => {
  const { memory, pass } = modelled({ mayLeave: false })
  const collections: number[] = []
  for (const live of [6, 9, 11]) {
    memory.live = live
    await pass(50, 6000, 50, 6000)
    collections.push(memory.collections)
  }
  expect(collections).toEqual([1, 1, 2])
})

test("writes only wait if the garbage of the application's thread fills the memory", async () => {
  const { memory, guard, budget, pass } = modelled({ mayLeave: false })
  guard.collectElsewhere = () => {
    memory.live = 0
  }
  memory.live = 30
  await pass(50)
  expect(budget).toMatchObject({ lacksRoom: true, isFull: false })
  await pass(5000)
  expect(budget).toMatchObject({ lacksRoom: false, isFull: false })
})

test("a small node collects the garbage of the application's thread before writes have to wait", async () => {
  const { memory, guard, budget, pass } = modelled({ mayLeave: false })
  guard.collectElsewhere = () => {
    memory.live = 0
  }
  for (let second = 0; second < 40; second++) {
    memory.live++
    await pass(1000)
    expect(budget.lacksRoom).toBe(false)
  }
})

test('writes fail after two seconds without room, and wait again the next time', async () => {
  const { memory, budget, pass } = modelled({ mayLeave: false })
  const states: string[] = []
  for (const live of [30, 30, 30, 30, 0, 30]) {
    memory.live = live
    await pass(900)
    states.push(budget.isFull ? 'fail' : budget.lacksRoom ? 'wait' : 'pass')
  }
  expect(states).toEqual(['wait', 'wait', 'wait', 'fail', 'pass', 'wait'])
})

test('keys leave as soon as the memory is full, although the last search has found nothing else', async () => {
  vi.spyOn(performance, 'now').mockReturnValue(0)
  const guard = new MemoryGuard(1)
  vi.spyOn(guard.budget, 'excess', 'get').mockReturnValue(20 * MB)
  const keyExcess = vi.spyOn(guard.budget, 'keyExcess', 'get')
  const isFull = vi.spyOn(guard.budget, 'isFull', 'get')
  const look = vi.spyOn(guard.budget, 'look')
  const evict = vi.fn<(bytes: number, urgentBytes?: number) => number>(() => 0)
  guard.budget.evict = evict
  for (const bytes of [0, MB]) {
    keyExcess.mockReturnValue(bytes)
    isFull.mockReturnValue(bytes > 0)
    await new Promise<void>((measured) => look.mockImplementation(() => measured()))
  }
  guard.close()
  expect(evict.mock.calls.map(([, urgentBytes]) => urgentBytes)).toEqual([0, MB])
})

test('a node collects garbage twice when many keys have expired and no more follow', async () => {
  const collect = vi.fn<() => void>()
  vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(64 * MB)
  // The limit is near, so the guard measures often.
  const guard = new MemoryGuard(150 * MB, () => collect)
  const glance = vi.spyOn(guard.budget, 'glance')
  const now = vi.spyOn(performance, 'now')
  const collections: number[] = []
  for (const bytes of [1000, 1000, 16 * MB, 32 * MB, 32 * MB, 32 * MB, 32 * MB]) {
    now.mockReturnValue(5000 * collections.length)
    guard.budget.spare.returnableBytes = bytes
    await new Promise<void>((measured) => glance.mockImplementation(() => measured()))
    collections.push(collect.mock.calls.length)
  }
  guard.close()
  expect(collections).toEqual([0, 0, 0, 0, 1, 2, 2])
  expect(guard.budget.spare.isRoomy).toBe(true)
})
