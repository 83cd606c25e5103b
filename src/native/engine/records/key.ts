/** A key names a record of a map. The machine uses its UTF-8 bytes where they lie, without decoding them. */

import type { ByteReader } from '../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../base/binary/span.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { KeyHash } from './key-hash.ts'

export interface Key extends Span {
  /** The hash of the key's bytes. It never leaves the node. */
  hash: number
}

export function emptyKey(): Key {
  return { bytes: new Uint8Array(0), start: 0, end: 0, hash: 0 }
}

export function keyOf(bytes: Uint8Array, hash: KeyHash): Key {
  const span = spanOf(bytes)
  return { bytes, start: 0, end: span.end, hash: hash.of(span) }
}

/** Reads a text as a key, with the errors of `ByteReader.text`. */
export function readKey(reader: ByteReader, key: Key, hash: KeyHash): void {
  key.bytes = reader.bytes
  key.start = reader.skipText(KEY_LIMIT_BYTES)
  key.end = reader.at
  key.hash = hash.of(key)
}
