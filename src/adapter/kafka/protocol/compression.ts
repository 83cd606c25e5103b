/** Decompresses records of other programs. The driver itself sends records uncompressed. */

import { gunzipSync, zstdDecompressSync } from 'node:zlib'
import { compressionsAlgorithms, Reader } from '@platformatic/kafka'
import { malformed } from '../../../base/binary/bytes.ts'

/** The most bytes of a batch after decompression. */
const BATCH_LIMIT_BYTES: number = 256 * 1024 * 1024
/** The beginning of the frame of `snappy-java`: `\x82SNAPPY\0`. Two versions follow, then blocks with their length. */
const JAVA_FRAME: Buffer = Buffer.from('82534e4150505900', 'hex')
const JAVA_FRAME_BYTES = 16
/** Snappy takes three bytes to repeat at most 64. */
const SNAPPY_RATIO = 22

/**
 * Decompresses the records of a batch. Throws errors of any kind if they are damaged.
 *
 * @param codec the number of the format in the attributes of a batch
 */
export function decompress(codec: number, bytes: Buffer): Buffer {
  if (codec === 0) return bytes
  if (codec === 1) return gunzipSync(bytes, { maxOutputLength: BATCH_LIMIT_BYTES })
  if (codec === 2) return decompressSnappy(bytes)
  if (codec === 3) return decompressLz4(bytes)
  if (codec === 4) return zstdDecompressSync(bytes, { maxOutputLength: BATCH_LIMIT_BYTES })
  throw malformed(`a record batch has the unknown compression ${codec}`)
}

/** Decompresses Snappy, with or without the frame that Java programs write. The client limits no size. */
function decompressSnappy(bytes: Buffer): Buffer {
  const isFramed = bytes.subarray(0, JAVA_FRAME.length).equals(JAVA_FRAME)
  const blocks = isFramed ? [] : [bytes]
  for (let at = JAVA_FRAME_BYTES; isFramed && at < bytes.length; at += 4 + bytes.readUInt32BE(at))
    blocks.push(bytes.subarray(at + 4, at + 4 + bytes.readUInt32BE(at)))
  // Each block begins with its size after decompression.
  const size = blocks.reduce((sum, block) => sum + (Reader.from(block).readUnsignedVarInt() >>> 0), 0)
  checkSize(size)
  if (size > SNAPPY_RATIO * bytes.length) throw malformed(`${bytes.length} bytes of Snappy cannot hold ${size}`)
  return compressionsAlgorithms.snappy.decompressSync(bytes)
}

/** An LZ4 frame need not name its size, so the check follows the decompression. */
function decompressLz4(bytes: Buffer): Buffer {
  const content = compressionsAlgorithms.lz4.decompressSync(bytes)
  checkSize(content.length)
  return content
}

function checkSize(bytes: number): void {
  if (bytes > BATCH_LIMIT_BYTES)
    throw malformed(`a record batch must have at most ${BATCH_LIMIT_BYTES} bytes after decompression`)
}
