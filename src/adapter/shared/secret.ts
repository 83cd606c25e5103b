/** Asks the application for a password or token. */

import { type ErrorCode, isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { orAborted } from '../../call/pause.ts'
import type { Calls } from './calls.ts'

/** A password or token, or a function that is called for each connection, so that it can return a new one. */
export type Secret = string | (() => string | Promise<string>)

/** How long the function for a password or token may take. The next attempt to connect calls it again. */
const ANSWER_MS: Millis = 10_000
const LATE = `the function that returns the password or token has not answered within ${ANSWER_MS} ms: let it fail earlier, so that the driver can call it again`

/** Returns the secret. Rejects when its function takes too long, and when the driver closes. */
export async function secretOf(secret: Secret, calls: Calls): Promise<string> {
  if (typeof secret !== 'function') return secret
  return calls.run({ timeout: ANSWER_MS }, (signal) => orAborted(Promise.resolve(secret()), signal), LATE)
}

/** Throws the error of a function for a secret as a refused login, which workers and subscriptions outlast. */
export function failedSecret(cause: unknown, code: ErrorCode = 'UNAUTHENTICATED'): never {
  if (isTroupeError(cause)) throw cause
  const message = 'the function that returns the password or token has failed: see `cause`'
  throw new TroupeError(code, message, { cause })
}

/** Throws that error as a failed attempt to connect. Its text stays out of the log. */
export function missedSecret(cause: unknown): never {
  return failedSecret(cause, 'UNREACHABLE')
}
