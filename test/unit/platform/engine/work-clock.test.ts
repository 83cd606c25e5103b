import { performance } from 'node:perf_hooks'
import { afterEach, expect, test, vi } from 'vitest'
import { workClock } from '../../../../src/platform/engine/work-clock.ts'

afterEach(() => vi.restoreAllMocks())

test.each([
  ['includes its waits for a processor', { active: 400, synced: 0, preloaded: 0, runnable: 900 }, 900],
  ['leaves out its waits for syncs', { active: 950, synced: 600, preloaded: 0, runnable: 300 }, 350],
  ['includes the reads of its helpers', { active: 200, synced: 0, preloaded: 950, runnable: 100 }, 950],
  ['is known without the kernel', { active: 850, synced: 0, preloaded: 0, runnable: Number.NaN }, 850],
])("the work of the engine's thread %s", (_, second, expected) => {
  let seconds = 5
  const loop = () => ({ active: seconds * second.active, idle: 0, utilization: 0 })
  vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(loop)
  const disk = { waitedMs: 7, preloadedMs: 7 }
  const workedMs = workClock({ syncs: disk, cold: disk }, () => seconds * second.runnable)
  seconds++
  disk.waitedMs += second.synced
  disk.preloadedMs += second.preloaded
  expect([workedMs(), workedMs()]).toEqual([expected, expected])
})
