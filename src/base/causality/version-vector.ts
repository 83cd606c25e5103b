/**
 * A dotted version vector: the set of changes that a replica has seen. It is one vector for all keys (Gonçalves et al.
 * 2017), so a key stores nothing but its present values, and a deleted key stores nothing.
 */

import { required } from '../assert.ts'
import { type ByteReader, type ByteWriter, malformed } from '../binary/bytes.ts'
import type { Dot } from './dot.ts'

/**
 * For each life (one run of a replica) the numbers of its changes that were seen, as ranges: `[from, to, from, to, …]`,
 * both included, in order, and with gaps between them. Usually this is one range from 1.
 */
type Ranges = number[]

const COVERED_LIVES = 32

export class VersionVector {
  /** The life that has changed last comes last. */
  readonly #lives = new Map<number, Ranges>()
  /** The life that has changed last, and its ranges. Most changes belong to it. */
  #newest = Number.NaN
  #newestRanges: Ranges = []

  has({ life, number }: Dot): boolean {
    const ranges = life === this.#newest ? this.#newestRanges : this.#lives.get(life)
    if (ranges === undefined || number > (ranges[ranges.length - 1] ?? 0)) return false
    return (ranges[placeOf(ranges, number) * 2] ?? number + 1) <= number
  }

  /** Whether this change and all earlier ones of the same life (one run of a replica) were seen. */
  covers({ life, number }: Dot): boolean {
    const ranges = this.#lives.get(life)
    return ranges !== undefined && ranges[0] === 1 && required(ranges[1], 'a bound') >= number
  }

  /** The highest number of a change of this life (one run of a replica) that was seen; 0 if there is none. */
  lastOf(life: number): number {
    return this.#lives.get(life)?.at(-1) ?? 0
  }

  /** Whether all changes from one number to another were seen. */
  hasRange(life: number, from: number, to: number): boolean {
    const ranges = this.#lives.get(life) ?? []
    return (ranges[placeOf(ranges, to) * 2] ?? from + 1) <= from
  }

  /** For the lives (runs of replicas) that have changed last, the last change that `covers` is true for. */
  get covered(): readonly Dot[] {
    const dots: Dot[] = []
    for (const [life, [from, to = 0]] of this.#lives) if (from === 1) dots.push({ life, number: to })
    return dots.slice(-COVERED_LIVES)
  }

  add({ life, number }: Dot): void {
    this.addRange(life, number, number)
  }

  /** Adds the changes `from` to `to`, both included, of a life (one run of a replica). */
  addRange(life: number, from: number, to: number): void {
    if (to < from || from < 1) return
    if (life !== this.#newest) {
      this.#newest = life
      this.#newestRanges = this.#lives.get(life) ?? [from, to]
      this.#lives.delete(life)
      this.#lives.set(life, this.#newestRanges)
    }
    const ranges = this.#newestRanges
    const last = ranges.length - 1
    const end = ranges[last] ?? 0
    if (from === end + 1) ranges[last] = to
    else insert(ranges, from, to)
  }

  merge(other: VersionVector): void {
    other.visitRanges((life, from, to) => this.addRange(life, from, to))
  }

  /** Visits each range of seen changes. */
  visitRanges(visit: (life: number, from: number, to: number) => void): void {
    for (const [life, ranges] of this.#lives) {
      for (let at = 0; at < ranges.length; at += 2)
        visit(life, required(ranges[at], 'a bound'), required(ranges[at + 1], 'a bound'))
    }
  }

  includes(other: VersionVector): boolean {
    let hasAll = true
    other.visitRanges((life, from, to) => {
      hasAll &&= this.hasRange(life, from, to)
    })
    return hasAll
  }

  copy(): VersionVector {
    const copied = new VersionVector()
    copied.merge(this)
    return copied
  }

  get size(): number {
    let size = 0
    for (const ranges of this.#lives.values()) size += ranges.length / 2
    return size
  }

  write(writer: ByteWriter): void {
    writer.u32(this.#lives.size)
    for (const life of this.#lives.keys()) {
      writer.u53(life)
      this.#writeLife(writer, life)
    }
  }

  /** Writes which changes of a life (one run of a replica) were seen. */
  #writeLife(writer: ByteWriter, life: number): void {
    const ranges = this.#lives.get(life) ?? []
    writer.u32(ranges.length / 2)
    for (const bound of ranges) writer.u53(bound)
  }

  /** Adds what `writeLife` has written. */
  #readLife(reader: ByteReader, life: number): void {
    for (let left = reader.u32(); left > 0; left--) {
      const from = reader.u53()
      const to = reader.u53()
      if (from < 1 || to < from) throw malformed('each range of a version vector must end after it begins')
      this.addRange(life, from, to)
    }
  }

  static read(reader: ByteReader): VersionVector {
    const vector = new VersionVector()
    for (let left = reader.u32(); left > 0; left--) vector.#readLife(reader, reader.u53())
    return vector
  }
}

/** The place of the first range that ends at `number` or later. */
function placeOf(ranges: Ranges, number: number): number {
  let low = 0
  let high = ranges.length / 2
  while (low < high) {
    const middle = (low + high) >>> 1
    if (required(ranges[middle * 2 + 1], 'a bound') < number) low = middle + 1
    else high = middle
  }
  return low
}

/** Inserts a range, and joins it with those that it overlaps or touches. */
function insert(ranges: Ranges, from: number, to: number): void {
  const first = placeOf(ranges, from - 1) * 2
  let [start, end, next] = [from, to, first]
  for (; next < ranges.length && required(ranges[next], 'a bound') <= to + 1; next += 2) {
    start = Math.min(start, ranges[next] ?? start)
    end = Math.max(end, ranges[next + 1] ?? end)
  }
  ranges.splice(first, next - first, start, end)
}
