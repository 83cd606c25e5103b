/** Counts the spans that this program adds to each trace, because tracing systems refuse very large traces. */

const MOST_SPANS = 1_000
const MOST_TRACES = 1_000

export class TraceSizes {
  readonly #sizes = new Map<string, number>()

  /** Whether the trace has reached its greatest size. Later calls then belong to other traces. */
  isFull(traceId: string): boolean {
    return (this.#sizes.get(traceId) ?? 0) >= MOST_SPANS
  }

  add(traceId: string): void {
    const size = this.#sizes.get(traceId) ?? 0
    // Move the trace to the end, so that the traces that were used least recently come first.
    this.#sizes.delete(traceId)
    this.#sizes.set(traceId, size + 1)
    if (this.#sizes.size <= MOST_TRACES) return
    const [oldest = ''] = this.#sizes.keys()
    this.#sizes.delete(oldest)
  }
}
