/**
 * Saves what is intact of a log with damage in the middle, and says which groups have lost entries.
 *
 * Each segment begins with a checkpoint of all groups: their votes, and where their logs begin and end. So the first pass
 * over the log finds out what each group should have, and the second one collects what it has.
 */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import type { GroupId } from '../../../../base/identity.ts'
import { type LogPosition, ORIGIN } from '../../protocol/core.ts'
import type { DamagedGroup } from '../log-device.ts'
import { LogContent } from './content.ts'
import type { Place } from './damage.ts'
import { type BatchHeader, isEntry, RECORD, SECTOR } from './format.ts'
import { type Checkpoint, readCheckpoint, readVote } from './replay.ts'
import {
  batchSize,
  findHeader,
  payloadOf,
  readBatch,
  type ScannedBatch,
  type ScannedRecord,
  type SegmentBytes,
  tornBytes,
  type WholeRecord,
  wholeRecords,
} from './scan.ts'
import type { SegmentFiles, StartedSegment } from './segment-files.ts'

export interface SalvagedLog {
  readonly content: LogContent
  /** The groups that lack entries which they had confirmed. */
  readonly groups: readonly DamagedGroup[]
  /** Where the log is damaged. */
  readonly damage: Place | undefined
  /** Whether the log has no checkpoint after the damage, so that any group may have lost entries and votes. */
  readonly isEndUnknown: boolean
  readonly walk: Walk
}

interface Known extends Checkpoint {
  readonly start: LogPosition
  readonly startChain: number
}

/** Reads the log twice. Calls `yieldTurn` after each segment. */
export async function salvageLog(
  files: SegmentFiles,
  begun: readonly StartedSegment[],
  { cacheBytes, yieldTurn }: { readonly cacheBytes: number; readonly yieldTurn: () => Promise<void> },
): Promise<SalvagedLog> {
  const survey = new Survey()
  await new Walk(files, begun).run(survey, yieldTurn)
  const collection = new Collection(survey.groups, new LogContent(cacheBytes))
  const walk = new Walk(files, begun)
  await walk.run(collection, yieldTurn)
  const { content } = collection
  return { content, groups: collection.finish(), damage: walk.damage, isEndUnknown: survey.isInDoubt, walk }
}

/** The first pass: finds out what each group should have. */
class Survey {
  readonly groups = new Map<GroupId, Known>()
  /** Whether batches are missing since the last checkpoint of all groups. */
  isInDoubt = false

  missing(): void {
    this.isInDoubt = true
  }

  batch(segment: SegmentBytes, { records }: ScannedBatch): void {
    for (const record of records) this.#record(segment, record)
    if (records.some(({ head }) => head.kind === RECORD.checkpoint)) this.isInDoubt = false
  }

  #record(segment: SegmentBytes, record: ScannedRecord): void {
    const { head } = record
    const id = head.group as GroupId
    const position = { index: head.index, term: head.term }
    const known = this.groups.get(id) ?? UNKNOWN
    const change = (changed: Partial<Known>): void => void this.groups.set(id, { ...known, ...changed })
    if (isEntry(head.kind)) change({ last: position, lastChain: head.chain })
    else if (head.kind === RECORD.hardState) {
      change({ term: head.term, vote: readVote(new ByteReader(payloadOf(segment, record))) })
    } else if (head.kind === RECORD.installed) {
      change({ start: position, startChain: head.chain, last: position, lastChain: head.chain })
    } else if (head.kind === RECORD.compacted) change({ start: position, startChain: head.chain })
    else if (head.kind === RECORD.checkpoint) {
      const checkpoint = readCheckpoint(payloadOf(segment, record))
      // Version 0.1.0 did not store the last term and the hash. They are only unknown if batches are missing.
      const isOld = checkpoint.lastChain === undefined
      const isSame = isOld && !this.isInDoubt && checkpoint.last.index === known.last.index
      const { last, lastChain } = isSame ? known : checkpoint
      change({ ...checkpoint, last, lastChain, start: position, startChain: head.chain })
    }
  }
}

const UNKNOWN: Known = {
  term: 0,
  vote: undefined,
  start: ORIGIN,
  startChain: 0,
  last: ORIGIN,
  lastChain: 0,
}

/** The second pass: collects the entries of each group up to its first lost one. */
class Collection {
  readonly content: LogContent
  readonly #groups: ReadonlyMap<GroupId, Known>
  /** For each group that lacks an entry at present, the place where the entry was. */
  readonly #lost = new Map<GroupId, Place>()
  #missing: Place | undefined

  constructor(groups: ReadonlyMap<GroupId, Known>, content: LogContent) {
    this.#groups = groups
    this.content = content
    for (const [id, { term, vote, start, startChain }] of groups) {
      const group = content.group(id)
      group.install(start, startChain)
      group.term = term
      group.vote = vote
    }
  }

  missing(place: Place): void {
    this.#missing = place
  }

  batch(segment: SegmentBytes, { records }: ScannedBatch): void {
    for (const record of records) if (isEntry(record.head.kind)) this.#entry(segment, record)
  }

  finish(): readonly DamagedGroup[] {
    const damaged: DamagedGroup[] = []
    for (const [id, { last, lastChain }] of this.#groups) {
      const group = this.content.group(id)
      group.truncate(last.index + 1)
      // The group has entered later terms, but the log has lost what it knew about them.
      if (group.last.term > group.term) Object.assign(group, { term: group.last.term, vote: undefined })
      const isWhole =
        lastChain === undefined ? group.start.index === last.index : group.chainAt(last.index) === lastChain
      if (isWhole && group.last.index === last.index) continue
      const place = this.#lost.get(id) ?? this.#missing ?? { file: 'log', offset: 0 }
      damaged.push({ id, from: group.last.index + 1, confirmed: last, ...place })
    }
    return damaged
  }

  #entry(segment: SegmentBytes, { head, at, isDamaged }: ScannedRecord): void {
    const id = head.group as GroupId
    const group = this.content.group(id)
    if (head.index <= group.start.index) return
    const isNext = head.index <= group.last.index + 1
    if (isNext) group.truncate(head.index)
    if (isNext && !isDamaged && group.chainOf(head) === head.chain) {
      group.table.append(head.term, head.kind, head.chain, head.length)
      group.table.place(head.index, segment.number, at)
      this.#lost.delete(id)
    } else if (!this.#lost.has(id)) {
      this.#lost.set(
        id,
        isDamaged ? { file: segment.name, offset: at } : (this.#missing ?? { file: segment.name, offset: at }),
      )
    }
  }
}

interface Visitor {
  /** Called for each batch. Payloads of its entries may be damaged. */
  batch(segment: SegmentBytes, batch: ScannedBatch): void
  /** Called where confirmed batches are missing. */
  missing(place: Place): void
}

/** Reads the batches of a damaged log in order, and skips those that are missing. */
class Walk {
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
    const until = next?.segmentFirst ?? Number.POSITIVE_INFINITY
    for (let at = 0; this.sequence + 1 < until;) {
      const missed = this.sequence + 1
      this.end = { file: segment.name, offset: at }
      const whole = readBatch(segment, at)
      const isConfirmed = whole?.header.sequence === missed || this.#isConfirmed(segment, at, next)
      if (!isConfirmed) {
        const bytes = tornBytes(segment, at)
        if (bytes > 0) this.torn = { ...this.end, bytes }
        return false
      }
      const batch = whole ?? readBatch(segment, at, true)
      if (batch?.header.sequence === missed) {
        if (whole === undefined) this.damage ??= this.end
        this.#visit(segment, batch, visitor)
        at += batchSize(batch.header)
        continue
      }
      this.#miss(visitor, this.end)
      const found = findHeader(segment, at + SECTOR, ({ sequence }) => sequence > missed && sequence < until)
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
    return findHeader(segment, at + SECTOR, isWitness) !== undefined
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
