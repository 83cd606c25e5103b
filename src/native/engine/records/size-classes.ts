/** The sizes of the slots in which a `ValueArena` keeps values. Values of one *size class* share slabs. */

import type { Span } from '../../../base/binary/span.ts'

const GRAIN_BYTES = 16
/** The size of the largest slot in a slab. A larger value has a buffer of its own. */
export const LARGEST_SLOT_BYTES = 16_384

/** The sizes of slots: each is about an eighth larger than the one before, in steps of at least 16 bytes. */
export const SLOT_BYTES: readonly number[] = makeSlotSizes()
/** The size class of a value, indexed by its length in grains, rounded up. */
const CLASSES: Uint8Array = makeClasses()
/** For each size class, a view of one buffer with the length of a slot. It holds nothing between two calls. */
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
  for (let size = GRAIN_BYTES; size < LARGEST_SLOT_BYTES; ) {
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
