import { expect, test } from 'vitest'
import { xxHash32 } from '../../../../src/base/binary/xxhash.ts'

const view = new DataView(Uint8Array.from({ length: 1000 }, (_, at) => at * 37 + 200).buffer)

// The hashes are those of the reference implementation, xxHash 0.8.
test.each([
  [0, 0x02cc5d05],
  [1, 0x20b06902],
  [4, 0x8c2d79b4],
  [15, 0xb18c3739],
  [16, 0xa98753e3],
  [35, 0x3c36b36a],
  [864, 0xb34644dd],
])('xxHash32 of %i bytes equals that of the reference implementation', (length, hash) => {
  expect(xxHash32(view, 3, 3 + length)).toBe(hash)
})
