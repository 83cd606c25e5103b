/** Reads and makes changes in the form in which a `set` has them: a key, and then its whole value. */

import { ByteReader, ByteWriter, writerFor } from '../../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import { isLost } from '../../../../base/value/lost-value.ts'
import { splicedLength, writeSpliced } from '../../../format/command/splice.ts'
import type { Key } from '../../records/key.ts'

/** Short changes, such as those of counters, share a writer. */
const SHORT = new ByteWriter(4096)

/** Reads the key of a change. */
export function textOf({ bytes, start }: Span): string {
  return new ByteReader(bytes, start).text()
}

/** Encodes a change with the key of the command and another value. It is valid until the next call. */
export function changeOf({ bytes, start }: Span, key: Key, value: Uint8Array): Span {
  const change = writerFor(key.end - start + 4 + value.length, SHORT)
  change.rawSpan({ bytes, start, end: key.end })
  change.blob(value)
  return spanOf(change.lend())
}

/** Checks the hunks of a splice, and returns the length of its result. A lost value stays as it is. */
export function lengthAfter(former: Uint8Array, hunks: ByteReader, end: number): number {
  return isLost(former) ? former.length : splicedLength(former.length, hunks, end)
}

/** Encodes the change of a splice, whose hunks follow its encoded key. Returns the value in that change. */
export function splicedValue(key: Span, former: Uint8Array, end: number): Span {
  const hunks = new ByteReader(key.bytes, key.end, end)
  const length = lengthAfter(former, hunks, end)
  const change = new ByteWriter(key.end - key.start + 4 + length)
  change.rawSpan(key)
  change.u32(length)
  hunks.at = key.end
  if (isLost(former)) change.raw(former)
  else writeSpliced(change, former, hunks, end)
  return { bytes: change.bytes, start: change.length - length, end: change.length }
}
