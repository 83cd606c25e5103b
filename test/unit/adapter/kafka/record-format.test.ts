import { expect, test } from 'vitest'
import { type FetchedRecord, readBatches, writeBatch } from '../../../../src/adapter/kafka/protocol/record-batch.ts'
import type { NewRecord } from '../../../../src/adapter/kafka/publisher.ts'
import { deadLetterOf, readLetter } from '../../../../src/adapter/kafka/queue-letter.ts'
import { RecordFormat } from '../../../../src/adapter/kafka/record-format.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'

const PLACE = { topic: 'orders', partition: 0 }
/** The ids of a producer of this driver, and of one that is not idempotent. */
const [OWN, FOREIGN] = [7n, -1n]
const codec = new ValueCodec()
const format = new RecordFormat('troupe')

function stored(record: Partial<NewRecord>, producer: bigint): FetchedRecord {
  const whole = { key: undefined, value: undefined, headers: [], time: 1, ...record }
  const bytes = writeBatch([whole], { producer, epoch: 0, first: 0 })
  return readBatches({ bytes, aborted: [] }, 0n).records[0] as FetchedRecord
}

const read = (record: Partial<NewRecord>, producer: bigint) => format.fromKafka(stored(record, producer), 'orders', 0)

test('binary values of other programs in Kafka arrive unchanged, whatever their first byte is', () => {
  for (const first of [0, 1, 2, 3, 0x80, 0xff]) {
    for (const rest of [[], [7], [0xc0], [6, 97, 110, 110], [0xa2, 97, 98, 99], [0xd1, 0, 5], [0xdd, 0, 1, 0, 0]]) {
      const value = Uint8Array.of(first, ...rest)
      expect(codec.decode(read({ value }, FOREIGN).payload)).toEqual(value)
    }
  }
})

test.each([
  [7],
  [null],
  ['é'],
  [1.5],
  [-0],
  [2n ** 70n],
  [{ id: 7 }],
  [new Map([[1, 2]])],
  [Object.assign([1], { a: 2 })],
])(
  'the value %s is readable if version 0.2.0 wrote it without a tag, and a new record has the tag that 0.2.0 knows',
  (value) => {
    const payload = codec.encode(value)
    expect(codec.decode(read({ value: payload }, OWN).payload)).toEqual(value)
    const record = format.toKafka({ key: '', payload, headers: {} })
    expect(stored(record, OWN).headers).toEqual({ 'troupe-value': 'payload' })
    const copied = read(record, FOREIGN)
    expect([codec.decode(copied.payload), copied.headers]).toEqual([value, {}])
  },
)

test('different binary keys and headers in Kafka are different texts, which are published as the same bytes', () => {
  const all = Array.from({ length: 256 }, (_, id) => Buffer.of(0, 0xc3, id))
  const records = all.map((bytes) => read({ key: bytes, headers: [{ name: 'id', value: bytes }] }, FOREIGN))
  expect(new Set(records.map(({ key }) => key)).size).toBe(256)
  const again = records.map((record) => format.toKafka(record))
  expect(again.map(({ key, headers }) => [key, headers[0]?.value])).toEqual(all.map((bytes) => [bytes, bytes]))
})

test.each(['\ufffd', '\u{10fec3}\u{10fea9}', 'é\u{10fe80}', '\u{10ffff}'])(
  'the key %j arrives as it was published',
  (key) => {
    expect(read(format.toKafka({ key, payload: new Uint8Array(0), headers: {} }), OWN).key).toBe(key)
  },
)

test('a dead letter in Kafka keeps the bytes and the repeated headers of another program', () => {
  const headers = ['a', 'b'].map((text) => ({ name: 'via', value: Buffer.from(text) }))
  const record = { key: Buffer.of(0xff), value: Uint8Array.of(1, 7), headers }
  const dead = deadLetterOf(readLetter(format, stored(record, FOREIGN), PLACE), 1, 'attempts', new Uint8Array(0))
  expect([dead.key, dead.headers.slice(0, 2)]).toEqual([record.key, headers])
  expect(codec.decode(read(dead, OWN).payload)).toEqual(record.value)
})

test('a record without a value in the topic of a queue is a message with the value null', () => {
  expect(codec.decode(readLetter(format, stored({}, FOREIGN), PLACE).message.payload)).toBeNull()
})
