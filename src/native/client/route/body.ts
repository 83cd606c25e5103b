/**
 * Encodes the bodies of commands and queries. Many bodies share a buffer, which stays in memory until all their
 * operations are answered.
 */

import { ByteReader, ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { COMMAND_LIMIT_BYTES, KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Receipt } from '../../../contract/contract.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import {
  ANONYMOUS,
  COMMAND,
  COMMAND_HEAD_BYTES,
  type CommandReply,
  decodeCommandReply,
  encodeHead,
  isCommitted,
} from '../../format/command/command.ts'
import { encodeTransaction, type Part } from '../../format/command/transaction.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { refusal } from './failure.ts'
import type { Operation, Verb } from './operation.ts'

const BUFFER_BYTES = 65_536
/** `begin` replaces a buffer with less room than this. A body that does not fit makes the writer copy its buffer. */
const LEAST_ROOM = 8192
/** The usual room for the fields beside a payload, such as its key and headers. */
const FIELD_BYTES = 1024

export type Encode = (writer: ByteWriter) => void

export class Bodies {
  readonly #writer = new ByteWriter(BUFFER_BYTES)
  #start = 0

  /**
   * Begins the body of a command or query, which `end` completes.
   *
   * @param payloadBytes the size of the body's payload, if that may be large
   */
  begin(payloadBytes = 0): ByteWriter {
    const writer = this.#writer
    const room = Math.max(LEAST_ROOM, payloadBytes + FIELD_BYTES)
    // A buffer that a large body has grown is not used further, because a short body would keep all of it in memory.
    if (writer.length + room > BUFFER_BYTES) writer.take(Math.max(BUFFER_BYTES, room))
    this.#start = writer.length
    return writer
  }

  /** Whether the body that has begun can take another payload of this size. */
  hasRoom(payloadBytes: number): boolean {
    return this.#writer.length + payloadBytes + FIELD_BYTES <= BUFFER_BYTES
  }

  end(): Uint8Array {
    return this.#writer.bytes.subarray(this.#start, this.#writer.length)
  }

  write(encode: Encode): Uint8Array {
    encode(this.begin())
    return this.end()
  }

  transaction(parts: readonly Part[]): Uint8Array {
    encodeTransaction(this.begin(), parts)
    const body = this.end()
    const length = COMMAND_HEAD_BYTES + body.length
    // Refuse a command that does not fit into a frame: it would close the connection without a reason for the caller.
    if (length > COMMAND_LIMIT_BYTES) throw tooLarge(length)
    return body
  }
}

function tooLarge(bytes: number): TroupeError {
  const message = `the changes of one call may have at most ${COMMAND_LIMIT_BYTES} bytes together, got ${bytes}`
  return new TroupeError('TOO_LARGE', message)
}

/** The result of a command: its status, its number, and its receipt. */
export interface Done extends CommandReply {
  readonly shard: number
  readonly receipt: Receipt
}

/** Makes the verb of a command whose body is the operation's value. Throws unless the command was committed. */
export function commandVerb(kind: number, measured?: Measured): Verb<Done> {
  return {
    operation: OPERATION.command,
    isWrite: true,
    encode(writer: ByteWriter, operation: Operation<Done>): void {
      encodeHead(writer, kind, operation)
      writer.raw(operation.value)
    },
    decode: decodeDone,
    measured,
  }
}

/** Makes the writes of a verb take effect in the order of their calls; see `WriteOrder`. */
export function orderedVerb<Kind extends Verb<unknown>>(verb: Kind): Kind {
  return { ...verb, isOrdered: true }
}

export const TRANSACTION: Verb<Done> = commandVerb(COMMAND.transaction)

/**
 * Like `commandVerb`, for messages, whose body begins with the name of the queue. Calls `unruled` with the name if the
 * shard has no rules for it.
 */
export function ruledVerb(kind: number, measured: Measured, unruled: (name: string) => void): Verb<Done> {
  return {
    ...commandVerb(kind, measured),
    decode(bytes: Uint8Array, operation: Operation<Done>): Done {
      const done = decodeDone(bytes, operation)
      if (done.status === 'unruled') unruled(new ByteReader(operation.value).likelyText(operation.map, KEY_LIMIT_BYTES))
      return done
    },
  }
}

/** Makes the verb resolve with another answer, which saves the promise of a `then` for each call. */
export function answeringVerb<Answer>(
  command: Verb<Done>,
  answerOf: (done: Done, asked: Pick<Operation<Answer>, 'map' | 'key'>) => Answer,
): Verb<Answer> {
  const { operation, isWrite, measured } = command
  return {
    operation,
    isWrite,
    encode: (writer, asked) => command.encode(writer, asked as unknown as Operation<Done>),
    decode: (bytes, asked) => answerOf(command.decode(bytes, asked as unknown as Operation<Done>), asked),
    measured,
  }
}

/**
 * Sends a command that the leader executes only while the leases with the operation's tokens are valid. A message that
 * is gone has no lease.
 */
export function settleVerb(kind: number, measured?: Measured): Verb<Done> {
  return {
    operation: OPERATION.settle,
    isWrite: true,
    encode(writer: ByteWriter, operation: Operation<Done>): void {
      writer.u16(operation.calls)
      if (operation.callers === undefined) writer.u53(operation.token)
      else for (const { token } of operation.callers) writer.u53(token)
      encodeHead(writer, kind, operation)
      writer.raw(operation.value)
    },
    decode(bytes: Uint8Array, operation: Operation<Done>): Done {
      const done = decodeDone(bytes, operation)
      if (done.status === 'absent') throw refusal('fenced', 0)
      return done
    },
    measured,
  }
}

function decodeDone(bytes: Uint8Array, { shard, receipt }: Operation<Done>): Done {
  const { status, revision } = decodeCommandReply(bytes)
  if (!isCommitted(bytes[0] ?? 0)) throw refusal(status, revision)
  return { status, revision, shard, receipt }
}

/** Makes the verb of a command that may be executed twice, and so needs no session. */
export function idempotentVerb<Answer>(
  kind: number,
  encodeBody: Verb<Answer>['encode'],
  decode: Verb<Answer>['decode'],
): Verb<Answer> {
  const encode: Verb<Answer>['encode'] = (writer, operation) => {
    encodeHead(writer, kind, ANONYMOUS)
    encodeBody(writer, operation)
  }
  return { operation: OPERATION.command, isWrite: false, encode, decode }
}

/** Sends the operation's value as a query. Returns a view of the answer, with its status. */
export const ASK: Verb<Uint8Array> = {
  operation: OPERATION.query,
  isWrite: false,
  encode: encodeValue,
  decode(bytes: Uint8Array): Uint8Array {
    const { status, revision } = decodeCommandReply(bytes)
    if (status !== 'ok' && status !== 'absent' && status !== 'fenced') throw refusal(status, revision)
    return bytes
  },
}

/** A request that a node answers itself, without a state machine. Its body is the operation's value. */
export function requestVerb<Answer>(operation: number, decode: (bytes: Uint8Array) => Answer): Verb<Answer> {
  return { operation, isWrite: false, encode: encodeValue, decode }
}

/** Like {@link requestVerb}, for a request that belongs to no shard. */
export function anyNodeVerb<Answer>(operation: number, decode: (bytes: Uint8Array) => Answer): Verb<Answer> {
  return { ...requestVerb(operation, decode), isForAnyNode: true }
}

export function encodeValue(writer: ByteWriter, { value }: Pick<Operation<unknown>, 'value'>): void {
  writer.raw(value)
}

/** Reads a JSON text in which an engine reports status for people and tools. */
export function readJson(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    throw malformed(`${what} is not JSON`)
  }
}
