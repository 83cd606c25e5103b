/** The link to another program, on which both actors and entities send their signals. */

import { TurnoverMap } from '../../base/collection/turnover.ts'
import type { Peer } from '../../contract/contract.ts'

/** The most bytes that wait for a program that is slow to receive. */
export const WAITING_BYTES: number = 16 * 2 ** 20
/** Replies up to this size may exceed the limit, because an error in their place would save little. */
const SHORT_BYTES = 4096

/** Has a bounded outbox, and the open calls in both directions. A subclass gives the signals their format. */
export class PeerLink<Sent, Received> {
  /** The calls to the other program that wait for a reply, by number. */
  readonly sent: TurnoverMap<number, Sent> = new TurnoverMap()
  /** The calls of the other program that have not ended, by number. */
  readonly received: TurnoverMap<number, Received> = new TurnoverMap()
  /** Undefined while the other program is out of reach. */
  #peer: Peer | undefined = undefined
  /** The messages for which the other program had no room, oldest first. */
  #waiting: Uint8Array[] = []
  #waitingBytes = 0

  get isOpen(): boolean {
    return this.#peer !== undefined
  }

  /** Whether further calls and messages may wait for the other program. */
  get hasRoom(): boolean {
    return this.#waitingBytes < WAITING_BYTES
  }

  /** Whether this reply may wait for the other program. */
  hasRoomFor(reply: Uint8Array): boolean {
    return this.hasRoom || reply.length <= SHORT_BYTES
  }

  /** Sends the waiting messages, and all later ones, to this peer. */
  open(peer: Peer): void {
    this.#peer = peer
    this.advance()
  }

  /** Drops the waiting messages. */
  close(): void {
    this.#peer = undefined
    this.#waiting = []
    this.#waitingBytes = 0
  }

  /** Sends a message, or lets a copy of it wait. */
  post(message: Uint8Array): void {
    if (this.#waiting.length === 0 && this.#peer?.send(message) === true) return
    this.#waiting.push(message.slice())
    this.#waitingBytes += message.length
  }

  /** Sends waiting messages until the other program has no more room. */
  advance(): void {
    let sent = 0
    for (const message of this.#waiting) {
      if (this.#peer?.send(message) !== true) break
      this.#waitingBytes -= message.length
      sent++
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent)
  }

  /** Removes the call that a reply names. Returns undefined if the caller has given up. */
  takeSent(number: number): Sent | undefined {
    const call = this.sent.get(number)
    this.sent.delete(number)
    return call
  }

  /** Removes and returns all calls that wait for a reply, because the other program is lost. */
  takeAllSent(): readonly Sent[] {
    const calls = [...this.sent.values()]
    this.sent.clear()
    return calls
  }
}
