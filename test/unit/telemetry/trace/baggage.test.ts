import { expect, test } from 'vitest'
import { scopeOfRequest, withTrace } from '../../../../src/telemetry/trace/headers.ts'
import { hex } from './spans.ts'

const context = { traceId: hex(1, 32), spanId: hex(2, 16), isSampled: true }
const traceparent = `00-${context.traceId}-${context.spanId}-01`

test.each([
  ['has other characters than ASCII', `k=${'é'.repeat(8190)}`, {}],
  ['is too long', `k=${'v'.repeat(8191)}`, {}],
  ['has no room beside the headers of the application', `k=${'v'.repeat(8000)}`, { note: 'n'.repeat(9000) }],
  ['would replace that of the application', 'k=v', { baggage: 'own=1' }],
])('a message keeps its trace without baggage that %s', (_, baggage, headers) => {
  expect(withTrace(headers, { ...context, baggage }, 0)).toEqual({ ...headers, traceparent })
})

test('a request whose baggage is no text has a trace without baggage', () => {
  expect(scopeOfRequest({ traceparent, baggage: null as never })).toEqual({ ...context, steps: 0 })
})
