/**
 * The error that is stored in the place of a result that cannot be stored. Failing the attempt would repeat work that is
 * done. All versions store this text, so readers know the error by it.
 */

import { isTroupeError, messageOf, TroupeError } from '../../base/error.ts'

const BEGINNING = 'the message is done, but its result cannot be stored: '

export function lostResult(reason: unknown): Error {
  return new Error(BEGINNING + messageOf(reason), isTroupeError(reason, 'TOO_LARGE') ? { cause: reason.code } : {})
}

/** An engine knows no message that is done without a stored result, so it cannot tell these causes apart. */
export function noResult(queue: string): TroupeError {
  return new TroupeError(
    'NOT_FOUND',
    `queue '${queue}' has no result for this message: the result has expired, the message is unknown, or it came from \`send\` and its handler did not call \`context.result\`. Ask earlier, or use \`request\``,
    { outcome: 'unknown' },
  )
}

export function isLostResult(value: unknown): value is Error {
  return Object.prototype.toString.call(value) === '[object Error]' && messageOf(value).startsWith(BEGINNING)
}

/** Returns a decoded result, or throws the reason for its loss. */
export function keptResult(result: unknown): unknown {
  if (!isLostResult(result)) return result
  throw new TroupeError(result.cause === 'TOO_LARGE' ? 'TOO_LARGE' : 'UNSERIALIZABLE', result.message, {
    outcome: 'unknown',
  })
}
