import { afterEach, describe, expect, test, vi } from 'vitest'
import { copyBytes, longLivedBuffer } from '../../../../src/base/binary/shared-memory.ts'

afterEach(() => {
  vi.unstubAllGlobals()
})

describe('longLivedBuffer', () => {
  test('a long-lived buffer consists of zeros in shared memory, which V8 does not count when it decides about the next garbage collection', () => {
    const bytes = longLivedBuffer(5)
    expect([...bytes]).toEqual([0, 0, 0, 0, 0])
    expect(bytes.buffer).toBeInstanceOf(SharedArrayBuffer)
  })

  test('a long-lived buffer is ordinary memory where SharedArrayBuffer does not exist', () => {
    vi.stubGlobal('SharedArrayBuffer', undefined)
    expect(longLivedBuffer(5).buffer).toBeInstanceOf(ArrayBuffer)
  })
})

const SIZE = 40_000
const PATTERN = Uint8Array.from({ length: SIZE }, (_, at) => 1 + (at % 251))
const KINDS = { ordinary: ArrayBuffer, shared: SharedArrayBuffer }

test.each([
  ['ordinary', 'shared'],
  ['shared', 'ordinary'],
  ['shared', 'shared'],
  ['ordinary', 'ordinary'],
] as const)('a copy from %s to %s memory changes exactly its range, however it is aligned', (from, to) => {
  const source = new Uint8Array(new KINDS[from](SIZE))
  source.set(PATTERN)
  const target = new Uint8Array(new KINDS[to](SIZE), 3)
  for (const length of [0, 511, 512, 16_384, 16_385, 39_000]) {
    for (let offsets = 0; offsets < 64; offsets++) {
      const part = source.subarray(offsets >> 3, (offsets >> 3) + length)
      const expected = new Uint8Array(target.length)
      expected.set(part, offsets & 7)
      copyBytes(part, target.fill(0), offsets & 7)
      expect(Buffer.compare(target, expected), `${length} bytes at ${offsets}`).toBe(0)
    }
  }
})
