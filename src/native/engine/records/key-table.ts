import { required } from '../../../base/assert.ts'
import { longLivedBuffer } from '../../../base/binary/shared-memory.ts'
import type { Key } from './key.ts'
import { NONE, type RecordNumber } from './record-store.ts'

const FEWEST_SLOTS = 8
/** The number of slots at which a segment is split instead of enlarged, so that no insert copies more than a segment. */
const MOST_SLOTS = 8192
/** How many bits the hashes of a segment share at most. Such a segment is not split further. */
const DEEPEST = 20
const HASHES: number = 2 ** 32

/**
 * A hash table by extendible hashing (Fagin et al. 1979): the first bits of a hash choose a segment, and its last bits
 * a slot, where linear probing begins. A full segment is split into two. The directory doubles if they need one more
 * bit than it has. So the table never has to be copied as a whole.
 *
 * Invariant: the directory has `2 ** #depth` places, and a segment of depth d is in `2 ** (#depth - d)` of them.
 */
export class KeyTable<Sought extends Key = Key> {
  readonly #isOf: (record: RecordNumber, key: Sought) => boolean
  #directory: Segment[] = [new Segment(FEWEST_SLOTS, 0)]
  #depth = 0

  /** @param isOf whether the record has this key; called if their hashes are equal */
  constructor(isOf: (record: RecordNumber, key: Sought) => boolean) {
    this.#isOf = isOf
  }

  find(key: Sought): RecordNumber {
    const { hash } = key
    const { slots, mask } = this.#segment(hash)
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const record = required(slots[2 * slot + 1], 'a slot') - 1
      if (record === NONE) return NONE
      if (slots[2 * slot] === hash && this.#isOf(record, key)) return record
    }
  }

  /** Loads the first slots of these hashes into the processor's cache; see `Prefetch`. */
  touch(hashes: readonly number[], count: number): number {
    const directory = this.#directory
    const shift = 32 - this.#depth
    let sum = 0
    if (this.#depth === 0) return sum
    for (let at = 0; at < count; at++) sum ^= directory[(hashes[at] ?? 0) >>> shift]?.mask ?? 0
    for (let at = 0; at < count; at++) sum ^= directory[(hashes[at] ?? 0) >>> shift]?.slots.length ?? 0
    for (let at = 0; at < count; at++) {
      const hash = hashes[at] ?? 0
      const segment = directory[hash >>> shift]
      sum ^= segment?.slots[2 * (hash & segment.mask)] ?? 0
    }
    return sum
  }

  /** Returns the first record with this hash, without comparing keys. Nearly always `find` returns the same. */
  guess(hash: number): RecordNumber {
    const { slots, mask } = this.#segment(hash)
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const record = required(slots[2 * slot + 1], 'a slot') - 1
      if (record === NONE || slots[2 * slot] === hash) return record
    }
  }

  /** Whether the key of a record has this hash. */
  has(hash: number, record: RecordNumber): boolean {
    const { slots, mask } = this.#segment(hash)
    for (let slot = hash & mask; slots[2 * slot + 1] !== 0; slot = (slot + 1) & mask)
      if (slots[2 * slot + 1] === record + 1) return slots[2 * slot] === hash
    return false
  }

  /** Searches the whole table for the hashes of these records. */
  hashesOf(records: ReadonlySet<RecordNumber>): ReadonlyMap<RecordNumber, number> {
    const hashes = new Map<RecordNumber, number>()
    for (const segment of new Set(this.#directory))
      segment.visit((hash, record) => records.has(record) && hashes.set(record, hash))
    return hashes
  }

  /** Adds a record, whose key must not be in the table. */
  add(hash: number, record: RecordNumber): void {
    let segment = this.#segment(hash)
    while (segment.isFull) {
      this.#grow(segment)
      segment = this.#segment(hash)
    }
    segment.add(hash, record)
  }

  remove(hash: number, record: RecordNumber): void {
    this.#segment(hash).remove(hash, record)
  }

  /**
   * Yields each segment, with a view of its slots; see `Segment`. The table may change in between. A record that stays in
   * the table is yielded once.
   */
  *segments(): Generator<{ readonly depth: number; readonly slots: Int32Array }> {
    for (let hash = 0; hash < HASHES;) {
      const { slots, depth } = this.#segment(hash)
      hash += HASHES / 2 ** depth
      yield { depth, slots: new Int32Array(slots.buffer) }
    }
  }

  /** Adds the records of a segment of this depth, each after its hash. */
  load(depth: number, pairs: Int32Array): void {
    if (pairs.length === 0) return
    const first = required(pairs[0], 'a hash') >>> 0
    // The records are in the order of their slots. They would form long chains in a segment that has others too.
    for (let segment = this.#segment(first); segment.depth < depth; segment = this.#segment(first)) this.#grow(segment)
    for (let at = 0; at < pairs.length; at += 2) this.add(required(pairs[at], 'a hash') >>> 0, pairs[at + 1] ?? NONE)
  }

  #grow(segment: Segment): void {
    if (segment.size < MOST_SLOTS || segment.depth >= DEEPEST) this.#replace(segment, segment.enlarged())
    else this.#split(segment)
  }

  #segment(hash: number): Segment {
    return required(this.#directory[placeOf(hash, this.#depth)], 'a segment for each hash')
  }

  #replace(segment: Segment, larger: Segment): void {
    const at = this.#directory.indexOf(segment)
    this.#directory.fill(larger, at, at + 2 ** (this.#depth - segment.depth))
  }

  #split(segment: Segment): void {
    if (segment.depth === this.#depth) {
      this.#directory = doubled(this.#directory)
      this.#depth++
    }
    const at = this.#directory.indexOf(segment)
    const half = 2 ** (this.#depth - segment.depth - 1)
    this.#directory.fill(segment.split(), at + half, at + 2 * half)
  }
}

/** Doubles each entry. A loop takes a small part of the time of `flatMap`, and a directory can have thousands of entries. */
function doubled(directory: readonly Segment[]): Segment[] {
  const larger: Segment[] = []
  for (const segment of directory) larger.push(segment, segment)
  return larger
}

/** The first `depth` bits of a hash. */
function placeOf(hash: number, depth: number): number {
  return depth === 0 ? 0 : hash >>> (32 - depth)
}

/**
 * A segment: an open-addressing table, at most three quarters full. Each slot has a hash and the record's number plus
 * 1; 0 marks a free slot.
 *
 * Invariant: there is no free slot between the slot that a hash asks for and the slot where it is.
 */
class Segment {
  /** The number of first bits that all hashes of this segment share. */
  depth: number
  readonly slots: Uint32Array
  readonly mask: number
  #count = 0

  constructor(size: number, depth: number) {
    this.depth = depth
    this.slots = new Uint32Array(longLivedBuffer(2 * size * Uint32Array.BYTES_PER_ELEMENT).buffer)
    this.mask = size - 1
  }

  get size(): number {
    return this.mask + 1
  }

  get isFull(): boolean {
    return 4 * (this.#count + 1) > 3 * this.size
  }

  add(hash: number, record: RecordNumber): void {
    const { slots, mask } = this
    let slot = hash & mask
    while (slots[2 * slot + 1] !== 0) slot = (slot + 1) & mask
    slots[2 * slot] = hash
    slots[2 * slot + 1] = record + 1
    this.#count++
  }

  remove(hash: number, record: RecordNumber): void {
    const { slots, mask } = this
    let slot = hash & mask
    while (slots[2 * slot + 1] !== record + 1) slot = (slot + 1) & mask
    this.#vacate(slot)
  }

  /** Empties a slot, and fills the gap with later records that may move up (Knuth 6.4, algorithm R). */
  #vacate(gap: number): void {
    const { slots, mask } = this
    let free = gap
    for (let slot = (free + 1) & mask; slots[2 * slot + 1] !== 0; slot = (slot + 1) & mask) {
      const distance = (slot - required(slots[2 * slot], 'a slot')) & mask
      if (distance < ((slot - free) & mask)) continue
      slots[2 * free] = required(slots[2 * slot], 'a slot')
      slots[2 * free + 1] = required(slots[2 * slot + 1], 'a slot')
      free = slot
    }
    slots[2 * free + 1] = 0
    this.#count--
  }

  enlarged(): Segment {
    const larger = new Segment(2 * this.size, this.depth)
    this.visit((hash, record) => larger.add(hash, record))
    return larger
  }

  /**
   * Moves the hashes whose bit after the first `depth` ones is set to a new segment. This one keeps its memory: all
   * segments split at about the same time, and V8 would free their old memory late.
   */
  split(): Segment {
    const high = new Segment(this.size, ++this.depth)
    const { slots } = this
    for (let at = 0; at < slots.length; at += 2) {
      // A removal can move another record to this slot.
      while (slots[at + 1] !== 0 && (placeOf(required(slots[at], 'a slot'), this.depth) & 1) === 1) {
        high.add(required(slots[at], 'a slot'), required(slots[at + 1], 'a slot') - 1)
        this.#vacate(at / 2)
      }
    }
    return high
  }

  visit(visit: (hash: number, record: RecordNumber) => void): void {
    for (let at = 0; at < this.slots.length; at += 2) {
      const record = required(this.slots[at + 1], 'a slot') - 1
      if (record !== NONE) visit(required(this.slots[at], 'a slot'), record)
    }
  }
}
