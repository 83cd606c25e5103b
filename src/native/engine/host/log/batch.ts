/** A batch collects the records of the next commit in one buffer, which is written to disk with a single write. */

import { viewOf } from '../../../../base/binary/bytes.ts'
import {
  BATCH_HEADER,
  type BatchHeader,
  nextDigest,
  RECORD_HEAD,
  type RecordHead,
  sealRecord,
  toSectors,
  writeBatchHeader,
  writeRecordHead,
} from './format.ts'

const FIRST_CAPACITY = 64 * 1024
/** The size above which a buffer that a rare large batch has grown is replaced by a small one. */
const LARGEST_KEPT = 4 * 1024 * 1024

export class Batch {
  #bytes = new Uint8Array(FIRST_CAPACITY)
  #view: DataView = viewOf(this.#bytes)
  #end = BATCH_HEADER
  #heads: RecordHead[] = []
  /** Whether the batch has a vote, which no later message can remind this node of. */
  hasVote = false

  get isEmpty(): boolean {
    return this.#end === BATCH_HEADER
  }

  /** The size of the whole batch on disk. */
  get size(): number {
    return toSectors(this.#end)
  }

  record(head: RecordHead, payload: Uint8Array): void {
    const at = this.#end
    this.#reserve(RECORD_HEAD + payload.length)
    writeRecordHead(this.#view, at, head)
    this.#bytes.set(payload, at + RECORD_HEAD)
    this.#heads.push(head)
    this.#end = at + RECORD_HEAD + payload.length
  }

  /** Adds all records of another batch. */
  append(other: Batch): void {
    const records = other.#bytes.subarray(BATCH_HEADER, other.#end)
    this.#reserve(records.length)
    this.#bytes.set(records, this.#end)
    this.#end += records.length
    this.#heads = this.#heads.concat(other.#heads)
  }

  /**
   * Completes the batch for its place in the log, and returns its bytes. Calls `visit` for each record with its offset.
   */
  seal(header: Omit<BatchHeader, 'length' | 'digest'>, visit: (head: RecordHead, at: number) => void): Uint8Array {
    let digest = 0
    let at = BATCH_HEADER
    for (const head of this.#heads) {
      sealRecord(this.#bytes, this.#view, at, header.segment)
      digest = nextDigest(digest, this.#view, at)
      visit(head, at)
      at += RECORD_HEAD + head.length
    }
    const buffer = { bytes: this.#bytes, view: this.#view }
    writeBatchHeader(buffer, header, { length: this.#end - BATCH_HEADER, digest })
    const size = this.size
    this.#bytes.fill(0, this.#end, size)
    return this.#bytes.subarray(0, size)
  }

  clear(): void {
    this.#end = BATCH_HEADER
    this.#heads = []
    this.hasVote = false
    if (this.#bytes.length <= LARGEST_KEPT) return
    this.#bytes = new Uint8Array(FIRST_CAPACITY)
    this.#view = viewOf(this.#bytes)
  }

  /** Makes room in the buffer. The capacity stays a whole number of sectors, so that padding always fits. */
  #reserve(more: number): void {
    const needed = toSectors(this.#end + more)
    if (needed <= this.#bytes.length) return
    const grown = new Uint8Array(Math.max(this.#bytes.length * 2, needed))
    grown.set(this.#bytes.subarray(0, this.#end))
    this.#bytes = grown
    this.#view = viewOf(grown)
  }
}
