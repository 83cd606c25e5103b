/** A bounded first-in, first-out queue in one array. The array doubles until it reaches the capacity. */
export class Ring<Item> {
  readonly capacity: number
  #slots: (Item | undefined)[]
  #first = 0
  #length = 0

  constructor(capacity: number) {
    this.capacity = capacity
    this.#slots = emptySlots(Math.min(capacity, 16))
  }

  get length(): number {
    return this.#length
  }

  get isFull(): boolean {
    return this.#length >= this.capacity
  }

  /** Returns false, and adds nothing, if the ring is full. */
  push(item: Item): boolean {
    if (this.isFull) return false
    if (this.#length === this.#slots.length) this.#grow()
    this.#slots[(this.#first + this.#length) % this.#slots.length] = item
    this.#length++
    return true
  }

  shift(): Item | undefined {
    if (this.#length === 0) return undefined
    const item = this.#slots[this.#first]
    this.#slots[this.#first] = undefined
    this.#first = (this.#first + 1) % this.#slots.length
    this.#length--
    return item
  }

  /** The item `position` places behind the first; undefined beyond the end. */
  at(position: number): Item | undefined {
    if (position < 0 || position >= this.#length) return undefined
    return this.#slots[(this.#first + position) % this.#slots.length]
  }

  toArray(): Item[] {
    const items: Item[] = []
    for (let at = 0; at < this.#length; at++) {
      const item = this.at(at)
      if (item !== undefined) items.push(item)
    }
    return items
  }

  #grow(): void {
    const grown = emptySlots<Item>(Math.min(this.capacity, this.#slots.length * 2))
    for (let at = 0; at < this.#length; at++) grown[at] = this.at(at)
    this.#slots = grown
    this.#first = 0
  }
}

function emptySlots<Item>(length: number): (Item | undefined)[] {
  // `Array.from` takes several times as long, and an outbox makes a ring for most transactions.
  const slots: (Item | undefined)[] = []
  for (let at = 0; at < length; at++) slots.push(undefined)
  return slots
}
