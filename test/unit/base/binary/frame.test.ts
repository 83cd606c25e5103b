import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { CHECKED_HEADER_BYTES, encodeFrame, FrameReader, writeFrameHeader } from '../../../../src/base/binary/frame.ts'

const bodies = fc.array(fc.uint8Array({ maxLength: 40 }), { maxLength: 8 })

function join(parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(parts.flatMap((part) => [...part]))
}

function readAll(reader: FrameReader, chunks: readonly Uint8Array[]): number[][] {
  const frames: number[][] = []
  for (const chunk of chunks) reader.push(chunk, (frame) => frames.push([...frame]))
  return frames
}

describe('FrameReader', () => {
  test('a frame reader returns the frames that were written, wherever the stream is cut into chunks', async () => {
    await fc.assert(
      fc.property(bodies, fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 1 }), (written, sizes) => {
        const stream = join(written.map(encodeFrame))
        const chunks: Uint8Array[] = []
        for (let at = 0, turn = 0; at < stream.length; turn++) {
          const size = sizes[turn % sizes.length] ?? 1
          chunks.push(stream.subarray(at, at + size))
          at += size
        }
        const reader = new FrameReader()
        expect(readAll(reader, chunks)).toEqual(written.map((body) => [...body]))
        expect(reader.isMidFrame).toBe(false)
      }),
    )
  })

  test('a frame reader does not copy a frame that arrives in one chunk', () => {
    const chunk = join([encodeFrame(Uint8Array.of(1, 2)), encodeFrame(Uint8Array.of(3))])
    const buffers = new Set<ArrayBufferLike>()
    new FrameReader().push(chunk, (frame) => buffers.add(frame.buffer))
    expect([...buffers]).toEqual([chunk.buffer])
  })

  test('a frame reader does not copy a frame of which only the header was in an earlier chunk', () => {
    const stream = encodeFrame(Uint8Array.of(1, 2))
    const reader = new FrameReader()
    const body = stream.slice(4)
    reader.push(stream.slice(0, 4), () => expect.unreachable())
    reader.push(body, (frame) => expect(frame.buffer).toBe(body.buffer))
    expect(reader.isMidFrame).toBe(false)
  })

  test('a frame above the limit is refused as soon as its header has arrived', () => {
    const reader = new FrameReader(10)
    expect(() => reader.push(Uint8Array.of(11, 0, 0, 0), () => undefined)).toThrow(
      expect.objectContaining({ code: 'DATA_DAMAGED' }),
    )
    expect(readAll(new FrameReader(10), [encodeFrame(new Uint8Array(10))])).toHaveLength(1)
  })

  test('any damaged bit in a header with a checksum is detected before the rest of the frame arrives', () => {
    const stream = new Uint8Array(CHECKED_HEADER_BYTES + 3)
    writeFrameHeader(stream, 3, CHECKED_HEADER_BYTES)
    expect(readAll(new FrameReader(100, true), [stream])).toEqual([[0, 0, 0]])
    for (let bit = 0; bit < 8 * CHECKED_HEADER_BYTES; bit++) {
      const damaged = stream.slice(0, CHECKED_HEADER_BYTES + 1)
      damaged[bit >> 3] = (damaged[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      expect(() => readAll(new FrameReader(2 ** 32, true), [damaged])).toThrow(
        expect.objectContaining({ code: 'DATA_DAMAGED' }),
      )
    }
  })

  test('`isMidFrame` of a frame reader is true if the stream has ended within a frame', () => {
    const reader = new FrameReader()
    reader.push(encodeFrame(Uint8Array.of(1, 2)).subarray(0, 5), () => expect.unreachable())
    expect(reader.isMidFrame).toBe(true)
  })
})

test.each([false, true])('a frame of 17 MiB arrives whole while its buffer grows (lending: %s)', (isLending) => {
  const body = Buffer.alloc(17 * 2 ** 20, 'seven b')
  const [stream, reader] = [encodeFrame(body), new FrameReader(body.length, false, isLending)]
  const areWhole: boolean[] = []
  for (let at = 0; at < stream.length; at += 1_000_000)
    reader.push(stream.subarray(at, at + 1_000_000), (frame) => areWhole.push(body.equals(frame)))
  expect(areWhole).toEqual([true])
})
