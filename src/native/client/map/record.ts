/** The reads and writes of single keys. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import type { Millis } from '../../../base/time.ts'
import type { Absent, Accepted, ReadLevel, Receipt, StoredValue, Written } from '../../../contract/contract.ts'
import {
  COMMAND,
  decodeCommandReply,
  decodeGetReply,
  encodeDelete,
  encodeGet,
  encodeHead,
} from '../../format/command/command.ts'
import { encodeWrite, kindOfWrite } from '../../format/command/key.ts'
import { readMarked } from '../../format/wire/moment.ts'
import { ONLY_WHEN_CUT_OFF, OPERATION } from '../../format/wire/request.ts'
import { refusal } from '../route/failure.ts'
import type { Operation, Verb } from '../route/operation.ts'
import { type BundleVerb, shardBundleVerb } from '../route/shard-bundles.ts'

export const SET: Verb<Written> = {
  operation: OPERATION.command,
  isWrite: true,
  isOrdered: true,
  encode(writer: ByteWriter, operation: Operation<Written>): void {
    encodeHead(writer, kindOfWrite(operation), operation)
    encodeWrite(writer, operation)
  },
  decode(bytes: Uint8Array, operation: Operation<Written>): Written {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'ok') throw refusal(status, revision)
    return { revision: BigInt(revision), receipt: operation.receipt }
  },
  measured: { kind: 'map', operation: 'set' },
}

/** Bundles `set`s without a condition or a lifetime. */
export const SET_BUNDLE: BundleVerb = shardBundleVerb(COMMAND.set, (writer, part, isFirst) => {
  if (isFirst) encodeWrite(writer, part)
  else {
    writer.text(part.key)
    writer.blob(part.value)
  }
})

type Deleted = Written & { readonly existed: boolean }

export const DELETE: Verb<Deleted> = {
  operation: OPERATION.command,
  isWrite: true,
  isOrdered: true,
  encode(writer: ByteWriter, operation: Operation<Deleted>): void {
    encodeHead(writer, COMMAND.delete, operation)
    encodeDelete(writer, operation)
  },
  decode(bytes: Uint8Array, operation: Operation<Deleted>): Deleted {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'ok' && status !== 'absent') throw refusal(status, revision)
    return { existed: status === 'ok', revision: BigInt(revision), receipt: operation.receipt }
  },
  measured: { kind: 'map', operation: 'delete' },
}

export const GET: Verb<StoredValue | Absent> = {
  operation: OPERATION.query,
  isWrite: false,
  encode: encodeGet,
  decode(bytes: Uint8Array, operation: Operation<StoredValue | Absent>): StoredValue | Absent {
    const { status, revision, value, ttl } = decodeGetReply(bytes)
    if (status === 'absent') return { value: undefined, receipt: operation.receipt }
    if (status !== 'ok') throw refusal(status, revision)
    const { receipt } = operation
    if (ttl === undefined) return { value, revision: BigInt(revision), receipt }
    return { value, revision: BigInt(revision), receipt, ttl }
  },
  measured: { kind: 'map', operation: 'get' },
}

/** Like {@link GET}, for a transaction: the answer has its `moment`, if the leader can name one. */
export const MARKED_GET: Verb<StoredValue | Absent> = {
  ...GET,
  operation: OPERATION.markedQuery,
  decode(bytes: Uint8Array, operation: Operation<StoredValue | Absent>): StoredValue | Absent {
    const { moment, answer } = readMarked(bytes)
    const found: (StoredValue | Absent) & { shardRevision?: number; moment?: number } = GET.decode(answer, operation)
    if (found.value === undefined) found.shardRevision = decodeCommandReply(answer).revision
    if (moment !== undefined) found.moment = moment
    return found
  },
}

/** Reads a key from any replica. The age of the answer comes before the reply. */
export const LOCAL_GET: Verb<StoredValue | Absent> = {
  operation: OPERATION.localQuery,
  isWrite: false,
  encode(writer: ByteWriter, operation: Operation<StoredValue | Absent>): void {
    writer.f64(operation.maxAge)
    encodeGet(writer, operation)
  },
  decode(bytes: Uint8Array, operation: Operation<StoredValue | Absent>): StoredValue | Absent {
    const { reply, receipt } = localAnswer(bytes, operation.receipt)
    return { ...GET.decode(reply, operation), receipt }
  },
  measured: GET.measured,
}

/** Reads a key. While a majority of the replicas is out of reach, any replica answers as in {@link LOCAL_GET}. */
export const GET_OR_STALE: Verb<StoredValue | Absent> = {
  ...GET,
  stale: {
    ...LOCAL_GET,
    encode(writer: ByteWriter, operation: Operation<StoredValue | Absent>): void {
      writer.f64(ONLY_WHEN_CUT_OFF)
      encodeGet(writer, operation)
    },
    get fresh(): Verb<StoredValue | Absent> {
      return GET_OR_STALE
    },
  },
}

/** The same write, answered once the leader has it. The leader may wait for the commit instead. */
export function onLeader(verb: Verb<Accepted>): Verb<Accepted> {
  return {
    ...verb,
    operation: OPERATION.commandOnLeader,
    decode: (bytes, operation) =>
      bytes.length > 0
        ? verb.decode(bytes, operation)
        : { receipt: { ...operation.receipt, guarantee: 'leader', copies: 1 } },
  }
}

/** The same write, answered once all replicas have it. */
export function onAll<Answer extends Accepted>(verb: Verb<Answer>): Verb<Answer> {
  return {
    ...verb,
    operation: OPERATION.commandOnAll,
    decode(bytes, operation) {
      const answer = verb.decode(bytes, operation)
      return { ...answer, receipt: { ...answer.receipt, copies: bytes.at(-1) ?? 1 } }
    },
  }
}

/** The greatest age that a read level allows; -1 for `'linearizable'`. */
export function maxAgeOf(read: ReadLevel | undefined): Millis {
  if (read === undefined || read === 'linearizable') return -1
  return read === 'local' ? Number.POSITIVE_INFINITY : read.maxStalenessMs
}

/** Splits the reply to a local read into the age, in milliseconds, and the answer. */
export function localAnswer(
  bytes: Uint8Array,
  linearizable: Receipt,
): { readonly reply: Uint8Array; readonly receipt: Receipt } {
  const reader = new ByteReader(bytes)
  const receipt: Receipt = { ...linearizable, guarantee: 'local', ageMs: reader.f64() }
  return { reply: reader.raw(reader.remaining), receipt }
}
