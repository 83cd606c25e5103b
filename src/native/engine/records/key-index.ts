/** A key index keeps the records of a memtable in the order of their keys' bytes. */

import { required } from '../../../base/assert.ts'
import { commonLength, compareSpans, type Span, spanOf } from '../../../base/binary/span.ts'
import { NONE, type RecordNumber } from './record-store.ts'

/** The number of records at which a leaf of the index is split. */
const LEAF_RECORDS = 512
/** How many records may wait to be inserted. This bounds the longest pause to a few hundred microseconds. */
const MOST_ARRIVALS = 1024
const NO_WORDS: Int32Array = new Int32Array(0)

/** Returns the key of a record, as a span that is valid until the next call. */
export type KeyOf = (record: RecordNumber) => Span

/** A place between two records of the index, valid until the index's `version` changes. */
export interface IndexPosition {
  leaf: number
  slot: number
}

/** An image stores each leaf in this form; see `Leaf`. */
export interface SavedLeaf {
  readonly low: Uint8Array
  readonly skip: number
  /** The abbreviation and the number of each record. */
  readonly words: Int32Array
}

/**
 * The index has sorted leaves below a sorted root: two binary searches find a key, and a change moves only one short
 * array.
 *
 * Each record has an abbreviation: the first four bytes of its key after the prefix that all keys of its leaf share
 * (prefix truncation, Bayer and Unterauer 1977). Abbreviations lie together in memory and are compared first. Keys are
 * spread over the memory, and are read only if abbreviations are equal.
 *
 * A new record waits until somebody asks for the order, or until many wait. Inserting them together, in order, costs
 * half as much as inserting each alone, because each leaf is loaded into the cache once.
 *
 * Invariant: the keys of a leaf are at or above its `low`, and below that of the next leaf. The first leaf's `low` is
 * empty.
 */
export class KeyIndex {
  readonly #keyOf: KeyOf
  readonly #leaves: Leaf[] = [new Leaf(new Uint8Array(0))]
  readonly #root: RootAbbreviations = new RootAbbreviations()
  /** Records that were added and are not inserted into a leaf yet. */
  readonly #arrivals: RecordNumber[] = []
  #size = 0
  #version = 0
  /** The error of a key that could not be read. The leaves may lack records since then, so each later reader gets it. */
  #failure: { readonly error: unknown } | undefined

  constructor(keyOf: KeyOf) {
    this.#keyOf = keyOf
  }

  get size(): number {
    return this.#size
  }

  /** A number that changes whenever a record is inserted into a leaf or removed. */
  get version(): number {
    return this.#version
  }

  /** Adds a record, whose key must not be in the index. The index may read the key from the record later. */
  insert(record: RecordNumber): void {
    this.#size++
    if (this.#arrivals.push(record) === MOST_ARRIVALS) this.#settle()
  }

  /** Adds a record whose key is above all that the index has ever had. */
  push(record: RecordNumber, key: Span): void {
    const at = this.#leaves.length - 1
    this.#size++
    this.#place(record, key, at, this.#leaf(at).count)
  }

  remove(record: RecordNumber, key: Span): void {
    this.#size--
    if (this.#removeArrival(record)) return
    const at = this.#leafOf(key)
    const leaf = this.#leaf(at)
    leaf.remove(this.#slotOf(leaf, key))
    this.#version++
    if (leaf.count === 0 && this.#leaves.length > 1) this.#removeLeaf(at)
  }

  /** Removes records whose keys are unknown. This searches the whole index. */
  removeAll(records: ReadonlySet<RecordNumber>): void {
    this.#settle()
    this.#size -= records.size
    this.#version++
    for (let at = this.#leaves.length - 1; at >= 0; at--) {
      const leaf = this.#leaf(at)
      for (let slot = leaf.count - 1; slot >= 0; slot--) if (records.has(leaf.record(slot))) leaf.remove(slot)
      if (leaf.count === 0 && this.#leaves.length > 1) this.#removeLeaf(at)
    }
  }

  /** The position of the first record whose key is not below `key`. */
  seek(key: Span): IndexPosition {
    this.#settle()
    const leaf = this.#leafOf(key)
    return { leaf, slot: this.#slotOf(this.#leaf(leaf), key) }
  }

  /** Divides the order into at most so many about equal parts, and returns that of a key. This reads no record. */
  partOf(key: Span, parts: number): number {
    const leaves = this.#leaves
    return leaves.length === 1 ? 0 : this.#root.search(key, leaves, Math.min(parts, leaves.length))
  }

  end(): IndexPosition {
    this.#settle()
    const leaf = this.#leaves.length - 1
    return { leaf, slot: this.#leaf(leaf).count }
  }

  /** Returns the record after the position and moves past it; {@link NONE} at the end. */
  next(position: IndexPosition): RecordNumber {
    if (position.slot >= this.#leaf(position.leaf).count) {
      if (position.leaf + 1 >= this.#leaves.length) return NONE
      position.leaf++
      position.slot = 0
    }
    return this.#leaf(position.leaf).record(position.slot++)
  }

  /** Returns the record before the position and moves before it; {@link NONE} at the beginning. */
  previous(position: IndexPosition): RecordNumber {
    if (position.slot === 0) {
      if (position.leaf === 0) return NONE
      position.leaf--
      position.slot = this.#leaf(position.leaf).count
    }
    return this.#leaf(position.leaf).record(--position.slot)
  }

  /**
   * Yields the leaves in order, as views. The index may change in between. A record that stays in the index is yielded
   * once.
   */
  *leaves(): Generator<SavedLeaf> {
    for (let low: Uint8Array | undefined = new Uint8Array(0); low !== undefined;) {
      const { leaf: at, slot } = this.seek(spanOf(low))
      const leaf = this.#leaf(at)
      const saved: SavedLeaf = { low, skip: leaf.skip, words: leaf.wordsFrom(slot) }
      low = this.#leaves[at + 1]?.low
      yield saved
    }
  }

  /** Adds the next leaf to a new index. Leaves may lack some of their records, and empty ones must be left out. */
  load({ low, skip, words }: SavedLeaf): void {
    if (this.#size > 0) {
      this.#leaves.push(new Leaf(low))
      this.#root.insert(this.#leaves.length - 1, this.#leaves)
    }
    const leaf = this.#leaf(this.#leaves.length - 1)
    leaf.skip = skip
    leaf.fill(words)
    this.#size += leaf.count
  }

  /** Call this after the last `load`, when all keys can be read: leaves have taken the ranges of omitted ones. */
  finishLoading(): void {
    for (let at = 0; at < this.#leaves.length; at++) this.#refit(at)
  }

  /** Inserts all waiting records into their leaves. */
  #settle(): void {
    if (this.#failure !== undefined) throw this.#failure.error
    if (this.#arrivals.length === 0) return
    try {
      this.#insertAll(this.#arrivals)
    } catch (error) {
      this.#failure = { error }
      throw error
    }
  }

  #insertAll(arrivals: RecordNumber[]): void {
    const rest = arrivals.slice(this.#append(arrivals))
    arrivals.length = 0
    if (rest.length === 0) return
    for (const rank of this.#ranksOf(rest)) {
      const record = required(rest[rank - Math.floor(rank / MOST_ARRIVALS) * MOST_ARRIVALS], 'a record')
      const key = this.#spanOf(record)
      const at = this.#leafOf(key)
      this.#place(record, key, at, this.#slotOf(this.#leaf(at), key))
    }
  }

  /** Inserts records without a search while their keys ascend. Returns their number. */
  #append(records: readonly RecordNumber[]): number {
    let count = 0
    for (const record of records) {
      const key = this.#spanOf(record)
      const at = this.#leaves.length - 1
      if (!this.#isBehind(this.#leaf(at), key)) break
      this.#place(record, key, at, this.#leaf(at).count)
      count++
    }
    return count
  }

  /**
   * Numbers the waiting records roughly in the order of their keys. The last digits of a number are the record's place
   * in `arrivals`.
   */
  #ranksOf(arrivals: readonly RecordNumber[]): Float64Array {
    const ranks = new Float64Array(arrivals.length)
    const prefix = this.#copyOf(required(arrivals[0], 'a record'))
    for (const record of arrivals) prefix.end = commonLength(prefix, this.#keyOf(record))
    for (const [at, record] of arrivals.entries()) {
      ranks[at] = wordOf(this.#keyOf(record), prefix.end) * MOST_ARRIVALS + at
    }
    return ranks.sort()
  }

  /** Removes a record that waits to be inserted into a leaf. Returns false if it does not wait. */
  #removeArrival(record: RecordNumber): boolean {
    const arrivals = this.#arrivals
    const at = arrivals.lastIndexOf(record)
    if (at < 0) return false
    arrivals[at] = required(arrivals.at(-1), 'a record')
    arrivals.pop()
    return true
  }

  #place(record: RecordNumber, key: Span, at: number, place: number): void {
    let leaf = this.#leaf(at)
    let slot = place
    if (leaf.count === LEAF_RECORDS) {
      this.#split(at, slot, key)
      const right = this.#leaf(at + 1)
      if (compareSpans(spanOf(right.low), key) <= 0) {
        slot -= leaf.count
        leaf = right
      }
    }
    leaf.insert(slot, record, abbreviationOf(key, leaf.skip))
    this.#version++
  }

  #leaf(at: number): Leaf {
    return required(this.#leaves[at], 'a leaf')
  }

  /** Finds the last leaf whose `low` is not above `key`. */
  #leafOf(key: Span): number {
    const leaves = this.#leaves
    return leaves.length === 1 ? 0 : this.#root.search(key, leaves, leaves.length)
  }

  /** Finds the first slot of a leaf whose key is not below `key`. */
  #slotOf(leaf: Leaf, key: Span): number {
    const abbreviation = abbreviationOf(key, leaf.skip)
    let low = 0
    let high = leaf.count
    while (low < high) {
      const middle = (low + high) >>> 1
      const other = leaf.abbreviation(middle)
      const isBelow =
        other === abbreviation ? compareSpans(this.#keyOf(leaf.record(middle)), key) < 0 : other < abbreviation
      if (isBelow) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Whether the leaf has keys, and this key is above all of them. */
  #isBehind(leaf: Leaf, key: Span): boolean {
    return leaf.count > 0 && compareSpans(this.#keyOf(leaf.record(leaf.count - 1)), key) < 0
  }

  /** Splits a full leaf, into which `key` is to be inserted at `slot`. */
  #split(at: number, slot: number, key: Span): void {
    const left = this.#leaf(at)
    // If keys come in ascending order, split the leaf at its end, so that full leaves stay behind and not half-full
    // ones.
    const isLast = at === this.#leaves.length - 1 && slot === left.count
    const middle = isLast ? left.count : LEAF_RECORDS / 2
    const before = this.#copyOf(left.record(middle - 1))
    const first = isLast ? key : this.#keyOf(left.record(middle))
    const low = first.bytes.slice(first.start, first.start + commonLength(before, first) + 1)
    const right = new Leaf(low)
    right.skip = left.skip
    left.moveRest(middle, right)
    this.#leaves.splice(at + 1, 0, right)
    this.#root.insert(at + 1, this.#leaves)
    this.#refit(at)
    this.#refit(at + 1)
  }

  #removeLeaf(at: number): void {
    this.#leaves.splice(at, 1)
    if (at === 0) this.#leaf(0).low = new Uint8Array(0)
    this.#root.remove(at)
    this.#refit(Math.max(at - 1, 0))
  }

  /** Computes the abbreviations of a leaf again if its bounds have moved, and now share a longer or a shorter prefix. */
  #refit(at: number): void {
    const leaf = this.#leaf(at)
    const next = this.#leaves[at + 1]
    const common = next === undefined ? 0 : commonLength(spanOf(leaf.low), spanOf(next.low))
    if (leaf.skip === common) return
    leaf.skip = common
    for (let slot = 0; slot < leaf.count; slot++) {
      leaf.setAbbreviation(slot, abbreviationOf(this.#keyOf(leaf.record(slot)), common))
    }
  }

  /** Returns the key of a record in a span of its own. */
  #spanOf(record: RecordNumber): Span {
    const { bytes, start, end } = this.#keyOf(record)
    return { bytes, start, end }
  }

  #copyOf(record: RecordNumber): Span {
    const { bytes, start, end } = this.#keyOf(record)
    return spanOf(bytes.slice(start, end))
  }
}

class Leaf {
  /**
   * The lower bound of the keys in this leaf. It is only as long as needed to differ from the last key of the leaf
   * before.
   */
  low: Uint8Array
  /** How many first bytes of each key are left out of the abbreviations: all keys that fit into this leaf share them. */
  skip = 0
  count = 0
  /**
   * The abbreviation and the record of each slot. Both share one array, because an array has a few hundred bytes of
   * overhead. It gets room for more at the next insert, which never comes if keys ascend.
   */
  #words: Int32Array = NO_WORDS

  constructor(low: Uint8Array) {
    this.low = low
  }

  record(slot: number): RecordNumber {
    return this.#words[2 * slot + 1] ?? NONE
  }

  abbreviation(slot: number): number {
    return required(this.#words[2 * slot], 'an abbreviation')
  }

  setAbbreviation(slot: number, abbreviation: number): void {
    this.#words[2 * slot] = abbreviation
  }

  insert(slot: number, record: RecordNumber, abbreviation: number): void {
    if (2 * this.count === this.#words.length) this.#grow()
    if (slot < this.count) this.#words.copyWithin(2 * slot + 2, 2 * slot, 2 * this.count)
    this.#words[2 * slot] = abbreviation
    this.#words[2 * slot + 1] = record
    this.count++
  }

  remove(slot: number): void {
    this.#words.copyWithin(2 * slot, 2 * slot + 2, 2 * this.count)
    this.count--
  }

  wordsFrom(slot: number): Int32Array {
    return this.#words.subarray(2 * slot, 2 * this.count)
  }

  /** Gives an empty leaf these abbreviations and records. */
  fill(words: Int32Array): void {
    this.#words = words.slice()
    this.count = words.length / 2
  }

  /** Moves the slots from this one on to an empty leaf. */
  moveRest(slot: number, other: Leaf): void {
    if (slot === this.count) return
    const words = this.#words
    other.count = this.count - slot
    this.fill(words.subarray(0, 2 * slot))
    other.#words = words.copyWithin(0, 2 * slot)
  }

  #grow(): void {
    const words = new Int32Array(2 * LEAF_RECORDS)
    words.set(this.#words)
    this.#words = words
  }
}

/**
 * The root of the index. It has an *abbreviation* for each leaf: some bytes of its `low` as a number. A search compares
 * abbreviations, and reads few leaves.
 *
 * Invariant: the `low` of every leaf but the first begins with `#prefix`. That of the first is empty.
 */
class RootAbbreviations {
  #abbreviations: Float64Array = new Float64Array(16)
  #count = 1
  #prefix: Span = spanOf(new Uint8Array(0))

  /** Divides the leaves into so many equal parts, and finds the last part whose first `low` is not above `key`. */
  search(key: Span, leaves: readonly Leaf[], parts: number): number {
    const last = parts - 1
    const step = this.#count / parts
    const skip = this.#prefix.end
    const common = commonLength(this.#prefix, key)
    if (common < skip) return compareSpans(key, this.#prefix) < 0 ? 0 : last
    const abbreviation = longAbbreviationOf(key, skip)
    let low = 0
    let high = last
    while (low < high) {
      const middle = (low + high + 1) >>> 1
      const at = (middle * step) | 0
      const other = required(this.#abbreviations[at], 'an abbreviation')
      const isAbove = other === abbreviation ? compareSpans(spanOf(lowOf(leaves, at)), key) > 0 : other > abbreviation
      if (isAbove) high = middle - 1
      else low = middle
    }
    return low
  }

  /** Adds the abbreviation of a new leaf, by which searches find the leaf, at this place in `leaves`. */
  insert(at: number, leaves: readonly Leaf[]): void {
    if (this.#count === this.#abbreviations.length) {
      const abbreviations = new Float64Array(2 * this.#count)
      abbreviations.set(this.#abbreviations)
      this.#abbreviations = abbreviations
    }
    this.#abbreviations.copyWithin(at + 1, at, this.#count)
    this.#count++
    const low = spanOf(lowOf(leaves, at))
    const common = this.#count === 2 ? low.end : commonLength(this.#prefix, low)
    if (this.#count > 2 && common === this.#prefix.end) this.#abbreviations[at] = longAbbreviationOf(low, common)
    else this.#shorten(spanOf(low.bytes.slice(0, common)), leaves)
  }

  remove(at: number): void {
    this.#abbreviations.copyWithin(at, at + 1, this.#count)
    this.#count--
  }

  #shorten(prefix: Span, leaves: readonly Leaf[]): void {
    this.#prefix = prefix
    for (let at = 1; at < leaves.length; at++) {
      this.#abbreviations[at] = longAbbreviationOf(spanOf(lowOf(leaves, at)), prefix.end)
    }
  }
}

function lowOf(leaves: readonly Leaf[], at: number): Uint8Array {
  return required(leaves[at], 'a leaf').low
}

/** Returns the four bytes of a key after the first `skip`, as a signed word that compares like them. */
function abbreviationOf(key: Span, skip: number): number {
  return wordOf(key, skip) ^ 0x8000_0000
}

/** Like `abbreviationOf`, with six bytes: the bounds of all leaves differ in more bytes than the keys of one. */
function longAbbreviationOf(key: Span, skip: number): number {
  return wordOf(key, skip) * 65_536 + (wordOf(key, skip + 4) >>> 16)
}

/** Returns four bytes of a key, as a number that compares like the bytes. Missing bytes count as 0. */
function wordOf({ bytes, start, end }: Span, skip: number): number {
  const at = start + skip
  if (at + 4 <= end) {
    const low = ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)
    return (((bytes[at] ?? 0) << 24) | low) >>> 0
  }
  let word = 0
  for (let next = at; next < at + 4; next++) word = (word << 8) | (next < end ? (bytes[next] ?? 0) : 0)
  return word >>> 0
}
