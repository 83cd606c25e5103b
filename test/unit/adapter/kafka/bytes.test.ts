import { expect, test } from 'vitest'
import { KafkaReader } from '../../../../src/adapter/kafka/protocol/bytes.ts'

const damaged = expect.objectContaining({ code: 'DATA_DAMAGED' })

test('a variable-length number without an end in a message of Kafka is refused with DATA_DAMAGED', () => {
  const bytes = Buffer.alloc(400, 0x80)
  bytes[399] = 0
  expect(() => new KafkaReader(bytes).varint()).toThrow(damaged)
})

test('a message of Kafka in which a length is negative is refused with DATA_DAMAGED', () => {
  expect(() => new KafkaReader(Buffer.alloc(8)).raw(-4)).toThrow(damaged)
})
