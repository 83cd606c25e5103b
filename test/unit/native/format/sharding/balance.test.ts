import { expect, test } from 'vitest'
import { FIRST_POINT, includesPoint, type KeyInterval } from '../../../../../src/base/key/key-interval.ts'
import { adviceOnLoad, adviceOnSize } from '../../../../../src/native/format/sharding/balance.ts'

const ALL = [{ from: FIRST_POINT, until: undefined }]
const numbered = (prefix: string, from: number, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${from + at}`)
const pointsOf = (keys: readonly string[], map = 'events') => keys.toSorted().map((key) => ({ map, key }))

test('a busy shard is split in the middle of its calls, not of its keys', () => {
  const calls = pointsOf([...numbered('a', 10, 5), ...numbered('m', 10, 90), ...numbered('z', 10, 5)])
  expect(adviceOnLoad(ALL, calls, calls)).toEqual({ map: 'events', key: 'm55' })
})

test('a shard is not split if one key gets most of its calls', () => {
  const calls = pointsOf([
    ...numbered('a', 10, 30),
    ...Array.from({ length: 60 }, () => 'hot'),
    ...numbered('z', 10, 10),
  ])
  expect(adviceOnLoad(ALL, calls, calls)).toBe('hot-key')
})

test('a shard is not split if its keys only grow', () => {
  expect(adviceOnLoad(ALL, pointsOf(numbered('t', 100, 100)), pointsOf(numbered('t', 200, 100)))).toBe('growing-keys')
})

test('a busy shard is split between tenants, and not if one of them gets nearly all calls', () => {
  const callsOf = (others: number) =>
    pointsOf([...numbered('acme/', 100, 100), ...numbered('zeta/', 10, others)], '+directory')
  expect(adviceOnLoad(ALL, callsOf(40), callsOf(40))).toEqual({ map: '+directory', key: 'acme0' })
  expect(adviceOnLoad(ALL, callsOf(5), callsOf(5))).toBe('hot-tenant')
})

test('a tenant that has nearly all data of a large shard stays whole', () => {
  const keys = pointsOf([...numbered('acme/', 100, 100), 'zeta/1'], '+directory')
  const partOf = (interval: KeyInterval): number =>
    keys.filter((key) => includesPoint(interval, key)).length / keys.length
  expect(adviceOnSize(ALL, { map: '+directory', key: 'acme/150' }, partOf)).toBe('large-tenant')
})

test('a large shard that placed tenants have cut into many intervals gives a whole one away', () => {
  const point = (key: string) => ({ map: '+directory', key })
  const owned = numbered('t', 1, 8).map((name) => ({ from: point(`${name}0`), until: point(`${name}9`) }))
  expect(adviceOnSize(owned, point('t45/1'), ({ from }) => (from.key === 't40' ? 1 / 8 : 1 / 16))).toEqual(point('t40'))
})
