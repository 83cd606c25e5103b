import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { BytePool } from '../../../../src/base/binary/byte-pool.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { testRuns } from '../../../seeds.ts'

testRuns('values that are encoded into one pool do not overwrite each other', 30, async (numRuns) => {
  const codec = new ValueCodec()
  await fc.assert(
    fc.property(fc.array(fc.nat(5000), { minLength: 20 }), (lengths) => {
      const pool = new BytePool()
      const values = lengths.map((length, at) => (at % 2 === 0 ? new Uint8Array(length).fill(at) : 'x'.repeat(length)))
      const encoded = values.map((value) => codec.encode(value, undefined, pool))
      expect(encoded.map((bytes) => codec.decode(bytes))).toEqual(values)
    }),
    { numRuns },
  )
})

test('small values share a buffer, and a large one has its own', () => {
  const pool = new BytePool()
  const [first, large, second] = [pool.take(300), pool.take(100_000), pool.take(300)]
  expect(second.buffer).toBe(first.buffer)
  expect(large.buffer.byteLength).toBe(100_000)
})
