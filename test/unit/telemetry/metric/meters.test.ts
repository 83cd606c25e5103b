import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { BUCKET_BOUNDS, bucketOf } from '../../../../src/telemetry/metric/buckets.ts'
import { allocateMeters, readMeters, SERIES_LIMIT } from '../../../../src/telemetry/metric/memory.ts'
import { Meters, OTHER } from '../../../../src/telemetry/metric/meters.ts'

describe('the buckets of histograms', () => {
  test('each duration from 0.1 ms to 10 minutes falls into a bucket whose upper bound is twice its lower one', async () => {
    await fc.assert(
      fc.property(fc.double({ min: 0.1, max: 600_000, noNaN: true }), (duration) => {
        const bucket = bucketOf(duration)
        const seconds = duration / 1000
        expect(seconds).toBeLessThanOrEqual((BUCKET_BOUNDS[bucket] ?? 0) * (1 + 1e-9))
        expect(seconds).toBeGreaterThan((BUCKET_BOUNDS[bucket - 1] ?? Number.NaN) * (1 - 1e-9))
      }),
    )
  })

  test('durations below and above all bounds are in the first and the last bucket', () => {
    expect([0, -1, Number.NaN, 0.05].map(bucketOf)).toEqual([0, 0, 0, 0])
    expect([900_000, 1e12, Number.POSITIVE_INFINITY].map(bucketOf)).toEqual([25, 25, 25])
  })
})

describe('Meters', () => {
  test('a thread can read the metrics that another thread counts, with their labels', () => {
    const memory = allocateMeters()
    const meters = new Meters(memory)
    const sets = meters.family('troupe_operation_duration_seconds', { kind: 'map', operation: 'set' })
    sets.of('users').record(3)
    sets.of('users').record(1000, 2)
    const [sample, ...rest] = readMeters(memory)
    expect(rest).toEqual([])
    expect(sample).toMatchObject({ labels: ['map', 'users', 'set'], value: 2.003 })
    expect(sample?.buckets?.flatMap((count, at) => (count > 0 ? [[BUCKET_BOUNDS[at], count]] : []))).toEqual([
      [0.0032, 1],
      [1.6384, 2],
    ])
  })

  test('if there are too many series, the rest is counted together, and a name that is used much takes the place of an unused one', () => {
    const memory = allocateMeters()
    const runs = new Meters(memory).family('troupe_cache_reads_total', { result: 'hit' })
    for (let queue = 0; queue < SERIES_LIMIT * 2; queue++) runs.of(`queue-${queue}`).add()
    const countOf = (name: string) => [...readMeters(memory)].find(({ labels }) => labels[1] === name)?.value
    const full = [...readMeters(memory)]
    expect(full.length).toBeLessThanOrEqual(SERIES_LIMIT)
    expect(full.reduce((sum, { metric, value }) => sum + (metric.type === 'counter' ? value : 0), 0)).toBe(
      SERIES_LIMIT * 2,
    )
    expect(countOf('busy')).toBeUndefined()
    for (let call = 0; call < 30_000; call++) runs.of('busy').add()
    expect(countOf('busy')).toBeGreaterThan(9000)
    expect(countOf(OTHER)).toBeGreaterThan(1000)
    expect([...readMeters(memory)].length).toBe(full.length)
  })

  test('busy names leave room for the series of failures, and the number of omitted series is right within 2 %', () => {
    const memory = allocateMeters()
    const meters = new Meters(memory)
    const durations = meters.family('troupe_handler_duration_seconds', { kind: 'queue' })
    for (let call = 0; call < 11_600; call++) durations.of(`queue-${call % 5800}`).record(1)
    meters.family('troupe_handler_errors_total', { kind: 'queue' }).of('queue-5799').add()
    const of = (name: string) => [...readMeters(memory)].filter(({ metric }) => metric.name === name)
    expect(of('troupe_handler_errors_total')).toMatchObject([{ labels: ['queue', 'queue-5799'], value: 1 }])
    expect(Math.abs((of('troupe_series_omitted')[0]?.value ?? 0) - 5000)).toBeLessThan(100)
  })

  test('locks with ever new names take no series from maps, and cause no warning', () => {
    const memory = allocateMeters()
    const meters = new Meters(memory)
    const omitted: string[] = []
    meters.onOmitted = (kind) => omitted.push(kind)
    const of = (kind: string) => meters.family('troupe_operation_duration_seconds', { kind, operation: 'any' })
    const locks = of('lock')
    for (let order = 0; order < SERIES_LIMIT; order++) locks.of(`order-${order}`).record(1)
    of('map').of('users').record(1)
    expect([...readMeters(memory)].map(({ labels }) => labels[1])).toEqual(expect.arrayContaining(['users', OTHER]))
    expect(omitted).toEqual([])
  })

  test('when a queue is deleted, its metrics end, and those of the next queue in their place begin at 0', () => {
    const memory = allocateMeters()
    const meters = new Meters(memory)
    const runs = meters.family('troupe_handler_errors_total', { kind: 'queue' })
    for (let queue = 0; queue < SERIES_LIMIT * 3; queue++) {
      runs.of(`queue-${queue}`).add(7)
      meters.end((family, name) => family.labels.kind === 'queue' && name === `queue-${queue}`)
    }
    expect([...readMeters(memory)]).toEqual([])
    runs.of('next').add()
    expect([...readMeters(memory)]).toMatchObject([{ labels: ['queue', 'next'], value: 1 }])
  })

  test('metric labels that are too long are cut at their end', () => {
    const memory = allocateMeters()
    new Meters(memory).family('troupe_handler_errors_total', { kind: 'actor' }).of('é'.repeat(1000)).add()
    expect([...readMeters(memory)][0]?.labels[1]).toMatch(/^é{100,200}…$/)
  })
})
