/** Another program, as a member sees it: packs the messages for it into parcels, and unpacks its parcels. */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { Peer, PeerHandler } from '../../../contract/contract.ts'

/** The bytes that may be on their way to a peer before `send` refuses more. */
const WINDOW_BYTES = 256 * 1024
/** A receiver confirms bytes from this number on, so that a short message needs no answer. */
const RECEIPT_BYTES = 32 * 1024
/** The kinds of items in a parcel: `[message u8, bytes blob]` and `[receipt u8, bytes u32]`. */
const ITEM = { message: 0, receipt: 1 } as const
const HEAD_BYTES = 5

export class PostgresPeer implements Peer {
  readonly id: string
  readonly info: Uint8Array
  readonly #filled: () => void
  #parcel: ByteWriter | undefined
  /** The bytes of the sent messages that the peer has not confirmed. */
  #sentBytes = 0
  /** The bytes of the received messages that this program has not confirmed. */
  #receivedBytes = 0
  #isRefused = false
  #hasLeft = false

  /**
   * @param hello see {@link helloOf}
   * @param filled called when a new parcel has its first item
   */
  constructor(hello: Uint8Array, filled: () => void) {
    const reader = new ByteReader(hello)
    this.id = reader.text()
    this.info = reader.raw(reader.remaining).slice()
    this.#filled = filled
  }

  send(bytes: Uint8Array): boolean {
    if (this.#hasLeft) return true
    if (this.#sentBytes >= WINDOW_BYTES) {
      this.#isRefused = true
      return false
    }
    this.#sentBytes += HEAD_BYTES + bytes.length
    this.#begin(ITEM.message).blob(bytes)
    return true
  }

  /** Removes and returns the parcel for the peer; undefined if nothing waits. */
  takeParcel(): Uint8Array | undefined {
    const parcel = this.#parcel?.take(0)
    this.#parcel = undefined
    return parcel
  }

  /** Gives the handler the items of a parcel from the peer. */
  unpack(parcel: Uint8Array, handler: PeerHandler): void {
    for (const reader = new ByteReader(parcel); reader.remaining > 0 && !this.#hasLeft;) {
      if (reader.u8() === ITEM.receipt) this.#confirmed(reader.u32(), handler)
      else {
        const message = reader.blob()
        this.#receivedBytes += HEAD_BYTES + message.length
        handler.received(this, message)
      }
    }
    if (this.#receivedBytes < RECEIPT_BYTES || this.#hasLeft) return
    this.#begin(ITEM.receipt).u32(this.#receivedBytes)
    this.#receivedBytes = 0
  }

  /** Ends sending and receiving. Messages that `send` has accepted stay in the parcel. */
  end(): void {
    this.#hasLeft = true
  }

  #confirmed(bytes: number, handler: PeerHandler): void {
    this.#sentBytes -= bytes
    if (!this.#isRefused || this.#sentBytes >= WINDOW_BYTES) return
    this.#isRefused = false
    handler.hasRoom(this)
  }

  #begin(item: number): ByteWriter {
    if (this.#parcel === undefined) {
      this.#parcel = new ByteWriter(1024)
      this.#filled()
    }
    this.#parcel.u8(item)
    return this.#parcel
  }
}

/** Returns the first parcel of a member to each other one: `[id text, info]`. */
export function helloOf(id: string, info: Uint8Array): Uint8Array {
  const writer = new ByteWriter(32 + info.length)
  writer.text(id)
  writer.raw(info)
  return writer.take(0)
}
