/** Rebuilds the in-memory view of a log from its records, in the order in which they were written. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { LogIndex, LogPosition, Term } from '../../protocol/core.ts'
import { LogContent } from './content.ts'
import { EntryTable } from './entry-table.ts'
import { isEntry, RECORD, type RecordHead } from './format.ts'
import type { GroupLog } from './group-log.ts'
import { payloadOf, type ScannedBatch, type ScannedRecord, type SegmentBytes } from './scan.ts'

/** The fields of a group's checkpoint, without the position where the group's log starts. */
export interface Checkpoint {
  readonly term: Term
  readonly vote: NodeId | undefined
  /** The last entry of the group. It may be in an older segment that is gone, if it is not needed any more. */
  readonly last: LogPosition
  /** The group's hash chain at `last`; undefined in checkpoints of version 0.1.0. */
  readonly lastChain: number | undefined
}

export function encodeCheckpoint(checkpoint: Checkpoint): Uint8Array {
  const writer = new ByteWriter(96)
  writer.u53(checkpoint.last.index)
  writer.u53(checkpoint.term)
  writer.text(checkpoint.vote ?? '')
  writer.u53(checkpoint.last.term)
  writer.u32(checkpoint.lastChain ?? 0)
  return writer.take()
}

export function readCheckpoint(payload: Uint8Array): Checkpoint {
  const reader = new ByteReader(payload)
  const index = reader.u53()
  const term = reader.u53()
  const vote = readVote(reader)
  // A checkpoint of version 0.1.0 ends here. Take the term of the group for that of the last entry, which cannot be
  // later.
  if (reader.remaining === 0) return { term, vote, last: { index, term }, lastChain: undefined }
  return { term, vote, last: { index, term: reader.u53() }, lastChain: reader.u32() }
}

/**
 * Rebuilds the view of the log. This can start at any segment, because each begins with a checkpoint. The other records
 * of the first batch were staged before or after the checkpoint was taken, so they may repeat what it already says.
 */
export class Replay {
  readonly content: LogContent
  /** The last entry that the checkpoint names for each group, until an entry or a snapshot of the group follows. */
  readonly #expectedLast = new Map<GroupId, LogIndex>()
  #isEmpty = true

  constructor(cacheBytes: number) {
    this.content = new LogContent(cacheBytes)
  }

  /** Returns the first record whose hash chain does not continue the group's log; undefined when all do. */
  apply(segment: SegmentBytes, batch: ScannedBatch): ScannedRecord | undefined {
    const isFirst = this.#isEmpty
    this.#isEmpty = false
    for (const record of batch.records) {
      const group = this.content.group(record.head.group as GroupId)
      if (record.head.kind !== RECORD.checkpoint) {
        if (!this.#applyRecord(group, segment, record)) return record
      } else if (isFirst) this.#applyCheckpoint(group, record.head, payloadOf(segment, record))
    }
    return
  }

  /** Returns the groups that lack entries between the start of their log and the first entry found. */
  incomplete(): readonly GroupLog[] {
    return [...this.content.groups.values()].filter((group) => {
      const isEmpty = group.table.last < group.table.first
      const first = isEmpty ? (this.#expectedLast.get(group.id) ?? 0) + 1 : group.table.first
      return first > group.start.index + 1
    })
  }

  #applyCheckpoint(group: GroupLog, head: RecordHead, payload: Uint8Array): void {
    const { last, term, vote } = readCheckpoint(payload)
    group.install({ index: head.index, term: head.term }, head.chain)
    this.#expectedLast.set(group.id, last.index)
    group.term = term
    group.vote = vote
  }

  #applyRecord(group: GroupLog, segment: SegmentBytes, record: ScannedRecord): boolean {
    const { head } = record
    if (isEntry(head.kind)) return this.#applyEntry(group, segment, record)
    const position = { index: head.index, term: head.term }
    if (head.kind === RECORD.hardState) {
      group.term = head.term
      group.vote = readVote(new ByteReader(payloadOf(segment, record)))
    } else if (head.kind === RECORD.installed) {
      group.install(position, head.chain)
      this.#expectedLast.delete(group.id)
    } else if (head.kind === RECORD.compacted && head.index > group.start.index) {
      group.compact(position, head.chain)
    }
    return true
  }

  #applyEntry(group: GroupLog, segment: SegmentBytes, record: ScannedRecord): boolean {
    const { head } = record
    if (head.index <= group.start.index) return true
    const chain = group.chainOf(head)
    if (chain !== undefined && chain !== head.chain) return false
    group.truncate(head.index)
    // The entries before this one are in segments that were deleted. `incomplete` tells whether they are still needed.
    if (group.table.last !== head.index - 1) {
      if (group.table.last >= group.table.first) return false
      group.table = new EntryTable(head.index, this.content.usage)
    }
    this.#expectedLast.delete(group.id)
    group.table.append(head.term, head.kind, head.chain, head.length)
    group.table.place(head.index, segment.number, record.at)
    return true
  }
}

export function readVote(reader: ByteReader): NodeId | undefined {
  const text = reader.text()
  return text === '' ? undefined : (text as NodeId)
}
