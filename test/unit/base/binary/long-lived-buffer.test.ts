import { afterEach, describe, expect, test, vi } from 'vitest'
import { longLivedBuffer } from '../../../../src/base/binary/long-lived-buffer.ts'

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
