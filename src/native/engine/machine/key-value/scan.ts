/** Answers a `scan` query with one page of a map. */

import type { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Span } from '../../../../base/binary/span.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { STATUS } from '../../../format/command/command.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import type { RecordNumber } from '../../records/record-store.ts'
import type { Memtable } from './memtable.ts'

export const MOST_PAGE_ENTRIES = 10_000
const MOST_PAGE_BYTES = 1024 * 1024
const NO_BYTES: Uint8Array = new Uint8Array(0)

interface Scanned {
  readonly table: Memtable
  /** The revision of the shard. */
  readonly revision: number
  /** The page ends early if it waits too long for this store. */
  readonly cold: ColdStore | undefined
}

/** The first `count` records are the page. Any further one is left for the next page. */
interface Page {
  readonly records: readonly RecordNumber[]
  readonly count: number
  readonly isReversed: boolean
}

/** @param reader the query after the name of its map. Returns false if it is malformed. */
export function answerScan(scanned: Scanned, reader: ByteReader, reply: ByteWriter): boolean {
  const { table } = scanned
  const range = { from: readSpan(reader), until: readSpan(reader) }
  const reverse = reader.u8()
  const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
  const byteLimit = Math.min(reader.u32(), MOST_PAGE_BYTES)
  if (reader.remaining > 0 || reverse > 1) return false
  const isReversed = reverse === 1
  const records: RecordNumber[] = []
  let [bytes, count] = [0, 0]
  table.scan(range, isReversed, (record) => {
    bytes += table.lengthOf(record)
    records.push(record)
    if (count >= limit || (bytes > byteLimit && count > 0)) return false
    count++
    return true
  })
  const start = reply.length
  const written = writePage(scanned, { records, count, isReversed }, reply)
  if (written === count) return true
  // The head of a page names its end, so write the shorter page again. The operating system has its values cached now.
  reply.length = start
  writePage({ ...scanned, cold: undefined }, { records, count: written, isReversed }, reply)
  return true
}

/** Returns how many records it has written before it had waited too long; at least one if there is any. */
function writePage(
  { table, revision, cold }: Scanned,
  { records, count, isReversed }: Page,
  reply: ByteWriter,
): number {
  const next = count < records.length ? records[isReversed ? count - 1 : count] : undefined
  reply.u8(STATUS.ok)
  reply.u53(revision)
  reply.u8(next === undefined ? 0 : 1)
  reply.blob(next === undefined ? NO_BYTES : table.keyOf(next))
  reply.u32(count)
  const overdueMs = cold?.overdueMs ?? 0
  let written = 0
  for (const record of records) {
    if (written === count || (cold?.overdueMs ?? 0) > overdueMs) break
    table.writeKey(record, reply)
    reply.u53(table.revisionOf(record))
    reply.blob(table.valueOf(record))
    written++
  }
  return written
}

function readSpan(reader: ByteReader): Span {
  return { bytes: reader.bytes, start: reader.skipText(KEY_LIMIT_BYTES), end: reader.at }
}
