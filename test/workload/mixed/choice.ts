/**
 * Makes choices for random programs. One more thing to choose from changes only the choices that fall on it. So most
 * seeds keep their programs, and find the same bugs, when Troupe gets a new method or option.
 */

import { hashText } from '../../../src/base/binary/hash.ts'
import { type Random, SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'

/** Draws a seed for a choice or for a generator of its own. */
export function drawSeed(random: Random): number {
  return random.below(2 ** 32)
}

/** Chooses a position in a list, to which others may be appended (jump consistent hash by Lamping and Veach). */
export function choosePosition(random: Random, count: number): number {
  const jumps = new SeededRandom(drawSeed(random))
  let at = 0
  for (let next = 0; next < count; next = Math.floor((at + 1) / jumps.next())) at = next
  return at
}

/** Chooses one of the values by its name: the one with the highest hash (rendezvous hashing). */
export function chooseNamed<Value>(random: Random, named: Readonly<Record<string, Value>>): Value | undefined {
  const seed = drawSeed(random)
  const hashed = Object.entries(named).map(([name, value]) => ({ value, hash: hashText(name, seed) }))
  return hashed.reduce<(typeof hashed)[number] | undefined>(
    (best, one) => (best === undefined || one.hash > best.hash ? one : best),
    undefined,
  )?.value
}

// These are the durations of the workload. The engine answers some milliseconds later than the memory driver, and
// each answer can delay what follows. Both drivers must do things in the same order all the same. So calls, messages
// and schedules are due at multiples of 250 ms, attempts take a little longer than a multiple, because retries follow
// them, and waiting ends just before one.

/** How long the handlers of messages work. */
export const WORK_MS: readonly [Millis, ...Millis[]] = [0, 0, 1285, 11_285]
/** The time limits of attempts, which some handlers exceed. */
export const ATTEMPT_MS: readonly [Millis, Millis] = [1035, 6035]
/** How long workers, watches and subscriptions run. */
export const LIFE_MS: readonly [Millis, ...Millis[]] = [3990, 13_990, 33_990]
/** How long keys live. Their remaining time is far from a whole second whenever a call reads it. */
export const TTL_MS: readonly [Millis, ...Millis[]] = [1125, 3125, 13_125]
/** The time in which a rate limit gets a unit back. */
export const UNIT_MS: Millis = 3035
export const CALL_MS: Millis = 2240
/** How long a call waits for something that may never come, such as a message. */
export const TIMEOUT_MS: Millis = 990
