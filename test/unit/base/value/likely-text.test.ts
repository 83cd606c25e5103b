import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../src/base/binary/bytes.ts'

const TEXTS = ['', 'a', 'ab', 'ac', 'abc', 'é', 'Ã©', '😀']

test('`likelyText` gives the same result as `text`, also for truncated data and at the size limit', () => {
  const outcome = (read: (reader: ByteReader) => string, bytes: Uint8Array): unknown => {
    const reader = new ByteReader(bytes)
    try {
      return [read(reader), reader.at]
    } catch (error) {
      return error
    }
  }
  for (const text of TEXTS) {
    const writer = new ByteWriter()
    writer.text(text)
    const whole = writer.take()
    for (const bytes of [whole, whole.subarray(0, -1)])
      for (const expected of TEXTS)
        expect(outcome((reader) => reader.likelyText(expected, 2), bytes)).toEqual(
          outcome((reader) => reader.text(2), bytes),
        )
  }
})
