/**
 * Packs the *heads* of a slab: the first bytes of each value, which stay in memory while the slab is on the disk. Heads
 * are keys, and the keys of a map usually begin alike. So packed heads have the prefix that all of them share, and then
 * the rest of each one.
 */

import type { Span } from '../../../base/binary/span.ts'
import type { Slab } from './slab.ts'

/** Packed heads, from `start` on. */
export interface PackedHeads {
  bytes: Uint8Array
  start: number
  headBytes: number
  sharedBytes: number
}

/** The size of the buffers in which heads are put together. */
const CHUNK_BYTES = 4096

/** Returns the length of the prefix that the heads of a slab share. The slab must have a value. */
export function sharedBytesOf({ bytes, used, slotBytes, headBytes, free }: Slab): number {
  const model = firstOf(free) * slotBytes
  let shared = headBytes
  for (let slot = 0; slot < used && shared > 0; slot++) {
    let same = 0
    while (same < shared && bytes[slot * slotBytes + same] === bytes[model + same]) same++
    if (same < shared && !free.has(slot)) shared = same
  }
  return shared
}

export function packedBytes(slots: number, { headBytes, sharedBytes }: Omit<PackedHeads, 'bytes' | 'start'>): number {
  return sharedBytes + slots * (headBytes - sharedBytes)
}

export function packHeads({ bytes, used, slotBytes, free }: Slab, heads: PackedHeads): void {
  const { bytes: packed, headBytes, sharedBytes } = heads
  const model = firstOf(free) * slotBytes
  let end = heads.start
  for (let at = 0; at < sharedBytes; at++) packed[end++] = bytes[model + at] ?? 0
  for (let slot = 0; slot < used; slot++) {
    for (let at = sharedBytes; at < headBytes; at++) packed[end++] = bytes[slot * slotBytes + at] ?? 0
  }
}

/** Whether the head of a slot begins with a key, which is at most as long as a head. */
export function beginsWith(heads: PackedHeads, slot: number, { bytes: key, start: from, end }: Span): boolean {
  const { bytes, start, sharedBytes } = heads
  const rest = restOf(heads, slot)
  for (let at = 0; at < end - from; at++) {
    if (bytes[(at < sharedBytes ? start : rest) + at] !== key[from + at]) return false
  }
  return true
}

/** Loads a head into the processor's cache; see `Prefetch`. */
export function touchHead(heads: PackedHeads, slot: number): number {
  return (heads.bytes[heads.start] ?? 0) ^ (heads.bytes[restOf(heads, slot) + heads.headBytes - 1] ?? 0)
}

/** Puts heads together again. It never reuses memory, so a head stays valid. */
export class HeadReader {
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
