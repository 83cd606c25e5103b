/** Finds the parts in which two encodings of a value differ, so that a small change of a large state stays small. */

import type { Hunk } from '../../../contract/contract.ts'

/** The size from which on differences are searched for. Smaller values are written as a whole. */
export const LEAST_BYTES = 512
/** The size of the blocks of the former value that are looked for in the new one. */
const BLOCK = 32
const FACTOR = 0x01000193
/** The factor `FACTOR ** (BLOCK - 1)`, with which the first byte of a block counts in its hash. */
const FIRST = powerOf(BLOCK - 1)
/** How many replaced parts (hunks) a difference may have. More would cost more than they save. */
const MOST_HUNKS = 64

/**
 * Finds the replaced parts (hunks) that turn `former` into `next`; undefined if it is better to write the whole value.
 *
 * The search first cuts off the common prefix and suffix. Then it looks for blocks of the former value in the middle of
 * the new one by a rolling hash, as rsync does.
 */
export function differences(former: Uint8Array, next: Uint8Array): readonly Hunk[] | undefined {
  if (former.length < LEAST_BYTES || next.length < LEAST_BYTES) return undefined
  const shorter = Math.min(former.length, next.length)
  let start = 0
  while (start < shorter && former[start] === next[start]) start++
  let tail = 0
  while (tail < shorter - start && former[former.length - 1 - tail] === next[next.length - 1 - tail]) tail++
  const middle = { from: start, until: former.length - tail, start, end: next.length - tail }
  const isSmall = middle.end - start < LEAST_BYTES || middle.until - start < BLOCK
  const hunks = isSmall ? [hunkOf(next, middle)] : matched(former, next, middle)
  const bytes = hunks.reduce((sum, { inserted }) => sum + inserted.length + 12, 0)
  return hunks.length > MOST_HUNKS || bytes > next.length / 2 ? undefined : hunks
}

/** A range of the former value, and the range of the new one that takes its place. */
interface Gap {
  readonly from: number
  readonly until: number
  readonly start: number
  readonly end: number
}

function hunkOf(next: Uint8Array, { from, until, start, end }: Gap): Hunk {
  return { at: from, removed: until - from, inserted: next.subarray(start, end) }
}

function matched(former: Uint8Array, next: Uint8Array, whole: Gap): readonly Hunk[] {
  const blocks = blocksOf(former, whole.from, whole.until)
  const hunks: Hunk[] = []
  let { from, start } = whole
  let hash = hashOf(next, start)
  for (let at = start; at + BLOCK <= whole.end;) {
    const block = blocks.get(hash) ?? -1
    const length =
      block < from ? 0 : commonLength(former, next, { from: block, until: whole.until, start: at, end: whole.end })
    if (length < BLOCK) {
      hash = (Math.imul(hash - Math.imul(next[at] ?? 0, FIRST), FACTOR) + (next[at + BLOCK] ?? 0)) | 0
      at++
      continue
    }
    if (block > from || at > start) hunks.push(hunkOf(next, { from, until: block, start, end: at }))
    from = block + length
    start = at + length
    at = start
    hash = hashOf(next, at)
  }
  if (from < whole.until || start < whole.end) hunks.push(hunkOf(next, { ...whole, from, start }))
  return hunks
}

/** Returns the positions of blocks by their hashes. Of equal blocks, the first counts. */
function blocksOf(bytes: Uint8Array, from: number, until: number): ReadonlyMap<number, number> {
  const blocks = new Map<number, number>()
  for (let at = from; at + BLOCK <= until; at += BLOCK) {
    const hash = hashOf(bytes, at)
    if (!blocks.has(hash)) blocks.set(hash, at)
  }
  return blocks
}

function commonLength(former: Uint8Array, next: Uint8Array, { from, until, start, end }: Gap): number {
  const most = Math.min(until - from, end - start)
  let length = 0
  while (length < most && former[from + length] === next[start + length]) length++
  return length
}

function hashOf(bytes: Uint8Array, at: number): number {
  let hash = 0
  for (let offset = 0; offset < BLOCK; offset++) hash = (Math.imul(hash, FACTOR) + (bytes[at + offset] ?? 0)) | 0
  return hash
}

function powerOf(exponent: number): number {
  let power = 1
  for (let left = exponent; left > 0; left--) power = Math.imul(power, FACTOR)
  return power
}
