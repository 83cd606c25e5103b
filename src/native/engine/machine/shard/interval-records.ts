/** Reads, counts, stores and deletes the keys of an interval, in all maps of a shard. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { hashNumber } from '../../../../base/binary/hash.ts'
import { type Span, spanOf } from '../../../../base/binary/span.ts'
import type { KeyInterval } from '../../../../base/key/key-interval.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { readRecord, writeRecord } from '../../../format/command/interval.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import type { RecordNumber } from '../../records/record-store.ts'
import { commonRange, rangeOf } from '../key-value/count.ts'
import type { KeyValue } from '../key-value/key-value.ts'
import type { Memtable } from '../key-value/memtable.ts'
import { moved } from '../table/calendar.ts'
import type { IntervalView, MapKey } from '../table/leader-view.ts'
import type { Task } from '../table/table.ts'

/** The size at which a portion of records ends. */
const PORTION_BYTES = 256 * 1024
const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })

export class IntervalRecords {
  protected readonly keyValue: KeyValue

  constructor(keyValue: KeyValue) {
    this.keyValue = keyValue
  }

  get bytes(): number {
    return this.keyValue.maps().reduce((sum, [, { bytes }]) => sum + bytes, 0)
  }

  get postponed(): LeaderMicros {
    return this.keyValue.postponed
  }

  read(interval: KeyInterval, start?: MapKey): ReturnType<IntervalView['read']> {
    const writer = new ByteWriter()
    const isFull = this.#watchPortion(writer)
    for (const [map, table] of this.keyValue.maps()) {
      if (start !== undefined && compareKeys(map, start.map) < 0) continue
      const range = commonRange(map, interval)
      const rest = start?.map === map ? { from: spanOf(ENCODER.encode(start.key)) } : {}
      const next = range && copyRecords(writer, { map, table }, { ...range, ...rest }, isFull)
      if (next !== undefined) return { records: writer.take(0), next: { map, key: next } }
    }
    return { records: writer.take(0), next: undefined }
  }

  readKeys(keys: readonly MapKey[]): ReturnType<IntervalView['readKeys']> {
    const writer = new ByteWriter()
    const isFull = this.#watchPortion(writer)
    const tables = new Map(this.keyValue.maps())
    let count = 0
    for (const { map, key } of keys) {
      if (isFull()) break
      const before = writer.length
      const table = tables.get(map)
      if (table !== undefined) copyRecords(writer, { map, table }, rangeOf(key, `${key}\0`), () => false)
      if (writer.length === before)
        writeRecord(writer, { map, key: ENCODER.encode(key), revision: 0, value: NO_BYTES, expiresAt: NO_EXPIRY })
      count++
    }
    return { records: writer.take(0), count }
  }

  /** Returns a function that tells whether a portion has enough records, or has waited long enough for the disk. */
  #watchPortion(writer: ByteWriter): () => boolean {
    const { overdueMs } = this.keyValue
    return () => writer.length >= PORTION_BYTES || (writer.length > 0 && this.keyValue.overdueMs > overdueMs)
  }

  /** Reads no key and no value, which may be on the disk: a revision stands for one value of one key. */
  tally(interval: KeyInterval): ReturnType<IntervalView['tally']> {
    const tally = { keys: 0, digest: 0, bytes: 0 }
    for (const [map, table] of this.keyValue.maps()) {
      const range = commonRange(map, interval)
      if (range === undefined) continue
      table.scan(range, false, (record) => {
        const length = table.lengthOf(record)
        tally.keys++
        tally.bytes += length
        tally.digest = hashNumber(table.revisionOf(record), tally.digest + length)
        return true
      })
    }
    return tally
  }

  middle(): MapKey | undefined {
    let left = this.bytes / 2
    let found: MapKey | undefined
    for (const [map, table] of this.keyValue.maps()) {
      if (found !== undefined) break
      table.scan(rangeOf('', ''), false, (record) => {
        left -= table.lengthOf(record)
        if (left < 0) found = { map, key: DECODER.decode(table.keyOf(record)) }
        return left >= 0
      })
    }
    return found
  }

  /** Stores the records of the command `load`. */
  protected store({ reader, end, time }: Task): void {
    while (reader.at < end) {
      const record = readRecord(reader)
      const { map, key, revision } = record
      if (revision === 0) {
        const text = DECODER.decode(key)
        this.keyValue.erase(map, rangeOf(text, `${text}\0`), { limit: 1, time })
        continue
      }
      this.keyValue.raise(revision)
      this.keyValue.load(record)
    }
  }

  /** Moves the expiries of the keys in an interval. They keep their revisions. */
  protected shiftExpiries(interval: KeyInterval, by: LeaderMicros): void {
    for (const [map, table] of this.keyValue.maps()) {
      const range = commonRange(map, interval)
      if (range === undefined || !table.expires) continue
      const records: RecordNumber[] = []
      table.scan(range, false, (record) => table.expiryOf(record) === NO_EXPIRY || records.push(record) > 0)
      for (const record of records) {
        const [key, value] = [new Uint8Array(table.keyOf(record)), new Uint8Array(table.valueOf(record))]
        this.keyValue.load({
          map,
          key,
          value,
          revision: table.revisionOf(record),
          expiresAt: moved(table.expiryOf(record), by),
        })
      }
    }
  }

  guardsOf(interval: KeyInterval): readonly Uint8Array[] {
    return this.keyValue.guards.sectionsOf(interval)
  }

  /** Deletes the guards of an interval, and up to `limit` of its keys. Returns whether there may be more. */
  protected erase(interval: KeyInterval, limit: number, time: LeaderMicros): boolean {
    this.keyValue.guards.erase(interval)
    let left = limit
    for (const [map] of this.keyValue.maps()) {
      const range = commonRange(map, interval)
      if (range !== undefined && left > 0) left -= this.keyValue.erase(map, range, { limit: left, time })
    }
    return left === 0
  }
}

/** Copies the records of a range of keys. Returns the next key if they are too many for one portion. */
function copyRecords(
  writer: ByteWriter,
  { map, table }: { readonly map: string; readonly table: Memtable },
  range: { readonly from: Span; readonly until: Span },
  isFull: () => boolean,
): string | undefined {
  let next: string | undefined
  table.scan(range, false, (record) => {
    const key = table.keyOf(record)
    if (isFull()) next = DECODER.decode(key)
    else
      writeRecord(writer, {
        map,
        key,
        revision: table.revisionOf(record),
        value: table.valueOf(record),
        expiresAt: table.expiryOf(record),
      })
    return next === undefined
  })
  return next
}
