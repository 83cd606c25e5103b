import type { Span } from './span.ts'

const TEXT = new TextEncoder()

/**
 * MurmurHash3 (x86, 32 bit; Austin Appleby). For placement and hash chains. Not for secrets, for detecting damage, or
 * for hash tables whose keys come from outside.
 */
export function hashBytes(bytes: Uint8Array, seed = 0): number {
  // Read words through a view, which takes half the time of reading bytes, because whole snapshots are hashed.
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  let hash = seed | 0
  const words = bytes.length & ~3
  let next = 0
  for (; next + 16 <= words; next += 16) {
    hash = mix(mix(hash, view.getInt32(next, true)), view.getInt32(next + 4, true))
    hash = mix(mix(hash, view.getInt32(next + 8, true)), view.getInt32(next + 12, true))
  }
  for (; next < words; next += 4) hash = mix(hash, view.getInt32(next, true))
  let tail = 0
  for (let at = bytes.length - 1; at >= words; at--) tail = (tail << 8) | view.getUint8(at)
  if (bytes.length > words) hash ^= scramble(tail)
  return avalanche(hash ^ bytes.length)
}

/** {@link hashBytes} of a short span, without a view. */
export function hashSpan({ bytes, start, end }: Span): number {
  let [hash, word] = [0, 0]
  for (let at = 0; at < end - start; at++) {
    word |= (bytes[start + at] ?? 0) << ((at & 3) << 3)
    if ((at & 3) !== 3) continue
    hash = mix(hash, word)
    word = 0
  }
  return avalanche(hash ^ scramble(word) ^ (end - start))
}

/** {@link hashBytes} of the text as UTF-8. */
export function hashText(text: string, seed = 0): number {
  return hashAscii(text, seed | 0, 0, 0) ?? hashBytes(TEXT.encode(text), seed)
}

/** Hashes texts that follow the same prefix, whose part of the work is done once. */
export class PrefixedHash {
  readonly #prefix: string
  #isAscii = true
  #hash = 0
  /** The bytes of the prefix after its last whole word. */
  #word = 0

  constructor(prefix: string) {
    this.#prefix = prefix
    for (let at = 0; at < prefix.length; at++) {
      const code = prefix.charCodeAt(at)
      if (code > 127) this.#isAscii = false
      this.#word |= code << ((at & 3) << 3)
      if ((at & 3) !== 3) continue
      this.#hash = mix(this.#hash, this.#word)
      this.#word = 0
    }
  }

  /** Returns `hashText(prefix + text)`. */
  of(text: string): number {
    const hash = this.#isAscii ? hashAscii(text, this.#hash, this.#word, this.#prefix.length) : undefined
    return hash ?? hashText(this.#prefix + text)
  }
}

/** Continues a hash after `from` bytes, the last of which are in `begun`. Undefined if the text is not ASCII. */
function hashAscii(text: string, seed: number, begun: number, from: number): number | undefined {
  const end = from + text.length
  let hash = seed
  let word = begun
  for (let at = from; at < end; at++) {
    const code = text.charCodeAt(at - from)
    if (code > 127) return undefined
    word |= code << ((at & 3) << 3)
    if ((at & 3) !== 3) continue
    hash = mix(hash, word)
    word = 0
  }
  if ((end & 3) !== 0) hash ^= scramble(word)
  return avalanche(hash ^ end)
}

export function hashNumber(number: number, seed: number): number {
  return avalanche(Math.imul((seed | 0) ^ scramble(number | 0), 5) + 0xe6546b64)
}

function mix(hash: number, word: number): number {
  const mixed = hash ^ scramble(word)
  // Without the inner `| 0`, V8 adds floating-point numbers, which takes half as long again.
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + (0xe6546b64 | 0)) | 0
}

function scramble(word: number): number {
  const mixed = Math.imul(word, 0xcc9e2d51)
  return Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593)
}

function avalanche(hash: number): number {
  let mixed = hash
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b)
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}
