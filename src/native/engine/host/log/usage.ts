/** Counts the bytes of cached payloads, and how many entries of all groups each segment still has. */

/**
 * The size above which a payload counts as large. Pieces of large messages do, batches of small commands hardly ever.
 */
const SMALL_BYTES: number = 100 * 1024

export class Usage {
  /** The size of the payloads in memory, for small and for large ones. */
  smallBytes = 0
  largeBytes = 0
  readonly #entries = new Map<number, number>()

  get payloadBytes(): number {
    return this.smallBytes + this.largeBytes
  }

  isLarge(payloadBytes: number): boolean {
    return payloadBytes > SMALL_BYTES
  }

  payloadCached(bytes: number): void {
    if (this.isLarge(bytes)) this.largeBytes += bytes
    else this.smallBytes += bytes
  }

  payloadEvicted(bytes: number): void {
    if (this.isLarge(bytes)) this.largeBytes -= bytes
    else this.smallBytes -= bytes
  }

  /** Counts an entry that was written to this segment. Does nothing for 0, which stands for no segment. */
  entryPlaced(segment: number): void {
    if (segment !== 0) this.#entries.set(segment, this.entriesIn(segment) + 1)
  }

  /** Notes that an entry in this segment was replaced, moved or removed. */
  entryRemoved(segment: number): void {
    if (segment === 0) return
    const left = this.entriesIn(segment) - 1
    if (left === 0) this.#entries.delete(segment)
    else this.#entries.set(segment, left)
  }

  /** The number of entries whose newest copy is in this segment. */
  entriesIn(segment: number): number {
    return this.#entries.get(segment) ?? 0
  }
}
