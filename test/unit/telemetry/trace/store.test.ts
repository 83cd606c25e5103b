import { expect, test } from 'vitest'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { MAX_TRACE_SPANS, TraceStore } from '../../../../src/telemetry/trace/store.ts'
import { joinLists, joinTraces } from '../../../../src/telemetry/trace/summary.ts'
import { hex, manyTraces, span } from './spans.ts'

const ALL = { limit: Number.POSITIVE_INFINITY }

test('a trace is listed under the name of its first span, with the time from its first beginning to its last end', () => {
  const store = new TraceStore()
  store.add([span({ spanId: hex(2, 16), parentId: hex(1, 16), name: 'append', at: 100, durationUs: 2_000 })])
  store.add([span({ name: 'set users', durationUs: 1_500 })])
  expect(store.traces(ALL)).toEqual([
    {
      traceId: hex(1, 32),
      name: 'set users',
      service: 'shop',
      start: 1_800_000_000_000,
      durationUs: 2_100,
      spans: 2,
      hasFailed: false,
      hasRoot: true,
    },
  ])
  expect(store.trace(hex(1, 32))?.spans.map((each) => each.name)).toEqual(['append', 'set users'])
  expect(store.trace(hex(2, 32))).toBeUndefined()
})

test('the store of traces has a limited memory, and drops the oldest traces first', () => {
  const store = new TraceStore({ maxBytes: 100_000 })
  store.add(manyTraces(1_000))
  expect(store.bytes).toBeLessThanOrEqual(100_000)
  const kept = store.traces(ALL)
  expect(kept.length).toBeGreaterThan(100)
  expect(kept[0]?.traceId).toBe(hex(1_999, 32))
  expect(kept.at(-1)?.traceId).toBe(hex(2_000 - kept.length, 32))
})

test.each([
  ['has failed', { hasFailed: true }],
  ['was slow', { durationUs: 60_000 }],
  ['had a message that was delivered again', { attributes: { 'troupe.message.attempt': 2 } }],
] as const)('a trace that %s is kept while thousands of others pass', (_, given) => {
  const store = new TraceStore({ maxBytes: 100_000 })
  store.add([span(), span({ ...given, traceId: hex(7, 32) }), ...manyTraces(5_000)])
  expect(store.trace(hex(7, 32))).toBeDefined()
  expect(store.trace(hex(1, 32))).toBeUndefined()
})

test('many traces with failures do not remove all traces without one from the store', () => {
  const store = new TraceStore({ maxBytes: 100_000 })
  store.add([...manyTraces(50), ...manyTraces(5_000, { hasFailed: true }, 2_000)])
  expect(store.traces(ALL).filter((trace) => !trace.hasFailed)).toHaveLength(50)
})

test('a trace with huge attributes does not push other traces out of the store', () => {
  const store = new TraceStore({ maxBytes: 1_000_000 })
  store.add(manyTraces(100))
  const attributes = Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`a.${at}`, 'x'.repeat(10_000)]))
  store.add([span({ attributes })])
  expect(store.traces(ALL)).toHaveLength(101)
  expect(store.trace(hex(1, 32))?.spans[0]?.attributes['a.0']).toBe(`${'x'.repeat(1_000)}...`)
})

test('a trace that never ends has a limited number of spans, and still records its failures', () => {
  const store = new TraceStore()
  for (let at = 0; at < MAX_TRACE_SPANS + 10; at++) store.add([span({ parentId: hex(1, 16), at })])
  store.add([span({ name: 'failure', parentId: hex(1, 16), hasFailed: true, at: 1_000_000 })])
  const trace = store.trace(hex(1, 32))
  expect(trace?.spans.length).toBeLessThanOrEqual(MAX_TRACE_SPANS)
  expect(trace?.spans.at(-1)?.name).toBe('failure')
  expect((trace?.spans.length ?? 0) + (trace?.omitted ?? 0)).toBe(MAX_TRACE_SPANS + 11)
  expect(store.traces(ALL)[0]).toMatchObject({ spans: MAX_TRACE_SPANS + 11, hasFailed: true })
})

test('a filter finds traces by words, attributes, failures and duration', () => {
  const store = new TraceStore()
  store.add([
    span({ attributes: { 'messaging.message.id': 'Ab1' } }),
    span({ traceId: hex(2, 32), name: 'process mails', hasFailed: true, attributes: { 'error.type': 'OVERLOADED' } }),
    span({ traceId: hex(3, 32), durationUs: 5_000, at: 1 }),
  ])
  const found = (filter: object) => store.traces({ ...ALL, ...filter }).map((trace) => Number(trace.traceId))
  expect(found({ text: 'USERS shop' })).toEqual([3, 1])
  expect(found({ text: 'messaging.message.id=Ab1' })).toEqual([1])
  expect(found({ text: 'overload' })).toEqual([2])
  expect(found({ text: hex(3, 32) })).toEqual([3])
  expect(found({ failed: true })).toEqual([2])
  expect(found({ minDurationMs: 5 })).toEqual([3])
  expect(found({ limit: 1 })).toEqual([3])
})

test('the parts of a trace from several nodes are joined into one trace', () => {
  const [one, other] = [new TraceStore(), new TraceStore()]
  // The clock of the other node is behind.
  const late = span({ spanId: hex(2, 16), parentId: hex(1, 16), name: 'process mails', at: -50, hasFailed: true })
  one.add([span()])
  other.add([late, span({ traceId: hex(2, 32), at: 10 })])
  const lists = [one, other].map((store) => store.traces(ALL))
  expect(joinLists(lists, 10)).toMatchObject([
    { traceId: hex(2, 32) },
    { traceId: hex(1, 32), name: 'set users', spans: 2, hasFailed: true, durationUs: 1_050 },
  ])
  expect(joinLists(lists, 1)).toHaveLength(1)
  const parts = [one, other].flatMap((store) => store.trace(hex(1, 32)) ?? [])
  expect(joinTraces(hex(1, 32), [...parts, ...parts]).spans).toEqual([late, span()])
})

test('a sample of 1 % of the traces has every trace with a failure, and 1 % of the others', { tags: 'long' }, () => {
  const store = new TraceStore({ ratio: 0.01 })
  const random = new SeededRandom(1)
  const chosen: SpanRecord[] = []
  for (let trace = 0; trace < 5_000; trace++) {
    const traceId = Array.from({ length: 4 }, () => hex(random.below(2 ** 32), 32).slice(-8)).join('')
    const failure = trace % 100 === 0 ? { hasFailed: true as const } : {}
    chosen.push(...store.add([span({ traceId, parentId: hex(1, 16), spanId: hex(2, 16) })]))
    chosen.push(...store.add([span({ traceId, ...failure })]))
  }
  const failed = chosen.filter(({ hasFailed }) => hasFailed)
  const traces = new Set(chosen.map(({ traceId }) => traceId))
  expect(failed).toHaveLength(50)
  expect(chosen).toHaveLength(2 * traces.size)
  expect(traces.size - failed.length).toBeGreaterThan(25)
  expect(traces.size - failed.length).toBeLessThan(75)
})

test.each([
  ['instance', { instance: 'x'.repeat(1_000_000) }],
  ['links', { links: [{ traceId: 'x'.repeat(1_000_000), spanId: '1' }] }],
  [
    'names of attributes',
    { attributes: Object.fromEntries(Array.from({ length: 64 }, (_, at) => [`${at}`.padEnd(990), 1])) },
  ],
])('the store of traces cuts or counts the %s of a span', (_, large) => {
  const store = new TraceStore()
  const added = { ...span(), ...large }
  store.add([added])
  expect(JSON.stringify(store.trace(added.traceId)).length).toBeLessThan(2 * store.bytes)
})
