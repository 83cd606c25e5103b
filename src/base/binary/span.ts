/** A span is a range of bytes in a larger buffer. Callers reuse one span object, to create no garbage. */

import { required } from '../assert.ts'
import { copyBytes } from './shared-memory.ts'

export interface Span {
  bytes: Uint8Array
  start: number
  /** The offset after the last byte of the span. */
  end: number
}

/** Spans below this length are copied by a loop, which is then faster than `subarray` and `set`. */
const SHORT_BYTES = 48

export function spanOf(bytes: Uint8Array): Span {
  return { bytes, start: 0, end: bytes.length }
}

/** Returns the bytes of a span as a view. */
export function bytesIn({ bytes, start, end }: Span): Uint8Array {
  return bytes.subarray(start, end)
}

/**
 * Compares two spans: below 0 when `a` comes first in the order of bytes, above 0 when `b` does, 0 when they are equal.
 */
export function compareSpans(a: Span, b: Span): number {
  const at = commonLength(a, b)
  if (a.start + at === a.end || b.start + at === b.end) return a.end - a.start - (b.end - b.start)
  return required(a.bytes[a.start + at], 'a byte') - required(b.bytes[b.start + at], 'a byte')
}

/** The length of the longest common prefix. */
export function commonLength({ bytes, start, end }: Span, { bytes: other, start: from, end: until }: Span): number {
  const length = Math.min(end - start, until - from)
  let at = 0
  while (at < length && bytes[start + at] === other[from + at]) at++
  return at
}

export function isEqualSpan(a: Span, b: Span): boolean {
  return a.end - a.start === b.end - b.start && commonLength(a, b) === a.end - a.start
}

export function copySpan({ bytes, start, end }: Span, target: Uint8Array, at: number): void {
  if (end - start > SHORT_BYTES) copyBytes(bytes.subarray(start, end), target, at)
  else for (let from = start; from < end; from++) target[at + from - start] = bytes[from] ?? 0
}
