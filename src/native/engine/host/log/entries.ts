/** Reads entries from memory when they are recent, and otherwise from their segment. */

import { TroupeError } from '../../../../base/error.ts'
import type { LogIndex } from '../../protocol/core.ts'
import type { Entry } from '../../protocol/raft/message.ts'
import { RESTORE } from '../disk-error.ts'
import { entryKind, RECORD_HEAD, readRecord } from './format.ts'
import type { GroupLog } from './group-log.ts'

export interface EntryRange {
  readonly from: LogIndex
  readonly until: LogIndex
  readonly bytes: number
}

/** The bytes of one record, as read from a segment. */
export interface StoredRecord {
  readonly number: number
  readonly name: string
  readonly offset: number
  readonly bytes: Uint8Array
}

type Load = (segment: number, offset: number, size: number) => StoredRecord

/** Returns the entries [from, until); fewer when they exceed `bytes`, but at least one. */
export function readEntries(group: GroupLog, range: EntryRange, load: Load): readonly Entry[] {
  const { table } = group
  const entries: Entry[] = []
  let left = range.bytes
  for (let index = range.from; index < range.until; index++) {
    left -= table.size(index)
    if (left < 0 && entries.length > 0) break
    const payload = table.payload(index) ?? loadPayload(group, index, load)
    entries.push({ index, term: table.term(index), kind: entryKind(table.kind(index)), payload })
  }
  return entries
}

/** Checks the entries from an index on that are on disk; see `LogDevice.verify`. */
export function verifyEntries(group: GroupLog, from: LogIndex, bytes: number, load: Load): LogIndex {
  const { table } = group
  const isStored = (index: LogIndex): boolean => table.has(index) && table.segment(index) > 0
  let index = Math.max(from, table.first)
  for (let left = bytes; left > 0 && isStored(index); index++) {
    loadPayload(group, index, load)
    left -= RECORD_HEAD + table.size(index)
  }
  return isStored(index) ? index : Number.POSITIVE_INFINITY
}

function loadPayload(group: GroupLog, index: LogIndex, load: Load): Uint8Array {
  const { table } = group
  const stored = load(table.segment(index), table.offset(index), RECORD_HEAD + table.size(index))
  const head = readRecord(stored.bytes, 0, stored.bytes.length, stored.number)
  if (head !== undefined && head.group === group.id && head.index === index && head.chain === table.chain(index)) {
    return stored.bytes.subarray(RECORD_HEAD)
  }
  throw new TroupeError(
    'DATA_DAMAGED',
    `the log file ${stored.name} is damaged at byte ${stored.offset}: entry ${index} of group ${group.id} does not ` +
      `match its checksum. ${RESTORE}`,
    { details: { file: stored.name, offset: stored.offset, group: group.id, index } },
  )
}
