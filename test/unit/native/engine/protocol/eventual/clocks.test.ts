import { expect, test } from 'vitest'
import { newestFirst } from '../../../../../../src/api/data/crdt/crdt.ts'
import type { Dot } from '../../../../../../src/base/causality/dot.ts'
import { Replicas } from './replicas.ts'

const HOUR_MS = 3_600_000

/** Two replicas, of which the second has a clock that is ahead. */
function skewed(aheadMs: number) {
  const replicas = new Replicas(2, 1)
  const set = (at: number, value: number, context: readonly Dot[] = []): Dot => {
    const { now } = replicas
    replicas.now += at * aheadMs
    const { dot } = replicas.write(at, 'key', [{ type: 'newest', value: Uint8Array.of(value) }], context)
    replicas.now = now
    replicas.site(at).exchange.flush(now)
    while (replicas.deliver());
    return dot
  }
  return { set, values: () => newestFirst(replicas.itemsOf(0, 'key')).map(({ value }) => value[0]) }
}

test.each([
  { aheadMs: 200, values: [3, 2] },
  { aheadMs: HOUR_MS, values: [2, 3] },
])('a value from a clock $aheadMs ms ahead that a writer has not read stays as a conflict', ({ aheadMs, values }) => {
  const replicas = skewed(aheadMs)
  const read = replicas.set(0, 1)
  replicas.set(1, 2)
  replicas.set(0, 3, [read])
  expect(replicas.values()).toEqual(values)
})

test('a writer that has read a value from a clock an hour ahead replaces it', () => {
  const { set, values } = skewed(HOUR_MS)
  set(0, 2, [set(1, 1)])
  expect(values()).toEqual([2])
})
