/** Reads local answers, which come from any replica with the age of its state. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import type { Millis } from '../../../base/time.ts'
import type { ReadLevel, Receipt } from '../../../contract/contract.ts'

/** The greatest age that a read level allows; -1 for `'linearizable'`. */
export function maxAgeOf(read: ReadLevel | undefined): Millis {
  if (read === undefined || read === 'linearizable') return -1
  return read === 'local' ? Number.POSITIVE_INFINITY : read.maxStalenessMs
}

/** Splits the reply to a local read into the age, in milliseconds, and the answer. */
export function localAnswer(
  bytes: Uint8Array,
  linearizable: Receipt,
): { readonly reply: Uint8Array; readonly receipt: Receipt } {
  const reader = new ByteReader(bytes)
  const receipt: Receipt = { ...linearizable, guarantee: 'local', ageMs: reader.f64() }
  return { reply: reader.raw(reader.remaining), receipt }
}
