/** Limits the unconfirmed bytes of requests and replies to a peer, so that Raft's messages need not wait for them. */

/** How many bytes may be unconfirmed: what a link of 100 Mbit/s carries in 170 ms. */
export const WINDOW_BYTES: number = 2 * 2 ** 20
/** How many bytes may wait until the peer has confirmed earlier ones. */
const WAITING_BYTES = 32 * 2 ** 20

export class Window {
  readonly #send: (frame: Uint8Array) => boolean
  readonly #bytes: number
  #underWay = 0
  /** Oldest first. */
  #waiting: Uint8Array[] = []
  #waitingBytes = 0

  /**
   * A window in which nothing is unconfirmed.
   *
   * @param send hands a frame to the connection, which copies it; false when it has no room
   * @param bytes how many bytes may be unconfirmed
   */
  constructor(send: (frame: Uint8Array) => boolean, bytes: number = WINDOW_BYTES) {
    this.#bytes = bytes
    this.#send = send
  }

  /**
   * Sends a copy of a frame, at once or after earlier ones. Returns false if too much waits. A frame gets at most half
   * of the room that is left, so that short frames still fit when long ones do not.
   */
  send(frame: Uint8Array): boolean {
    if (frame.length > (WAITING_BYTES - this.#waitingBytes) / 2) return false
    this.advance()
    if (this.#waiting.length === 0 && this.#sendNow(frame)) return true
    // The sender may reuse the memory of its frame, as it may with a connection.
    this.#waiting.push(new Uint8Array(frame))
    this.#waitingBytes += frame.length
    return true
  }

  /** Notes that the peer has handled this many more bytes. */
  confirmed(bytes: number): void {
    this.#underWay = Math.max(0, this.#underWay - bytes)
    this.advance()
  }

  /** Sends the waiting frames for which there is room. */
  advance(): void {
    let sent = 0
    for (const frame of this.#waiting) {
      if (!this.#sendNow(frame)) break
      this.#waitingBytes -= frame.length
      sent++
    }
    if (sent > 0) this.#waiting = this.#waiting.slice(sent)
  }

  #sendNow(frame: Uint8Array): boolean {
    if (this.#underWay >= this.#bytes || !this.#send(frame)) return false
    this.#underWay += frame.length
    return true
  }
}
