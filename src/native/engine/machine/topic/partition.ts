/** A partition: one log of a topic's records, limited by the topic's settings. */

import { ByteReader, type ByteWriter } from '../../../../base/binary/bytes.ts'
import { hashText } from '../../../../base/binary/hash.ts'
import type { HeapEntry } from '../../../../base/collection/heap.ts'
import { OMITTED } from '../../../../contract/convention/retention.ts'
import type { TopicRules } from '../../../../contract/model/rules.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Level } from '../../../format/command/level.ts'
import { SINCE } from '../former/rules.ts'
import type { PartitionPlace, TopicView } from '../table/leader-view.ts'
import { RecordCompaction } from './record-compaction.ts'
import { RecordLog, type VisitedRecord } from './record-log.ts'

const SHORTEST_GRACE = 10_000
const LONGEST_GRACE = 60_000_000
const MOST_GAPS = 16

/** How late old records are dropped at most, so that a log does not wake its leader for each record. */
export function graceOf(keep: number): number {
  return Math.min(LONGEST_GRACE, Math.max(SHORTEST_GRACE, Math.floor(keep / 8)))
}

/** The offset and the time at which a partition began. */
export interface Origin {
  readonly offset: number
  readonly time: LeaderMicros
}

interface AdoptedRecord extends Origin {
  readonly key: string
  /** The encoding of the record from the key on. */
  readonly content: Uint8Array
}

export class Partition {
  readonly log: RecordLog = new RecordLog()
  readonly place: PartitionPlace
  /** The place in the table's plan for dropping old records; undefined if the partition has none to drop. */
  due: HeapEntry<Partition> | undefined
  /** Where and when the partition began. Undefined if an entry of level 1 or 2 began the partition, at offset 0. */
  origin: Origin | undefined
  /**
   * The offset after the last record that the retention has deleted. Undefined until the first `remove`: before it, the
   * first offset of the log tells the same.
   */
  droppedUntil: number | undefined
  /** The latest ranges of offsets that restorations have left out. */
  #gaps: readonly (readonly [from: number, until: number])[] = []
  #settings: TopicRules
  #compaction: RecordCompaction | undefined

  constructor(settings: TopicRules, place: PartitionPlace) {
    this.place = place
    this.#settings = settings
    if (settings.compact) this.#compaction = new RecordCompaction(this.log)
  }

  /** Sets the first offset of an empty partition, and remembers when it began. */
  begin(origin: Origin): void {
    this.origin = origin
    this.log.begin(origin.offset, 0)
  }

  /** Publishes a record. `content` is the encoding of the record from the key on. */
  publish(time: LeaderMicros, content: Uint8Array): number {
    // A record from another engine may have a later time than this shard.
    const offset = this.log.append(Math.max(time, this.log.lastTime), content)
    this.#compaction?.appended(new ByteReader(content).text(), offset)
    this.#compaction?.step(time)
    this.#limit()
    return offset
  }

  /** Stores a record from another engine, unless its offset is below the end. The next `publish` applies the limits. */
  adopt({ offset, time, key, content }: AdoptedRecord, level: Level): void {
    if (offset < this.log.next) return
    this.skipTo(offset, level)
    this.log.append(Math.max(time, this.log.lastTime), content)
    this.#compaction?.appended(key, offset)
  }

  /** Raises the next offset. The offsets before the first record count as deleted, and later ones as never used. */
  skipTo(offset: number, level: Level): void {
    const offsets = offset - this.log.next
    if (offsets <= 0) return
    if (this.log.count === 0) this.log.skip(offsets)
    else this.skip(offsets, level)
  }

  configure(settings: TopicRules): void {
    this.#settings = settings
    if (!settings.compact) this.#compaction = undefined
    else if (this.#compaction === undefined) {
      this.#compaction = new RecordCompaction(this.log)
      this.#compaction.begin()
    }
    this.#limit()
  }

  /**
   * When old records of the partition are dropped next: rounded up to a multiple of the grace period, so that all
   * partitions of a topic are due at the same time.
   */
  get dueAt(): LeaderMicros {
    const keep = this.#settings.keepMs * 1000
    const until = this.log.firstTime + keep
    if (!Number.isFinite(until)) return until
    const grace = graceOf(keep)
    return (Math.floor(until / grace) + 1) * grace
  }

  /** Whether old records stay until each group has committed them, in entries from level 7 on. */
  get awaitsGroups(): boolean {
    return this.#settings.keepMs === OMITTED.keepMs
  }

  /** Drops the records before this offset that are too old, if that is due. */
  advance(time: LeaderMicros, before: number = Number.POSITIVE_INFINITY): void {
    if (this.dueAt > time) return
    this.dropBefore(Math.min(before, this.log.offsetAt(Math.max(0, time - this.#settings.keepMs * 1000))))
  }

  /**
   * Counts the records from this offset on that the retention has deleted. A compacted partition counts none, because
   * it cannot tell them from superseded ones.
   */
  droppedFrom(offset: number): ReturnType<TopicView['dropped']> {
    const next = this.log.first
    const end = this.droppedUntil ?? next
    if (offset >= end || this.#settings.compact) return undefined
    const start = Math.max(offset, this.origin?.offset ?? 0)
    let count = end - start
    for (const [from, until] of this.#gaps) count -= Math.max(0, Math.min(until, end) - Math.max(from, start))
    return count <= 0 ? undefined : { count, next }
  }

  /** Leaves out this many offsets before the next record. */
  skip(offsets: number, level: Level): void {
    const { next } = this.log
    if (level >= SINCE.notedGaps) this.#gaps = [...this.#gaps, [next, next + offsets] as const].slice(-MOST_GAPS)
    this.log.skip(offsets)
  }

  dropBefore(offset: number): void {
    this.#compaction?.dropping(offset)
    const last = this.log.dropBefore(offset)
    if (this.droppedUntil !== undefined && last >= 0) this.droppedUntil = last + 1
  }

  /** Deletes the records at these offsets if their keys have these hashes. Returns how many. */
  remove(hashes: ReadonlyMap<number, number>): number {
    const { first } = this.log
    const removed: VisitedRecord[] = []
    const isKept = (record: VisitedRecord): boolean => {
      const isMeant = hashes.has(record.offset) && hashes.get(record.offset) === hashText(record.key)
      if (isMeant) removed.push(record)
      return !isMeant
    }
    let next = 0
    for (const offset of [...hashes.keys()].sort((a, b) => a - b))
      if (offset >= next) next = this.log.rewrite(offset, isKept)
    if (removed.length > 0) this.droppedUntil ??= first
    this.#compaction?.removed(removed)
    return removed.length
  }

  encodeHead(writer: ByteWriter): void {
    writer.u53(this.log.next)
    writer.u53(this.log.lastTime)
    this.#compaction?.encode(writer)
    for (const offset of this.#gaps.flat()) writer.u53(offset)
  }

  /** Loads the values that `encodeHead` wrote, before the chunks of the log. */
  loadHead(reader: ByteReader): void {
    this.log.begin(reader.u53(), reader.u53())
    this.#compaction?.load(reader)
    while (reader.remaining > 0) this.#gaps = [...this.#gaps, [reader.u53(), reader.u53()]]
  }

  load(chunk: ByteReader): void {
    const before = this.log.last + 1
    this.log.load(chunk)
    this.log.forEach(before, this.log.next, ({ key, offset }) => this.#compaction?.appended(key, offset))
  }

  #limit(): void {
    const { keepBytes, keepCount } = this.#settings
    while (this.log.count > keepCount || (this.log.bytes > keepBytes && this.log.count > 1)) {
      this.dropBefore(this.log.first + 1)
    }
  }
}
