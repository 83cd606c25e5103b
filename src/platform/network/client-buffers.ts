/** Limits the memory that all clients of a node take together: for unread data and incomplete frames. */

/** A client whose buffered bytes count towards the common limit. */
export interface BufferedClient {
  /** The number of bytes that are buffered for the client now. */
  readonly bufferedBytes: number
  /** Disconnects this client. Called when the total exceeds the limit and this client has the most buffered bytes. */
  cutOff(): void
}

export class ClientBuffers {
  readonly #limit: number
  readonly #onCutOff: (() => void) | undefined
  readonly #counted = new Map<BufferedClient, number>()
  #bytes = 0

  /**
   * Counts the buffered bytes of all clients.
   *
   * @param limit bytes; beyond it the client with the most is disconnected, so that slow clients do not harm the others
   */
  constructor(limit: number, onCutOff?: () => void) {
    this.#onCutOff = onCutOff
    this.#limit = limit
  }

  count(client: BufferedClient): void {
    const bytes = client.bufferedBytes
    this.#bytes += bytes - (this.#counted.get(client) ?? 0)
    if (bytes > 0) this.#counted.set(client, bytes)
    else this.#counted.delete(client)
    if (this.#bytes > this.#limit) this.#cutOffLargest()
  }

  forget(client: BufferedClient): void {
    this.#bytes -= this.#counted.get(client) ?? 0
    this.#counted.delete(client)
  }

  /** Counts all clients again, because some bytes may have been sent since the last count. */
  #cutOffLargest(): void {
    let [largest, most]: [BufferedClient | undefined, number] = [undefined, 0]
    this.#bytes = 0
    for (const client of this.#counted.keys()) {
      const bytes = client.bufferedBytes
      this.#counted.set(client, bytes)
      this.#bytes += bytes
      if (bytes > most) [largest, most] = [client, bytes]
    }
    if (this.#bytes <= this.#limit || largest === undefined) return
    this.forget(largest)
    largest.cutOff()
    this.#onCutOff?.()
  }
}
