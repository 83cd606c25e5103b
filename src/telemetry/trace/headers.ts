/** Carries the trace of a message in its headers. */

import { NO_BYTES } from '../../base/binary/bytes.ts'
import { decodeHeaders, encodeHeaders, HEADERS_LIMIT_BYTES, type Headers } from '../../base/binary/headers.ts'
import type { Millis } from '../../base/time.ts'
import { readTraceparent, type TraceContext, writeTraceparent } from '../span.ts'
import { limitBaggage, limitState } from './lists.ts'
import { SharedScope, type TraceScope } from './scope.ts'

/**
 * The header that names the trace which has caused a message, if the message begins a trace of its own. Its form is
 * that of `traceparent`.
 */
const CAUSE_HEADER = 'troupe-cause'
/** The header that tells how many messages led from the beginning of the trace to this message. */
const STEPS_HEADER = 'troupe-steps'
/**
 * How many messages in a row belong to one trace. After that a new trace begins, for example when each handler sends
 * the next message.
 */
const MOST_STEPS = 100
/**
 * How old a message may be to belong to the trace of its sender. An older one begins a new trace, because tracing
 * systems do not expect traces of days.
 */
const LONGEST_MS: Millis = 15 * 60_000

/** Adds the trace in which a message is sent to its headers. A trace that the application has given stays as it is. */
export function withTrace(headers: Headers, context: TraceContext, steps: number): Headers {
  if (headers.traceparent !== undefined) return headers
  const { state = '', baggage = '' } = context
  const traceparent = context instanceof SharedScope ? context.traceparent : writeTraceparent(context)
  if (state === '' && baggage === '' && steps === 0) return fitting(headers, { traceparent })
  const traced = fitting(headers, { traceparent, ...(steps === 0 ? {} : { [STEPS_HEADER]: `${steps}` }) })
  if (traced === headers) return headers
  const stated = withList(traced, 'tracestate', limitState(state))
  return headers.baggage === undefined ? withList(stated, 'baggage', limitBaggage(baggage)) : stated
}

function withList(headers: Headers, name: string, list: string): Headers {
  return list === '' ? headers : fitting(headers, { [name]: list })
}

/** Names the cause in the headers of a message that begins a trace of its own, such as that of a schedule. */
export function withCause(headers: Headers, context: TraceContext): Headers {
  if (headers.traceparent !== undefined) return headers
  return fitting(headers, { [CAUSE_HEADER]: writeTraceparent(context) })
}

/** Adds headers of a trace to those of the application, unless they do not fit beside them. */
function fitting(headers: Headers, added: Headers): Headers {
  if (Object.keys(headers).length === 0) return added
  const all = { ...headers, ...added }
  return encodeHeaders(all).length <= HEADERS_LIMIT_BYTES ? all : headers
}

/** The trace to which the handling of a message belongs, or the one that has caused it. */
export interface Origin {
  readonly parent?: TraceScope
  readonly cause?: TraceContext
}

/**
 * Reads from a message's headers to which trace its handling belongs.
 *
 * @param ageMs how long ago the message was sent
 */
export function originOf(headers: Headers, ageMs: Millis): Origin {
  const cause = readTraceparent(headers[CAUSE_HEADER])
  if (cause !== undefined) return { cause }
  const context = readTraceparent(headers.traceparent, headers.tracestate)
  if (context === undefined) return {}
  const steps = Number(headers[STEPS_HEADER] ?? 0) + 1
  const scope = scopeOf(context, steps, headers.baggage)
  return ageMs > LONGEST_MS || !(steps <= MOST_STEPS) ? { cause: scope } : { parent: scope }
}

/** Returns the trace for a message to an actor. Undefined after too many messages in a row. */
export function nextStep(scope: TraceScope): TraceScope | undefined {
  return scope.steps < MOST_STEPS ? scopeOf(scope, scope.steps + 1, scope.baggage) : undefined
}

/** Names each field, because this runs for every message and request, and copying the object takes several times longer. */
function scopeOf(context: TraceContext, steps: number, baggage?: string): TraceScope {
  const { traceId, spanId, isSampled, isRandom, state } = context
  if (isRandom === true) return { traceId, spanId, isSampled, isRandom, state, baggage, steps }
  if (baggage !== undefined) return { traceId, spanId, isSampled, state, baggage, steps }
  return state === undefined ? { traceId, spanId, isSampled, steps } : { traceId, spanId, isSampled, state, steps }
}

/** The headers of an HTTP request. A header that came twice is a list. */
export type RequestHeaders = Readonly<Record<string, string | readonly string[] | undefined>>

/** Returns the trace to which an HTTP request belongs. A `traceparent` that came twice is invalid. */
export function scopeOfRequest(headers: RequestHeaders): TraceScope | undefined {
  const { traceparent, tracestate } = headers
  if (typeof traceparent !== 'string') return undefined
  const context = readTraceparent(traceparent.trim(), joined(tracestate))
  return context && scopeOf(context, 0, baggageOfRequest(headers))
}

export function baggageOfRequest({ baggage }: RequestHeaders): string | undefined {
  return joined(baggage)
}

function joined(header: RequestHeaders[string]): string | undefined {
  if (Array.isArray(header)) return header.join(',')
  return typeof header === 'string' ? header : undefined
}

/** Encodes the trace of a call between programs as bytes; none if the call belongs to no trace. */
export function encodeTrace(trace: TraceScope | undefined): Uint8Array {
  return trace === undefined ? NO_BYTES : encodeHeaders(withTrace({}, trace, trace.steps))
}

export function decodeTrace(bytes: Uint8Array): TraceScope | undefined {
  return bytes.length === 0 ? undefined : originOf(decodeHeaders(bytes), 0).parent
}
