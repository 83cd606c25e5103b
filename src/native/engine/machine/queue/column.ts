/** A column of numbers that takes no memory while all slots have the default. */

import { required } from '../../../../base/assert.ts'

const FEWEST_ROWS = 16

export class SparseColumn {
  readonly #usual: number
  #values: Float64Array

  constructor(usual: number, values: Float64Array = new Float64Array(0)) {
    this.#usual = usual
    this.#values = values
  }

  get(slot: number): number {
    return slot < this.#values.length ? required(this.#values[slot], 'a value') : this.#usual
  }

  set(slot: number, value: number): void {
    const { length } = this.#values
    if (slot >= length) {
      if (value === this.#usual) return
      const rows = roomFor(slot, length)
      this.#values = resized(this.#values, new Float64Array(rows).fill(this.#usual, length))
    }
    this.#values[slot] = value
  }

  copy(): SparseColumn {
    return new SparseColumn(this.#usual, this.#values.slice())
  }
}

/** A column of bits with the default false. */
export class SparseBits {
  #words: Int32Array = new Int32Array(0)

  get(slot: number): boolean {
    const at = slot >>> 5
    return at < this.#words.length && (required(this.#words[at], 'a word') & (1 << slot)) !== 0
  }

  set(slot: number, bit: boolean): void {
    if (bit === this.get(slot)) return
    const at = slot >>> 5
    if (at >= this.#words.length) this.#words = resized(this.#words, new Int32Array(roomFor(at, this.#words.length)))
    this.#words[at] = required(this.#words[at], 'a word') ^ (1 << slot)
  }
}

/** A column of texts with the default `''`. */
export class SparseTexts {
  readonly #values: string[]

  constructor(values: string[] = []) {
    this.#values = values
  }

  get(slot: number): string {
    return slot < this.#values.length ? (this.#values[slot] ?? '') : ''
  }

  set(slot: number, text: string): void {
    if (slot >= this.#values.length && text === '') return
    while (slot > this.#values.length) this.#values.push('')
    this.#values[slot] = text
  }

  copy(): SparseTexts {
    return new SparseTexts(this.#values.slice())
  }
}

/** The new length of a column that needs a row with this number: at least twice the old length. */
export function roomFor(row: number, length: number): number {
  let rows = Math.max(FEWEST_ROWS, length * 2)
  while (rows <= row) rows *= 2
  return rows
}

export function resized<Column extends { set(from: Column): void }>(from: Column, to: Column): Column {
  to.set(from)
  return to
}
