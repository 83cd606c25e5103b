/** The slabs of a `ValueArena` that are in memory, the addresses of their values, and how these are prefetched. */

import type { BlockShape } from './cold-store.ts'
import type { SlotSet } from './slot-set.ts'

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
