/** Turns the errors of PostgreSQL and its client into those of the driver contract. */

import { type ErrorCode, isTroupeError, TroupeError } from '../../base/error.ts'
import { outcomeUnknown } from '../shared/errors.ts'

interface Kind {
  /** The beginnings of the SQLSTATE codes of this kind of error (PostgreSQL's documentation, appendix A). */
  readonly states: readonly string[]
  readonly code: ErrorCode
  readonly hint: string
  /** Whether the statement may have taken effect. */
  readonly isUnclear?: boolean
}

const KINDS: readonly Kind[] = [
  {
    states: ['25006'],
    code: 'NO_QUORUM',
    hint: 'this server is a standby, or was one: check that the address leads to the primary',
  },
  {
    states: ['25P01'],
    code: 'CONFLICT',
    hint: "begin a transaction on this connection first, with `client.query('BEGIN')`",
  },
  {
    states: ['25P02'],
    code: 'CONFLICT',
    hint: 'an earlier statement of your transaction has failed: roll it back, and begin it again',
  },
  { states: ['28'], code: 'UNAUTHENTICATED', hint: 'check the user and the password' },
  { states: ['3D000'], code: 'INVALID_ARGUMENT', hint: 'create the database, or correct the address' },
  { states: ['42501'], code: 'FORBIDDEN', hint: 'give the user all rights on the schema of the driver' },
  { states: ['40001', '40P01', '55P03'], code: 'OVERLOADED', hint: 'try again' },
  { states: ['57014'], code: 'OVERLOADED', hint: 'raise `statement_timeout`' },
  { states: ['53100'], code: 'OVERLOADED', hint: 'free some space on the disk of the server' },
  { states: ['53', '57P03'], code: 'OVERLOADED', hint: 'raise `max_connections`, or wait until the server is ready' },
  { states: ['55000'], code: 'UNREACHABLE', hint: 'let the database accept connections' },
  { states: ['54000'], code: 'TOO_LARGE', hint: 'a key above 2,600 bytes must be compressible: choose a shorter one' },
  { states: ['08', '57P'], code: 'UNREACHABLE', hint: 'check the server', isUnclear: true },
]

/** Matches the codes of PostgreSQL. None begins with E, as `EPIPE` of the network does. */
const SQLSTATE = /^(?!E)[0-9A-Z]{5}$/

/** Errors of `pg` itself that no further attempt can end. */
const CLIENT_ERRORS: readonly { readonly pattern: RegExp; readonly code: ErrorCode; readonly text: string }[] = [
  {
    pattern: /password must be a/,
    code: 'UNAUTHENTICATED',
    text: 'PostgreSQL asks for a password, and there is none: set `password`, or add it to the address',
  },
  {
    pattern: /does not support SSL/,
    code: 'UNSUPPORTED',
    text: 'this PostgreSQL server has no encryption: leave `tls` out, or set `ssl = on` at the server',
  },
]

/**
 * Returns the error of the driver contract for a failed statement. It is retryable if the statement had no effect, and
 * may succeed later.
 */
export function failureOf(error: unknown, { mayHaveHappened }: { readonly mayHaveHappened: boolean }): TroupeError {
  if (isTroupeError(error)) return mayHaveHappened && error.code === 'TIMEOUT' ? unclear(error) : error
  const { code: state, message } = error as { readonly code?: unknown; readonly message?: string }
  if (typeof state !== 'string' || !SQLSTATE.test(state)) {
    if (mayHaveHappened) return unclear(error)
    const cause = CLIENT_ERRORS.find(({ pattern }) => pattern.test(message ?? ''))
    if (cause !== undefined) return new TroupeError(cause.code, cause.text, { cause: error })
    return new TroupeError(
      'UNREACHABLE',
      `PostgreSQL cannot be reached (${message}): check the address, and that the server runs`,
      { cause: error },
    )
  }
  const kind = KINDS.find(({ states }) => states.some((begin) => state.startsWith(begin)))
  if (mayHaveHappened && kind?.isUnclear === true) return unclear(error)
  const { code, hint } = kind ?? { code: 'INTERNAL', hint: 'please report this bug' }
  return new TroupeError(code, `PostgreSQL says '${message}' (${state}): ${hint}`, { cause: error })
}

export function unclear(cause: unknown): TroupeError {
  return outcomeUnknown(
    'PostgreSQL did not answer a write: it may have happened, or may still happen. Read the data to find out.',
    cause,
  )
}

export const LATE = 'PostgreSQL did not answer within the `timeout` of the call: check the server, or allow more time'

export function late(): TroupeError {
  return new TroupeError('TIMEOUT', LATE)
}
