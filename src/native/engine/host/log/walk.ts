/** Reads the batches of a damaged log in order, and skips those that are missing. */

import type { Place } from './damage.ts'
import { type BatchHeader, SECTOR } from './format.ts'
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
import type { SegmentFiles, StartedSegment } from './segment-files.ts'

export interface Visitor {
  /** Called for each batch. Payloads of its entries may be damaged. */
  batch(segment: SegmentBytes, batch: ScannedBatch): void
  /** Called where confirmed batches are missing. */
  missing(place: Place): void
}

export class Walk {
  readonly #files: SegmentFiles
  readonly #begun: readonly StartedSegment[]
  /** The numbers of the segments that were read. */
  readonly segments: number[] = []
  sequence = 0
  /** The number of the batch up to which the disk is known to have confirmed everything. */
  synced = 0
  damage: Place | undefined
  /** The end of a write that a crash interrupted. */
  torn: (Place & { readonly bytes: number }) | undefined
  /** The place where the last segment stopped being readable. */
  end: Place = { file: '', offset: 0 }
  last: readonly WholeRecord[] = []
  #latest: ScannedBatch | undefined

  constructor(files: SegmentFiles, begun: readonly StartedSegment[]) {
    this.#files = files
    this.#begun = begun
    this.sequence = (begun[0]?.header.segmentFirst ?? 1) - 1
  }

  async run(visitor: Visitor, yieldTurn: () => Promise<void>): Promise<void> {
    for (const [at, { number, header }] of this.#begun.entries()) {
      const segment = this.#files.read(number)
      this.segments.push(number)
      this.#latest = undefined
      if (header.segmentFirst !== this.sequence + 1) {
        this.#miss(visitor, { file: segment.name, offset: 0 })
        this.sequence = header.segmentFirst - 1
      }
      const goesOn = this.#read(segment, this.#begun[at + 1]?.header, visitor)
      this.last = wholeRecords(segment, this.#latest)
      if (!goesOn) return
      await yieldTurn()
    }
  }

  /** Reads one segment. Returns false when the log ends in it. */
  #read(segment: SegmentBytes, next: BatchHeader | undefined, visitor: Visitor): boolean {
    const { checksum } = this.#files
    const until = next?.segmentFirst ?? Number.POSITIVE_INFINITY
    for (let at = 0; this.sequence + 1 < until; ) {
      const missed = this.sequence + 1
      this.end = { file: segment.name, offset: at }
      const whole = readBatch(segment, at, checksum)
      const isConfirmed = whole?.header.sequence === missed || this.#isConfirmed(segment, at, next)
      if (!isConfirmed) {
        const bytes = tornBytes(segment, at, checksum)
        if (bytes > 0) this.torn = { ...this.end, bytes }
        return false
      }
      const batch = whole ?? readBatch(segment, at, checksum, true)
      if (batch?.header.sequence === missed) {
        if (whole === undefined) this.damage ??= this.end
        this.#visit(segment, batch, visitor)
        at += batchSize(batch.header)
        continue
      }
      this.#miss(visitor, this.end)
      const found = findHeader(segment, at + SECTOR, checksum, ({ sequence }) => sequence > missed && sequence < until)
      if (found === undefined) return true
      this.sequence = found.header.sequence - 1
      at = found.at
    }
    return true
  }

  /** Whether a later batch says that the disk had confirmed the next one, which cannot be read. */
  #isConfirmed(segment: SegmentBytes, at: number, next: BatchHeader | undefined): boolean {
    const missed = this.sequence + 1
    if (next !== undefined && next.synced >= missed) return true
    const until = next?.segmentFirst ?? Number.POSITIVE_INFINITY
    const isWitness = ({ sequence, synced }: BatchHeader): boolean =>
      sequence > missed && sequence < until && synced >= missed
    return findHeader(segment, at + SECTOR, this.#files.checksum, isWitness) !== undefined
  }

  #visit(segment: SegmentBytes, batch: ScannedBatch, visitor: Visitor): void {
    visitor.batch(segment, batch)
    this.#latest = batch
    this.sequence = batch.header.sequence
    this.synced = Math.max(this.synced, batch.header.synced)
  }

  #miss(visitor: Visitor, place: Place): void {
    this.damage ??= place
    visitor.missing(place)
  }
}
