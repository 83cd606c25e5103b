/** Turns anything that was thrown into a readable record of limited size. */

import { defined } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { bigintText } from '../../base/value/bigint-text.ts'

/** A record of an error, or of anything else that was thrown. */
export interface FailureRecord {
  /** The error's class, or the type of what was thrown. */
  readonly name: string
  /** The error's message, or the thrown value as text. */
  readonly message: string
  /** The error's `code`, if it has one. */
  readonly code?: string
  /** The status code of HTTP or SMTP, such as 503, if the error, its `response` or one of its causes has one. */
  readonly status?: number
  /** The `code` of the innermost cause that has one, such as the `ENOTFOUND` behind `fetch failed`. */
  readonly causeCode?: string
  /** The error's stack trace. It is left out if the record would be too large. */
  readonly stack?: string
  /** One line for each cause, outermost first. */
  readonly causes?: readonly string[]
  /** One line for each error that an `AggregateError` or a `SuppressedError` holds, up to 16. */
  readonly errors?: readonly string[]
  /** The places where the value did not fit its schema. */
  readonly issues?: unknown
}

/** The most bytes of an encoded record. Engines keep one more, which `asReported` uses. */
const LIMIT_BYTES = 4095
const NEWLINE = 10
const MESSAGE_LIMIT = 512
const STACK_LIMIT = 1500
const LINE_LIMIT = 256
const MOST_CAUSES = 4
const MOST_ERRORS = 16
const STATUS_FIELDS = ['status', 'statusCode', 'httpStatusCode', 'responseCode']
/**
 * The number of issues and errors in a record. If the record is too large, it is built again with fewer: at most 16,
 * then 4, then 1.
 */
const FEWER = [16, 4, 1]

/** Describes what was thrown. The function never throws, whatever getters, proxies or cycles the value has. */
export function failureRecord(thrown: unknown): FailureRecord {
  if (typeof thrown !== 'object' || thrown === null) {
    return { name: thrown === null ? 'null' : typeof thrown, message: cut(textOf(thrown), MESSAGE_LIMIT) }
  }
  const stack = field(thrown, 'stack')
  const details = field(thrown, 'details')
  const issues = typeof details === 'object' && details !== null ? field(details, 'issues') : undefined
  const causes = causesOf(thrown)
  const errors = errorsIn(thrown)
  return {
    ...headOf(thrown),
    ...defined({ code: codeOf(thrown), causeCode: causes.map(codeOf).findLast(Boolean) }),
    ...defined({ status: [thrown, ...causes].map(statusOf).find(Boolean) }),
    ...(typeof stack === 'string' ? { stack: cut(stack, STACK_LIMIT) } : {}),
    ...(causes.length > 0 ? { causes: causes.map(lineOf) } : {}),
    ...(isList(errors) ? { errors: errors.slice(0, MOST_ERRORS).map(lineOf) } : {}),
    ...(issues === undefined ? {} : { issues }),
  }
}

/**
 * Encodes a record as JSON of at most 4 KiB. If the JSON is larger, the stack is left out first, then issues and
 * errors.
 */
export function encodeFailure(thrown: unknown): Uint8Array {
  const { name, message, ...more } = failureRecord(thrown)
  const { stack: _stack, ...withoutStack } = more
  const { issues, errors } = more
  const fewer = FEWER.map((count) => ({
    ...withoutStack,
    ...(Array.isArray(issues) ? { issues: issues.slice(0, count) } : {}),
    ...(errors === undefined ? {} : { errors: errors.slice(0, count) }),
  }))
  for (const rest of [more, withoutStack, ...fewer, {}]) {
    const bytes = jsonBytes({ name, message, ...rest })
    if (bytes !== undefined && bytes.length <= LIMIT_BYTES) return bytes
  }
  return new TextEncoder().encode(JSON.stringify({ name: 'unknown', message: 'what was thrown cannot be described' }))
}

/** Marks a record that the worker passes to its own `onFailure`. The mark is a line end, which readers of JSON skip. */
export function asReported(record: Uint8Array): Uint8Array {
  return Uint8Array.of(...record, NEWLINE)
}

export function isReported(record: Uint8Array | undefined): boolean {
  return record?.at(-1) === NEWLINE
}

export function decodeFailure(bytes: Uint8Array | undefined): FailureRecord | undefined {
  if (bytes === undefined || bytes.length === 0) return undefined
  const text = new TextDecoder().decode(bytes)
  try {
    const record: unknown = JSON.parse(text)
    if (typeof record === 'object' && record !== null && 'name' in record && 'message' in record) {
      return record as FailureRecord
    }
  } catch {
    // The text is no record of Troupe, so the whole text becomes the message.
  }
  return { name: 'unknown', message: cut(text, MESSAGE_LIMIT) }
}

function headOf(thrown: object): { readonly name: string; readonly message: string } {
  const message = field(thrown, 'message')
  const name = field(thrown, 'name')
  if (typeof message === 'string') {
    return { name: cut(typeof name === 'string' ? name : 'Error', 64), message: cut(message, MESSAGE_LIMIT) }
  }
  return { name: 'object', message: cut(jsonText(thrown) ?? textOf(thrown), MESSAGE_LIMIT) }
}

function causesOf(thrown: object): unknown[] {
  const causes: unknown[] = []
  let cause = field(thrown, 'cause')
  while (cause !== undefined && causes.length < MOST_CAUSES) {
    causes.push(cause)
    cause = typeof cause === 'object' && cause !== null ? field(cause, 'cause') : undefined
  }
  return causes
}

function codeOf(thrown: unknown): string | undefined {
  const code = field(Object(thrown), 'code')
  return typeof code === 'string' || typeof code === 'number' ? cut(String(code), 64) : undefined
}

function statusOf(thrown: unknown): number | undefined {
  const error: object = Object(thrown)
  return [error, field(error, 'response'), field(error, '$metadata')]
    .flatMap((holder) => STATUS_FIELDS.map((name) => field(Object(holder), name)))
    .find((status): status is number => Number.isInteger(status) && Number(status) >= 200 && Number(status) < 600)
}

/** The errors that an `AggregateError` or a `SuppressedError` holds, in the order in which they were thrown. */
function errorsIn(thrown: object): unknown {
  const isSuppressing = field(thrown, 'name') === 'SuppressedError'
  return isSuppressing ? [field(thrown, 'suppressed'), field(thrown, 'error')] : field(thrown, 'errors')
}

/** Describes an error in one line, with those that it holds. */
function lineOf(thrown: unknown): string {
  if (typeof thrown !== 'object' || thrown === null) return cut(`${typeof thrown}: ${textOf(thrown)}`, LINE_LIMIT)
  const { name, message } = headOf(thrown)
  const errors = errorsIn(thrown)
  const held = isList(errors) ? errors.slice(0, MOST_ERRORS).map((error) => textOf(error)) : []
  return cut([`${name}: ${message}`, ...held].join('; '), LINE_LIMIT)
}

function isList(value: unknown): value is readonly unknown[] {
  try {
    return Array.isArray(value) && value.length > 0
  } catch {
    return false
  }
}

function field(thing: object, name: string): unknown {
  try {
    return (thing as Readonly<Record<string, unknown>>)[name]
  } catch {
    return undefined
  }
}

function textOf(thrown: unknown): string {
  try {
    return String(thrown)
  } catch {
    return 'an object that cannot be turned into text'
  }
}

function jsonText(value: unknown): string | undefined {
  const above = new Set<unknown>()
  try {
    return JSON.stringify(value, (_, part: unknown) => {
      if (typeof part === 'bigint') return `${bigintText(part)}n`
      if (typeof part !== 'object' || part === null) return part
      if (above.has(part)) return '[seen above]'
      above.add(part)
      return part
    })
  } catch {
    return undefined
  }
}

function jsonBytes(record: object): Uint8Array | undefined {
  const text = jsonText(record)
  return text === undefined ? undefined : new TextEncoder().encode(text)
}

function cut(text: string, limit: number): string {
  return text.length <= limit ? text : `${text.slice(0, limit - 1)}…`
}

/** Gives a code to an error that a handler of the application has thrown. */
export function handlerFailure(handler: string, error: unknown): TroupeError {
  const { name, message, code } = failureRecord(error)
  const details = { failure: defined({ name, message, code }) }
  return new TroupeError('HANDLER_FAILED', `${handler} has thrown ${name}: ${message}`, { details })
}
