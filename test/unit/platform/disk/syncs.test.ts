import { performance } from 'node:perf_hooks'
import { afterEach, expect, test, vi } from 'vitest'
import { Syncs } from '../../../../src/platform/disk/syncs.ts'

afterEach(() => vi.restoreAllMocks())

function start() {
  let now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now)
  const syncs = new Syncs('adaptive')
  const pass = (ms: number) => {
    now += ms
  }
  /** Returns how many of these syncs have blocked the calling thread. */
  const run = (count: number, lengthOf: (at: number) => number) => {
    let blocked = 0
    for (let at = 0; at < count; at++) {
      if (syncs.isQuick(4096)) {
        syncs.wait(() => pass(lengthOf(at)))
        blocked++
      } else pass(lengthOf(at))
    }
    return blocked
  }
  return { syncs, pass, run }
}

test.each([0.6, 2])('the engine waits for less than 1 %% of the syncs that take %s ms', (ms) => {
  const { syncs, run } = start()
  run(100, () => ms)
  expect(run(10_000, () => ms)).toBeLessThan(100)
  expect(syncs.isSlow).toBe(true)
})

test('the engine waits for a fast disk, also through short series of slow syncs', () => {
  const { syncs, run } = start()
  expect(run(1000, (at) => (at % 100 < 10 ? 2 : 0.25))).toBe(1000)
  expect(syncs.waitedMs).toBe(425)
})

test('the engine waits again for a disk that has become fast', () => {
  const { syncs, run, pass } = start()
  run(100, () => 2)
  pass(250)
  expect([run(100, () => 0.2), syncs.isSlow]).toEqual([100, false])
})

test('the engine does not wait even for a fast disk while reads meet writes', () => {
  const { syncs, run, pass } = start()
  syncs.expectReads()
  expect(run(50, () => 0.2)).toBe(0)
  pass(20)
  expect(run(50, () => 0.2)).toBe(50)
})

test('the engine notices a slow disk although reads never pause', () => {
  const { syncs, run } = start()
  for (let turn = 0; turn < 5000; turn++) {
    syncs.expectReads()
    run(1, () => 2)
  }
  expect(syncs.isSlow).toBe(true)
})

test('a sync that fails in another thread keeps the code of its error', async () => {
  const syncs = new Syncs('thread')
  const error = await new Promise((resolve) => syncs.sync(2 ** 30, 1, resolve))
  syncs.close()
  expect(error).toMatchObject({ code: 'EBADF' })
})

test.each([
  [2, false],
  [4, true],
])('a disk that syncs 256 KiB in %s ms counts as slow: %s', (ms, isSlow) => {
  const { syncs, pass } = start()
  for (let count = 0; count < 100; count++) syncs.wait(() => pass(ms), 256 * 1024)
  expect(syncs.isSlow).toBe(isSlow)
})
