/** Answers the queries that list keys of a map: a page of a scan, and the keys that a cache may drop. */

import { type ByteReader, type ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { Span } from '../../../../base/binary/span.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { readTtlFlag, STATUS } from '../../../format/command/command.ts'
import { type Usage, type UsedKey, writeUsage } from '../../../format/command/key.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import type { RecordNumber } from '../../records/record-store.ts'
import { beginAnswer } from '../table/reply.ts'
import { isWithin, type MapPart, outside, recordsIn } from './count.ts'
import type { Memtable } from './memtable.ts'

export const MOST_PAGE_ENTRIES = 10_000
const MOST_PAGE_BYTES = 1024 * 1024
/** A page ends after this many expired keys, so that it does not hold up the shard. */
const MOST_SKIPPED = 10_000
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })

export interface Scanned {
  readonly table: Memtable
  /** The revision of the shard. */
  readonly revision: number
  /** The page ends early if it waits too long for this store. */
  readonly cold: ColdStore | undefined
  /** Whether `ttlOf` may return more than 0. */
  readonly expires: boolean
  /** Returns the remaining time of a record: 0 if it has no expiry, and undefined if it has expired. */
  readonly ttlOf: (record: RecordNumber) => number | undefined
}

interface Page {
  readonly records: readonly RecordNumber[]
  /** The record that bounds the next page: its first one, or in reverse the last one that this page has passed. */
  readonly next: RecordNumber | undefined
  readonly hasTtl: boolean
}

/** @param reader the query after the name of its map. Returns false if it is malformed. */
export function answerScan(scanned: Scanned, reader: ByteReader, reply: ByteWriter): boolean {
  const { table } = scanned
  const range = { from: readSpan(reader), until: readSpan(reader) }
  const reverse = reader.u8()
  const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
  const byteLimit = Math.min(reader.u32(), MOST_PAGE_BYTES)
  const hasTtl = readTtlFlag(reader) && scanned.expires
  if (reader.remaining > 0 || reverse > 1) return false
  const isReversed = reverse === 1
  const records: RecordNumber[] = []
  let [bytes, skipped] = [0, 0]
  let passed: RecordNumber | undefined
  let next: RecordNumber | undefined
  table.scan(range, isReversed, (record) => {
    const isPresent = scanned.ttlOf(record) !== undefined
    if (isPresent) bytes += table.lengthOf(record)
    const isFull = isPresent
      ? records.length >= limit || (bytes > byteLimit && records.length > 0)
      : ++skipped > MOST_SKIPPED
    if (isFull) next = isReversed ? passed : record
    else if (isPresent) records.push(record)
    passed = record
    return !isFull
  })
  const start = reply.length
  const count = writePage(scanned, { records, next, hasTtl }, reply)
  if (count === records.length) return true
  // The head of a page names its end, so write the shorter page again. The operating system has its values cached now.
  reply.length = start
  const shorter = { records: records.slice(0, count), next: records[isReversed ? count - 1 : count], hasTtl }
  writePage({ ...scanned, cold: undefined }, shorter, reply)
  return true
}

/** Returns how many records it has written before it had waited too long; at least one if there is any. */
function writePage(
  { table, revision, cold, ttlOf }: Scanned,
  { records, next, hasTtl }: Page,
  reply: ByteWriter,
): number {
  beginAnswer(reply, hasTtl ? STATUS.expiring : STATUS.ok, revision)
  reply.u8(next === undefined ? 0 : 1)
  reply.blob(next === undefined ? NO_BYTES : table.keyOf(next))
  reply.u32(records.length)
  const overdueMs = cold?.overdueMs ?? 0
  let written = 0
  for (const record of records) {
    if ((cold?.overdueMs ?? 0) > overdueMs) break
    table.writeKey(record, reply)
    reply.u53(table.revisionOf(record))
    reply.blob(table.valueOf(record))
    if (hasTtl) reply.u53(ttlOf(record) ?? 0)
    written++
  }
  return written
}

function readSpan(reader: ByteReader): Span {
  return { bytes: reader.bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at }
}

/** Writes the usage of a map within the intervals, or of all its keys without these. */
export function answerUsage(
  reply: ByteWriter,
  {
    map,
    table,
    intervals,
  }: Pick<MapPart, 'map'> & { readonly [Key in 'table' | 'intervals']: MapPart[Key] | undefined },
  asked: { readonly limit: number; readonly hugeBytes: number },
  now: LeaderMicros,
): void {
  const usage = table && usageOf(table, { ...asked, part: intervals && { map, table, intervals } }, now)
  writeUsage(reply, usage ?? { keys: 0, bytes: 0, oldest: [] })
}

/** Returns the size of a table, and up to `limit` of its keys that were used longest ago. */
function usageOf(
  table: Memtable,
  asked: { readonly limit: number; readonly hugeBytes: number; readonly part?: MapPart | undefined },
  now: LeaderMicros,
): Usage {
  const { limit, hugeBytes, part } = asked
  const oldest: UsedKey[] = []
  let keyBytes = 0
  for (const [record, usedAt] of table.uses().inOrder(hugeBytes)) {
    if (oldest.length >= Math.min(limit, MOST_PAGE_ENTRIES) || keyBytes > MOST_PAGE_BYTES) break
    const key = table.keyOf(record)
    if (part !== undefined && !isWithin(part, DECODER.decode(key))) continue
    keyBytes += key.length
    const idle = Math.max(0, now - usedAt)
    oldest.push({ key: DECODER.decode(key), revision: table.revisionOf(record), idle, bytes: table.lengthOf(record) })
  }
  const foreign = part === undefined ? [] : recordsIn(outside(part))
  const bytes = foreign.reduce((left, record) => left - table.lengthOf(record), table.bytes)
  return { keys: table.size - foreign.length, bytes, oldest }
}

/** Writes the answer to a `maps` query. */
export function answerSizes(
  reply: ByteWriter,
  revision: number,
  page: readonly { name: string; keys: number }[],
): void {
  reply.u8(STATUS.ok)
  reply.u53(revision)
  reply.u32(page.length)
  for (const { name, keys } of page) {
    reply.text(name)
    reply.u53(keys)
  }
}
