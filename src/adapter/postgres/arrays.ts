/** Encodes arrays as parameters of statements, in the binary format of PostgreSQL's function `array_recv`. */

const BYTEA = 17
const INT8 = 20
const HEAD_BYTES = 20

/** Encodes an array of type `bytea`. Undefined becomes null. */
export function bytesArray(items: readonly (Uint8Array | undefined)[]): Buffer {
  let length = HEAD_BYTES
  for (const item of items) length += 4 + (item?.length ?? 0)
  const array = begin(items.length, length, BYTEA)
  let at = HEAD_BYTES
  for (const item of items) {
    at = array.writeInt32BE(item?.length ?? -1, at)
    if (item === undefined) continue
    array.set(item, at)
    at += item.length
  }
  return array
}

/** Encodes an array of type `bigint`. Undefined becomes null. */
export function numbersArray(items: readonly (number | bigint | undefined)[]): Buffer {
  const array = begin(items.length, HEAD_BYTES + items.length * 12, INT8)
  let at = HEAD_BYTES
  for (const item of items) {
    at = array.writeInt32BE(item === undefined ? -1 : 8, at)
    if (item !== undefined) at = array.writeBigInt64BE(BigInt(item), at)
  }
  return array.subarray(0, at)
}

function begin(items: number, length: number, type: number): Buffer {
  const array = Buffer.allocUnsafe(length)
  // Write the head of the array: one dimension, which may contain null, with this many items from 1 on.
  for (const [at, value] of [1, 1, type, items, 1].entries()) array.writeInt32BE(value, at * 4)
  return array
}
