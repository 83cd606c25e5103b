/** A key hash finds a key's place in a table. Its secret prevents users from choosing keys that collide. */

import { required } from '../../../base/assert.ts'
import { wordAt } from '../../../base/binary/bytes.ts'
import type { Span } from '../../../base/binary/span.ts'

/** 64 random bits. */
export interface HashSecret {
  readonly low: number
  readonly high: number
}

/** How many rounds the hash function runs after the last word of its input. */
const LAST_ROUNDS = 3

/**
 * Hashes keys with HalfSipHash-1-3 (Aumasson and Bernstein 2012, with words of 32 bits). MurmurHash with a secret seed
 * would not do, because there are keys that collide under every seed. Each node has its own secret, so nothing that
 * replicas must agree on may depend on the hash.
 */
export class KeyHash {
  readonly #low: number
  readonly #high: number

  constructor({ low, high }: HashSecret) {
    this.#low = low
    this.#high = high
  }

  get secret(): HashSecret {
    return { low: this.#low, high: this.#high }
  }

  /** @param view a view of the bytes, through which words are read faster */
  of({ bytes, start, end }: Span, view?: DataView): number {
    // Without `| 0`, V8 keeps the state as floating-point numbers, which takes twice as long.
    let v0 = this.#low | 0
    let v1 = this.#high | 0
    let v2 = v0 ^ 0x6c796765
    let v3 = v1 ^ 0x74656462
    const words = (end - start) >> 2
    for (let round = 0; round <= words + LAST_ROUNDS; round++) {
      let word = 0
      if (round < words)
        word = view === undefined ? wordAt(bytes, start + 4 * round) : view.getInt32(start + 4 * round, true)
      else if (round === words) word = lastWord(bytes, start, end)
      else if (round === words + 1) v2 ^= 0xff
      v3 ^= word
      v0 = (v0 + v1) | 0
      v1 = rotate(v1, 5) ^ v0
      v0 = rotate(v0, 16)
      v2 = (v2 + v3) | 0
      v3 = rotate(v3, 8) ^ v2
      v0 = (v0 + v3) | 0
      v3 = rotate(v3, 7) ^ v0
      v2 = (v2 + v1) | 0
      v1 = rotate(v1, 13) ^ v2
      v2 = rotate(v2, 16)
      v0 ^= word
    }
    return (v1 ^ v3) >>> 0
  }
}

function rotate(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by))
}

/** Reads the remaining bytes of a key, with its length in the highest byte. */
function lastWord(bytes: Uint8Array, start: number, end: number): number {
  let word = 0
  for (let at = end - 1; at >= end - ((end - start) & 3); at--) word = (word << 8) | required(bytes[at], 'a byte')
  return word | ((end - start) << 24)
}
