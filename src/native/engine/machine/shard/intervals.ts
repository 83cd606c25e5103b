/** The intervals of keys that a range shard owns, and the copy of an interval that comes from another shard. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { hashBytes } from '../../../../base/binary/hash.ts'
import {
  includesInterval,
  includesPoint,
  indexOfPoint,
  intervalOf,
  type KeyInterval,
  type KeyPoint,
  overlaps,
  pointOf,
  readInterval,
  readIntervals,
  withInterval,
  withoutInterval,
  writeInterval,
} from '../../../../base/key/key-interval.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { BINDING_COMMAND } from '../../../format/command/binding.ts'
import { COMMAND, expectEnd, type Outcome, QUERY, readCondition, STATUS } from '../../../format/command/command.ts'
import { INTENT_COMMAND, readPreparation } from '../../../format/command/intent.ts'
import {
  type CopyStep,
  type Handover,
  INTERVAL_COMMAND,
  LAST_ATTEMPT,
  readHandover,
  readTaking,
  type Tally,
  writeHandover,
} from '../../../format/command/interval.ts'
import { isKeyed, KEY_COMMAND, readUsageQuery } from '../../../format/command/key.ts'
import { MARK_COMMAND } from '../../../format/command/map-mark.ts'
import { readHeldRanges } from '../../../format/command/range.ts'
import { forEachPart } from '../../../format/command/transaction.ts'
import { SINCE } from '../former/rules.ts'
import { shiftBetween } from '../table/calendar.ts'
import type { IntervalView, SealedInterval } from '../table/leader-view.ts'
import { setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, TABLE, type Table, type Task } from '../table/table.ts'
import type { DatedSessions } from './dated-sessions.ts'
import { IntervalRecords } from './interval-records.ts'
import { decodeSessions } from './snapshot.ts'

const VERSION = 2
/** The most keys that one command deletes, so that it does not hold up the others. */
const MOST_RELEASED = 2000
/** How many arrivals, and how many departures, of intervals a shard remembers for watches. */
const MOST_MOVES = 16
/** The revision that stands for the time before all changes, in any cluster. */
const BEGINNING = 1
/** The next step of an attempt that cannot go on. */
const FAILED = 2 ** 32
const NO_STEP: CopyStep = { handover: 0, attempt: 0, step: 0 }
/** The commands about sessions, which a shard keeps even after it has handed all its keys over. */
const OF_SESSIONS: ReadonlySet<number> = new Set([COMMAND.resolve, COMMAND.endSession])
/** The commands that are for the whole shard, and not for a single key. */
const KEYLESS: ReadonlySet<number> = new Set([COMMAND.refuse, KEY_COMMAND.evict])

/** The parts of a transaction that only accompany the change of a key. */
const BESIDE_KEYS: ReadonlySet<number> = new Set([
  INTENT_COMMAND.redeem,
  BINDING_COMMAND.leased,
  MARK_COMMAND.expectStep,
])

/** An interval that the shard has taken at its revision `at`. It had not changed since the other's revision `sealed`. */
interface Arrival {
  readonly interval: KeyInterval
  readonly sealed: number
  readonly at: number
}

/** An interval that the shard owned up to its revision `at`, when it sealed all or a part of it. */
interface Departure {
  readonly interval: KeyInterval
  readonly at: number
}

/**
 * A range shard is *open* while it owns intervals: then it answers for the keys of these intervals, and for no others.
 *
 * Invariant: of all shards, at most one is open for a key. An interval is sealed in its shard before another takes it.
 */
export class IntervalTable extends IntervalRecords implements Table, IntervalView {
  readonly type: number = TABLE.interval
  readonly dueAt: number = Number.POSITIVE_INFINITY
  owned: readonly KeyInterval[] = []
  sealed: SealedInterval | undefined
  taken = 0
  takenTally: Tally | undefined
  version = 0
  /** The step that the shard expects of the latest attempt to copy an interval to it. */
  #next: CopyStep = NO_STEP
  /** Snapshots do not need these, because no watch resumes from before a snapshot. */
  readonly #arrivals: Arrival[] = []
  readonly #departures: Departure[] = []
  /** The revision of the last arrival that was dropped from the list. */
  #forgottenAt = 0
  /**
   * The lowest revision that a watch of this shard's keys can have seen; 0 before the shard was open. Revisions follow
   * the clock, so a lower one comes from another cluster, such as the one before a restoration.
   */
  #firstRevision = 0

  /**
   * Whether the shard takes a copy of an interval, or has sealed one. It removes no expired keys then, because both shards
   * must count the same keys.
   */
  get isMoving(): boolean {
    const { handover, attempt, step } = this.#next
    return this.sealed !== undefined || (handover > this.taken && step !== FAILED && attempt !== LAST_ATTEMPT)
  }

  run(task: Task): void {
    const { kind, reader, end, outcome } = task
    setOutcome(outcome, STATUS.ok)
    if (kind === INTERVAL_COMMAND.own) this.#own(readIntervals(reader, end), task)
    else if (kind === INTERVAL_COMMAND.assign) this.#assign(readIntervals(reader, end), task)
    else if (kind === INTERVAL_COMMAND.retake) this.#retake(readHandover(reader), readIntervals(reader, end), task)
    else if (kind === INTERVAL_COMMAND.receive) this.#receive(task)
    else if (kind === INTERVAL_COMMAND.load && this.#takesNext(task)) this.store(task)
    else if (kind === INTERVAL_COMMAND.guards && this.#takesNext(task)) this.#takeGuards(task)
    else if (kind === INTERVAL_COMMAND.seal) this.#seal(readHandover(reader), task)
    else if (kind === INTERVAL_COMMAND.reopen) this.#reopen(reader.u53(), outcome)
    else if (kind === INTERVAL_COMMAND.release) this.#release(reader.u53(), task)
    if (outcome.status === STATUS.ok) expectEnd(reader, end)
  }

  /** Adds the sessions of the shard from which this one takes over keys, so that no command runs in both. */
  adopt(task: Task, sessions: DatedSessions): void {
    if (this.#takesNext(task)) sessions.adopt(decodeSessions(task.reader, task.end), task.time)
  }

  /**
   * Executes `take`. Returns the time that the shard must have reached, so that no key comes back that has expired in the
   * old shard.
   */
  take(task: Task): LeaderMicros {
    const reached = this.#takesNext(task) ? this.#take(task) : undefined
    if (task.outcome.status === STATUS.ok) expectEnd(task.reader, task.end)
    // In old entries, the revision stands for the time of the old shard.
    const fallback = task.level < SINCE.handedTime || task.outcome.status === STATUS.ok ? this.keyValue.revision : 0
    return this.keyValue.expires ? (reached ?? fallback) : 0
  }

  /** Whether a step is the next one of the present attempt, and has arrived undamaged. */
  #takesNext({ reader, end, outcome }: Task): boolean {
    const [handover, attempt, step, hash] = [reader.u53(), reader.u53(), reader.u32(), reader.u32()]
    const next = this.#next
    outcome.revision = 0
    if (handover <= this.taken) outcome.status = STATUS.duplicate
    else if (handover !== next.handover || attempt !== next.attempt || next.step === FAILED)
      outcome.status = STATUS.fenced
    else if (step !== next.step) outcome.status = step < next.step ? STATUS.duplicate : STATUS.conflict
    else if (hashBytes(reader.bytes.subarray(reader.at, end)) !== hash) outcome.status = STATUS.conflict
    else {
      this.#next = { ...next, step: step + 1 }
      outcome.status = STATUS.ok
      return true
    }
    return false
  }

  check({ outcome }: Task): void {
    setOutcome(outcome, STATUS.unsupported)
  }

  apply(task: Task): void {
    this.check(task)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  /**
   * Returns `ok` if the shard owns all keys that a command names, and `moved` if another one does. A range shard has maps
   * only, because it could not divide other data. Leaves the reader at the command's body.
   */
  admission(kind: number, reader: ByteReader, end: number): number {
    if (OF_SESSIONS.has(kind) && this.version > 0) return STATUS.ok
    if (kind === BINDING_COMMAND.followUpsDone) return STATUS.ok
    const start = reader.at
    let status: number = this.#isOpen ? STATUS.ok : STATUS.moved
    const check = (part: number, partEnd: number): void => {
      if (kind === COMMAND.transaction && BESIDE_KEYS.has(part)) return
      if (part === COMMAND.expectRange && part !== kind) {
        if (status === STATUS.ok && !this.#ownsRanges(reader, partEnd)) status = STATUS.moved
      } else if (!isKeyed(part)) status = STATUS.unsupported
      else if (status === STATUS.ok && !this.#ownsNextKey(reader)) status = STATUS.moved
    }
    if (kind === INTENT_COMMAND.prepare) readPreparation(reader)
    if (kind === COMMAND.transaction || kind === INTENT_COMMAND.prepare) forEachPart(reader, end, check)
    else if (kind === COMMAND.clear) status = this.#ownsCleared(reader, end) ? status : STATUS.moved
    else if (!KEYLESS.has(kind) && !OF_SESSIONS.has(kind)) check(kind, end)
    reader.at = start
    return status
  }

  /** Whether the shard owns all keys of which a query asks. */
  answers(query: Uint8Array): boolean {
    const reader = new ByteReader(query)
    const kind = reader.u8()
    if (kind === QUERY.get) return this.#owns(pointOf(reader.text(), reader.text()))
    if (kind === QUERY.scan) return this.owns(intervalOf(reader.text(), reader.text(), reader.text()))
    if ((kind !== QUERY.maps && kind !== QUERY.usage) || this.version === 0) return this.version > 0
    reader.skipText()
    if (kind === QUERY.usage) return readUsageQuery(reader).intervals.every((interval) => this.owns(interval))
    reader.u32()
    return readIntervals(reader).every((interval) => this.owns(interval))
  }

  owns(interval: KeyInterval): boolean {
    const one = this.#intervalAt(interval.from)
    return one !== undefined && includesInterval(one, interval)
  }

  resumeAt(selected: KeyInterval, revision: number): number | undefined {
    if (revision > BEGINNING && revision < this.#firstRevision) return undefined
    const arrival = this.#arrivals.findLast(({ interval, at }) => revision < at && overlaps(interval, selected))
    if (arrival === undefined) return revision < this.#forgottenAt ? undefined : revision
    return revision >= arrival.sealed && includesInterval(arrival.interval, selected) ? arrival.at : undefined
  }

  ownedUntil(selected: KeyInterval): number | undefined {
    return this.#departures.findLast(({ interval }) => includesInterval(interval, selected))?.at
  }

  freeze(): FrozenTable {
    const { owned, sealed } = this
    const { handover, attempt, step } = this.#next
    const writer = new ByteWriter(64)
    if (this.version > 0 || handover > 0) {
      writer.u8(VERSION)
      for (const number of [handover, attempt, step, this.taken, this.version]) writer.u53(number)
      writer.u32(owned.length)
      for (const interval of owned) writeInterval(writer, interval)
      writer.u8(sealed === undefined ? 0 : 1)
      if (sealed !== undefined) writeHandover(writer, sealed)
      if (sealed !== undefined) writer.u53(sealed.revision)
      writer.u53(this.#firstRevision)
    }
    const section = writer.take(0)
    return { sections: () => (section.length === 0 ? [] : [section]), release(): void {} }
  }

  load(section: ByteReader): void {
    expectVersion('intervals', section.u8(), VERSION)
    this.#next = { handover: section.u53(), attempt: section.u53(), step: section.u53() }
    this.taken = section.u53()
    this.version = section.u53()
    this.owned = section.list(section.u32(), () => readInterval(section))
    if (section.u8() > 0) this.sealed = { ...readHandover(section), revision: section.u53() }
    if (section.remaining > 0) this.#firstRevision = section.u53()
  }

  #own(intervals: readonly KeyInterval[], { outcome, time }: Task): void {
    if (this.version > 0) outcome.status = STATUS.duplicate
    else this.#open(intervals.reduce(withInterval, []), this.keyValue.revision || time)
  }

  #assign(intervals: readonly KeyInterval[], { time }: Task): void {
    this.sealed = undefined
    this.#next = NO_STEP
    this.#open(intervals.reduce(withInterval, []), this.keyValue.revision || time)
  }

  #retake({ number, from, until }: Handover, intervals: readonly KeyInterval[], task: Task): void {
    const isTaken = this.taken >= number && this.owns({ from, until })
    this.taken = isTaken ? number : Math.min(this.taken, Math.max(0, number - 1))
    this.#assign(isTaken ? [...intervals, { from, until }] : intervals, task)
  }

  #receive({ reader, outcome, time }: Task): void {
    const [handover, attempt, interval] = [reader.u53(), reader.u53(), readInterval(reader)]
    const isLater = (handover - this.#next.handover || attempt - this.#next.attempt) > 0
    const isBusy = this.sealed !== undefined || this.owned.some((own) => overlaps(own, interval))
    if (handover <= this.taken) outcome.status = STATUS.duplicate
    else if (!isLater) outcome.status = STATUS.fenced
    else if (isBusy) outcome.status = STATUS.conflict
    else {
      const hasMore = this.erase(interval, MOST_RELEASED, time)
      outcome.revision = hasMore ? 1 : 0
      this.#next = { handover, attempt, step: hasMore ? FAILED : 0 }
    }
  }

  #takeGuards({ reader, end }: Task): void {
    this.keyValue.guards.load(new ByteReader(reader.raw(end - reader.at)))
  }

  /** Returns the old shard's time in the terms of this one, if the command tells it. */
  #take(task: Task): LeaderMicros | undefined {
    const { reader, end, outcome, time } = task
    const { sealed, newest, keys, digest, interval, source } = readTaking(reader, end)
    const own = this.tally(interval)
    if (own.keys !== keys || own.digest !== digest) {
      this.#next = { ...this.#next, step: FAILED }
      outcome.status = STATUS.conflict
      return undefined
    }
    this.keyValue.raise(newest)
    if (this.#arrivals.length >= MOST_MOVES) this.#forgottenAt = this.#arrivals.shift()?.at ?? 0
    this.#arrivals.push({ interval, sealed, at: this.keyValue.revision })
    this.taken = this.#next.handover
    this.takenTally = { keys, digest }
    this.#open(withInterval(this.owned, interval), sealed || this.keyValue.revision || time)
    if (source === undefined) return undefined
    const shift = shiftBetween(source, { time, lead: task.lead ?? 0 })
    if (shift !== 0) this.shiftExpiries(interval, shift)
    return source.time + shift
  }

  /** Opens the shard for further keys, whose watches have seen at least `revision` if they have seen any. */
  #open(owned: readonly KeyInterval[], revision: number): void {
    this.#firstRevision = this.version === 0 ? revision : Math.min(this.#firstRevision, revision)
    this.#change(owned)
  }

  #seal(handover: Handover, { outcome, time }: Task): void {
    const { sealed } = this
    const left = withoutInterval(this.owned, handover)
    if (sealed !== undefined) outcome.status = sealed.number === handover.number ? STATUS.duplicate : STATUS.conflict
    else if (!this.owns(handover)) outcome.status = STATUS.conflict
    else {
      // The revision tells the next owner this shard's time, so that no key comes back that has expired here.
      if (this.keyValue.expires) this.keyValue.revise(time)
      this.sealed = { ...handover, revision: this.keyValue.revision }
      if (this.#departures.length >= MOST_MOVES) this.#departures.shift()
      this.#departures.push({ interval: this.#intervalAt(handover.from) ?? handover, at: this.sealed.revision })
      this.#change(left)
    }
  }

  #reopen(handover: number, outcome: Outcome): void {
    const { owned, sealed } = this
    if (sealed?.number !== handover) outcome.status = STATUS.absent
    else {
      this.sealed = undefined
      this.#change(withInterval(owned, { from: sealed.from, until: sealed.until }))
    }
  }

  #release(handover: number, { outcome, time }: Task): void {
    const { sealed } = this
    if (sealed?.number !== handover) outcome.status = STATUS.absent
    else if (this.erase(sealed, MOST_RELEASED, time)) outcome.revision = 1
    else this.sealed = undefined
  }

  #change(owned: readonly KeyInterval[]): void {
    this.owned = owned
    this.version++
  }

  #ownsRanges(reader: ByteReader, end: number): boolean {
    const { map, ranges } = readHeldRanges(reader, end)
    return ranges.every(({ from, until }) => this.owns(intervalOf(map, from, until)))
  }

  #ownsCleared(reader: ByteReader, end: number): boolean {
    reader.skipText()
    return readIntervals(reader, end).every((interval) => this.owns(interval))
  }

  #ownsNextKey(reader: ByteReader): boolean {
    readCondition(reader)
    return this.#owns(pointOf(reader.text(), reader.text()))
  }

  get #isOpen(): boolean {
    return this.owned.length > 0
  }

  #owns(point: KeyPoint): boolean {
    const interval = this.#intervalAt(point)
    return interval !== undefined && includesPoint(interval, point)
  }

  #intervalAt(point: KeyPoint): KeyInterval | undefined {
    return this.owned[indexOfPoint(this.owned, point)]
  }
}
