/** The copy of a range shard for a backup has only the records of the keys that the shard owns. Others are moving. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import { bytesIn } from '../../../../base/binary/span.ts'
import { includesPoint, indexOfPoint, type KeyInterval, pointOf } from '../../../../base/key/key-interval.ts'
import { writeRecord } from '../../../format/command/interval.ts'
import type { FrozenState } from '../../machine/machine.ts'
import { checkSnapshot } from '../../machine/shard/snapshot.ts'

const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })

/** Yields the records in parts of about `partBytes`; see `writeRecord`. */
export function* ownedRecords(
  frozen: FrozenState,
  owned: readonly KeyInterval[],
  partBytes: number,
): Generator<Uint8Array, void> {
  const part = new ByteWriter(partBytes)
  const reader = checkSnapshot((map, records) => {
    for (const record of records) {
      const key = bytesIn(record.key)
      const point = pointOf(map, DECODER.decode(key))
      const interval = owned[indexOfPoint(owned, point)]
      if (interval !== undefined && includesPoint(interval, point))
        writeRecord(part, { map, key }, { revision: record.revision, value: bytesIn(record.value) })
    }
  })
  for (const frame of frozen.chunks()) {
    reader.push(frame)
    if (part.length >= partBytes) yield part.copy()
  }
  if (part.length > 0) yield part.copy()
}
