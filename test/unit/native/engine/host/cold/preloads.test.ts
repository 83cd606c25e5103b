import { expect, test } from 'vitest'
import { Preloads } from '../../../../../../src/native/engine/host/cold/preloads.ts'
import type { DiskFile } from '../../../../../../src/native/engine/host/port.ts'

/** A file whose reads take as long as the test says, and whose fetches end when the test says so. */
function scene() {
  let [now, readMs] = [0, 0]
  const fetches: (() => void)[] = []
  const file: Pick<DiskFile, 'read' | 'fetch'> = {
    read(_, length) {
      now += readMs
      return new Uint8Array(length)
    },
    fetch: (_, into, done) => void fetches.push(() => done(into.length)),
  }
  const deferred: (() => void)[] = []
  const preloads = new Preloads({ clock: { now: () => now }, scheduler: { defer: (task) => void deferred.push(task) } })
  const read = (count: number, ms: number, length = 1000): void => {
    readMs = ms
    for (let left = count; left > 0; left--) preloads.read(file, 0, length)
  }
  return { preloads, fetches, deferred, read, add: (done = () => {}) => preloads.add(file, 0, 1000, done) }
}

test('reads count as slow after a few have waited for the disk, and no longer after many from the cache', () => {
  const { preloads, read } = scene()
  read(1000, 0.003)
  expect(preloads.isSlow).toBe(false)
  read(30, 0.1)
  expect(preloads.isSlow).toBe(true)
  read(1000, 5)
  read(200, 0.003)
  expect(preloads.isSlow).toBe(false)
})

test('reads do not count as slow because of one long pause, or because their values are large', {
  tags: 'long',
}, () => {
  const { preloads, read } = scene()
  read(1, 500)
  expect(preloads.isSlow).toBe(false)
  read(1000, 0.3, 1_000_000)
  expect(preloads.isSlow).toBe(false)
})

test('the quick reads that follow preloads do not end the preloading', () => {
  const { preloads, fetches, read, add } = scene()
  read(10, 1)
  for (let count = 0; count < 1000; count++) add(() => read(1, 0.003))
  for (const end of fetches) end()
  expect(preloads.isSlow).toBe(true)
})

test('a few reads are not preloaded, and no more than 4,096 preloads wait', () => {
  const { fetches, add } = scene()
  expect(Array.from({ length: 320 }, () => add()).filter((waits) => !waits)).toHaveLength(10)
  for (let count = 0; count < 10_000; count++) add()
  expect(fetches).toHaveLength(4096)
  fetches[0]?.()
  expect([add(), add()].filter(Boolean)).toHaveLength(1)
})

test('reads are overdue after 10 ms in one turn of the event loop, and not in the next turn', () => {
  const { preloads, deferred, read } = scene()
  read(100_000, 0.003)
  read(9, 1)
  expect(preloads.overdueMs).toBe(0)
  read(2, 1)
  expect([preloads.overdueMs > 0, deferred.length]).toEqual([true, 1])
  deferred[0]?.()
  expect(preloads.overdueMs).toBe(0)
})

test('slow reads that follow a preload count towards the turn', () => {
  const { preloads, fetches, read, add } = scene()
  add(() => read(20, 1))
  fetches[0]?.()
  expect(preloads.overdueMs).toBeGreaterThan(0)
})

test.each([
  { count: 1, busyMs: 30 },
  { count: 20, busyMs: 90 },
])('$count preloads that wait for 90 ms keep the threads busy for $busyMs ms', ({ count, busyMs }) => {
  const { preloads, fetches, read, add } = scene()
  read(1, 500)
  for (let left = count; left > 0; left--) add()
  read(1, 90)
  expect(preloads.busyMs).toBe(busyMs)
  for (const end of fetches) end()
  read(1, 500)
  expect(preloads.busyMs).toBe(busyMs)
})
