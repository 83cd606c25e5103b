import { expect, test } from 'vitest'
import { METRICS } from '../../../../src/telemetry/metric/catalogue.ts'
import type { Sample } from '../../../../src/telemetry/metric/memory.ts'
import { SeriesStore, STEP_MS, sumPoints } from '../../../../src/telemetry/metric/series.ts'

const SENT = 'troupe_queue_sent_total{queue="mails"}'
const WAITING = 'troupe_queue_messages{queue="mails",state="waiting"}'

function samples(sent: number, waiting: number): readonly Sample[] {
  const { troupe_queue_sent_total: total, troupe_queue_messages: messages } = METRICS
  return [
    { metric: { name: 'troupe_queue_sent_total', ...total }, labels: ['mails'], value: sent },
    { metric: { name: 'troupe_queue_messages', ...messages }, labels: ['mails', 'waiting'], value: waiting },
  ]
}

/** Records these values, one each step; undefined where the node was not asked. */
function recorded(...values: readonly (readonly [number, number] | undefined)[]): SeriesStore {
  const store = new SeriesStore()
  for (const [step, value] of values.entries()) if (value !== undefined) store.add(samples(...value), step * STEP_MS)
  return store
}

test('a chart shows a gauge as it was, and a counter as its rate per second, even if the counter began anew in between', () => {
  const store = recorded([100, 1], [150, 2], undefined, [170, 3], [220, 4], [0, 5], [10, 6])
  const { times, series } = store.read([SENT, WAITING, 'troupe_unknown'], 1, 6 * STEP_MS)
  expect(times.at(-1)).toBe(6 * STEP_MS)
  expect(series.map(({ values }) => values.slice(-7))).toEqual([
    [null, 10, 10, 2, 10, null, 2],
    [1, 2, 2, 3, 4, 5, 6],
    [null, null, null, null, null, null, null],
  ])
})

test('a chart does not show the values of an ended metric 15 minutes later, when their place in the store is reused', () => {
  const store = recorded([0, 7])
  expect(store.read([WAITING], 15, 200 * STEP_MS).series[0]?.values.every((value) => value === null)).toBe(true)
})

test('if a node is measured less often than others, a chart shows its last value for a while, but not for ever', () => {
  const values = recorded([0, 7]).read([WAITING], 1, 6 * STEP_MS).series[0]?.values
  expect(values?.slice(-7)).toEqual([7, 7, 7, 7, null, null, null])
})

test('the sum of several nodes in a chart has only the times for which all of them have values', () => {
  const [one, other] = [recorded([0, 1], [0, 2]), recorded([0, 10], [0, 20], [0, 30])]
  const { times, series } = sumPoints([one.read([WAITING], 1, STEP_MS), other.read([WAITING], 1, 2 * STEP_MS)])
  expect(times.slice(-2)).toEqual([0, STEP_MS])
  expect(series[0]?.values.slice(-2)).toEqual([11, 22])
})

test('each of 1,000 queues has its charts, even shortly after other queues have filled the store', () => {
  const store = new SeriesStore()
  const [sent] = samples(0, 0) as [Sample]
  // A node reports eight series for each queue.
  const of = (name: string, value: number): readonly Sample[] =>
    Array.from({ length: 8_000 }, (_, at) => ({ ...sent, labels: [`${name}${at}`], value }))
  store.add(of('deleted', 0), 0)
  for (const step of [4, 5]) store.add(of('new', 5 * step), step * STEP_MS)
  const { series } = store.read(['troupe_queue_sent_total{queue="new7999"}'], 1, 5 * STEP_MS)
  expect(series[0]?.values.at(-1)).toBe(1)
})
