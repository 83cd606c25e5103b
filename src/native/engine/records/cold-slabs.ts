/** Keeps track of the slabs of one `ValueArena` that are on the disk, and describes them for an image. */

import { assert, required } from '../../../base/assert.ts'
import { NO_BYTES } from '../../../base/binary/bytes.ts'
import type { Span } from '../../../base/binary/span.ts'
import type { BlockId, BlockShape, ColdStore } from './cold-store.ts'
import {
  type Address,
  classOf,
  isLarge,
  LARGEST_SLOT_BYTES,
  REGIONS,
  SLOT_BITS,
  type Slab,
  type SlabContent,
  slotOf,
} from './slab.ts'

/** Memory for the notes about slabs. */
export interface NoteArena {
  readonly size: number
  allocate(length: number): Address
  put(note: Uint8Array): Address
  bytesAt(address: Address): Uint8Array
  startOf(address: Address): number
  free(address: Address): void
  recycle(): void
}

/**
 * The words of a slab's row. `block` is a double, and `values` counts the slots in use. The slab's `note` has a bit for
 * each slot in use, and then the packed heads unless `sharedBytes` is negative. Rows of other slabs have no `slots`.
 */
const FIELD = { block: 0, slots: 2, slotBytes: 3, values: 4, note: 5, headBytes: 6, sharedBytes: 7, region: 8 } as const
const ROW_WORDS = 10
/** The `sharedBytes` of a slab whose heads are too long to keep, and of one whose heads had to leave the memory. */
const [NO_HEADS, DROPPED_HEADS] = [-1, -2]
/** `hasHeads` is true while at most one in this many slabs lacks its heads. */
const FEW_HEADLESS = 32
/** Fewer holes among the notes are not worth a compaction. */
const LEAST_HOLES_BYTES: number = 256 * 1024
const NOT_LOADED: Loaded = { address: Number.NaN, bytes: NO_BYTES }
/** How many sparse slabs of other regions a search passes before it takes one of them. */
const MOST_PASSED: number = 4 * REGIONS

interface Loaded {
  readonly address: Address
  readonly bytes: Uint8Array
}

/** The slabs on the disk whose slots have one size. */
interface ColdClass {
  count: number
  bytes: number
  /** The slabs that became *sparse*; see `#sparseValuesOf`. Some have left the disk since. */
  readonly sparse: Address[]
}

/**
 * A node can have a hundred thousand such slabs. So each has a row of numbers and a note in shared buffers, and no
 * objects: these would slow the garbage collector down, and a write would wait for the memory at each of them.
 *
 * Methods take the address of any value in a slab.
 */
export class ColdSlabs {
  readonly #store: ColdStore
  readonly #newNotes: () => NoteArena
  #notes: NoteArena
  /** The memory of the notes that heads did not use after the last `compact`. */
  #slackBytes = 0
  #words = new Int32Array(0)
  #doubles = new Float64Array(0)
  readonly #classes = new Map<number, ColdClass>()
  /** For each buffer of notes, the row whose heads were last put into each slot. Some heads have left since. */
  readonly #owners = new Map<number, number[]>()
  /** The row at which the next search for heads to drop begins. */
  #hand = 0
  readonly #reader = new HeadReader()
  // These two objects are reused, to avoid allocations.
  readonly #heads: PackedHeads = { bytes: NO_BYTES, start: 0, headBytes: 0, sharedBytes: 0 }
  readonly #shape = { slots: 0, slotBytes: 0 }
  /** The last value that was read into memory of its own. Its key and its content are often read one after the other. */
  #loaded = NOT_LOADED
  /** The memory of all heads. */
  #headsBytes = 0
  #slabs = 0
  #storedBytes = 0
  /** How many of the slabs have no heads in memory. */
  #headless = 0
  /** Whether memory is so short that the heads of free slots matter. */
  #isCramped = false

  constructor(store: ColdStore, newNotes: () => NoteArena) {
    this.#store = store
    this.#newNotes = newNotes
    this.#notes = newNotes()
  }

  /** The memory of all heads, and of the last value that was read. */
  get size(): number {
    return this.#headsBytes + this.#loaded.bytes.length
  }

  /** The size of all slabs. */
  get storedBytes(): number {
    return this.#storedBytes
  }

  /** Whether nearly all slabs have their heads in memory. */
  get hasHeads(): boolean {
    return this.#headless * FEW_HEADLESS <= this.#slabs
  }

  /** Copies a slab with at least one value to the disk. Returns false if the store does not take it. */
  add(slab: Slab): boolean {
    const { address, slots, slotBytes, region, headBytes, used, free } = slab
    const block = this.#store.put(slab.bytes, slab)
    if (block === undefined) return false
    const shared = sharedBytesOf(slab)
    const sharedBytes = headBytes === 0 || 2 * (headBytes - shared) > slotBytes ? NO_HEADS : shared
    const row = this.#addRow({ address, slots, slotBytes, region, headBytes, sharedBytes }, block, used - free.size)
    const bits = this.#bitsOf(row).fill(0)
    for (let slot = 0; slot < used; slot++) if (!free.has(slot)) setBit(bits, slot)
    if (sharedBytes >= 0) packHeads(slab, this.#headsOf(row))
    return true
  }

  /** Describes a slab for an image. The result is valid until the next change. */
  save({ address, bits }: UsedSlots): SavedSlab {
    const row = this.#rowAt(address)
    const { slots, slotBytes } = this.#shapeOf(row)
    const { bytes: notes, start, headBytes, sharedBytes } = this.#headsOf(row)
    const bytes = notes.subarray(start, start + this.#headsBytesOf(row))
    const region = this.#word(row, FIELD.region)
    return { address, slots, slotBytes, region, headBytes, sharedBytes, block: this.#blockOf(row), bits, bytes }
  }

  /** Adds a slab of an image, and takes over its block. */
  load(saved: SavedSlab, block: BlockId): void {
    let values = 0
    for (let slot = 0; slot < saved.slots; slot++) if (hasBit(saved.bits, slot)) values++
    const row = this.#addRow(saved, block, values)
    this.#bitsOf(row).set(saved.bits)
    const { bytes, start } = this.#headsOf(row)
    bytes.set(saved.bytes, start)
  }

  /** Adds the row of a slab. The caller fills its note. */
  #addRow(slab: Omit<SavedSlab, 'block' | 'bits' | 'bytes'>, block: BlockId, values: number): number {
    const row = rowOf(slab.address)
    if (row >= this.#words.length) this.#grow(2 * (row + ROW_WORDS))
    const words = this.#words
    this.#doubles[(row + FIELD.block) / 2] = block
    words[row + FIELD.slots] = slab.slots
    words[row + FIELD.slotBytes] = slab.slotBytes
    words[row + FIELD.values] = values
    words[row + FIELD.headBytes] = slab.headBytes
    words[row + FIELD.sharedBytes] = slab.sharedBytes
    words[row + FIELD.region] = slab.region
    this.#addNote(row)
    if (slab.sharedBytes >= 0) this.#addOwner(row)
    this.#count(row, 1)
    if (this.#isSparse(row)) this.#classAt(row).sparse.push(slab.address)
    return row
  }

  /** Reads a value, to the beginning of `into` if that is given and long enough. */
  read(address: Address, into?: Uint8Array): Uint8Array {
    if (into === undefined && this.#loaded.address === (address | 0)) return this.#loaded.bytes
    const row = this.#rowAt(address)
    const bytes = this.#store.get(this.#blockOf(row), slotOf(address), this.#shapeOf(row), into)
    if (into === undefined) this.#loaded = { address: address | 0, bytes }
    return bytes
  }

  /** See `ColdStore.unchecked`. */
  unchecked(address: Address): Uint8Array {
    const row = this.#rowAt(address)
    return this.#store.unchecked?.(this.#blockOf(row), slotOf(address), this.#shapeOf(row)) ?? NO_BYTES
  }

  isDamaged(address: Address): boolean {
    return this.#store.isDamaged?.(this.#blockOf(this.#rowAt(address))) === true
  }

  /** Forgets the last value that was read. */
  unload(): void {
    this.#loaded = NOT_LOADED
  }

  /** See `ColdStore.preload`. */
  preload(address: Address, done: () => void): boolean {
    const row = this.#rowAt(address)
    return this.#store.preload(this.#blockOf(row), slotOf(address), this.#shapeOf(row), done)
  }

  /** Whether so many of the first bytes of a value are in memory. */
  hasHead(address: Address, length: number): boolean {
    const row = rowOf(address)
    return this.#word(row, FIELD.sharedBytes) >= 0 && length <= this.#word(row, FIELD.headBytes)
  }

  /** Whether the slab of a value had its heads in memory until `dropHeads`. */
  hasLostHeads(address: Address): boolean {
    return this.#word(rowOf(address), FIELD.sharedBytes) === DROPPED_HEADS
  }

  /** Points the span to the head of a value; see `hasHead`. */
  readHead(address: Address, span: Span): void {
    this.#reader.read(this.#headsOf(rowOf(address)), slotOf(address), span)
  }

  /** Whether a value begins with a key; see `hasHead`. */
  beginsWith(address: Address, key: Span): boolean {
    return beginsWith(this.#headsOf(rowOf(address)), slotOf(address), key)
  }

  /** Frees a value. Returns true if it was the last one of its slab, which is deleted then. */
  free(address: Address): boolean {
    const row = this.#rowAt(address)
    const values = this.#word(row, FIELD.values) - 1
    if (values === 0) {
      this.#delete(row)
      return true
    }
    const slot = slotOf(address)
    const note = this.#word(row, FIELD.note)
    const bytes = this.#notes.bytesAt(note)
    const at = this.#notes.startOf(note) + (slot >> 3)
    bytes[at] = required(bytes[at], 'a byte') & ~(1 << (slot & 7))
    this.#words[row + FIELD.values] = values
    if (values === this.#sparseValuesOf(row)) this.#classAt(row).sparse.push(address - slot)
    return false
  }

  /** Notes whether memory is short. More slabs count as sparse then. */
  adapt(isCramped: boolean): void {
    if (isCramped === this.#isCramped) return
    this.#isCramped = isCramped
    for (const { sparse } of this.#classes.values()) sparse.length = 0
    for (let row = 0; row < this.#words.length; row += ROW_WORDS)
      if (this.#isSparse(row)) this.#classAt(row).sparse.push(smallAddressOf(row))
  }

  /**
   * Chooses a sparse slab to return to memory, preferably one whose values are in a range of regions. Undefined if a
   * new slab is better.
   */
  chooseSparse(sizeClass: number, region: number, regions: number): Address | undefined {
    const sparse = this.#classes.get(sizeClass)?.sparse ?? []
    for (let at = sparse.length - 1, passed = 0; at >= 0; at--) {
      const address = required(sparse[at], 'a sparse slab')
      const row = rowOf(address)
      const isThere = this.#isSparse(row) && classOf(this.#word(row, FIELD.slotBytes)) === sizeClass
      const distance = this.#word(row, FIELD.region) - region
      if (isThere && (distance < 0 || distance >= regions) && ++passed < MOST_PASSED) continue
      sparse[at] = required(sparse.at(-1), 'a sparse slab')
      sparse.pop()
      if (isThere) return address
    }
    return undefined
  }

  countOf(sizeClass: number): number {
    return this.#classes.get(sizeClass)?.count ?? 0
  }

  bytesOf(sizeClass: number): number {
    return this.#classes.get(sizeClass)?.bytes ?? 0
  }

  slotsOf(address: Address): number {
    return this.#word(rowOf(address), FIELD.slots)
  }

  /**
   * Returns the slab of a value to memory, and deletes it from the disk. A damaged block changes nothing.
   *
   * @param buffer returns memory of this length
   * @param create makes a slab with this memory
   */
  takeBack(value: Address, buffer: (length: number) => Uint8Array, create: (content: SlabContent) => Slab): Slab {
    const row = this.#rowAt(value)
    const { slots, slotBytes } = this.#shapeOf(row)
    const bytes = buffer(slots * slotBytes)
    this.#store.load(this.#blockOf(row), { slots, slotBytes }, bytes)
    const region = this.#word(row, FIELD.region)
    const slab = create({ address: (value | 0) - slotOf(value), slots, slotBytes, region, bytes })
    const bits = this.#bitsOf(row)
    for (let slot = 0; slot < slots; slot++) if (!hasBit(bits, slot)) slab.free.add(slot)
    slab.used = slots
    slab.headBytes = this.#word(row, FIELD.headBytes)
    this.#delete(row)
    return slab
  }

  /**
   * Copies all notes to a new arena once new holes take an eighth of the old one. Overwritten keys share shorter
   * prefixes, so their notes are too large for these holes.
   */
  compact(): void {
    const old = this.#notes
    if (old.size - this.#headsBytes - this.#slackBytes < Math.max(LEAST_HOLES_BYTES, old.size / 8)) return
    this.#notes = this.#newNotes()
    this.#owners.clear()
    for (let row = 0; row < this.#words.length; row += ROW_WORDS) {
      if (this.#word(row, FIELD.slots) === 0) continue
      const note = this.#word(row, FIELD.note)
      const start = old.startOf(note)
      const end = start + this.#bitsBytesOf(row) + this.#headsBytesOf(row)
      this.#words[row + FIELD.note] = this.#notes.put(old.bytesAt(note).subarray(start, end))
      if (this.#headsBytesOf(row) > 0) this.#addOwner(row)
    }
    old.recycle()
    this.#slackBytes = this.#notes.size - this.#headsBytes
  }

  /** Removes heads of at least so many bytes from the memory, or all of them. */
  dropHeads(bytes: number): void {
    const left = Math.max(0, this.#headsBytes - bytes)
    for (; this.#headsBytes > left; this.#hand = (this.#hand + ROW_WORDS) % this.#words.length) {
      if (this.#headsBytesOf(this.#hand) > 0) this.#dropHeadsBeside(this.#word(this.#hand, FIELD.note))
    }
  }

  /** Removes all heads in the buffer of a note, because only a whole buffer can be freed. */
  #dropHeadsBeside(note: Address): void {
    const buffer = rowOf(note)
    const owners = required(this.#owners.get(buffer), 'the rows that have heads in a buffer')
    this.#owners.delete(buffer)
    for (const row of owners) {
      if (rowOf(this.#word(row, FIELD.note)) !== buffer || this.#headsBytesOf(row) === 0) continue
      const bits = this.#bitsOf(row).slice()
      this.#freeNote(row)
      this.#words[row + FIELD.sharedBytes] = DROPPED_HEADS
      this.#addNote(row).set(bits)
    }
  }

  /** Loads what a write of these values needs into the processor's cache; see `Prefetch`. */
  touch(addresses: Int32Array, count: number): number {
    let sum = 0
    for (let at = 0; at < count; at++) sum ^= this.#word(rowOf(addresses[at] ?? 0), FIELD.note)
    for (let at = 0; at < count; at++) sum ^= this.#notes.bytesAt(this.#noteOf(addresses[at] ?? 0)).length
    for (let at = 0; at < count; at++) {
      const address = addresses[at] ?? 0
      if (this.hasHead(address, 0)) sum ^= touchHead(this.#headsOf(rowOf(address)), slotOf(address))
    }
    return sum
  }

  /** Deletes all slabs from the disk. */
  discard(): void {
    for (let row = 0; row < this.#words.length; row += ROW_WORDS)
      if (this.#word(row, FIELD.slots) > 0) this.#delete(row)
  }

  #delete(row: number): void {
    this.unload()
    this.#store.delete(this.#blockOf(row))
    this.#freeNote(row)
    this.#count(row, -1)
    this.#words.fill(0, row, row + ROW_WORDS)
  }

  #count(row: number, change: number): void {
    const { slots, slotBytes } = this.#shapeOf(row)
    this.#storedBytes += change * slots * slotBytes
    if (slotBytes > LARGEST_SLOT_BYTES) return
    const sizeClass = this.#classAt(row)
    sizeClass.count += change
    sizeClass.bytes += change * slots * slotBytes
  }

  #isSparse(row: number): boolean {
    const slots = this.#word(row, FIELD.slots)
    return slots > 0 && this.#word(row, FIELD.values) <= this.#sparseValuesOf(row)
  }

  /** The most values of a sparse slab. A lower number spares writes, but free slots take memory for their heads. */
  #sparseValuesOf(row: number): number {
    const slots = this.#word(row, FIELD.slots)
    return this.#isCramped && this.#word(row, FIELD.sharedBytes) >= 0 ? ((2 * slots) / 3) | 0 : slots >> 1
  }

  #classAt(row: number): ColdClass {
    const number = classOf(this.#word(row, FIELD.slotBytes))
    const found = this.#classes.get(number) ?? { count: 0, bytes: 0, sparse: [] }
    this.#classes.set(number, found)
    return found
  }

  /** Allocates the note of a row, and returns its bits. */
  #addNote(row: number): Uint8Array {
    this.#countNote(row, 1)
    this.#words[row + FIELD.note] = this.#notes.allocate(this.#bitsBytesOf(row) + this.#headsBytesOf(row))
    return this.#bitsOf(row)
  }

  #addOwner(row: number): void {
    const note = this.#word(row, FIELD.note)
    const owners = this.#owners.get(rowOf(note)) ?? []
    while (owners.length < slotOf(note)) owners.push(row)
    owners[slotOf(note)] = row
    this.#owners.set(rowOf(note), owners)
  }

  #freeNote(row: number): void {
    this.#countNote(row, -1)
    this.#notes.free(this.#word(row, FIELD.note))
  }

  #countNote(row: number, change: number): void {
    this.#slabs += change
    this.#headsBytes += change * this.#headsBytesOf(row)
    if (this.#word(row, FIELD.sharedBytes) < 0) this.#headless += change
  }

  #noteOf(address: Address): Address {
    return this.#word(rowOf(address), FIELD.note)
  }

  #bitsOf(row: number): Uint8Array {
    const note = this.#word(row, FIELD.note)
    const start = this.#notes.startOf(note)
    return this.#notes.bytesAt(note).subarray(start, start + this.#bitsBytesOf(row))
  }

  #bitsBytesOf(row: number): number {
    return bitsBytesOf(this.#word(row, FIELD.slots))
  }

  #headsBytesOf(row: number): number {
    const heads = { headBytes: this.#word(row, FIELD.headBytes), sharedBytes: this.#word(row, FIELD.sharedBytes) }
    return heads.sharedBytes < 0 ? 0 : packedBytes(this.#word(row, FIELD.slots), heads)
  }

  #headsOf(row: number): PackedHeads {
    const heads = this.#heads
    const note = this.#word(row, FIELD.note)
    heads.bytes = this.#notes.bytesAt(note)
    heads.start = this.#notes.startOf(note) + this.#bitsBytesOf(row)
    heads.headBytes = this.#word(row, FIELD.headBytes)
    heads.sharedBytes = this.#word(row, FIELD.sharedBytes)
    return heads
  }

  #shapeOf(row: number): BlockShape {
    this.#shape.slots = this.#word(row, FIELD.slots)
    this.#shape.slotBytes = this.#word(row, FIELD.slotBytes)
    return this.#shape
  }

  #blockOf(row: number): number {
    return required(this.#doubles[(row + FIELD.block) >>> 1], 'a block')
  }

  #rowAt(address: Address): number {
    const row = rowOf(address)
    assert(this.#word(row, FIELD.slots) > 0, 'an address is of a slab that is there')
    return row
  }

  #word(row: number, field: number): number {
    return this.#words[row + field] ?? 0
  }

  #grow(length: number): void {
    const words = new Int32Array(length)
    words.set(this.#words)
    this.#words = words
    this.#doubles = new Float64Array(words.buffer)
  }
}

/** Numbers slabs and large values in turn. */
function numberOf(address: Address): number {
  return isLarge(address) ? 2 * ~address + 1 : 2 * (address >>> SLOT_BITS)
}

/** Returns where the row of a slab begins. */
function rowOf(address: Address): number {
  return ROW_WORDS * numberOf(address)
}

/** The address of the slab in a row that has no large value. */
function smallAddressOf(row: number): Address {
  return (row / ROW_WORDS / 2) << SLOT_BITS
}

/**
 * The packed *heads* of a slab, from `start` on: the first bytes of each value, which stay in memory while the slab is on
 * the disk. Heads are keys, and the keys of a map usually begin alike. So packed heads have the prefix that all of them
 * share, and then the rest of each one.
 */
interface PackedHeads {
  bytes: Uint8Array
  start: number
  headBytes: number
  sharedBytes: number
}

/** The size of the buffers in which heads are put together. */
const CHUNK_BYTES = 4096

/** Returns the length of the prefix that the heads of a slab share. The slab must have a value. */
function sharedBytesOf({ bytes, used, slotBytes, headBytes, free }: Slab): number {
  const model = firstOf(free) * slotBytes
  let shared = headBytes
  for (let slot = 0; slot < used && shared > 0; slot++) {
    let same = 0
    while (same < shared && bytes[slot * slotBytes + same] === bytes[model + same]) same++
    if (same < shared && !free.has(slot)) shared = same
  }
  return shared
}

function packedBytes(slots: number, { headBytes, sharedBytes }: Omit<PackedHeads, 'bytes' | 'start'>): number {
  return sharedBytes + slots * (headBytes - sharedBytes)
}

function packHeads({ bytes, used, slotBytes, free }: Slab, heads: PackedHeads): void {
  const { bytes: packed, headBytes, sharedBytes } = heads
  const model = firstOf(free) * slotBytes
  let end = heads.start
  for (let at = 0; at < sharedBytes; at++) packed[end++] = bytes[model + at] ?? 0
  for (let slot = 0; slot < used; slot++) {
    for (let at = sharedBytes; at < headBytes; at++) packed[end++] = bytes[slot * slotBytes + at] ?? 0
  }
}

/** Whether the head of a slot begins with a key, which is at most as long as a head. */
function beginsWith(heads: PackedHeads, slot: number, { bytes: key, start: from, end }: Span): boolean {
  const { bytes, start, sharedBytes } = heads
  const rest = restOf(heads, slot)
  for (let at = 0; at < end - from; at++) {
    if (bytes[(at < sharedBytes ? start : rest) + at] !== key[from + at]) return false
  }
  return true
}

/** Loads a head into the processor's cache; see `Prefetch`. */
function touchHead(heads: PackedHeads, slot: number): number {
  return (heads.bytes[heads.start] ?? 0) ^ (heads.bytes[restOf(heads, slot) + heads.headBytes - 1] ?? 0)
}

/** Puts heads together again. It never reuses memory, so a head stays valid. */
class HeadReader {
  #chunk: Uint8Array = new Uint8Array(0)
  #used = 0

  /** Points the span to the head of a slot. */
  read(heads: PackedHeads, slot: number, span: Span): void {
    const { bytes, start, headBytes, sharedBytes } = heads
    if (this.#used + headBytes > this.#chunk.length) {
      this.#chunk = new Uint8Array(CHUNK_BYTES)
      this.#used = 0
    }
    const chunk = this.#chunk
    const used = this.#used
    const rest = restOf(heads, slot)
    for (let at = 0; at < headBytes; at++) chunk[used + at] = bytes[(at < sharedBytes ? start : rest) + at] ?? 0
    this.#used += headBytes
    span.bytes = chunk
    span.start = used
    span.end = this.#used
  }
}

/** Where the head of a slot would begin if its prefix stood before its rest. */
function restOf({ start, headBytes, sharedBytes }: PackedHeads, slot: number): number {
  return start + slot * (headBytes - sharedBytes)
}

/** Returns the first slot that has a value. */
function firstOf(free: Slab['free']): number {
  let first = 0
  while (free.has(first)) first++
  return first
}

/** The slots of a slab that have values. */
export interface UsedSlots {
  /** The address of the first slot. */
  readonly address: Address
  /** A bit for each slot. */
  readonly bits: Uint8Array
}

export interface SavedSlab extends BlockShape, UsedSlots {
  readonly region: number
  readonly headBytes: number
  /** The place of the slab in the cold store. Undefined for a slab in memory. */
  readonly block: BlockId | undefined
  /** The prefix of the packed heads of a slab in the cold store. Negative if they have left the memory. */
  readonly sharedBytes: number
  /** The content of a slab in memory, or the packed heads of one in the cold store. */
  readonly bytes: Uint8Array
}

/** Collects the addresses of values by their slabs. */
export class SlotCollector {
  readonly #slotsOf: (address: Address) => number
  readonly #slabs: { readonly address: Address; readonly start: number; readonly end: number }[] = []
  /** The bits of all slabs. An array for each slab would cost several cache misses for each value. */
  #bits: Uint8Array = NO_BYTES
  /** By `numberOf` a slab, where its bits begin; 0 if it has none. */
  readonly #starts: number[] = []

  /** @param slotsOf returns how many slots the slab of a value has */
  constructor(slotsOf: (address: Address) => number) {
    this.#slotsOf = slotsOf
  }

  add(address: Address): void {
    const number = numberOf(address)
    while (this.#starts.length <= number) this.#starts.push(0)
    const start = this.#starts[number] || this.#addSlab(address)
    const slot = slotOf(address)
    const at = start + (slot >> 3)
    this.#bits[at] = required(this.#bits[at], 'a byte') | (1 << (slot & 7))
  }

  #addSlab(value: Address): number {
    const start = this.#slabs.at(-1)?.end ?? 1
    const end = start + bitsBytesOf(this.#slotsOf(value))
    this.#bits = withRoom(this.#bits, end)
    this.#slabs.push({ address: (value | 0) - slotOf(value), start, end })
    this.#starts[numberOf(value)] = start
    return start
  }

  /** Returns the slabs in the order in which an arena loads them. */
  sorted(): readonly UsedSlots[] {
    const rankOf = ({ address }: UsedSlots): number => (isLarge(address) ? ~address : address)
    return this.#slabs
      .map(({ address, start, end }) => ({ address, bits: this.#bits.subarray(start, end) }))
      .sort((a, b) => rankOf(a) - rankOf(b))
  }
}

/** The size of so many bits. */
export function bitsBytesOf(count: number): number {
  return (count + 7) >> 3
}

/** Returns these bits, or a longer copy of them if they have fewer bytes. */
export function withRoom(bits: Uint8Array, bytes: number): Uint8Array {
  if (bytes <= bits.length) return bits
  const longer = new Uint8Array(2 * bytes)
  longer.set(bits)
  return longer
}

export function hasBit(bits: Uint8Array, at: number): boolean {
  return ((bits[at >> 3] ?? 0) & (1 << (at & 7))) !== 0
}

export function setBit(bits: Uint8Array, at: number): void {
  bits[at >> 3] = required(bits[at >> 3], 'a byte') | (1 << (at & 7))
}
