import { crc32 as zlibCrc32 } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { crc32, crc32c } from '../../../../src/base/binary/crc.ts'

describe('crc32', () => {
  test("crc32 gives the standard's check value", () => {
    expect(crc32(new TextEncoder().encode('123456789'))).toBe(0xcbf43926)
  })

  test('crc32 agrees with zlib', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        expect(crc32(bytes)).toBe(zlibCrc32(bytes))
      }),
    )
  })

  test('the crc32 of a message is the same when it is computed part by part', () => {
    fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array(), (a, b) => {
        expect(crc32(b, crc32(a))).toBe(crc32(Uint8Array.from([...a, ...b])))
      }),
    )
  })
})

test("crc32c gives the standard's check value", () => {
  expect(crc32c(new TextEncoder().encode('123456789'))).toBe(0xe3069283)
})
