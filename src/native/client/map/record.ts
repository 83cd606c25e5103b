import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { Absent, StoredValue, Written } from '../../../contract/contract.ts'
import {
  COMMAND,
  decodeCommandReply,
  decodeGetReply,
  encodeDelete,
  encodeGet,
  encodeHead,
  encodeSet,
} from '../../format/command/command.ts'
import { ONLY_WHEN_CUT_OFF, OPERATION } from '../../format/wire/request.ts'
import type { Operation, Verb } from '../route/operation.ts'
import { refusal } from '../route/refusal.ts'
import { localAnswer } from './local.ts'

export const SET: Verb<Written> = {
  operation: OPERATION.command,
  isWrite: true,
  isSet: true,
  encode(writer: ByteWriter, operation: Operation<Written>): void {
    encodeHead(writer, COMMAND.set, operation)
    encodeSet(writer, operation)
  },
  decode(bytes: Uint8Array, operation: Operation<Written>): Written {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'ok') throw refusal(status, revision)
    return { revision: BigInt(revision), receipt: operation.receipt }
  },
  measured: { kind: 'map', operation: 'set' },
}

type Deleted = Written & { readonly existed: boolean }

export const DELETE: Verb<Deleted> = {
  operation: OPERATION.command,
  isWrite: true,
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
    const { status, revision, value } = decodeGetReply(bytes)
    if (status === 'absent') return { value: undefined, receipt: operation.receipt }
    if (status !== 'ok') throw refusal(status, revision)
    return { value, revision: BigInt(revision), receipt: operation.receipt }
  },
  measured: { kind: 'map', operation: 'get' },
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
