/**
 * The session with another program: flow control, and the messages that the other program has not confirmed. A session
 * outlasts the route over which it began, so that a node can stop while its clients go on.
 */

import { badArgument } from '../../../base/argument.ts'
import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { Timer } from '../../../base/time.ts'
import type { Peer } from '../../../contract/contract.ts'
import { encodeReceipt, type Greeting, ITEM, MESSAGE_LIMIT_BYTES, type Receipt } from '../../format/wire/program.ts'

/** How many unconfirmed bytes may be on their way to a peer. Beyond that, nothing is sent. */
const BUFFER_BYTES = 256 * 1024
/** After how many received bytes this program confirms them. */
const CONFIRMED_BYTES = 64 * 1024

export class NativePeer implements Peer {
  readonly id: string
  readonly info: Uint8Array
  hasLeft = false
  /** The number by which the node knows the peer; undefined while there is no route. */
  route: number | undefined
  /** Ends the session if no new route comes in time. */
  dropTimer: Timer | undefined
  /** The peer's last greeting in this session. */
  greeting: Greeting | undefined
  readonly #session: number
  readonly #write: (type: number, to: number, content: Uint8Array) => void
  /** The messages after the first `#confirmed` bytes. Each takes as many bytes as its item. */
  #unconfirmed = new ByteWriter(64)
  #confirmed = 0
  #isRefused = false
  /** How many bytes this program has received in the session, and how many of them it has confirmed. */
  #received = 0
  #told = 0
  /** How many of the next bytes have arrived before; Infinity while they belong to an ended session. */
  #skipped = 0

  constructor(
    { id, info }: Pick<Peer, 'id' | 'info'>,
    session: number,
    write: (type: number, to: number, content: Uint8Array) => void,
  ) {
    this.id = id
    this.info = info
    this.#session = session
    this.#write = write
  }

  send(bytes: Uint8Array): boolean {
    if (this.hasLeft) return true
    if (bytes.length > MESSAGE_LIMIT_BYTES)
      throw badArgument('bytes', `at most ${MESSAGE_LIMIT_BYTES} bytes`, `${bytes.length} bytes`)
    if (this.#unconfirmed.length >= BUFFER_BYTES) {
      this.#isRefused = true
      return false
    }
    this.#unconfirmed.u8(ITEM.message)
    this.#unconfirmed.blob(bytes)
    if (this.route !== undefined) this.#write(ITEM.message, this.route, bytes)
    return true
  }

  /**
   * Greets the peer on a new route, and repeats the messages that the old route may have lost.
   *
   * @param home see {@link Greeting.home}
   */
  connect(route: number, home: string): void {
    this.dropTimer?.cancel()
    this.dropTimer = undefined
    this.route = route
    this.#confirm({ session: this.#session, other: this.greeting?.session ?? 0, from: this.#confirmed, home })
    const reader = new ByteReader(this.#unconfirmed.bytes, 0, this.#unconfirmed.length)
    while (reader.remaining > 0) this.#write(reader.u8(), route, reader.blob())
  }

  /** Takes a greeting of the peer, which says where the following messages belong. */
  greeted(greeting: Greeting): void {
    const isForThis = greeting.other === 0 || greeting.other === this.#session
    if (isForThis) this.greeting = greeting
    this.#skipped = isForThis ? this.#received - greeting.from : Number.POSITIVE_INFINITY
  }

  /** Counts a message of this many bytes, head included. Returns false if the message must be ignored. */
  admits(bytes: number): boolean {
    if (this.#skipped > 0) {
      this.#skipped -= bytes
      return false
    }
    this.#received += bytes
    if (this.#received - this.#told >= CONFIRMED_BYTES) this.#confirm(undefined)
    return true
  }

  /**
   * Forgets the messages that the peer has confirmed. Returns true if it has room again after a message was refused.
   */
  confirmed({ total }: Receipt): boolean {
    const kept = this.#unconfirmed
    const bytes = Math.min(total - this.#confirmed, kept.length)
    if (bytes <= 0 || this.#skipped === Number.POSITIVE_INFINITY) return false
    this.#confirmed += bytes
    kept.bytes.copyWithin(0, bytes, kept.length)
    kept.length -= bytes
    if (kept.length === 0 && kept.bytes.length > 2 * BUFFER_BYTES) this.#unconfirmed = new ByteWriter(64)
    if (!this.#isRefused || kept.length >= BUFFER_BYTES) return false
    this.#isRefused = false
    return true
  }

  #confirm(greeting: Greeting | undefined): void {
    if (this.route === undefined) return
    const receipt = { more: this.#received - this.#told, total: this.#received, greeting }
    this.#told = this.#received
    this.#write(ITEM.received, this.route, encodeReceipt(receipt))
  }
}
