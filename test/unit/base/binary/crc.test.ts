import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { crc32, crc32c } from '../../../../src/base/binary/crc.ts'

describe('crc32', () => {
  test("crc32 gives the standard's check value", () => {
    expect(crc32(new TextEncoder().encode('123456789'))).toBe(0xcbf43926)
  })

  test('the crc32 of no bytes is its seed', () => {
    expect([crc32(new Uint8Array(), 7), crc32(new Uint8Array(new ArrayBuffer(0)), 7)]).toEqual([7, 7])
  })

  test('the crc32 of a message is the same when it is computed part by part', async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), fc.uint8Array(), (a, b) => {
        expect(crc32(b, crc32(a))).toBe(crc32(Uint8Array.from([...a, ...b])))
      }),
    )
  })
})

test("crc32c gives the standard's check value", () => {
  expect(crc32c(new TextEncoder().encode('123456789'))).toBe(0xe3069283)
})
