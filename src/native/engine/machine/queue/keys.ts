/** Numbers the keys of a queue's messages, so that other data of a key is found by its number. */

import { resized, roomFor } from './column.ts'

/** The number of the key `''`, which stands for messages without a key. */
export const NO_KEY = 0

/** A key keeps its number while the queue has a message with this key. Afterwards another key can get the number. */
export class KeyNames {
  readonly #numbers: Map<string, number> = new Map()
  readonly #names: string[] = ['']
  /** How many messages each key has, by the key's number. */
  #counts: Uint32Array = new Uint32Array(1)
  readonly #free: number[] = []

  /** The number that follows the highest number of a key. */
  get end(): number {
    return this.#names.length
  }

  /** Counts one more message of this key, and returns the key's number. */
  take(name: string): number {
    if (name === '') return NO_KEY
    let number = this.#numbers.get(name)
    if (number === undefined) {
      number = this.#free.pop() ?? this.#names.length
      this.#numbers.set(name, number)
      this.#names[number] = name
      if (number >= this.#counts.length) {
        this.#counts = resized(this.#counts, new Uint32Array(roomFor(number, this.#counts.length)))
      }
    }
    this.#counts[number] = (this.#counts[number] ?? 0) + 1
    return number
  }

  /** Counts one message of this key less. Without any message, the key's number becomes free. */
  release(number: number): void {
    if (number === NO_KEY) return
    const count = (this.#counts[number] ?? 0) - 1
    this.#counts[number] = count
    if (count > 0) return
    this.#numbers.delete(this.name(number))
    this.#names[number] = ''
    this.#free.push(number)
  }

  name(number: number): string {
    return this.#names[number] ?? ''
  }

  all(): readonly string[] {
    return this.#names.slice()
  }
}
