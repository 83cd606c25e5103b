/** Decompresses Snappy, with or without the frame of `snappy-java`, which Java programs write. */

import { BATCH_LIMIT_BYTES, Output } from './output.ts'

/** The beginning of the frame: `\x82SNAPPY\0`. Two version numbers follow, and then blocks with their length. */
const FRAME_HEAD: Buffer = Buffer.from('82534e4150505900', 'hex')
const FRAME_HEAD_BYTES = 16

export function decompressSnappy(bytes: Buffer): Buffer {
  const output = new Output(bytes.length * 3)
  if (!bytes.subarray(0, FRAME_HEAD.length).equals(FRAME_HEAD)) {
    readBlock(bytes, output)
    return output.bytes
  }
  for (let at = FRAME_HEAD_BYTES; at < bytes.length; ) {
    const end = at + 4 + bytes.readInt32BE(at)
    readBlock(bytes.subarray(at + 4, end), output)
    at = end
  }
  return output.bytes
}

/** Decompresses a block: its length, and then parts, which are new bytes or a copy of earlier ones. */
function readBlock(block: Buffer, output: Output): void {
  let at = 0
  while (block.readUInt8(at++) > 127);
  while (at < block.length) {
    const tag = block.readUInt8(at++)
    const size = tag >> 2
    const kind = tag & 3
    if (kind === 0) {
      const more = Math.max(0, size - 59)
      const length = 1 + (more === 0 ? size : block.readUIntLE(at, more))
      at += more
      if (length > BATCH_LIMIT_BYTES || at + length > block.length)
        throw new RangeError('a Snappy block ends within its data')
      output.append(block.subarray(at, at + length))
      at += length
    } else if (kind === 1) {
      output.repeat(((tag >> 5) << 8) | block.readUInt8(at), (size & 7) + 4)
      at += 1
    } else {
      const width = kind === 2 ? 2 : 4
      output.repeat(block.readUIntLE(at, width), size + 1)
      at += width
    }
  }
}
