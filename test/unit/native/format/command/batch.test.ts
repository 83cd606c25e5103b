import { expect, test } from 'vitest'
import { BatchReader, BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { FIRST_LEVEL } from '../../../../../src/native/format/command/level.ts'

test('a log entry never changes when its writer continues, whatever the sizes of the entries are', () => {
  const writer = new BatchWriter()
  const lengths = [10, 9000, 10, 20_000, 20_000, 5000, 200_000, 9000, 10, 100_000, 8000, 8000, 8000, 8000, 9000]
  const entries = lengths.map((length, at) => {
    writer.add(new Uint8Array(length).fill(at))
    return writer.finish(at, FIRST_LEVEL)
  })
  const read = entries.map((entry) => {
    const batch = new BatchReader(entry)
    batch.next()
    const command = entry.subarray(batch.reader.at, batch.end)
    return [batch.time, batch.count, command.length, [...new Set(command)]]
  })
  expect(read).toEqual(lengths.map((length, at) => [at, 1, length, [at]]))
})
