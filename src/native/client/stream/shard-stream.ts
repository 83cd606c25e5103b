/**
 * A stream from one shard. The stream is opened at the shard's leader, or at a node that forwards, and again when the
 * leader changes.
 */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Link, StreamSink } from '../route/link.ts'
import { RetryTimer } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'

export interface StreamHandler {
  /** Writes the request that opens the stream. Called for each attempt. */
  encode(writer: ByteWriter): void
  event(bytes: Uint8Array): void
  /** Called when the stream was lost. It is opened again by itself, unless this function ends it. */
  lost(refusal?: TroupeError): void
}

export class ShardStream implements StreamSink {
  readonly shard: number
  readonly #operation: number
  readonly #router: Router
  readonly #backoff: RetryTimer
  readonly #handler: StreamHandler
  #link: Link | undefined
  #id = 0
  #isEnded = false

  constructor(place: { readonly operation: number; readonly shard: number }, router: Router, handler: StreamHandler) {
    this.shard = place.shard
    this.#operation = place.operation
    this.#router = router
    this.#backoff = new RetryTimer(router)
    this.#handler = handler
  }

  /** The other programs would take the end of this stream for the end of its program. */
  get isReplaced(): boolean {
    return this.#operation === OPERATION.join
  }

  /** Identifies the stream at its node. */
  get id(): number {
    return this.#id
  }

  /** The node at which the stream is open; `''` if that is unknown. */
  get node(): string {
    return this.#link?.node ?? ''
  }

  /** Whether the stream's node has not answered in time. */
  get isSilent(): boolean {
    return this.#link?.isSilent === true
  }

  /** Whether the stream's node has a handicap, and another one is better. */
  get isStuck(): boolean {
    const handicap = this.#link?.handicap ?? 0
    return handicap > 0 && (this.#router.linkTo(this.shard)?.handicap ?? handicap) < handicap
  }

  begin(): void {
    if (this.#isEnded) return
    const link = this.#router.linkTo(this.shard)
    if (link === undefined) {
      this.#backoff.retry(() => this.begin())
      return
    }
    this.#link = link
    const encode = (writer: ByteWriter): void => this.#handler.encode(writer)
    this.#id = link.stream({ operation: this.#operation, shard: this.shard, encode }, this)
  }

  /** Changes the stream's credit. Returns false if the stream is not open: it will then open with the right credit. */
  credit(amount: number): boolean {
    if (amount !== 0) this.#link?.credit(this.shard, this.#id, amount)
    return this.#link !== undefined
  }

  /** Sends a credit of 0, which shows that the consumer is alive. */
  answer(): void {
    this.#link?.credit(this.shard, this.#id, 0)
  }

  /** Writes a request without an answer to the node of the stream. It leaves at the end of the turn. */
  tell(operation: number, encode: (writer: ByteWriter) => void): void {
    this.#link?.tell({ operation, shard: this.shard, encode })
  }

  flushSoon(): void {
    this.#link?.flushSoon()
  }

  /** Sends a request without an answer to the node of the stream, at once. */
  tellNow(operation: number, encode: (writer: ByteWriter) => void): void {
    this.#link?.tellNow({ operation, shard: this.shard, encode })
  }

  event(bytes: Uint8Array): void {
    this.#backoff.reset()
    if (!this.#isEnded) this.#handler.event(bytes)
  }

  lost(refusal?: TroupeError): void {
    this.#link = undefined
    if (this.#isEnded) return
    this.#handler.lost(refusal)
    if (isTroupeError(refusal, 'CLOSED')) this.#router.excluded(refusal)
    if (!this.#isEnded) this.#backoff.retry(() => this.begin())
  }

  /** Called when the node no longer leads the shard, or another one is better. The stream opens again. */
  moved(): void {
    this.#link?.leave(this, this.#id)
    this.lost()
  }

  end(): void {
    this.#isEnded = true
    this.#backoff.cancel()
    this.#link?.end(this.shard, this.#id)
    this.#link = undefined
  }
}
