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
  for (let at = 0; at < words; at += 4) {
    hash ^= scramble(view.getInt32(at, true))
    hash = (Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64) | 0
  }
  let tail = 0
  for (let at = bytes.length - 1; at >= words; at--) tail = (tail << 8) | view.getUint8(at)
  if (bytes.length > words) hash ^= scramble(tail)
  return avalanche(hash ^ bytes.length)
}

/**
 * {@link hashBytes} of the text as UTF-8.
 *
 * @param prefix comes before the text. Joining the two would cost more than hashing them.
 */
export function hashText(text: string, seed = 0, prefix = ''): number {
  const length = prefix.length + text.length
  let hash = seed | 0
  let word = 0
  for (let at = 0; at < length; at++) {
    const code = at < prefix.length ? prefix.charCodeAt(at) : text.charCodeAt(at - prefix.length)
    if (code > 127) return hashBytes(TEXT.encode(prefix + text), seed)
    word |= code << ((at & 3) << 3)
    if ((at & 3) !== 3) continue
    hash ^= scramble(word)
    hash = (Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64) | 0
    word = 0
  }
  if ((length & 3) !== 0) hash ^= scramble(word)
  return avalanche(hash ^ length)
}

export function hashNumber(number: number, seed: number): number {
  return avalanche(Math.imul((seed | 0) ^ scramble(number | 0), 5) + 0xe6546b64)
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
