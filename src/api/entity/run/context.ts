/** The port through which each handler gets the async context of its own caller. */

/** Gets the reason of a promise that rejects while nobody handles it. */
export type Forgotten = (reason: unknown) => void

/** Stands for the context of a caller whose call has not returned yet, so that nobody needs to capture it. */
export const PRESENT: unique symbol = Symbol('the present context')

export interface AsyncContexts {
  /** Returns the present context, with the stores of all `AsyncLocalStorage`s. */
  capture(): unknown
  /**
   * Runs work in a captured context, in the `PRESENT` one, or in an empty one if `context` is undefined.
   *
   * @param forgotten gets the unhandled rejections of the promises that the work makes, which then do not end the process
   */
  run<Result>(context: unknown, work: () => Result, forgotten?: Forgotten): Result
}

/** For programs without a platform, such as those of the simulation. */
export const NO_CONTEXTS: AsyncContexts = Object.freeze({
  capture: () => undefined,
  run: <Result>(_context: unknown, work: () => Result) => work(),
})
