/** Ends loops and long calls quietly when the application closes its Troupe. */

import { isTroupeError } from '../../base/error.ts'

/** Recognises the `CLOSED` errors that follow when the application closes Troupe. They end loops without an error. */
export function orderlyEnd(ending: AbortSignal): (error: unknown) => boolean {
  return (error) => ending.aborted && isTroupeError(ending.reason, 'CLOSED') && isTroupeError(error, 'CLOSED')
}

/**
 * Marks the rejection of a long-lasting call as handled when the Troupe closes. Programs need not await such a call,
 * and an unhandled rejection would end the process before its handlers have finished.
 */
export function endingQuietly<Result>(call: Promise<Result>, ending: AbortSignal): Promise<Result> {
  const isEnd = orderlyEnd(ending)
  const result = new Promise<Result>((resolve, reject) => {
    call.then(resolve, (error: unknown) => {
      if (isEnd(error)) result.catch(() => undefined)
      reject(error)
    })
  })
  return result
}
