/** Reads the value and the headers of a message or record that a client sends. */

import { invalidArgument } from '../../../base/argument.ts'
import { scopeOfRequest, withTrace } from '../../../telemetry/trace/headers.ts'
import type { HttpRequest } from '../http/exchange.ts'
import type { RecordBody } from '../schema/body.ts'
import { fromJson } from '../schema/json-value.ts'

export function sentValue({ value }: RecordBody, what = 'the body'): unknown {
  if (value === undefined) throw invalidArgument(`${what} must have the member \`value\`, such as {"value":"hello"}`)
  return fromJson(value)
}

const TRACE_HEADERS = ['traceparent', 'tracestate', 'baggage']

/** Adds the trace of the request to the headers in its body. Wrong headers stay as they are, for the call to refuse. */
export function tracedHeaders(
  { headers = {} }: RecordBody,
  header: HttpRequest['header'],
): Pick<RecordBody, 'headers'> {
  const context = scopeOfRequest(Object.fromEntries(TRACE_HEADERS.map((name) => [name, header(name)])))
  if (context === undefined || !isTexts(headers)) return {}
  return { headers: withTrace(headers, context, 0) }
}

function isTexts(headers: unknown): boolean {
  if (typeof headers !== 'object' || headers === null || Array.isArray(headers)) return false
  return Object.values(headers).every((text) => typeof text === 'string')
}
