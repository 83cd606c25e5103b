/** The verbs that read and change a key in one step: see `KEY_COMMAND`. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { lossOf } from '../../../base/value/lost-value.ts'
import type { Absent, Counted, Revision, StoredValue, Verdict, Written } from '../../../contract/contract.ts'
import { notCounter, outOfBounds } from '../../../contract/convention/counter.ts'
import { verdictOf } from '../../../contract/convention/rate.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply, encodeHead } from '../../format/command/command.ts'
import { encodePut, KEY_COMMAND, readTake } from '../../format/command/key.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { refusal } from '../route/failure.ts'
import type { Operation, Verb } from '../route/operation.ts'

/** The verb of a command that has the body of a `put`. */
export interface KeyVerb<Answer> extends Verb<Answer> {
  readonly kind: number
}

function keyVerb<Answer>(kind: number, name: string, decode: Verb<Answer>['decode']): KeyVerb<Answer> {
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    encodeHead(writer, kind, operation)
    encodePut(writer, operation)
  }
  return {
    kind,
    operation: OPERATION.command,
    isWrite: true,
    isOrdered: true,
    encode,
    decode,
    measured: { kind: 'map', operation: name },
  }
}

export const TOUCH: KeyVerb<Written & { readonly existed: boolean }> = keyVerb(
  KEY_COMMAND.touch,
  'touch',
  (bytes, { receipt }) => {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'ok' && status !== 'absent') throw refusal(status, revision)
    return { existed: status === 'ok', revision: BigInt(revision), receipt }
  },
)

export const INCREMENT: KeyVerb<Counted> = keyVerb(KEY_COMMAND.increment, 'increment', (bytes, operation) => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status !== 'ok' && status !== 'conflict') throw refusal(status, revision)
  const extra = extraOf(bytes, operation)
  const value = extra.f64()
  const ttl = extra.u53()
  if (status === 'conflict') throw lossOf(extra.raw(extra.remaining)) ?? refusedIncrement(value, operation)
  const counted = { value, revision: BigInt(revision), receipt: operation.receipt }
  return ttl === 0 ? counted : { value, revision: counted.revision, receipt: counted.receipt, ttl }
})

export const SWAP: KeyVerb<StoredValue | Absent> = keyVerb(KEY_COMMAND.swap, 'swap', decodeFormer)
export const SWAP_OUT: KeyVerb<StoredValue | Absent> = keyVerb(KEY_COMMAND.swapOut, 'swap', decodeFormer)

export const TAKE: KeyVerb<Verdict> = keyVerb(KEY_COMMAND.take, 'throttle', (bytes, operation) => {
  const { status, revision: whole } = decodeCommandReply(bytes)
  if (status !== 'ok') throw refusal(status, whole)
  return verdictOf({ whole, part: extraOf(bytes, operation).u53() }, readTake(new ByteReader(operation.value)))
})

export const GUARD: KeyVerb<Revision | undefined> = {
  ...keyVerb(KEY_COMMAND.guard, 'guard', decodeUnlessConflict),
  measured: undefined,
}

export const FILL: KeyVerb<boolean> = keyVerb(
  KEY_COMMAND.fill,
  'set',
  (bytes) => decodeUnlessConflict(bytes) !== undefined,
)

function decodeUnlessConflict(bytes: Uint8Array): Revision | undefined {
  const { status, revision } = decodeCommandReply(bytes)
  if (status !== 'ok' && status !== 'conflict') throw refusal(status, revision)
  return status === 'ok' ? BigInt(revision) : undefined
}

function refusedIncrement(count: number, { map, key, value }: Operation<Counted>): TroupeError {
  if (Number.isNaN(count)) return notCounter(map, key)
  const operands = new ByteReader(value)
  return outOfBounds(count, operands.f64(), { min: operands.f64(), max: operands.f64() })
}

function decodeFormer(bytes: Uint8Array, operation: Operation<StoredValue | Absent>): StoredValue | Absent {
  const { status, revision } = decodeCommandReply(bytes)
  if (status !== 'ok') throw refusal(status, revision)
  const { receipt } = operation
  const extra = extraOf(bytes, operation)
  const [former, ttl] = [extra.u53(), extra.u53()]
  if (former === 0) return { value: undefined, receipt }
  return { value: extra.raw(extra.remaining), revision: BigInt(former), receipt, ...(ttl > 0 && { ttl }) }
}

/** Returns the bytes after the head of a reply. A session keeps only so many of them for commands that are sent again. */
function extraOf(bytes: Uint8Array, operation: Pick<Operation<unknown>, 'id'>): ByteReader {
  if (bytes.length > ANSWER_HEAD_BYTES) return new ByteReader(bytes, ANSWER_HEAD_BYTES)
  throw new TroupeError(
    'OUTCOME_UNKNOWN',
    'the shard has executed the call, but its answer was lost together with many large ones: swap fewer large values at a time',
    { details: { operationId: operation.id } },
  )
}
