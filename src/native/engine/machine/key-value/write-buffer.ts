/** Gathers the writes of a large map, so that its table executes many of them at once. */

import { required } from '../../../../base/assert.ts'
import { copySpan, type Span } from '../../../../base/binary/span.ts'
import type { Key } from '../../records/key.ts'
import { MOST_PREFETCHED, type Prefetch } from '../../records/prefetch.ts'

/** The room of a buffer for each of its writes. */
const BYTES_OF_WRITE = 256
/** A larger write costs more to copy than the buffer saves. */
const LARGEST_BYTES = 2048
/** Each key begins at a multiple of this, like a slot of a slab. V8 copies to shared memory faster then. */
const ALIGNMENT = 8

/** The words of a write. The key begins at `start`, and the value follows it. `revision` is a double. */
const FIELD = { revision: 0, hash: 2, start: 3, keyEnd: 4, end: 5 } as const
const WRITE_WORDS = 6

/** From this number of keys on, a table has a large buffer. Executing it takes about a millisecond. */
export const MANY_KEYS = 50_000
const LARGE_CAPACITY = 1024
/** A table with fewer keys gets a small buffer, of 70 KiB, once it outgrows the processor's cache. */
export const MANY_BYTES: number = 2 * 1024 * 1024
const SMALL_CAPACITY = 256

/** Returns how many writes of this length a table of this size should gather; 0 for none. */
export function capacityFor(length: number, keys: number, bytes: number): number {
  if (length > LARGEST_BYTES) return 0
  if (keys >= MANY_KEYS) return LARGE_CAPACITY
  return bytes >= MANY_BYTES ? SMALL_CAPACITY : 0
}

/**
 * The records of a large map are rarely in the processor's cache, and neither are the pages and segments that lead to
 * them. A batch of writes loads these once, and its cache misses overlap.
 */
export class WriteBuffer {
  /** The most writes of this buffer. */
  readonly capacity: number
  readonly #bytes: Uint8Array
  readonly #words: Int32Array
  readonly #doubles: Float64Array
  // These two objects are reused, to avoid allocations.
  readonly #key: Key
  readonly #value: Span
  #count = 0
  #used = 0
  /** The error of a write. A failed read does not stop the group, so each later call must throw it too. */
  #failure: { readonly error: unknown } | undefined

  constructor(capacity: number) {
    const bytes = new Uint8Array(capacity * BYTES_OF_WRITE)
    this.capacity = capacity
    this.#bytes = bytes
    this.#words = new Int32Array(capacity * WRITE_WORDS)
    this.#doubles = new Float64Array(this.#words.buffer)
    this.#key = { bytes, start: 0, end: 0, hash: 0 }
    this.#value = { bytes, start: 0, end: 0 }
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Copies a write. Returns false if it does not fit. */
  add(key: Key, value: Span, revision: number): boolean {
    const start = this.#used
    const keyEnd = start + key.end - key.start
    const end = keyEnd + value.end - value.start
    if (end > this.#bytes.length || this.#count === this.capacity) return false
    if (this.#failure !== undefined) return false
    copySpan(key, this.#bytes, start)
    copySpan(value, this.#bytes, keyEnd)
    const words = this.#words
    const at = this.#count++ * WRITE_WORDS
    this.#doubles[(at + FIELD.revision) >> 1] = revision
    words[at + FIELD.hash] = key.hash
    words[at + FIELD.start] = start
    words[at + FIELD.keyEnd] = keyEnd
    words[at + FIELD.end] = end
    this.#used = (end + ALIGNMENT - 1) & -ALIGNMENT
    return true
  }

  /** Passes the writes on in their order, and forgets them. The arguments of `write` are valid during the call. */
  drain(prefetch: Prefetch, write: Write): void {
    if (this.#failure !== undefined) throw this.#failure.error
    try {
      this.#writeAll(prefetch, write)
    } catch (error) {
      this.#failure = { error }
      throw error
    }
  }

  #writeAll(prefetch: Prefetch, write: Write): void {
    const words = this.#words
    const key = this.#key
    const value = this.#value
    const until = this.#count * WRITE_WORDS
    for (let from = 0; from < until; from += MOST_PREFETCHED * WRITE_WORDS) {
      const end = Math.min(until, from + MOST_PREFETCHED * WRITE_WORDS)
      for (let at = from; at < end; at += WRITE_WORDS) prefetch.add(required(words[at + FIELD.hash], 'a field'))
      prefetch.load()
      for (let at = from; at < end; at += WRITE_WORDS) {
        key.hash = required(words[at + FIELD.hash], 'a field') >>> 0
        key.start = required(words[at + FIELD.start], 'a field')
        key.end = value.start = required(words[at + FIELD.keyEnd], 'a field')
        value.end = required(words[at + FIELD.end], 'a field')
        write(key, value, required(this.#doubles[(at + FIELD.revision) >> 1], 'a field'))
      }
    }
    this.#count = 0
    this.#used = 0
  }
}

type Write = (key: Key, value: Span, revision: number) => void
