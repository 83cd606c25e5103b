/** Runs calls that need several writes, and may fail after some of them. */

import { isTroupeError, TroupeError } from '../base/error.ts'

/** Counts a write of the call that has succeeded. */
export type Step = <Answer>(write: Promise<Answer>) => Promise<Answer>

/**
 * Returns the task's result. If the task fails after one of its writes has succeeded, the error says that a part was
 * done.
 */
export async function inSteps<Result>(task: (step: Step) => Promise<Result>): Promise<Result> {
  let done = 0
  try {
    return await task(async (write) => {
      const answer = await write
      done++
      return answer
    })
  } catch (error) {
    if (done === 0 || !isTroupeError(error) || error.outcome === 'unknown') throw error
    const message = `${error.message}; part of the call has taken effect: check what is left before you call again`
    throw new TroupeError(error.code, message, { details: error.details, cause: error, outcome: 'unknown' })
  }
}

/** Awaits writes that are all under way, as the steps of one call. It counts them only after a failure. */
export function allSteps<Result>(writes: readonly Promise<Result>[]): Promise<Result[]> {
  return Promise.all(writes).catch(() => inSteps((step) => allEnded(writes.map(step))))
}

/** Like `Promise.all`, but rejects only once all promises have ended. */
export async function allEnded<Result>(promises: readonly Promise<Result>[]): Promise<Result[]> {
  try {
    return await Promise.all(promises)
  } catch {
    // The error of the first promise in the list counts, and not the earliest one.
    await Promise.allSettled(promises)
    return Promise.all(promises)
  }
}
