import { crc32 as zlibCrc32 } from 'node:zlib'

const POLYNOMIAL = 0xedb88320
/** Four tables of 256 entries one after another: entry n of table k is the CRC-32C of byte n followed by k zero bytes. */
const TABLES: Uint32Array = makeTables(0x82f63b78)

/**
 * CRC-32 as in IEEE 802.3, zlib and PNG.
 *
 * @param seed the CRC of the preceding bytes, to check a long message in parts
 */
export function crc32(bytes: Uint8Array, seed = 0): number {
  // zlib forgets the seed for some empty arrays, and returns 0.
  return bytes.length === 0 ? seed >>> 0 : zlibCrc32(bytes, seed >>> 0)
}

/**
 * Returns the number of the one bit whose flip changes the CRC-32 of so many bytes by this exclusive or. Undefined if no
 * single bit does. Bits count from the lowest one of the first byte.
 */
export function flippedBit(difference: number, length: number): number | undefined {
  for (let bit = 8 * length - 1, change = 1; bit >= 0; bit--) {
    change = change & 1 ? POLYNOMIAL ^ (change >>> 1) : change >>> 1
    if ((change ^ difference) === 0) return bit
  }
  return undefined
}

/** CRC-32C (Castagnoli), as in Kafka's record batches, four bytes at a time (slicing-by-4; Kounavis and Berry 2005). */
export function crc32c(bytes: Uint8Array): number {
  let crc = ~0
  const words = bytes.length & ~3
  let at = 0
  for (; at < words; at += 4) {
    crc ^= byte(bytes, at) | (byte(bytes, at + 1) << 8) | (byte(bytes, at + 2) << 16) | (byte(bytes, at + 3) << 24)
    crc =
      entry(TABLES, 768 + (crc & 255)) ^
      entry(TABLES, 512 + ((crc >>> 8) & 255)) ^
      entry(TABLES, 256 + ((crc >>> 16) & 255)) ^
      entry(TABLES, crc >>> 24)
  }
  for (; at < bytes.length; at++) crc = entry(TABLES, (crc ^ byte(bytes, at)) & 255) ^ (crc >>> 8)
  return ~crc >>> 0
}

function makeTables(polynomial: number): Uint32Array {
  const tables = new Uint32Array(1024)
  for (let at = 0; at < 256; at++) {
    let crc = at
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? polynomial ^ (crc >>> 1) : crc >>> 1
    tables[at] = crc
  }
  for (let at = 256; at < 1024; at++) {
    const before = entry(tables, at - 256)
    tables[at] = entry(tables, before & 255) ^ (before >>> 8)
  }
  return tables
}

function byte(bytes: Uint8Array, at: number): number {
  return bytes[at] ?? 0
}

function entry(tables: Uint32Array, at: number): number {
  return tables[at] ?? 0
}
