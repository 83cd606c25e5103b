import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { BufferView, type ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import {
  copyName,
  isNameAt,
  keyIn,
  mapIn,
  type Name,
  skipName,
} from '../../../../../../src/native/engine/protocol/eventual/name.ts'
import { testRuns } from '../../../../../seeds.ts'

const texts = fc.oneof(fc.string(), fc.string({ unit: 'grapheme' }), fc.string({ minLength: 125, maxLength: 135 }))

/** Returns a name that lies between other bytes. */
function nameOf(map: string, key: string): Name {
  const writer = new ByteWriter()
  writer.u8(7)
  writer.text(map)
  writer.text(key)
  writer.u53(0)
  return { bytes: writer.bytes, view: writer.view, start: 1, end: writer.length - 8, hash: 0 }
}

test('a copy of a name equals the name, unless any one of its bytes differs', { tags: 'long' }, async () => {
  await fc.assert(
    fc.property(texts, texts, (map, key) => {
      const name = nameOf(map, key)
      const copy = new DataView(new ArrayBuffer(name.end - name.start))
      copyName(name, copy)
      expect([mapIn(name), keyIn(name), isNameAt(name, copy, 0)]).toEqual([map, key, true])
      for (let at = 0; at < copy.byteLength; at++) {
        copy.setUint8(at, copy.getUint8(at) ^ 1)
        expect(isNameAt(name, copy, 0)).toBe(false)
        copyName(name, copy)
      }
    }),
  )
})

testRuns('a damaged, cut or long name gives the same error as its two texts', 2000, async (numRuns) => {
  const damage = fc.record({ at: fc.nat(40), byte: fc.nat(255), cut: fc.nat(3), limit: fc.nat(200) })
  await fc.assert(
    fc.property(texts, texts, damage, (map, key, { at, byte, cut, limit }) => {
      const { bytes, start, end } = nameOf(map, key)
      bytes[at] = byte
      const buffer = new BufferView()
      const outcome = (skip: (reader: ByteReader) => unknown): unknown => {
        const reader = buffer.readerOf(bytes.subarray(start, end - cut))
        try {
          skip(reader)
          return reader.at
        } catch (error) {
          return String(error)
        }
      }
      const expected = outcome((reader) => [reader.text(limit), reader.text(limit)])
      expect(outcome((reader) => skipName(reader, buffer.view, limit))).toBe(expected)
    }),
    { numRuns },
  )
})
