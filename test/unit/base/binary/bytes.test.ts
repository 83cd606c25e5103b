import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../src/base/binary/bytes.ts'

const FIELD = fc.oneof(
  fc.tuple(fc.constant('u16' as const), fc.nat(2 ** 16 - 1)),
  fc.tuple(fc.constant('u32' as const), fc.integer({ min: 0, max: 2 ** 32 - 1 })),
  fc.tuple(fc.constant('u53' as const), fc.maxSafeNat()),
  fc.tuple(fc.constant('f64' as const), fc.double()),
  fc.tuple(fc.constant('text' as const), fc.string({ unit: 'grapheme', maxLength: 40 })),
  fc.tuple(fc.constant('text' as const), fc.string({ maxLength: 40 })),
  fc.tuple(fc.constant('blob' as const), fc.uint8Array({ maxLength: 90 })),
)

test('fields arrive whole, whatever the capacity is and however often the writer starts a new buffer', async () => {
  await fc.assert(
    fc.property(fc.nat(300), fc.array(fc.array(FIELD), { maxLength: 4 }), (capacity, records) => {
      const writer = new ByteWriter(capacity)
      const taken = records.map((fields) => {
        for (const [type, value] of fields) writer[type](value as never)
        return writer.take(capacity)
      })
      for (const [at, bytes] of taken.entries()) {
        const reader = new ByteReader(bytes)
        expect(records[at]?.map(([type]) => [type, reader[type]()])).toEqual(records[at])
        expect(reader.remaining).toBe(0)
      }
    }),
  )
})

test('a writer whose capacity is filled exactly has no further bytes', () => {
  const writer = new ByteWriter(9)
  writer.u8(1)
  writer.u53(2)
  expect([...writer.bytes]).toEqual([1, 2, 0, 0, 0, 0, 0, 0, 0])
})

test('a view of a short writer keeps its bytes after `take`', () => {
  const writer = new ByteWriter()
  writer.u8(1)
  const view = writer.bytes.subarray(0, 1)
  writer.take()
  writer.u8(2)
  expect([...view]).toEqual([1])
})
