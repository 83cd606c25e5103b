/**
 * Remembers a fact about each name that a program has used lately. A program that uses ever new names, such as a queue
 * for each customer, uses a limited amount of memory.
 */

/** The least number of names that are remembered. At most twice as many are. */
export const LEAST_NAMES = 10_000

export class RecentNames<Fact> {
  #recent = new Map<string, Fact>()
  /** The names that were used before the recent ones. */
  #earlier = new Map<string, Fact>()

  get(name: string): Fact | undefined {
    const fact = this.#recent.get(name)
    if (fact !== undefined) return fact
    const earlier = this.#earlier.get(name)
    if (earlier !== undefined) this.set(name, earlier)
    return earlier
  }

  set(name: string, fact: Fact): void {
    this.#recent.set(name, fact)
    if (this.#recent.size < LEAST_NAMES) return
    this.#earlier = this.#recent
    this.#recent = new Map()
  }

  delete(name: string): void {
    this.#recent.delete(name)
    this.#earlier.delete(name)
  }

  clear(): void {
    this.#recent.clear()
    this.#earlier.clear()
  }
}
