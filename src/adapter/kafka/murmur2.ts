/**
 * Finds the partition of a key as Java's producer does, so that equal keys of all programs are in the same partition.
 */

const SEED = 0x9747b28c
const FACTOR = 0x5bd1e995

/** @param key as UTF-8 */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  return (murmur2(key) & 0x7fffffff) % partitions
}

/** Computes the MurmurHash2 (32 bit; Austin Appleby) of a key with the seed of Kafka's `Utils.murmur2`. */
export function murmur2(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const words = bytes.length & ~3
  let hash = SEED ^ bytes.length
  for (let at = 0; at < words; at += 4) {
    const word = Math.imul(view.getInt32(at, true), FACTOR)
    hash = Math.imul(hash, FACTOR) ^ Math.imul(word ^ (word >>> 24), FACTOR)
  }
  for (let at = bytes.length - 1; at >= words; at--) hash ^= view.getUint8(at) << ((at & 3) << 3)
  if (bytes.length > words) hash = Math.imul(hash, FACTOR)
  hash = Math.imul(hash ^ (hash >>> 13), FACTOR)
  return hash ^ (hash >>> 15)
}
