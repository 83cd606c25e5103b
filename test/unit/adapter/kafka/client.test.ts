/**
 * Shows why the driver does not leave each task to `@platformatic/kafka`. If a test fails with a new version of that
 * client, the driver can drop its own code for the task.
 */

import * as client from '@platformatic/kafka'
import { produceV7 } from '@platformatic/kafka/apis'
import { expect, test } from 'vitest'
import { decompress } from '../../../../src/adapter/kafka/protocol/compression.ts'
import { ForwardReader } from '../../../../src/adapter/kafka/protocol/forward-reader.ts'
import { readBatches, writeBatch } from '../../../../src/adapter/kafka/protocol/record-batch.ts'
import { produce } from '../../../../src/adapter/kafka/protocol/record-calls.ts'
import { answered } from './answer.ts'

const { Reader, Writer } = client
const RECORD = { key: undefined, value: Buffer.from('a'), headers: [], time: 1 }
const SEQUENCE = { producer: 7n, epoch: 0, first: 0 }

/** Returns the epochs of the batches in a request about one topic. */
function epochsIn(request: client.Reader): number[] {
  request.skip(12).readString(false)
  return request.readArray((from) => from.skip(4).readBytes(false).readInt16BE(51), false, false)
}

test("the client gives all batches of a request one epoch, while a batch whose answer was lost keeps its own in the driver's", async () => {
  const messages = [0, 1].map((partition) => ({ topic: 'orders', partition, value: RECORD.value }))
  const theirs = produceV7.createRequest(-1, 0, messages, { producerId: 7n, producerEpoch: 1 })
  expect(epochsIn(Reader.from(theirs))).toEqual([1, 1])
  const batches = [0, 1].map((at) => ({ ...SEQUENCE, topic: 'orders', partition: at, epoch: at, records: [RECORD] }))
  let ours: number[] = []
  await answered(produce(batches), (request) => {
    ours = epochsIn(request)
    return Writer.create().appendInt32(0).appendInt32(0)
  })
  expect(ours).toEqual([0, 1])
})

test('the driver writes the same bytes for a batch as the client', () => {
  const [key, value, name] = [Buffer.from('k'), Buffer.alloc(300, 1), Buffer.from('größe')]
  const times = [5000, 4000, 900_000]
  const messages = times.map((time) => ({
    topic: 'orders',
    key,
    value,
    timestamp: BigInt(time),
    headers: new Map([[name, key]]),
  }))
  const theirs = client.createRecordsBatch(messages, { producerId: 7n, partitionLeaderEpoch: -1 }).buffer
  const records = times.map((time) => ({ key, value, time, headers: [{ name: 'größe', value: key }] }))
  expect(writeBatch(records, SEQUENCE)).toEqual(theirs)
})

test('the client returns a damaged value, while the driver refuses it', () => {
  const bytes = writeBatch([RECORD], SEQUENCE)
  bytes.write('b', bytes.length - 2)
  expect(client.readRecordsBatch(Reader.from(bytes)).records[0]?.value?.toString()).toBe('b')
  expect(() => readBatches({ bytes, aborted: [] }, 0n)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
})

test('the client loses the records before a batch that it cannot read, while the driver returns them', () => {
  const bytes = Buffer.concat([writeBatch([RECORD], SEQUENCE), writeBatch([RECORD], SEQUENCE).fill(7, 22, 23)])
  expect(() => client.readRecordsBatches(Reader.from(bytes))).toThrow('compression')
  expect(readBatches({ bytes, aborted: [] }, 0n).records).toHaveLength(1)
})

test("the driver reads the Snappy frames of Java's producers, and limits their size, which the client does not", () => {
  const { snappy } = client.compressionsAlgorithms
  const out = Writer.create().append(Buffer.from('82534e41505059000000000100000001', 'hex'))
  for (const text of ['one', 'two']) out.appendBytes(snappy.compressSync(Buffer.from(text)), false)
  expect(decompress(2, out.buffer).toString()).toBe('onetwo')
  out.appendBytes(Buffer.from('ffffffff07', 'hex'), false)
  expect(() => decompress(2, out.buffer)).toThrow('at most')
})

test('the client escapes only the first comma of a name for SCRAM', () => {
  expect(client.saslScramSha.sanitizeString('a,b,c')).toBe('a=2Cb,c')
})

test("the client follows a negative length of a tagged field, while the driver's reader refuses it", () => {
  const field = Buffer.from('0100faffffff0f', 'hex')
  const theirs = Reader.from(field)
  theirs.readTaggedFields()
  expect(theirs.position).toBe(1)
  expect(() => ForwardReader.from(field).readTaggedFields()).toThrow('negative length')
})
