/** Compares the ranges that a transaction has scanned with the present keys of a map. */

import { spanOf } from '../../../../base/binary/span.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import { type HeldRanges, RangeDigest } from '../../../format/command/range.ts'
import type { Memtable } from './memtable.ts'

const ENCODER = new TextEncoder()

/**
 * Returns until when the ranges have the expected keys, if nobody writes them: the first expiry of one of these keys, or
 * Infinity. Returns 0 if they differ at this time. Reads at most one present key more than expected.
 */
export function expectedUntil(
  table: Memtable | undefined,
  { ranges, digest }: HeldRanges,
  time: LeaderMicros,
): LeaderMicros {
  if (digest === undefined) return Number.POSITIVE_INFINITY
  const present = new RangeDigest()
  let firstExpiry = Number.POSITIVE_INFINITY
  for (const { from, until } of ranges) {
    table?.scan({ from: spanOf(ENCODER.encode(from)), until: spanOf(ENCODER.encode(until)) }, false, (record) => {
      if (table.isGone(record, time)) return true
      const expiresAt = table.expiryOf(record)
      if (expiresAt !== NO_EXPIRY) firstExpiry = Math.min(firstExpiry, expiresAt)
      present.add(table.keyOf(record), table.revisionOf(record))
      return present.count <= digest.count
    })
    if (present.count > digest.count) break
  }
  return present.equals(digest) ? firstExpiry : 0
}
