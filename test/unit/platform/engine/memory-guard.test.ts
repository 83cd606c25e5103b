import { performance } from 'node:perf_hooks'
import { afterEach, expect, test, vi } from 'vitest'
import { MemoryGuard } from '../../../../src/platform/engine/memory-guard.ts'

afterEach(() => {
  vi.restoreAllMocks()
})

test('a node that found little to move to its disk searches again soon, and spends at most a tenth of its time on this', async () => {
  let now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now)
  // Each process exceeds this limit.
  const guard = new MemoryGuard(1)
  const look = vi.spyOn(guard.budget, 'look')
  const searches: number[] = []
  guard.budget.relieve = () => {
    searches.push(now)
    now += 10
    return 0
  }
  for (const time of [0, 100, 110]) {
    now = time
    await new Promise<void>((measured) =>
      look.mockImplementationOnce(function (this: typeof guard.budget, use) {
        this.look(use)
        measured()
      }),
    )
  }
  guard.close()
  expect(searches).toEqual([0, 110])
})
