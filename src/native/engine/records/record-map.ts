/** Maps record numbers to values, beyond the limit of one `Map`. */

import type { RecordNumber } from './record-store.ts'

/** How many neighbouring records share a `Map`. V8 limits each to 2^24 entries. */
const SPAN = 2 ** 22

/** A value for each of any number of records. */
export class RecordMap<Value> {
  readonly #maps: (Map<RecordNumber, Value> | undefined)[] = []
  readonly #span: number

  constructor(span: number = SPAN) {
    this.#span = span
  }

  get(record: RecordNumber): Value | undefined {
    return this.#maps[this.#placeOf(record)]?.get(record)
  }

  has(record: RecordNumber): boolean {
    return this.#maps[this.#placeOf(record)]?.has(record) === true
  }

  set(record: RecordNumber, value: Value): void {
    const at = this.#placeOf(record)
    this.#maps[at] ??= new Map()
    this.#maps[at].set(record, value)
  }

  delete(record: RecordNumber): void {
    this.#maps[this.#placeOf(record)]?.delete(record)
  }

  clear(): void {
    this.#maps.length = 0
  }

  *[Symbol.iterator](): Generator<readonly [RecordNumber, Value]> {
    for (const map of this.#maps) yield* map ?? []
  }

  #placeOf(record: RecordNumber): number {
    return Math.floor(record / this.#span)
  }
}
