/** Keeps the latest idle runs of a workflow in memory, so that they need no replay. */

type Room = Readonly<Record<'runs' | 'bytes', number>>

const FOR_WAITING: Room = { runs: 2000, bytes: 64 * 1024 * 1024 }

export class Parking<Run> {
  /** The size of each run's history and the function that evicts it, the longest waiting run first. */
  readonly #runs = new Map<Run, { readonly bytes: number; readonly evict: () => void }>()
  readonly #most: Room
  #bytes = 0

  constructor(most: Room = FOR_WAITING) {
    this.#most = most
  }

  add(run: Run, bytes: number, evict: () => void): void {
    this.delete(run)
    this.#runs.set(run, { bytes, evict })
    this.#bytes += bytes
    if (!this.#isFull) return
    for (const [oldest, parked] of this.#runs) {
      if (!this.#isFull || oldest === run) return
      this.delete(oldest)
      parked.evict()
    }
  }

  delete(run: Run): void {
    this.#bytes -= this.#runs.get(run)?.bytes ?? 0
    this.#runs.delete(run)
  }

  get #isFull(): boolean {
    return this.#runs.size > this.#most.runs || this.#bytes > this.#most.bytes
  }
}
