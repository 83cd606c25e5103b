/** The access of the tests of workflows to the real process, in which the code of an application runs. */

import type { AsyncContexts } from '../../api/entity/run/context.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, WallMillis } from '../../base/time.ts'

/** The values of `Date` and `Math.random` for a part of the application. */
export interface FakeGlobals {
  /** Gets the name of the function that was called, such as `Date.now()`. */
  now(called: string): WallMillis
  random(called: string): Random
}

export interface TestPorts {
  readonly contexts: AsyncContexts
  /** Resolves when all promises that can settle by themselves have done so. */
  settled(): Promise<void>
  /** Waits for a promise in real time. Resolves with false if it has not settled by then. */
  within(duration: Millis, promise: Promise<unknown>): Promise<boolean>
  /** Runs work with its own time and random numbers, also after an `await`. Other code keeps the real ones. */
  surround<Result>(globals: FakeGlobals, work: () => Result): Result
  /** Writes a value as one line. Equal values have equal texts. */
  show(value: unknown): string
}
