import { gzipSync, zstdCompressSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  BATCH_HEAD_BYTES,
  type KafkaRecord,
  readBatches,
  sizeOfRecord,
  writeBatch,
} from '../../../../src/adapter/kafka/protocol/record-batch.ts'
import { crc32c } from '../../../../src/base/binary/crc.ts'
import { isTroupeError } from '../../../../src/base/error.ts'
import { testRuns } from '../../../seeds.ts'

const bytes = fc.uint8Array({ maxLength: 300 }).map((array) => Buffer.from(array))
const text = fc.string({ unit: 'grapheme' })
const record = fc.record({
  key: fc.option(text, { nil: undefined }),
  value: fc.option(bytes, { nil: undefined }),
  headers: fc.dictionary(text, text, { maxKeys: 3, noNullPrototype: true }),
  time: fc.integer({ min: 1_700_000_000_000, max: 1_700_000_900_000 }),
})
const records = fc.array(record, { minLength: 1, maxLength: 20 })
const SEQUENCE = { producer: 7n, epoch: 0, first: 0 }

const encoded = ({ key, headers, ...rest }: typeof record extends fc.Arbitrary<infer Value> ? Value : never) => ({
  ...rest,
  key: key === undefined ? undefined : Buffer.from(key),
  headers: Object.entries(headers).map(([name, value]) => ({ name, value: Buffer.from(value) })),
})

function written(all: readonly KafkaRecord[]): Buffer {
  return writeBatch(all, SEQUENCE)
}

test('records are read from a Kafka batch as they were written', { tags: 'long' }, async () => {
  await fc.assert(
    fc.property(records, (all) => {
      const read = readBatches({ bytes: written(all.map(encoded)), aborted: [] }, 0n)
      expect(read.records).toEqual(all.map((each, at) => ({ ...each, offset: BigInt(at) })))
      expect(read.end).toBe(BigInt(all.length))
    }),
    {
      examples: [
        [[{ key: undefined, value: undefined, headers: JSON.parse('{"__proto__":"a"}'), time: 1_700_000_000_000 }]],
      ],
    },
  )
})

test('records in a Kafka batch never take more bytes than the driver has computed for them', async () => {
  await fc.assert(
    fc.property(records, (all) => {
      const most = all.map(encoded).reduce((sum, each) => sum + sizeOfRecord(each), BATCH_HEAD_BYTES)
      expect(written(all.map(encoded)).length).toBeLessThanOrEqual(most)
    }),
  )
})

test('if a record batch from Kafka is cut off at its end, the driver reads on after the last whole batch', () => {
  const one = written([{ key: undefined, value: Buffer.from('a'), headers: [], time: 1 }])
  const read = readBatches({ bytes: Buffer.concat([one, one.subarray(0, -1)]), aborted: [] }, 0n)
  expect([read.records.length, read.end]).toEqual([1, 1n])
})

test('the driver drops records before the requested offset, because a Kafka broker always returns whole batches', () => {
  const value = (text: string) => ({ key: undefined, value: Buffer.from(text), headers: [], time: 1 })
  const read = readBatches({ bytes: written(['a', 'b', 'c'].map(value)), aborted: [] }, 2n)
  expect(read.records.map((each) => [each.offset, each.value?.toString()])).toEqual([[2n, 'c']])
})

test('a batch with a damaged byte is refused with DATA_DAMAGED', () => {
  const damaged = written([{ key: undefined, value: Buffer.from('a'), headers: [], time: 1 }])
  damaged[damaged.length - 2] = 0x7f
  expect(() => readBatches({ bytes: damaged, aborted: [] }, 0n)).toThrow(
    expect.objectContaining({ code: 'DATA_DAMAGED' }),
  )
})

const ONE = written([{ key: Buffer.from('k'), value: Buffer.from('some value'), headers: [], time: 1 }])
const CONTENT = ONE.subarray(BATCH_HEAD_BYTES)

/** Returns a batch with this content, and with a checksum that is right. */
function batchOf(content: Uint8Array, { codec = 0, count = 1 } = {}): Buffer {
  const batch = Buffer.concat([ONE.subarray(0, BATCH_HEAD_BYTES), content])
  batch.writeInt32BE(batch.length - 12, 8)
  batch.writeInt16BE(codec, 21)
  batch.writeInt32BE(count, 57)
  batch.writeUInt32BE(crc32c(batch.subarray(21)), 17)
  return batch
}

const read = (bytes: Buffer) => readBatches({ bytes, aborted: [] }, 0n)
const DAMAGED = expect.objectContaining({
  code: 'DATA_DAMAGED',
  message: expect.stringContaining('read on from offset 1'),
})

function outcomeOf(bytes: Buffer): string {
  try {
    return read(bytes).records.length === 1 ? 'one record' : 'other records'
  } catch (error) {
    return isTroupeError(error) ? error.code : String(error)
  }
}

/** The same record, compressed in each way. */
const COMPRESSED = [
  { codec: 1, content: gzipSync(CONTENT) },
  { codec: 2, content: Buffer.concat([Buffer.from([CONTENT.length, (CONTENT.length - 1) << 2]), CONTENT]) },
  {
    codec: 3,
    content: Buffer.concat([
      Buffer.from([0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82, CONTENT.length + 2, 0, 0, 0, 0xf0, CONTENT.length - 15]),
      CONTENT,
      Buffer.alloc(4),
    ]),
  },
  { codec: 4, content: zstdCompressSync(CONTENT) },
]

test('compressed records of Kafka whose end is missing are refused with DATA_DAMAGED and the offset after them', () => {
  for (const { codec, content } of COMPRESSED) {
    expect(read(batchOf(content, { codec })).records[0]?.value?.toString()).toBe('some value')
    for (let length = 0; length < CONTENT.length; length++) {
      expect(() => read(batchOf(content.subarray(0, length), { codec }))).toThrow(DAMAGED)
    }
  }
  expect(() => read(batchOf(CONTENT, { codec: 4 }))).toThrow(DAMAGED)
})

testRuns(
  'records of Kafka with any damaged byte in their compressed form are read or refused with DATA_DAMAGED',
  500,
  async (numRuns) => {
    const damage = fc.record({
      at: fc.nat(),
      byte: fc.integer({ min: 0, max: 255 }),
      form: fc.constantFrom(...COMPRESSED),
    })
    const property = fc.property(damage, ({ at, byte, form: { codec, content } }) => {
      const damaged = Buffer.from(content)
      damaged[at % damaged.length] = byte
      expect(['one record', 'DATA_DAMAGED']).toContain(outcomeOf(batchOf(damaged, { codec })))
    })
    await fc.assert(property, { numRuns })
  },
)

test('a Kafka batch whose lengths do not fit its records is refused with DATA_DAMAGED', () => {
  const longer = Buffer.from(CONTENT)
  longer[0] = CONTENT.length * 2
  expect(() => read(batchOf(longer))).toThrow(DAMAGED)
  expect(() => read(batchOf(CONTENT, { count: 2 }))).toThrow(DAMAGED)
  expect(() => read(batchOf(Buffer.concat([CONTENT, CONTENT])))).toThrow(DAMAGED)
  expect(() => read(batchOf(CONTENT, { count: -1 }))).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
})

test('the records before a damaged batch of Kafka are read, and the next request begins with the damaged one', () => {
  const bytes = Buffer.concat([ONE, batchOf(CONTENT, { codec: 4 })])
  expect(read(bytes)).toMatchObject({ records: [{ offset: 0n }], end: 1n })
})

test('a record of Kafka with a number without an end, or with a negative length, is refused with DATA_DAMAGED', () => {
  expect(() => read(batchOf(Buffer.alloc(400, 0x80).fill(0, 399)))).toThrow(DAMAGED)
  // Each of this billion of headers has a name of the length -2, and ends where it has begun.
  const endless = Buffer.from([20, 0, 0, 0, 1, 1, 0xfe, 0xff, 0xff, 0xff, 0x07, 3])
  expect(() => read(batchOf(endless))).toThrow(
    expect.objectContaining({ message: expect.stringContaining('negative') }),
  )
})

test('a Snappy block that claims more than 256 MiB is refused before it is decompressed', () => {
  const message = expect.stringContaining('at most 268435456 bytes')
  expect(() => read(batchOf(Buffer.from([0xff, 0xff, 0xff, 0xff, 0x0f]), { codec: 2 }))).toThrow(
    expect.objectContaining({ message }),
  )
})

test('a Snappy block that claims more than its bytes can hold is refused before it is decompressed', () => {
  expect(() => read(batchOf(Buffer.from([0x80, 0x80, 0x80, 0x40]), { codec: 2 }))).toThrow('cannot hold 134217728')
})

test('a number of Kafka with more than ten bytes is refused before it is computed', () => {
  expect(() => read(batchOf(Buffer.alloc(400, 0x80).fill(0, 0, 2)))).toThrow('at most 10 bytes')
})
