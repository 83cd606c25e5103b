/** The slabs of a `ValueArena`, and how their values are prefetched. */

import type { BlockId, BlockShape } from './cold-store.ts'
import { touchHead } from './heads.ts'
import type { SlotSet } from './slot-set.ts'

/**
 * How many of the lowest bits of an address are the number of the slot. The bits above them are the number of the slab.
 * The address of a large value is the complement of the value's number, so its highest bit is set.
 */
export const SLOT_BITS = 12
export const SLOT_MASK: number = (1 << SLOT_BITS) - 1
const CACHE_LINE_BYTES = 64
/** How many bytes of a value `touchValues` loads. The processor prefetches longer reads by itself. */
const TOUCHED_BYTES = 512

/** A slab: a buffer that is cut into slots of one size. A large value is a slab of one slot. */
export interface Slab extends BlockShape {
  /** The address of the first slot. */
  readonly address: number
  /** Undefined while the slab is in the cold store. */
  bytes: Uint8Array | undefined
  /** A view of `bytes`, once somebody has asked for it. */
  view: DataView | undefined
  /** The length of the longest head of a value that was ever in this slab; see `ValueArena.allocate`. */
  headBytes: number
  /** While the slab is in the cold store, the first `headBytes` of each slot, if there is memory; see `packHeads`. */
  heads: Uint8Array | undefined
  /** Where the slab is in the cold store. */
  block: BlockId
  /** Whether a value of the slab was read or written since the last search for cold slabs. */
  isRecent: boolean
  /** Whether the slab is in the cold store and at most half full. */
  isSparse: boolean
  /** How many slots of the slab, from the first, have ever been used. */
  used: number
  /** The slots that are free again. */
  readonly free: SlotSet
}

/**
 * Loads the beginnings of small values into the processor's cache; see `Prefetch`. For a value in the cold store, loads
 * what a write needs. The address of a large value names no slab.
 */
export function touchValues(slabs: readonly (Slab | undefined)[], addresses: Int32Array, count: number): number {
  const slabOf = (at: number): Slab | undefined => slabs[(addresses[at] ?? 0) >>> SLOT_BITS]
  let sum = 0
  for (let at = 0; at < count; at++) sum ^= slabOf(at)?.used ?? 0
  for (let at = 0; at < count; at++) sum ^= touchObjects(slabOf(at))
  for (let at = 0; at < count; at++) sum ^= touchPrefix(slabOf(at))
  for (let at = 0; at < count; at++) sum ^= touchSlot(slabOf(at), (addresses[at] ?? 0) & SLOT_MASK)
  return sum
}

function touchObjects(slab: Slab | undefined): number {
  return slab === undefined ? 0 : slab.free.size ^ ((slab.bytes ?? slab.heads)?.length ?? 0)
}

function touchPrefix(slab: Slab | undefined): number {
  return slab?.heads === undefined ? 0 : (slab.heads[0] ?? 0) ^ slab.free.capacity
}

function touchSlot(slab: Slab | undefined, slot: number): number {
  if (slab === undefined) return 0
  const { bytes, slotBytes, heads, headBytes, free } = slab
  if (bytes === undefined) return free.wordOf(slot) ^ (heads === undefined ? 0 : touchHead(heads, headBytes, slot))
  const start = slot * slotBytes
  const last = start + Math.min(slotBytes, TOUCHED_BYTES) - 1
  let sum = bytes[last] ?? 0
  for (let at = start; at < last; at += CACHE_LINE_BYTES) sum ^= bytes[at] ?? 0
  return sum
}
