import { expect, test } from 'vitest'
import { KafkaReader, KafkaWriter } from '../../../../src/adapter/kafka/protocol/bytes.ts'
import { readSettings } from '../../../../src/adapter/kafka/protocol/topic-calls.ts'

test('the list of the topics in Kafka leaves out one that is deleted while the driver asks for its settings', () => {
  const out = new KafkaWriter().int32(0).int32(2)
  out.int16(3).text('').int8(2).text('gone').int32(0)
  out.int16(0).text('').int8(2).text('kept').int32(0)
  const { read } = readSettings({ kind: 'topic', names: ['gone', 'kept'], settings: [], skipsUnknown: true })
  expect([...read(new KafkaReader(Buffer.from(out.since(0)))).keys()]).toEqual(['kept'])
})
