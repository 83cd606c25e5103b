import type { TroupeError } from '../../../../base/error.ts'
import type { Disk } from '../port.ts'
import { shortened } from './damage.ts'
import { type BatchHeader, readBatchHeader, SECTOR } from './format.ts'
import type { NotedHead } from './head.ts'
import { batchSize, findHeader, readBatch, type SegmentBytes } from './scan.ts'
import { segmentName } from './segments.ts'

/** A segment (a file of the log) to which at least one complete batch was written. */
export interface StartedSegment {
  readonly number: number
  /** The first intact batch header of the segment; a damaged one may precede it. */
  readonly header: BatchHeader
}

/**
 * Reads all segments into the same buffer, one after the other: allocating memory takes longer than reading the file.
 */
export class SegmentFiles {
  readonly #disk: Disk
  /** The first batch header of each segment, where it is intact. No payload is ever stored at that place. */
  readonly #firsts = new Map<number, BatchHeader>()
  /** The salts of all known starts. */
  readonly #salts: Set<number>
  /** The segments whose files were shortened, and their former sizes. */
  readonly cut: { number: number; bytes: number }[] = []
  loss: TroupeError | undefined
  #memory = new Uint8Array(0)

  // Whether the file `reach` exists. An operator removes it to start with what is left of the log: see `WITHOUT_COPY`.
  readonly #isNoted: boolean

  constructor(disk: Disk, { salt }: NotedHead, salts: readonly number[]) {
    this.#disk = disk
    this.#isNoted = salt !== 0
    this.#salts = new Set([salt, ...salts])
  }

  /**
   * Reads the beginning of a segment; call it for all segments first. Files get their whole size before they are used,
   * so a shorter one was cut, for example by an incomplete copy.
   */
  inspect(number: number, leastBytes: number): void {
    const { name, bytes, size } = this.read(number, SECTOR)
    const first = readBatchHeader(bytes, 0, number)
    if (first === undefined) return
    const expected = first.segmentBytes === 0 ? leastBytes : first.segmentBytes
    if (size < expected) {
      this.cut.push({ number, bytes: expected })
      if (this.#isNoted || first.segmentBytes === 0) this.loss ??= shortened(name, size, expected)
    }
    this.#firsts.set(number, first)
    this.#salts.add(first.salt)
  }

  /** Whether a file begins with an intact header of its own number. */
  hasHeader(number: number): boolean {
    return this.#firsts.has(number)
  }

  /** Returns the segments that have a part of the log, without those that a later one supersedes. */
  started(numbers: readonly number[]): readonly StartedSegment[] {
    const found = numbers.map((number) => this.#started(number)).filter((segment) => segment !== undefined)
    // A segment replaces all batches from its own first batch on.
    return found.filter(({ header }, at) =>
      found.slice(at + 1).every((later) => later.header.segmentFirst > header.segmentFirst),
    )
  }

  /** Reads a segment, or its first `length` bytes. The result is valid until the next call. */
  read(number: number, length: number = Number.POSITIVE_INFINITY): SegmentBytes & { readonly size: number } {
    const name = segmentName(number)
    const first = this.#firsts.get(number)
    const salts = first === undefined ? this.#salts : new Set([first.salt])
    const file = this.#disk.open(name)
    try {
      const bytes = Math.min(length, file.size)
      if (this.#memory.length < bytes) this.#memory = new Uint8Array(bytes)
      return { number, name, salts, size: file.size, bytes: file.read(0, bytes, this.#memory) }
    } finally {
      file.close()
    }
  }

  #started(number: number): StartedSegment | undefined {
    const first = this.#firsts.get(number)
    const batch = first === undefined ? undefined : readBatch(this.read(number, batchSize(first)), 0)
    // A torn first batch does not count: it must not supersede the batches that it was to replace. A later batch proves
    // that the first one was complete.
    const header = batch?.header ?? findHeader(this.read(number), SECTOR, () => true)?.header
    return header === undefined ? undefined : { number, header }
  }
}
