/** Sends signals to another program, and queues them while that program has no room. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type { Peer } from '../../../contract/contract.ts'
import { describeReason, type ExitReason } from '../process/exit-reason.ts'

/** The most bytes of messages and replies that wait for a program. */
const WAITING_BYTES = 16 * 2 ** 20
/** Replies and reasons up to this size may exceed the limit, because an error in their place would save little. */
const SHORT_BYTES = 4096

export class Wire {
  readonly #codec: ValueCodec
  /** The connection to the other program; undefined while that program is out of reach. */
  #peer: Peer | undefined = undefined
  readonly #writer = new ByteWriter(256)
  /** The encoded signals for which the other program had no room, oldest first. */
  #waiting: Uint8Array[] = []
  #waitingBytes = 0

  constructor(codec: ValueCodec) {
    this.#codec = codec
  }

  get isOpen(): boolean {
    return this.#peer !== undefined
  }

  open(peer: Peer): void {
    this.#peer = peer
    this.advance()
  }

  /** Drops the waiting signals. */
  close(): void {
    this.#peer = undefined
    this.#waiting = []
    this.#waitingBytes = 0
  }

  get hasRoom(): boolean {
    return this.#waitingBytes < WAITING_BYTES
  }

  /** Whether this reply or reason may wait for the other program. */
  hasRoomFor(content: Uint8Array): boolean {
    return this.hasRoom || content.length <= SHORT_BYTES
  }

  /**
   * Encodes the last part of a signal. Call this before `begin`, because encoding may run code of the application.
   * Throws `UNSERIALIZABLE` and `TOO_LARGE`.
   */
  encode(value: unknown): Uint8Array {
    return this.#codec.encode(value)
  }

  /** Encodes an exit reason. A reason that cannot be encoded, or has no room, is replaced by an error that describes it. */
  encodeReason(reason: ExitReason): Uint8Array {
    try {
      const content = this.#codec.encode(reason)
      if (this.hasRoomFor(content)) return content
    } catch {
      // Go on with the description.
    }
    return this.#codec.encode(new Error(describeReason(reason)))
  }

  begin(type: number): ByteWriter {
    this.#writer.length = 0
    this.#writer.u8(type)
    return this.#writer
  }

  /** Adds the last part of the present signal, and sends the signal or lets it wait. */
  send(content?: Uint8Array): void {
    if (content !== undefined) this.#writer.raw(content)
    const signal = this.#writer.bytes.subarray(0, this.#writer.length)
    if (this.#waiting.length === 0 && this.#peer?.send(signal) === true) return
    this.#waiting.push(signal.slice())
    this.#waitingBytes += signal.length
  }

  /** Sends waiting signals until the other program has no more room. */
  advance(): void {
    let sent = 0
    for (const signal of this.#waiting) {
      if (this.#peer?.send(signal) !== true) break
      this.#waitingBytes -= signal.length
      sent++
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent)
  }
}
