/**
 * The slabs of a `ValueArena` that are in memory, the addresses of their values, and how these are prefetched. Values of
 * one *size class* share slabs.
 */

import { required } from '../../../base/assert.ts'
import type { Span } from '../../../base/binary/span.ts'
import type { BlockShape } from './cold-store.ts'

/**
 * The place of a value in its arena, in 32 bits, signed or unsigned. It is used together with the value's length. The
 * lowest `SLOT_BITS` are the number of the slot, and the bits above them the number of the slab. The address of a large
 * value is the complement of the value's number, so its highest bit is set.
 */
export type Address = number

export const SLOT_BITS = 12
export const SLOT_MASK: number = (1 << SLOT_BITS) - 1
/** The order of a map's keys is divided into so many *regions*, of about the same number of keys. */
export const REGIONS = 16
const CACHE_LINE_BYTES = 64
/** How many bytes of a value `touchValues` loads. The processor prefetches longer reads by itself. */
const TOUCHED_BYTES = 512

/** A slab: a buffer that is cut into slots of one size. A large value is a slab of one slot. */
export interface Slab extends BlockShape {
  /** The address of the first slot. */
  readonly address: Address
  readonly bytes: Uint8Array
  /** A view of `bytes`, once somebody has asked for it. */
  view: DataView | undefined
  /** The region whose new values this slab takes. */
  readonly region: number
  /** The length of the longest head of a value that was ever in this slab; see `ValueArena.allocate`. */
  headBytes: number
  /** Whether a value of the slab was read or written since the last search for cold slabs. */
  isRecent: boolean
  /** How many slots of the slab, from the first, have ever been used. */
  used: number
  /** The slots that are free again. */
  readonly free: SlotSet
}

export type SlabContent = Pick<Slab, 'address' | 'slots' | 'slotBytes' | 'region' | 'bytes'>

export function isLarge(address: Address): boolean {
  return (address | 0) < 0
}

export function slotOf(address: Address): number {
  return isLarge(address) ? 0 : address & SLOT_MASK
}

export function isFull(slab: Slab): boolean {
  return slab.used === slab.slots && slab.free.size === 0
}

export function isEmpty(slab: Slab): boolean {
  return slab.free.size === slab.used
}

/** Clears the slots without a value before a slab goes to the disk. They may have data that a vacuum has erased there. */
export function clearVacant({ bytes, slotBytes, used, free }: Slab): void {
  bytes.fill(0, used * slotBytes)
  if (free.size === 0) return
  for (let slot = 0; slot < used; slot++) if (free.has(slot)) bytes.fill(0, slot * slotBytes, (slot + 1) * slotBytes)
}

/**
 * Loads the beginnings of small values into the processor's cache, if they are in memory; see `Prefetch`. The address of
 * a large value names no slab.
 */
export function touchValues(slabs: readonly (Slab | undefined)[], addresses: Int32Array, count: number): number {
  const slabOf = (at: number): Slab | undefined => slabs[(addresses[at] ?? 0) >>> SLOT_BITS]
  let sum = 0
  for (let at = 0; at < count; at++) sum ^= slabOf(at)?.used ?? 0
  for (let at = 0; at < count; at++) sum ^= slabOf(at)?.bytes.length ?? 0
  for (let at = 0; at < count; at++) sum ^= touchSlot(slabOf(at), (addresses[at] ?? 0) & SLOT_MASK)
  return sum
}

function touchSlot(slab: Slab | undefined, slot: number): number {
  if (slab === undefined) return 0
  const { bytes, slotBytes } = slab
  const start = slot * slotBytes
  const last = start + Math.min(slotBytes, TOUCHED_BYTES) - 1
  let sum = bytes[last] ?? 0
  for (let at = start; at < last; at += CACHE_LINE_BYTES) sum ^= bytes[at] ?? 0
  return sum
}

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
    return (required(this.#words[(slot / WORD_SLOTS) | 0], 'a word') & bitOf(slot)) !== 0
  }

  /** Adds a slot, which must not be in the set. */
  add(slot: number): void {
    const at = (slot / WORD_SLOTS) | 0
    this.#words[at] = required(this.#words[at], 'a word') | bitOf(slot)
    if (this.#size++ === 0 || at < this.#first) this.#first = at
  }

  /** Removes the lowest slot, and returns it. Undefined if the set is empty. */
  take(): number | undefined {
    if (this.#size === 0) return undefined
    while (this.#words[this.#first] === 0) this.#first++
    const word = required(this.#words[this.#first], 'a word')
    const lowest = word & -word
    this.#words[this.#first] = word ^ lowest
    this.#size--
    return this.#first * WORD_SLOTS + 31 - Math.clz32(lowest)
  }
}

function bitOf(slot: number): number {
  return 1 << (slot % WORD_SLOTS)
}

const GRAIN_BYTES = 16
/** The size of the largest slot in a slab. A larger value has a buffer of its own. */
export const LARGEST_SLOT_BYTES = 16_384

/** The sizes of slots: each is about an eighth larger than the one before, in steps of at least 16 bytes. */
export const SLOT_BYTES: readonly number[] = makeSlotSizes()
/** The size class of a value, indexed by its length in grains, rounded up. */
const CLASSES: Uint8Array = makeClasses()
/** For each size class, a view of one buffer with the length of a slot. Its user clears what an earlier value has left. */
const STAGES: readonly Uint8Array[] = makeStages()

export function classOf(length: number): number {
  return CLASSES[(length + GRAIN_BYTES - 1) >>> 4] ?? 0
}

/**
 * Returns a buffer in which to prepare the slot of a value. Undefined for a large value. V8 copies to shared memory byte
 * by byte unless both addresses are aligned alike, which is slower than two aligned copies.
 */
export function stageOf(length: number): Uint8Array | undefined {
  return length > LARGEST_SLOT_BYTES ? undefined : STAGES[classOf(length)]
}

/** Whether two parts of a value need no stage, because they follow each other and are aligned like a slot. */
export function isStaged(head: Span, rest: Span): boolean {
  return head.end === rest.start && head.bytes === rest.bytes && ((head.bytes.byteOffset + head.start) & 7) === 0
}

function makeStages(): readonly Uint8Array[] {
  const bytes = new Uint8Array(LARGEST_SLOT_BYTES)
  return SLOT_BYTES.map((length) => bytes.subarray(0, length))
}

function makeSlotSizes(): readonly number[] {
  const sizes: number[] = []
  for (let size = GRAIN_BYTES; size < LARGEST_SLOT_BYTES;) {
    sizes.push(size)
    const step = Math.max(GRAIN_BYTES, 2 ** Math.floor(Math.log2(size / 8)))
    size += step
  }
  return [...sizes, LARGEST_SLOT_BYTES]
}

function makeClasses(): Uint8Array {
  const grains = LARGEST_SLOT_BYTES / GRAIN_BYTES
  return Uint8Array.from({ length: grains + 1 }, (_, grain) =>
    SLOT_BYTES.findIndex((size) => size >= grain * GRAIN_BYTES),
  )
}
