/** The clock, the scheduler and the randomness of this machine, for the code that takes them as ports. */

import { type Random, SeededRandom } from '../../base/random.ts'
import type { TimePorts } from '../../base/time.ts'
import { RealClock, RealScheduler } from './clock.ts'
import { randomSeed } from './random.ts'

export function realPorts(): TimePorts & { readonly random: Random } {
  const clock = new RealClock()
  return { clock, scheduler: new RealScheduler(clock), random: new SeededRandom(randomSeed()) }
}
