/** Keeps the first bytes of each value of a slab in memory while the slab is on the disk. */

import type { Span } from '../base/span.ts'
import type { BlockShape } from './cold-store.ts'
import type { SlotSet } from './slot-set.ts'

/** The slab of which heads are copied. */
export interface HeadedSlab extends BlockShape {
  /** The length of the longest head of a value that was ever in this slab. */
  readonly headBytes: number
  /** How many slots of the slab, from the first, have ever been used. */
  readonly used: number
  /** The slots that are free again. */
  readonly free: SlotSet
}

/** The size of the buffers in which heads are put together. */
const CHUNK_BYTES = 4096

/**
 * Copies the heads of a slab. Undefined if they would take more than half of its memory.
 *
 * Heads are keys, and the keys of a map usually begin alike. So the result has the length of the prefix that all heads
 * share in one byte, then this prefix, and then the rest of each head.
 */
export function packHeads(bytes: Uint8Array, slab: HeadedSlab): Uint8Array | undefined {
  const { used, slotBytes, headBytes, free } = slab
  if (headBytes === 0) return undefined
  let first = 0
  while (free.has(first)) first++
  const model = first * slotBytes
  let shared = headBytes
  for (let slot = first + 1; slot < used && shared > 0; slot++) {
    let same = 0
    while (same < shared && bytes[slot * slotBytes + same] === bytes[model + same]) same++
    if (same < shared && !free.has(slot)) shared = same
  }
  if (2 * (headBytes - shared) > slotBytes) return undefined
  const heads = new Uint8Array(1 + shared + used * (headBytes - shared))
  let end = 0
  heads[end++] = shared
  for (let at = 0; at < shared; at++) heads[end++] = bytes[model + at] ?? 0
  for (let slot = 0; slot < used; slot++) {
    for (let at = shared; at < headBytes; at++) heads[end++] = bytes[slot * slotBytes + at] ?? 0
  }
  return heads
}

/** Loads a head into the processor's cache; see `Prefetch`. */
export function touchHead(heads: Uint8Array, headBytes: number, slot: number): number {
  const shared = heads[0] ?? 0
  return heads[shared + (slot + 1) * (headBytes - shared)] ?? 0
}

/** Puts heads together again. It never reuses memory, so a head stays valid. */
export class HeadReader {
  #chunk: Uint8Array = new Uint8Array(0)
  #used = 0

  /** Points the span to the `headBytes` of a slot. */
  read(heads: Uint8Array, headBytes: number, slot: number, span: Span): void {
    if (this.#used + headBytes > this.#chunk.length) {
      this.#chunk = new Uint8Array(CHUNK_BYTES)
      this.#used = 0
    }
    const chunk = this.#chunk
    const start = this.#used
    const shared = heads[0] ?? 0
    const rest = 1 + slot * (headBytes - shared)
    for (let at = 0; at < shared; at++) chunk[start + at] = heads[1 + at] ?? 0
    for (let at = shared; at < headBytes; at++) chunk[start + at] = heads[rest + at] ?? 0
    this.#used += headBytes
    span.bytes = chunk
    span.start = start
    span.end = this.#used
  }
}
