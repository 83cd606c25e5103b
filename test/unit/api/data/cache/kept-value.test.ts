import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { KeptValue } from '../../../../../src/api/data/cache/kept-value.ts'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'

const codec = new ValueCodec()

function objectsIn(value: unknown, met = new Set<object>()): Set<object> {
  if (typeof value !== 'object' || value === null || met.has(value)) return met
  met.add(value)
  for (const part of value instanceof Map || value instanceof Set ? value.values() : Object.values(value))
    objectsIn(part, met)
  return met
}

test('each copy equals the decoded value, and shares no object with another copy', async () => {
  // The codec refuses this name, so no cache gets it.
  const key = fc.string().filter((name) => name !== '__proto__')
  const values = fc.anything({ key, withDate: true, withMap: true, withSet: true, withSparseArray: true, maxDepth: 3 })
  const check = (value: unknown): void => {
    const encoded = codec.encode({ value })
    const kept = new KeptValue(encoded, codec)
    const [one, other] = [kept.copy(codec), kept.copy(codec)]
    expect(one).toStrictEqual(codec.decode(encoded))
    const mine = objectsIn(one)
    expect([...objectsIn(other)].filter((object) => mine.has(object))).toEqual([])
  }
  await fc.assert(fc.property(values, check), { numRuns: 60 })
})

test('a copy keeps shared references and cycles', () => {
  const copied = <Value>(value: Value): Value => new KeptValue(codec.encode(value), codec).copy(codec) as Value
  const shared = { n: 1 }
  const pair = copied({ a: shared, b: shared })
  expect(pair.a).toBe(pair.b)
  const ring: { next?: unknown } = {}
  ring.next = ring
  const copy = copied(ring)
  expect(copy.next).toBe(copy)
})

test('a kept value does not change with the buffer that has brought it', () => {
  const encoded = codec.encode(Uint8Array.of(1, 2))
  const kept = new KeptValue(encoded, codec)
  encoded.fill(0)
  expect(kept.copy(codec)).toEqual(Uint8Array.of(1, 2))
})

test('the size of a value counts its decoded objects', () => {
  const encoded = codec.encode(Array.from({ length: 100 }, () => []))
  expect(new KeptValue(encoded, codec).bytes).toBeGreaterThan(50 * encoded.length)
})
