/** The memory driver on the real clock. */

import { planCron } from '../../base/calendar/cron.ts'
import type { FacetDriver, Facets } from '../../contract/contract.ts'
import { RealScheduler } from '../../platform/system/clock.ts'
import { FakeableClock } from '../../platform/system/fakeable-clock.ts'
import { type MemoryDriverOptions, memoryDriver as memoryDriverOn } from '../../testing/memory/memory.ts'

/**
 * A driver that keeps everything in this process's memory, for tests, tools and programs that need no second process.
 * Its data is lost when it is closed.
 *
 * @example
 * const troupe = await open({ driver: memoryDriver() })
 */
export function memoryDriver(options: MemoryDriverOptions = {}): FacetDriver & Omit<Facets, 'nodes'> {
  // This clock follows the fake timers of a test, so that they advance the driver's delays, leases and schedules.
  const clock = new FakeableClock(globalThis)
  return memoryDriverOn(options, { clock, scheduler: new RealScheduler(clock, globalThis), planCron })
}
