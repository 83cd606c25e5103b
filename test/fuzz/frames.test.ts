import { createHmac } from 'node:crypto'
import { expect, test } from 'vitest'
import { BufferView, ByteReader } from '../../src/base/binary/bytes.ts'
import { encodeFrame, FrameReader } from '../../src/base/binary/frame.ts'
import { decodeHeaders } from '../../src/base/binary/headers.ts'
import { readWrite } from '../../src/contract/model/eventual/step.ts'
import { readMemberRequest } from '../../src/native/engine/cluster/member/request.ts'
import { decodeManifest } from '../../src/native/engine/cluster/node/join/manifest.ts'
import { readMessage } from '../../src/native/engine/protocol/eventual/message.ts'
import { readPlainWrite } from '../../src/native/engine/protocol/eventual/plain-write.ts'
import { decodeState } from '../../src/native/engine/protocol/paxos/state.ts'
import { decodeConfiguration } from '../../src/native/engine/protocol/raft/configuration.ts'
import { readGroupMessage } from '../../src/native/engine/wire/envelope.ts'
import { readIntroduction } from '../../src/native/engine/wire/introduction.ts'
import { readMemberList } from '../../src/native/engine/wire/member.ts'
import { readAcceptors, readPaxosMessage } from '../../src/native/engine/wire/paxos.ts'
import { readScore } from '../../src/native/engine/wire/score.ts'
import { readSnapshotChunk, readSnapshotReply } from '../../src/native/engine/wire/snapshot.ts'
import { decodeChanges } from '../../src/native/format/command/change.ts'
import { decodeChangedKeys } from '../../src/native/format/command/changed-keys.ts'
import { decodeOutcomes } from '../../src/native/format/command/child-loss.ts'
import { decodeCommandReply, decodeGetReply, decodeMaps, decodePage } from '../../src/native/format/command/command.ts'
import { decodeUsage } from '../../src/native/format/command/key.ts'
import { decodeLockState, decodeLocks, readLeaseIds } from '../../src/native/format/command/lease.ts'
import { decodeBar, decodeShardChanges } from '../../src/native/format/command/migration.ts'
import {
  decodeChildren,
  decodeInspect,
  decodeOverview,
  decodePeek,
  decodeQueues,
  decodeSettingsAnswer,
  decodeStats,
} from '../../src/native/format/command/queue.ts'
import { decodeScheduleStatuses } from '../../src/native/format/command/schedule.ts'
import { decodeGroupState, decodeRecords, decodeTopicSettings } from '../../src/native/format/command/topic.ts'
import { decodeShardMap } from '../../src/native/format/sharding/shard-map.ts'
import { readCommitRequest } from '../../src/native/format/wire/commit.ts'
import { readCopyRequest } from '../../src/native/format/wire/copy.ts'
import {
  readConsumeRequest,
  readConsumersRequest,
  readDelivery,
  readExtendRequest,
  readSettleRequest,
} from '../../src/native/format/wire/delivery.ts'
import {
  readEventualRequest,
  readItems,
  readKeyChange,
  readMapSizes,
  readPage,
  readWatchedKeys,
  readWritten,
} from '../../src/native/format/wire/eventual.ts'
import { decodeHandoverNote } from '../../src/native/format/wire/handover-note.ts'
import { Handshake } from '../../src/native/format/wire/handshake.ts'
import { readFacts, readReceipt } from '../../src/native/format/wire/program.ts'
import {
  readRegisterAnswer,
  readRegisterCall,
  readRegisterListCall,
  readRegisterPage,
} from '../../src/native/format/wire/register.ts'
import {
  FRAME,
  readReply,
  readRequest,
  readWatchEvent,
  readWatchRequest,
} from '../../src/native/format/wire/request.ts'
import { readSubscribeRequest, readSubscriptionEvent } from '../../src/native/format/wire/subscription.ts'
import { readTopology } from '../../src/native/format/wire/topology.ts'
import { readTracedKey } from '../../src/native/format/wire/trace.ts'
import { BLANKS, fuzz } from './fuzzer.ts'
import { recording, varied } from './recording.ts'
import { JSON_WORDS } from './words.ts'

const READERS = {
  readIntroduction,
  readMemberList,
  readScore,
  readGroupMessage,
  readSnapshotChunk,
  readSnapshotReply,
  readPaxosMessage,
  readAcceptors,
  readMessage,
  readRequest,
  readReply,
  readWatchRequest,
  readWatchEvent,
  readCopyRequest,
  readFacts,
  readSubscribeRequest,
  readSubscriptionEvent,
  readRegisterListCall,
  readRegisterPage,
  readRegisterCall,
  readRegisterAnswer,
  readConsumeRequest,
  readDelivery,
  readSettleRequest,
  readExtendRequest,
  readConsumersRequest,
  readTopology,
  readWritten,
  readItems,
  readMapSizes,
  readPage,
  readWatchedKeys,
  readKeyChange,
  readWrite,
  decodeGroupState,
  decodeTopicSettings,
  decodeScheduleStatuses: (reader: ByteReader) => decodeScheduleStatuses(reader, reader.u32()),
}
const DECODERS = {
  decodeState,
  decodeConfiguration,
  decodeManifest,
  decodeShardMap,
  readReceipt,
  decodeHandoverNote,
  readCommitRequest,
  readTracedKey,
  decodeHeaders,
  decodeCommandReply,
  decodeGetReply,
  decodePage,
  decodeMaps,
  decodeSettingsAnswer,
  decodeChildren,
  decodeStats,
  decodeOverview,
  decodePeek,
  decodeInspect,
  decodeQueues,
  decodeRecords,
  decodeLocks,
  decodeLockState,
  readLeaseIds,
  decodeChanges,
  decodeChangedKeys,
  decodeOutcomes,
  decodeBar,
  decodeShardChanges,
  decodeUsage,
  readEventualRequest: (bytes: Uint8Array) => readEventualRequest(bytes, new BufferView(), readPlainWrite),
}

test('each part of a frame gives a value or a coded error', async () => {
  expect(
    await fuzz(
      200,
      ...Object.entries(READERS).map(([name, read]) => ({
        name,
        samples: BLANKS,
        parse: (input: Buffer) => read(new ByteReader(input)),
      })),
      ...Object.entries(DECODERS).map(([name, parse]) => ({ name, samples: BLANKS, parse })),
    ),
  ).toEqual([])
})

test.each([
  ['requests', readRequest],
  ['replies', readReply],
  ['introduction', readIntroduction],
  ['envelope', readGroupMessage],
  ['snapshot', readSnapshotChunk],
  ['eventual', readMessage],
  ['paxos', readPaxosMessage],
] as const)('a damaged frame of the type %s gives values or a coded error', async (name, read) => {
  const bodies = (await recording()).frames.filter(([type]) => type === FRAME[name]).map((frame) => frame.subarray(1))
  const parse = (input: Buffer): unknown => {
    const [reader, parts] = [new ByteReader(input), [] as unknown[]]
    while (reader.remaining > 0) parts.push(read(reader))
    return parts
  }
  expect(await fuzz(500, { name, samples: [...BLANKS, ...varied(bodies, 5)], parse })).toEqual([])
})

test('a damaged request about members gives a value or a coded error', async () => {
  const requests = [
    { type: 'remove', node: 'n1', others: ['n2'] },
    { type: 'lead', shard: 1, to: 'n2' },
    { type: 'activate', without: 'n3' },
  ]
  const samples = requests.map((request) => Buffer.from(JSON.stringify(request)))
  expect(
    await fuzz(500, { name: 'members', samples, words: JSON_WORDS, parse: (input) => readMemberRequest(input, true) }),
  ).toEqual([])
})

test('a damaged stream gives frames or a coded error', async () => {
  const parse = (input: Buffer): unknown => {
    const [reader, frames] = [new FrameReader(undefined, input.length % 4 === 0), [] as Uint8Array[]]
    for (let at = 0; at < input.length; at += 7) reader.push(input.subarray(at, at + 7), (frame) => frames.push(frame))
    return frames
  }
  expect(await fuzz(500, { name: 'stream', samples: [Buffer.concat(BLANKS.map(encodeFrame))], parse })).toEqual([])
})

test('a damaged hello gives the next step of the handshake, or a refusal', async () => {
  const settings = { role: 'peer', cluster: 'shop', generation: 3, address: '127.0.0.1:7400' } as const
  const crypto = {
    nonce: () => new Uint8Array(32),
    hmac: (key: Uint8Array, bytes: Uint8Array) => createHmac('sha256', key).update(bytes).digest(),
  }
  const hello = new Handshake('dialer', { ...settings, node: 'a' }, crypto).start() ?? Buffer.of()
  const parse = (input: Buffer): unknown => {
    const listener = new Handshake('listener', { ...settings, node: 'b' }, crypto)
    const first = listener.receive(input)
    const step = first.type === 'waiting' ? listener.receive(input.subarray(hello.length)) : first
    if (step.type === 'refused') throw step.error
    return step
  }
  expect(await fuzz(500, { name: 'handshake', samples: [hello, ...BLANKS], parse })).toEqual([])
})
