/** A set of the slots of one slab. */

/** How many slots a word has. V8 stores such words as small integers on all platforms. */
const WORD_SLOTS = 30

/**
 * A bitmap. A list would need 8 bytes for each slot.
 *
 * Invariant: the words before `#first` are 0.
 */
export class SlotSet {
  readonly #words: number[]
  #first = 0
  #size = 0

  /** An empty set for a slab with so many slots. */
  constructor(slots: number) {
    this.#words = Array.from({ length: Math.ceil(slots / WORD_SLOTS) }, () => 0)
  }

  get size(): number {
    return this.#size
  }

  has(slot: number): boolean {
    return ((this.#words[(slot / WORD_SLOTS) | 0] ?? 0) & bitOf(slot)) !== 0
  }

  /** Adds a slot, which must not be in the set. */
  add(slot: number): void {
    const at = (slot / WORD_SLOTS) | 0
    this.#words[at] = (this.#words[at] ?? 0) | bitOf(slot)
    if (this.#size++ === 0 || at < this.#first) this.#first = at
  }

  /** Removes the lowest slot, and returns it. Undefined if the set is empty. */
  take(): number | undefined {
    if (this.#size === 0) return undefined
    while (this.#words[this.#first] === 0) this.#first++
    const word = this.#words[this.#first] ?? 0
    const lowest = word & -word
    this.#words[this.#first] = word ^ lowest
    this.#size--
    return this.#first * WORD_SLOTS + 31 - Math.clz32(lowest)
  }
}

function bitOf(slot: number): number {
  return 1 << (slot % WORD_SLOTS)
}
