/**
 * Chooses the durations of the mixed workload. The engine answers some milliseconds later than the memory driver, and
 * each answer can delay what follows. Both drivers must do things in the same order all the same. So calls, messages
 * and schedules are due at multiples of 250 ms, attempts take a little longer than a multiple, because retries follow
 * them, and waiting ends just before one.
 */

import type { Millis } from '../../../../base/time.ts'

/** How long the handlers of messages work. */
export const WORK_MS: readonly [Millis, ...Millis[]] = [0, 0, 1285, 11_285]
/** The time limits of attempts, which some handlers exceed. */
export const ATTEMPT_MS: readonly [Millis, Millis] = [1035, 6035]
/** How long workers, watches and subscriptions run. */
export const LIFE_MS: readonly [Millis, ...Millis[]] = [3990, 13_990, 33_990]
export const CALL_MS: Millis = 2240
/** How long a call waits for something that may never come, such as a message. */
export const PATIENCE_MS: Millis = 990
