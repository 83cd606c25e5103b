/** A map of a shard, and the search for its keys that have not expired. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import type { Heap, HeapEntry } from '../../../../base/collection/heap.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type ExpiryTime, NO_EXPIRY } from '../../../format/command/key.ts'
import type { Key } from '../../records/key.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import type { Memtable } from './memtable.ts'

/** A map by its name. It has a table only while it has a key, except for the map that was emptied last. */
export interface NamedMap {
  readonly name: string
  readonly encoded: Span
  table: Memtable | undefined
  /** The map's place among those with keys that expire. Its priority is the first expiry. */
  expiry: HeapEntry<NamedMap> | undefined
}

/** Finds the record of a key; {@link NONE} if the key is absent, or has expired by this time. */
export function findIn({ table }: NamedMap, key: Key, time: LeaderMicros): RecordNumber {
  const record = table?.find(key) ?? NONE
  return record === NONE || table?.isGone(record, time) === true ? NONE : record
}

/** Returns the revision of a key; 0 if the key is absent. */
export function revisionIn(map: NamedMap, key: Key, time: LeaderMicros): number {
  const record = findIn(map, key, time)
  return map.table === undefined || record === NONE ? 0 : map.table.revisionOf(record)
}

/** Returns the value of a key, as a view that is valid until the next write; empty if the key is absent. */
export function valueIn(map: NamedMap, key: Key, time: LeaderMicros): Uint8Array {
  const record = findIn(map, key, time)
  return map.table === undefined || record === NONE ? NO_BYTES : map.table.valueOf(record)
}

export function firstExpiryOf({ table }: NamedMap): ExpiryTime {
  return table?.expires === true ? table.expiryOf(table.firstToExpire) : NO_EXPIRY
}

/** Takes all maps that are due out of the heap, and sorts them, because the heap orders equal expiries by chance. */
export function takeDue(expiries: Heap<NamedMap>, time: LeaderMicros): NamedMap[] {
  const due: NamedMap[] = []
  for (let map = expiries.peek(); map !== undefined && expiries.lowest <= time; map = expiries.peek()) {
    expiries.take()
    map.expiry = undefined
    due.push(map)
  }
  return due.sort((a, b) => firstExpiryOf(a) - firstExpiryOf(b) || compareKeys(a.name, b.name))
}

/** Encodes the deletion of each key of a table. */
export function deletionsOf(table: Memtable): Span[] {
  const [writer, deletions]: [ByteWriter, Span[]] = [new ByteWriter(), []]
  table.scan({ from: spanOf(NO_BYTES), until: spanOf(NO_BYTES) }, false, (record) => {
    if (table.isCleared(record)) return true
    table.writeKey(record, writer)
    return deletions.push(spanOf(writer.copy())) > 0
  })
  return deletions
}
