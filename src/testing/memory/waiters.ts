/** Callers that wait for an event, such as room in a queue or the end of a message. */

export class Waiters<What> {
  readonly #waiting = new Map<What, Set<() => void>>()

  /** Calls `wake` each time the event `what` happens. Returns a function that ends the wait. */
  add(what: What, wake: () => void): () => void {
    const others = this.#waiting.get(what) ?? new Set()
    this.#waiting.set(what, others.add(wake))
    return () => {
      others.delete(wake)
      if (others.size === 0 && this.#waiting.get(what) === others) this.#waiting.delete(what)
    }
  }

  wake(what: What): void {
    for (const wake of this.#waiting.get(what) ?? []) wake()
  }

  wakeAll(): void {
    for (const what of this.#waiting.keys()) this.wake(what)
  }
}
