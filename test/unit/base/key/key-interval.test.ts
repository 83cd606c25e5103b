import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  comparePoints,
  includesPoint,
  type KeyInterval,
  type KeyPoint,
  withInterval,
  withoutInterval,
} from '../../../../src/base/key/key-interval.ts'
import { intervalOfTenant, outsideTenants, tenantOf } from '../../../../src/base/key/tenant.ts'

const points = Array.from('abcdef', (key): KeyPoint => ({ map: 'm', key }))
const bound = fc.constantFrom(...points)
const interval = fc
  .tuple(bound, fc.option(bound, { nil: undefined }))
  .filter(([from, until]) => until === undefined || comparePoints(from, until) < 0)
  .map(([from, until]): KeyInterval => ({ from, until }))

const keysIn = (all: readonly KeyInterval[]) => points.filter((point) => all.some((one) => includesPoint(one, point)))

describe('disjoint intervals', () => {
  test('lose exactly the keys of a removed interval, and get them back as a whole', async () => {
    await fc.assert(
      fc.property(interval, fc.array(interval), (whole, removed) => {
        const left = removed.reduce(withoutInterval, [whole])
        const isLeft = (point: KeyPoint) =>
          includesPoint(whole, point) && !removed.some((one) => includesPoint(one, point))
        expect(keysIn(left)).toEqual(points.filter(isLeft))
        for (const [at, { from }] of left.entries())
          expect(at === 0 || comparePoints(left[at - 1]?.until ?? from, from) < 0).toBe(true)
        const restored = left.map((one) => withInterval(withoutInterval(left, one), one))
        expect(restored).toEqual(left.map(() => left))
      }),
    )
  })
})

describe('tenants', () => {
  test('a tenant has the keys that begin with its whole name and a slash, and no keys of similar names', () => {
    const keysOf = (tenant: string) =>
      ['acme/eu/1', 'acme/1', 'acme/', 'acme-2/1', 'acme0/1', 'acm/1', 'acme'].filter((key) =>
        includesPoint(intervalOfTenant(tenant), { map: '+directory', key }),
      )
    expect(keysOf('acme')).toEqual(['acme/eu/1', 'acme/1', 'acme/'])
    expect(keysOf('acme-2')).toEqual(['acme-2/1'])
    expect(['acme/eu/1', 'acme', '/1', ''].map(tenantOf)).toEqual(['acme', undefined, undefined, undefined])
  })

  test('a point between two keys of a tenant becomes the beginning of the tenant; other points stay', () => {
    const outside = (map: string, key: string) => outsideTenants({ map, key }).key
    expect(outside('+directory', 'acme/eu/1')).toBe('acme/')
    expect(outside('+directory', 'acme')).toBe('acme')
    expect(outside('events@+range', 'acme/eu/1')).toBe('acme/eu/1')
  })
})
