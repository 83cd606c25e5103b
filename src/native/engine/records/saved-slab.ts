/** Describes the slabs of a `ValueArena` for an image: see `native/engine/machine/key-value/image.ts`. */

import type { BlockId, BlockShape } from './cold-store.ts'
import { type Address, isLarge, slotOf } from './slab.ts'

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
  readonly #bits = new Map<Address, Uint8Array>()

  /** @param slotsOf returns how many slots the slab of a value has */
  constructor(slotsOf: (address: Address) => number) {
    this.#slotsOf = slotsOf
  }

  add(address: Address): void {
    const slot = slotOf(address)
    const first = (address | 0) - slot
    let bits = this.#bits.get(first)
    if (bits === undefined) {
      bits = new Uint8Array(bitsBytesOf(this.#slotsOf(address)))
      this.#bits.set(first, bits)
    }
    setBit(bits, slot)
  }

  /** Returns the slabs in the order in which an arena loads them. */
  sorted(): readonly UsedSlots[] {
    const rankOf = ({ address }: UsedSlots): number => (isLarge(address) ? ~address : address)
    return Array.from(this.#bits, ([address, bits]) => ({ address, bits })).sort((a, b) => rankOf(a) - rankOf(b))
  }
}

/** The size of so many bits. */
export function bitsBytesOf(count: number): number {
  return (count + 7) >> 3
}

export function hasBit(bits: Uint8Array, at: number): boolean {
  return ((bits[at >> 3] ?? 0) & (1 << (at & 7))) !== 0
}

export function setBit(bits: Uint8Array, at: number): void {
  bits[at >> 3] = (bits[at >> 3] ?? 0) | (1 << (at & 7))
}
