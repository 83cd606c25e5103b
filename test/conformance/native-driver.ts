/** Native drivers over engines of this process, for tests. */

import { SeededRandom } from '../../src/base/random.ts'
import type { CompleteDriver } from '../../src/contract/middleware/complete.ts'
import { nativeDriver } from '../../src/native/client/native.ts'
import type { Connect } from '../../src/native/client/route/links.ts'
import type { InlineEngine } from '../../src/platform/engine/inline-engine.ts'
import { RealClock, RealScheduler } from '../../src/platform/system/clock.ts'
import { randomSeed } from '../../src/platform/system/random.ts'

/** A driver that also closes its engines when it is closed. */
export function driverOf(
  engines: readonly InlineEngine[],
  connect: Connect,
  seeds: readonly string[],
  direct = false,
): CompleteDriver {
  const clock = new RealClock()
  const scheduler = new RealScheduler(clock)
  const random = new SeededRandom(randomSeed())
  const driver = nativeDriver({ clock, scheduler, random, connect, seeds, direct })
  const close = async (): Promise<void> => {
    await driver.close()
    await Promise.all(engines.map((engine) => engine.close()))
  }
  return { ...driver, close }
}
