/** Turns errors into answers of the HTTP API. */

import { type ErrorCode, isTroupeError, TroupeError } from '../../../base/error.ts'
import { withExactNumbers } from '../../../base/value/json.ts'
import type { Failure } from '../schema/answer/basic.ts'
import type { HttpAnswer } from './exchange.ts'

/** The HTTP status of each error code; 500 for codes that are missing here. */
const STATUS: Partial<Readonly<Record<ErrorCode, number>>> = {
  INVALID_ARGUMENT: 400,
  VALIDATION: 400,
  UNSERIALIZABLE: 400,
  UNAUTHENTICATED: 401,
  FORBIDDEN: 403,
  NOT_FOUND: 404,
  CONFLICT: 409,
  FENCED: 409,
  LEASE_LOST: 409,
  LOCKED: 409,
  DEAD_LETTER: 409,
  ABORTED: 409,
  CANCELLED: 409,
  DIVERGED: 409,
  COMPACTED: 410,
  CONVERTED: 410,
  MIGRATED: 410,
  TOO_LARGE: 413,
  HANDLER_FAILED: 422,
  FULL: 429,
  UNSUPPORTED: 501,
  CLOSED: 503,
  NO_QUORUM: 503,
  OVERLOADED: 503,
  UNREACHABLE: 503,
  TIMEOUT: 504,
  OUTCOME_UNKNOWN: 504,
}

/** Tells clients after how many seconds a call that has changed nothing may succeed. */
const RETRY_SOON = { 'retry-after': '1' }

export function failureAnswer(error: unknown): HttpAnswer {
  const failure = failureOf(error)
  const code = failure.error.code as ErrorCode
  const status = STATUS[code] ?? 500
  const headers = {
    ...(code === 'UNAUTHENTICATED' ? { 'www-authenticate': 'Bearer' } : {}),
    ...(status === 503 ? RETRY_SOON : {}),
  }
  return jsonAnswer(failure, status, headers)
}

/** Describes an error for a client of the HTTP API. An error that is not Troupe's own tells the client nothing. */
export function failureOf(error: unknown): Failure {
  const { code, message, details } = isTroupeError(error)
    ? error
    : new TroupeError('INTERNAL', 'the server failed while it answered this request: its log names the cause')
  const shown = JSON.stringify(details, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part))
  return { error: { code, message, ...(shown === '{}' ? {} : { details: JSON.parse(shown) }) } }
}

export function jsonAnswer(
  value: unknown,
  status: number = 200,
  headers: Readonly<Record<string, string>> = {},
): HttpAnswer {
  return {
    status,
    headers: { 'content-type': 'application/json', 'cache-control': 'no-store', ...headers },
    body: `${withExactNumbers(JSON.stringify(value))}\n`,
  }
}
