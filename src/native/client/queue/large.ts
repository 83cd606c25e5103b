/** Sends and fetches payloads that are too large for one command, in pieces. */

import {
  COLD_HEADER,
  encodeHeaders,
  HEADERS_LIMIT_BYTES,
  type Headers,
  LARGE_HEADER,
} from '../../../base/binary/headers.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import { randomId } from '../../../base/random.ts'
import type { CallOptions, OutgoingMessage } from '../../../contract/contract.ts'
import { checkLargePayload } from '../../../contract/errors.ts'
import { ANSWER_HEAD_BYTES, decodeCommandReply } from '../../format/command/command.ts'
import { encodePieceName, QUEUE_COMMAND, QUEUE_QUERY } from '../../format/command/queue.ts'
import { ASK, encodeValue, idempotentVerb } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'

/** How payloads are cut. */
export interface PieceSizes {
  /** The length up to which a payload is sent in one command, at most 1 MiB. */
  readonly whole: number
  /**
   * The length of a piece, at most 1 MiB. Larger ones delay other writes of the shard; smaller ones need more log
   * entries.
   */
  readonly piece: number
}

/** All pieces that are under way fit together into one slab of the log's payload cache. */
const SIZES: PieceSizes = { whole: VALUE_LIMIT_BYTES, piece: 120 * 1024 }

/** A smaller payload is not worth a file of its own, although it is seldom read. */
const COLD_BYTES = 16 * 1024

/**
 * How many pieces of one payload are sent, or fetched, at the same time. This bounds the memory that a transfer needs.
 */
const MOST_SENT = 4
const MOST_FETCHED = 2
const NOTHING = new Uint8Array(0)
const DISCARD = idempotentVerb(QUEUE_COMMAND.discard, encodeValue, () => {})

/** The upload that holds a payload, and the payload's length. */
export interface LargeName {
  readonly upload: number
  readonly bytes: number
}

export type Content = Pick<OutgoingMessage, 'headers' | 'payload' | 'deduplication'>

export interface Destination {
  readonly queue: string
  readonly shard: number
}

export class LargePayloads {
  readonly #router: Router
  readonly #sizes: PieceSizes

  constructor(router: Router, sizes: PieceSizes = SIZES) {
    this.#router = router
    this.#sizes = sizes
  }

  isLarge({ payload: { length }, headers }: Content): boolean {
    return length > this.#sizes.whole || (length > COLD_BYTES && headers[COLD_HEADER] !== undefined)
  }

  /**
   * Uploads the payload to its shard, then calls `send` for the message that refers to it. Repeats both if the shard
   * has dropped the payload before the message came. A `timeout` covers the whole transfer; without one, each piece has
   * the default timeout.
   */
  async send<Message extends Content, Sent>(
    whole: Message,
    to: Destination,
    options: CallOptions,
    send: (message: Message, large: LargeName, options: CallOptions) => Promise<Sent>,
  ): Promise<Sent> {
    checkLargePayload(whole, this.#sizes.whole)
    const { payload } = whole
    const remaining = this.#remaining(options)
    for (;;) {
      const large = { upload: randomId(this.#router.random), bytes: payload.length }
      const headers = headersOf(whole, large)
      try {
        await this.#upload(payload, large.upload, to, remaining)
        return await send({ ...whole, headers, payload: NOTHING }, large, remaining())
      } catch (error) {
        if (isTroupeError(error, 'CONFLICT')) continue
        this.#discard(large.upload, to)
        throw error
      }
    }
  }

  /**
   * Fetches a payload.
   *
   * @param between called before each further piece is fetched
   */
  async fetch({ upload, bytes }: LargeName, from: Destination, between: () => Promise<void>): Promise<Uint8Array> {
    const payload = new Uint8Array(bytes)
    const first = await this.#fetchPiece(upload, 0, from)
    payload.set(first)
    // All pieces but the last have the same length.
    const offsets = offsetsOf(bytes, first.length).slice(1)
    await inParallel(offsets, MOST_FETCHED, async (offset) => {
      await between()
      payload.set(await this.#fetchPiece(upload, offset, from), offset)
    })
    return payload
  }

  async #upload(payload: Uint8Array, upload: number, to: Destination, remaining: () => CallOptions): Promise<void> {
    await inParallel(offsetsOf(payload.length, this.#sizes.piece), MOST_SENT, async (offset) => {
      const value = payload.subarray(offset, offset + this.#sizes.piece)
      await this.#router.submit(
        new Operation(uploadVerb(to.queue, upload, offset), { shard: to.shard, value }),
        remaining(),
      )
    })
  }

  /** Discards a payload, unless a message refers to it after all. If that fails, the shard drops it later. */
  #discard(upload: number, { queue, shard }: Destination): void {
    const discarded = this.#router.ask(DISCARD, shard, {}, (writer) => {
      writer.text(queue)
      writer.u53(upload)
    })
    discarded.catch(() => undefined)
  }

  async #fetchPiece(upload: number, offset: number, { queue, shard }: Destination): Promise<Uint8Array> {
    const answer = await this.#router.ask(ASK, shard, {}, (writer) => {
      writer.u8(QUEUE_QUERY.piece)
      encodePieceName(writer, queue, upload, offset)
    })
    const { status } = decodeCommandReply(answer)
    if (status !== 'ok' || answer.length === ANSWER_HEAD_BYTES) throw new PieceMissing(upload, offset)
    return answer.subarray(ANSWER_HEAD_BYTES)
  }

  #remaining({ signal, timeout }: CallOptions): () => CallOptions {
    const { clock } = this.#router
    const deadline = clock.now() + (timeout ?? 0)
    const signalled = signal === undefined ? {} : { signal }
    if (timeout === undefined) return () => signalled
    return () => ({ ...signalled, timeout: Math.max(0, deadline - clock.now()) })
  }
}

/** The error for a piece of which the shard has no undamaged copy. */
export class PieceMissing extends TroupeError {
  constructor(upload: number, offset: number) {
    const file = `pieces-*-${upload}`
    super(
      'DATA_DAMAGED',
      `the payload is damaged at byte ${offset} on every replica that could be asked. Restore the file ${file} in ` +
        "the nodes' data directories from a copy and redrive the message, or send it again.",
      { details: { file, offset } },
    )
  }
}

/** The headers of a large message, with the one that says where its payload is. */
function headersOf({ headers }: Pick<OutgoingMessage, 'headers'>, { bytes, upload }: LargeName): Headers {
  const all = { ...headers, [LARGE_HEADER]: `${bytes}.${upload}` }
  const { length } = encodeHeaders(all)
  if (length <= HEADERS_LIMIT_BYTES) return all
  throw new TroupeError(
    'TOO_LARGE',
    `headers may take at most ${HEADERS_LIMIT_BYTES} bytes, got ${length} with the header \`${LARGE_HEADER}\`, which ` +
      'Troupe adds to a large message: shorten the others',
  )
}

/** Reads where the payload of a message is; undefined for a message that is not large. */
export function largeOf(headers: Readonly<Record<string, string>>): LargeName | undefined {
  const [, bytes, upload] = LARGE_NAME.exec(headers[LARGE_HEADER] ?? '') ?? []
  const name = { upload: Number(upload), bytes: Number(bytes) }
  return upload === undefined || name.bytes > PAYLOAD_LIMIT_BYTES ? undefined : name
}

const LARGE_NAME = /^(\d{1,9})\.(\d{1,16})$/

function uploadVerb(queue: string, upload: number, offset: number): Verb<void> {
  const encode: Verb<void>['encode'] = (writer, { value }) => {
    encodePieceName(writer, queue, upload, offset)
    writer.blob(value)
  }
  return idempotentVerb(QUEUE_COMMAND.upload, encode, (bytes) => {
    const { status, revision } = decodeCommandReply(bytes)
    if (status === 'ok') return
    if (status !== 'full') throw refusal(status, revision)
    throw new TroupeError(
      'OVERLOADED',
      'a shard is receiving as many payloads above 1 MiB as it accepts at once: send more slowly, and try again',
    )
  })
}

function offsetsOf(bytes: number, step: number): number[] {
  return Array.from({ length: Math.ceil(bytes / step) }, (_, at) => at * step)
}

/** Calls `task` for each offset, with `most` calls at a time. After a rejection no other call begins. */
async function inParallel(offsets: number[], most: number, task: (offset: number) => Promise<void>): Promise<void> {
  const waiting = offsets.reverse()
  const run = async (): Promise<void> => {
    for (let offset = waiting.pop(); offset !== undefined; offset = waiting.pop()) {
      try {
        await task(offset)
      } catch (error) {
        waiting.length = 0
        throw error
      }
    }
  }
  await Promise.all(Array.from({ length: most }, run))
}
