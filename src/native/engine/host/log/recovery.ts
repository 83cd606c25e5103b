/** Reads the log from disk when a node starts, finds its end, and detects damage that a crash cannot explain. */

import { isTroupeError, type TroupeError } from '../../../../base/error.ts'
import type { Loss } from '../log-device.ts'
import type { Disk } from '../port.ts'
import type { LogContent } from './content.ts'
import { damaged, lost, missingEntries, outdated, type Place } from './damage.ts'
import { SECTOR } from './format.ts'
import { type LogEnd, readHead } from './head.ts'
import { Replay } from './replay.ts'
import { salvageLog } from './salvage.ts'
import {
  batchSize,
  findHeader,
  readBatch,
  type ScannedBatch,
  type SegmentBytes,
  tornBytes,
  type WholeRecord,
  wholeRecords,
} from './scan.ts'
import { SegmentFiles, type StartedSegment } from './segment-files.ts'
import { segmentName, segmentNumbers } from './segments.ts'

/** The end of a write that a crash interrupted. The write was never confirmed, so nobody relies on it. */
export interface TornTail extends Place {
  readonly bytes: number
}

export interface RecoveredLog {
  readonly content: LogContent
  /** The numbers of the segments that contain the log, ascending. */
  readonly segments: readonly number[]
  /** The numbers of segment files without any part of the log: prepared and never used, or superseded. */
  readonly others: readonly number[]
  /** Further such files: the spare ones of a busy log, beyond the first. They can be deleted before the log begins. */
  readonly surplus: readonly number[]
  /** The number of the last complete batch; 0 when there is none. */
  readonly sequence: number
  /** The number of the batch up to which the disk is known to have confirmed everything. */
  readonly synced: number
  /** The bytes after the end of the log, which are dropped; undefined when there are none. */
  readonly torn: TornTail | undefined
  /** How far the log reached according to the notes in the file `reach`. */
  readonly noted: LogEnd
  /** The damage that the log has; undefined if it is whole. */
  readonly loss: Loss | undefined
  /** The segments whose files were shortened, and their former sizes. */
  readonly cut: readonly { readonly number: number; readonly bytes: number }[]
  /**
   * The records of the last batch if it was never confirmed. They must be written again: after a failed sync, they may
   * exist only in the operating system's cache.
   */
  readonly unconfirmed: readonly WholeRecord[]
}

export interface RecoveryOptions {
  readonly cacheBytes: number
  /** Called after each segment with the part of the log that has been read, to let other tasks of the process run. */
  readonly yieldTurn: ((part: number) => Promise<void>) | undefined
  /** The smallest size with which a segment is created, for segments that do not note their size. */
  readonly leastBytes: number
  /** The salts of earlier starts. */
  readonly salts: readonly number[]
}

/** Reads the whole log. Changes nothing on disk. */
export async function recoverLog(disk: Disk, options: RecoveryOptions): Promise<RecoveredLog> {
  const numbers = segmentNumbers(disk.list())
  const noted = readHead(disk)
  const files = new SegmentFiles(disk, noted, options.salts)
  for (const number of numbers) files.inspect(number, options.leastBytes)
  const begun = files.started(numbers)
  const log = await readLog(files, begun, options).catch((error: unknown) => {
    if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
    return salvage(files, begun, { ...options, error })
  })
  const end = files.loss ?? missingEnd(log, noted)
  const loss = end === undefined ? log.loss : { error: end, groups: undefined }
  const outside = numbers.filter((number) => !log.segments.includes(number))
  const unused = outside.filter((number) => !files.hasHeader(number) && begun.every((one) => one.number !== number))
  const surplus = loss === undefined ? unused.slice(1) : []
  const others = outside.filter((number) => !surplus.includes(number))
  return { ...log, noted, loss, cut: files.cut, others, surplus }
}

type FoundLog = Omit<RecoveredLog, 'others' | 'surplus' | 'noted' | 'cut'> & { readonly end: Place | undefined }

/** Reads a log without damage. Throws `DATA_DAMAGED` at the first damage that a crash cannot explain. */
async function readLog(
  files: SegmentFiles,
  begun: readonly StartedSegment[],
  { cacheBytes, yieldTurn }: RecoveryOptions,
): Promise<FoundLog> {
  const recovery = new LogRecovery(files, cacheBytes)
  for (const [at, segment] of begun.entries()) {
    if (!recovery.readSegment(segment, begun[at + 1])) break
    await yieldTurn?.((at + 1) / begun.length)
  }
  return recovery.finish()
}

/** Reads a damaged log again, and finds out which groups have lost entries. */
async function salvage(
  files: SegmentFiles,
  begun: readonly StartedSegment[],
  { cacheBytes, yieldTurn, error }: RecoveryOptions & { readonly error: TroupeError },
): Promise<FoundLog> {
  const turn = async (): Promise<void> => yieldTurn?.(0)
  const { content, groups, isEndUnknown, walk } = await salvageLog(files, begun, { cacheBytes, yieldTurn: turn })
  const { segments, sequence, synced, torn, end } = walk
  const loss = {
    error: walk.damage === undefined ? error : damaged(walk.damage),
    groups: isEndUnknown ? undefined : groups,
  }
  const unconfirmed = sequence > synced ? walk.last : []
  return { content, segments, sequence, synced, torn, end, unconfirmed, loss }
}

/** Returns an error when the log ends before the place that the file `reach` names: confirmed entries are lost. */
function missingEnd({ segments, sequence, end }: FoundLog, noted: LogEnd): TroupeError | undefined {
  if ((segments.at(-1) ?? 0) < noted.segment) return lost(segmentName(noted.segment))
  return sequence >= noted.sequence || end === undefined ? undefined : outdated(end)
}

class LogRecovery {
  readonly #files: SegmentFiles
  readonly #cacheBytes: number
  #replay: Replay
  #segments: number[] = []
  #sequence = 0
  #synced = 0
  /** The records of the last complete batch of the log. */
  #last: RecoveredLog['unconfirmed'] = []
  /**
   * The place between two segments where batches are missing. This is damage only if a group still needs their entries.
   */
  #gap: Place | undefined = undefined
  #torn: TornTail | undefined = undefined
  /** The place where the last segment stopped being readable. */
  #end: Place | undefined = undefined

  constructor(files: SegmentFiles, cacheBytes: number) {
    this.#files = files
    this.#cacheBytes = cacheBytes
    this.#replay = new Replay(cacheBytes)
  }

  /** Reads one segment. Returns false when the log ends in it. */
  readSegment(begun: StartedSegment, next: StartedSegment | undefined): boolean {
    const segment = this.#files.read(begun.number)
    if (begun.header.segmentFirst !== this.#sequence + 1) this.#startOver(begun)
    this.#segments.push(begun.number)
    const until = next?.header.segmentFirst ?? Number.POSITIVE_INFINITY
    const offset = this.#readBatches(segment, until)
    this.#end = { file: segment.name, offset }
    if (this.#sequence + 1 === until) return true
    const missed = this.#sequence + 1
    this.#refuseIfConfirmed(segment, offset, until)
    if (next === undefined || next.header.synced < missed) {
      const bytes = tornBytes(segment, offset)
      if (bytes > 0) this.#torn = { file: segment.name, offset, bytes }
      return false
    }
    // The missing batches had been confirmed, so their entries must be somewhere. If a segment's number is missing too,
    // that segment may have been recycled.
    if (next.number === begun.number + 1) throw damaged(this.#end)
    this.#gap = this.#end
    return true
  }

  finish(): FoundLog {
    const [incomplete] = this.#replay.incomplete()
    if (incomplete !== undefined) throw this.#missing(incomplete.id)
    return {
      content: this.#replay.content,
      segments: this.#segments,
      sequence: this.#sequence,
      synced: this.#synced,
      torn: this.#torn,
      end: this.#end,
      loss: undefined,
      unconfirmed: this.#sequence > this.#synced ? this.#last : [],
    }
  }

  #startOver(begun: StartedSegment): void {
    this.#replay = new Replay(this.#cacheBytes)
    this.#segments = []
    this.#sequence = begun.header.segmentFirst - 1
  }

  /** Reads the batches of a segment in sequence up to `until`, and returns the offset where that stopped. */
  #readBatches(segment: SegmentBytes, until: number): number {
    let at = 0
    let last: ScannedBatch | undefined
    while (this.#sequence + 1 < until) {
      const batch = readBatch(segment, at)
      if (batch === undefined || batch.header.sequence !== this.#sequence + 1) break
      const mismatch = this.#replay.apply(segment, batch)
      if (mismatch !== undefined) throw damaged({ file: segment.name, offset: mismatch.at })
      this.#sequence = batch.header.sequence
      this.#synced = Math.max(this.#synced, batch.header.synced)
      last = batch
      at += batchSize(batch.header)
    }
    if (last !== undefined) this.#last = wholeRecords(segment, last)
    return at
  }

  /** Distinguishes damage from a torn write: a later batch may say that the missing batch had been confirmed. */
  #refuseIfConfirmed(segment: SegmentBytes, offset: number, until: number): void {
    const missed = this.#sequence + 1
    const witness = findHeader(
      segment,
      offset + SECTOR,
      (header) => header.sequence > missed && header.sequence < until && header.synced >= missed,
    )
    if (witness !== undefined) throw damaged({ file: segment.name, offset })
  }

  #missing(group: number): TroupeError {
    return this.#gap === undefined ? missingEntries(segmentName(this.#segments[0] ?? 0), group) : damaged(this.#gap)
  }
}
