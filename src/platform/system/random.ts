/** Random numbers from the operating system. */

import { randomBytes } from 'node:crypto'

/** Returns a seed that is unique to this process. */
export function randomSeed(): number {
  return randomBytes(6).readUIntLE(0, 6)
}

/** Returns 64 bits that are unique to this process, as the key of a hash function. */
export function randomSecret(): { readonly low: number; readonly high: number } {
  const bytes = randomBytes(8)
  return { low: bytes.readInt32LE(0), high: bytes.readInt32LE(4) }
}
