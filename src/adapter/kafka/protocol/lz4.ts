import { Output } from './output.ts'

const MAGIC = 0x184d2204
/** The bits of the frame's flags, which tell what follows its head, and each block. */
const HAS_BLOCK_CHECKSUMS = 16
const HAS_SIZE = 8
const HAS_DICTIONARY = 1
/** The length of the shortest copy that LZ4 can describe. */
const LEAST_COPY = 4

export function decompressLz4(bytes: Buffer): Buffer {
  if (bytes.readUInt32LE(0) !== MAGIC) throw new RangeError('LZ4 data must begin with the magic number 0x184d2204')
  const flags = bytes.readUInt8(4)
  const output = new Output(bytes.length * 3)
  // Skip the head: a byte of flags, one for the size of blocks, and a checksum.
  let at = 7 + ((flags & HAS_SIZE) === 0 ? 0 : 8) + ((flags & HAS_DICTIONARY) === 0 ? 0 : 4)
  for (let head = bytes.readUInt32LE(at); head !== 0; head = bytes.readUInt32LE(at)) {
    const end = at + 4 + (head & 0x7fffffff)
    const block = bytes.subarray(at + 4, end)
    if (end > bytes.length) throw new RangeError('an LZ4 frame ends within a block')
    if (head > 0x7fffffff) output.append(block)
    else readBlock(block, output)
    at = end + ((flags & HAS_BLOCK_CHECKSUMS) === 0 ? 0 : 4)
  }
  return output.bytes
}

/** Decompresses a block. It has parts of new bytes and a copy of earlier ones; the last part has only new bytes. */
function readBlock(block: Buffer, output: Output): void {
  let at = 0
  /** Reads a length: if it is 15, it goes on in further bytes, up to the first below 255. */
  const lengthOf = (first: number): number => {
    if (first < 15) return first
    let length = first
    for (let byte = 255; byte === 255; ) {
      byte = block.readUInt8(at++)
      length += byte
    }
    return length
  }
  while (at < block.length) {
    const token = block.readUInt8(at++)
    const length = lengthOf(token >> 4)
    if (at + length > block.length) throw new RangeError('an LZ4 block ends within its data')
    output.append(block.subarray(at, at + length))
    at += length
    if (at >= block.length) return
    const distance = block.readUInt16LE(at)
    at += 2
    output.repeat(distance, lengthOf(token & 15) + LEAST_COPY)
  }
}
