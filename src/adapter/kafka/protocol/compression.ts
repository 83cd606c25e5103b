/** Decompresses records of other programs. The driver itself sends records uncompressed. */

import * as zlib from 'node:zlib'
import { malformed } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { decompressLz4 } from './lz4.ts'
import { BATCH_LIMIT_BYTES } from './output.ts'
import { decompressSnappy } from './snappy.ts'

/** Functions for formats that this version of Node cannot read. */
export interface Decompressors {
  /** Decompresses zstd, such as `decompress` of the package `fzstd`. Node reads zstd itself from version 22.15 on. */
  readonly zstd?: (bytes: Uint8Array) => Uint8Array
}

/**
 * Decompresses the records of a batch. Throws errors of any kind if they are damaged.
 *
 * @param codec the number of the format in the attributes of a batch
 */
export function decompress(codec: number, bytes: Buffer, { zstd = ownZstd() }: Decompressors): Buffer {
  if (codec === 0) return bytes
  if (codec === 1) return zlib.gunzipSync(bytes, { maxOutputLength: BATCH_LIMIT_BYTES })
  if (codec === 2) return decompressSnappy(bytes)
  if (codec === 3) return decompressLz4(bytes)
  if (codec !== 4) throw malformed(`a record batch has the unknown compression ${codec}`)
  if (zstd === undefined) {
    const message =
      "this topic has records that are compressed with zstd, which Node reads from version 22.15 on: upgrade Node, or pass `decompress` of the package 'fzstd' to `kafka` as the option `zstd`"
    throw new TroupeError('UNSUPPORTED', message)
  }
  const content = zstd(bytes)
  return Buffer.from(content.buffer, content.byteOffset, content.length)
}

function ownZstd(): Decompressors['zstd'] {
  const { zstdDecompressSync } = zlib as { zstdDecompressSync?: (bytes: Uint8Array, options: object) => Buffer }
  if (zstdDecompressSync === undefined) return undefined
  return (bytes) => zstdDecompressSync(bytes, { maxOutputLength: BATCH_LIMIT_BYTES })
}
