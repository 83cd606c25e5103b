import { gzipSync } from 'node:zlib'
import { compressionsAlgorithms, Writer } from '@platformatic/kafka'
import { expect, test } from 'vitest'
import type { Call } from '../../src/adapter/kafka/protocol/call.ts'
import * as groups from '../../src/adapter/kafka/protocol/group-calls.ts'
import { BATCH_HEAD_BYTES, readBatches, writeBatch } from '../../src/adapter/kafka/protocol/record-batch.ts'
import * as records from '../../src/adapter/kafka/protocol/record-calls.ts'
import { isRefusal } from '../../src/adapter/kafka/protocol/refusal.ts'
import * as topics from '../../src/adapter/kafka/protocol/topic-calls.ts'
import { listVersions } from '../../src/adapter/kafka/protocol/versions.ts'
import { crc32c } from '../../src/base/binary/crc.ts'
import { answered } from '../unit/adapter/kafka/answer.ts'
import { fuzz } from './fuzzer.ts'

const MEMBER = { group: 'g', member: 'm', generation: 1 }
const CALLS: readonly Call<unknown>[] = [
  listVersions(),
  records.produce([]),
  records.fetchRecords([], { waitMs: 0, bytes: 1, partitionBytes: 1 }),
  records.findOffsets([], 0n),
  records.deleteRecords([]),
  records.newProducer(),
  topics.describeTopics([]),
  topics.identifyTopic('t'),
  topics.createTopic({ name: 't', partitions: 1, replicas: 1, settings: {} }),
  topics.deleteTopic('t'),
  topics.readSettings({ kind: 'topic', names: [], settings: [] }),
  topics.readSizes([]),
  groups.findCoordinator('g'),
  groups.joinGroup({ ...MEMBER, sessionMs: 1, rebalanceMs: 1, topics: [] }),
  groups.syncGroup(MEMBER, new Map(), 1),
  groups.heartbeat(MEMBER),
  groups.leaveGroup(MEMBER),
  groups.commitOffsets(MEMBER, []),
  groups.committedOffsets('g', []),
  groups.listGroups(),
  groups.describeGroup('g'),
  groups.deleteGroup('g'),
]
/** Zeros with one small number, which begins a list or a text in some answer. */
const ANSWERS = Array.from({ length: 32 }, (_, at) => Buffer.alloc(96).fill(1 + (at % 2), at >> 1, (at >> 1) + 1))

test('a damaged answer of a broker gives a value or a coded error', async () => {
  const targets = CALLS.map((call) => ({
    name: `${call.name} ${call.version}`,
    samples: ANSWERS,
    isRefusal: (error: unknown) => isRefusal(error),
    parse: (input: Buffer) => answered(call, () => Writer.create().append(input)),
  }))
  expect(await fuzz(100, ...targets)).toEqual([])
})

const RECORD = {
  key: Buffer.from('k'),
  value: Buffer.alloc(40),
  headers: [{ name: 'h', value: Buffer.of(1) }],
  time: 1,
}
const BATCH = writeBatch([RECORD, RECORD], { producer: 1n, epoch: 0, first: 0 })

function batchWith(codec: number, compress: (content: Buffer) => Buffer): Buffer {
  const head = Buffer.from(BATCH.subarray(0, BATCH_HEAD_BYTES)).fill(codec, 22, 23)
  return Buffer.concat([head, compress(BATCH.subarray(BATCH_HEAD_BYTES))])
}

test('a damaged batch gives records or a coded error, also if its length and checksum match', async () => {
  const { snappy, lz4 } = compressionsAlgorithms
  const samples = [BATCH, batchWith(1, gzipSync), batchWith(2, snappy.compressSync), batchWith(3, lz4.compressSync)]
  const read = (bytes: Buffer): unknown => readBatches({ bytes, aborted: [{ producer: 2n, first: 0n }] }, 0n)
  const sealed = (input: Buffer): Buffer => {
    const bytes = Buffer.concat([input], Math.max(BATCH_HEAD_BYTES, input.length))
    bytes.writeInt32BE(bytes.length - 12, 8)
    bytes.writeUInt32BE(crc32c(bytes.subarray(21)), 17)
    return bytes
  }
  expect(
    await fuzz(
      1000,
      { name: 'batches', samples: [Buffer.concat([BATCH, BATCH])], parse: read },
      { name: 'records', samples, parse: (input) => read(sealed(input)) },
    ),
  ).toEqual([])
})
