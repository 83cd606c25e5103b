/** Computes CRC-32 in the way that is faster for the length. */

import { crc32 as nativeCrc32 } from 'node:zlib'
import { crc32 } from '../../base/binary/crc.ts'

/** Up to this length, JavaScript computes the checksum, which saves a native call. The length is an estimate. */
const SHORT_BYTES = 96

/** @param seed the checksum of the preceding bytes */
export function checksumOf(bytes: Uint8Array, seed = 0): number {
  return bytes.length <= SHORT_BYTES ? crc32(bytes, seed) : nativeCrc32(bytes, seed)
}
