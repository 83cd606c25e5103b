/**
 * A map with `sharding: 'hash-range'` stores each key behind the number of its *slot*, which follows from its hash. So
 * each range of stored keys has an even part of the map, and the number of its shards can change like that of any
 * range-sharded map. This rule never changes, because it says where stored data lies.
 */

import { hashText } from '../binary/hash.ts'

export const SLOTS = 256
/** The length of the text before each key: two hexadecimal digits and a colon. */
export const SLOT_BYTES = 3

/** The text with which all stored keys of a slot begin. */
export function startOfSlot(slot: number): string {
  return `${slot.toString(16).padStart(2, '0')}:`
}

export function storedKey(key: string): string {
  return startOfSlot(hashText(key) % SLOTS) + key
}

/** The stored keys of a slot that lie in a range of keys. An `until` of `''` means the end. */
export function rangeInSlot(
  slot: number,
  { from, until }: { readonly from: string; readonly until: string },
): { readonly from: string; readonly until: string } {
  const start = startOfSlot(slot)
  // The semicolon is the character after the colon.
  return { from: start + from, until: until === '' ? `${start.slice(0, -1)};` : start + until }
}
