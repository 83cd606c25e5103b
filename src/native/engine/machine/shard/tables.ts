/** The tables of a shard other than its maps, and the calls between them. */

import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { STATUS } from '../../../format/command/command.ts'
import { FIRST_LEVEL, type Level } from '../../../format/command/level.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { SINCE } from '../former/rules.ts'
import { IntentTable } from '../intent/intent.ts'
import { FEED_TABLE } from '../key-value/feeds.ts'
import { GUARD_TABLE } from '../key-value/guards.ts'
import type { KeyValue } from '../key-value/key-value.ts'
import { LeaseTable } from '../lease/lease.ts'
import type { MigrationAnswers } from '../migration/answers.ts'
import { MIGRATION_TABLE, MigrationMarks } from '../migration/marks.ts'
import { QueueTable } from '../queue/queue.ts'
import { ScheduleTable } from '../schedule/schedule.ts'
import { Calendar, dateOf } from '../table/calendar.ts'
import type { LeaderView } from '../table/leader-view.ts'
import type { MachineLimits } from '../table/limits.ts'
import { type Executor, onCalendar } from '../table/on-calendar.ts'
import type { PieceStore } from '../table/pieces.ts'
import { setOutcome } from '../table/reply.ts'
import { type FrozenTable, type Renewal, type ShardServices, type Table, type Task, tableOf } from '../table/table.ts'
import type { RecordLog } from '../topic/record-log.ts'
import { TopicTable } from '../topic/topic.ts'
import { IntervalTable } from './intervals.ts'
import { MapMarkTable } from './map-marks.ts'
import { OutboxTable } from './outbox.ts'

const TYPES: number = Math.max(MIGRATION_TABLE, GUARD_TABLE, FEED_TABLE) + 1

export class Tables implements LeaderView {
  /** The level of the log entry that is being executed. */
  level: Level = FIRST_LEVEL
  readonly calendar: Calendar = new Calendar()
  readonly outbox: OutboxTable
  readonly queues: QueueTable
  readonly topics: TopicTable
  readonly leases: LeaseTable
  readonly schedules: ScheduleTable
  readonly intervals: IntervalTable
  readonly intents: IntentTable
  readonly marks: MapMarkTable
  readonly migration: MigrationMarks = new MigrationMarks((queue) => {
    this.schedules.resume(queue)
    this.queues.resume(queue)
  })
  /**
   * The tables, in the order in which `advance` runs them: leases end before the entries that depend on them, and
   * schedules send before queues.
   */
  readonly all: readonly Table[]
  /** Undefined until a migration reads these tables. */
  answers: MigrationAnswers | undefined = undefined
  readonly #byType: readonly Table[]
  readonly keyValue: KeyValue
  readonly #cold: ColdStore | undefined

  constructor(keyValue: KeyValue, pieces: PieceStore, limits: MachineLimits, cold?: ColdStore) {
    this.keyValue = keyValue
    this.#cold = cold
    keyValue.guards.reached = limits.reached
    const services: ShardServices = {
      calendar: this.calendar,
      revise: (time) => keyValue.revise(time),
      announce: (change) => keyValue.announce(change),
      emit: (shard, part) => this.outbox.emit(shard, part, this.level),
      deleteKey: (map, key, since, time) => {
        if (!this.intents.defersDeletion(map, key, since, time)) keyValue.deleteKey(map, key, since, time)
      },
      reportNextChange: (map, key, since) => keyValue.reportNextChange(map, key, since),
      enqueue: (message, date, level) => this.queues.enqueue(message, date + this.calendar.lead, level),
      isLive: (queue, deduplicationId) => this.queues.isLive(queue, deduplicationId),
      isOrdered: (queue, id) => this.schedules.isOrdered(queue, id),
      leaseEnded: (lease, time) =>
        this.topics.leaseEnded(lease, { time: dateOf(time, this.calendar), level: this.level }),
      hasLease: (lease) => this.leases.has(lease),
      isMigrating: () => this.migration.engine !== undefined,
    }
    this.outbox = new OutboxTable(limits)
    this.queues = new QueueTable(services, pieces, limits, cold)
    this.topics = new TopicTable(services, limits)
    this.leases = new LeaseTable(services, limits)
    this.schedules = new ScheduleTable(services, limits)
    this.intervals = new IntervalTable(keyValue)
    this.intents = new IntentTable(
      { keyValue, leases: this.leases, outbox: this.outbox, queues: this.queues, topics: this.topics },
      limits,
    )
    this.marks = new MapMarkTable({
      keyValue,
      intervals: this.intervals,
      calendar: this.calendar,
      hasLeasedKeys: (map) => this.leases.hasKeysOf(map),
    })
    this.all = [
      this.outbox,
      this.leases,
      this.schedules,
      this.queues,
      this.topics,
      this.intervals,
      this.intents,
      this.marks,
      this.migration,
      keyValue.guards,
      keyValue.feeds,
    ]
    this.#connectFeeds(limits.feeds)
    this.leases.keepsKeys = (map) => this.migration.engine?.state === 'frozen' && keyValue.feeds.has(map)
    this.queues.isBarred = this.schedules.isBarred = (queue) => this.migration.ownBar('queue', queue) !== undefined
    keyValue.keyChanged = (map, key) => {
      if (this.level >= SINCE.detachedKeys) this.leases.keyChanged(map, key)
    }
    keyValue.owned = () => this.intervals.owned
    keyValue.isMoving = () => this.intervals.isMoving
    keyValue.mapCleared = (map) => this.leases.mapCleared(map)
    this.#byType = Array.from({ length: TYPES }, (_, type) => {
      return this.all.find((table) => table.type === type) ?? new EmptyTable(type)
    })
  }

  #connectFeeds(limit: number): void {
    const { outbox, keyValue, migration } = this
    outbox.isFed = this.topics.isFed = (name) => keyValue.feeds.sendsTo(name)
    keyValue.feeds.ports = {
      limit,
      outbox,
      emit: (lane, part) => outbox.gather(lane, part, this.level),
      isFilling: () => migration.engine?.state === 'filling',
      partitionsOf: (topic) => this.topics.partitionsOf(topic),
      isSingle: (queue) => this.queues.isSingle(queue),
      isMigrating: (kind, name) => migration.engine === undefined && migration.ownBar(kind, name) !== undefined,
    }
  }

  /**
   * The next time at which a table has something to do. The code names each table, because V8 reads a property of five
   * classes slowly in a loop.
   */
  get dueAt(): LeaderMicros {
    const { outbox, leases, schedules, queues, topics } = this
    const ofDates = Math.min(schedules.dueAt, topics.dueAt) + this.calendar.lead
    return Math.min(outbox.dueAt, leases.dueAt, queues.dueAt, ofDates, this.keyValue.dueAt, this.keyValue.feeds.dueAt)
  }

  advance(time: LeaderMicros, level: Level): void {
    for (const table of this.all) {
      const now = this.#isOnCalendar(table) ? time - this.calendar.lead : time
      if (table.dueAt <= now) table.advance(now, level)
    }
  }

  /** Notes that the calendar shows `date` at the shard's `time`. Returns the shard's time, which may have jumped. */
  correct(time: LeaderMicros, date: LeaderMicros): LeaderMicros {
    const correction = this.calendar.correct(time, date)
    if (correction === undefined) return time
    const { jump } = correction
    this.keyValue.postpone(jump)
    this.leases.postpone(jump)
    this.queues.correct(correction)
    this.schedules.correct(correction)
    if (jump > 0) this.topics.renew(date)
    if (jump > 0) this.intents.jumped(time + jump)
    return time + jump
  }

  #isOnCalendar(table: Table): boolean {
    return this.calendar.lead > 0 && (table === this.schedules || table === this.topics)
  }

  /** Whether there are queues, topics or schedules. */
  get hasData(): boolean {
    return [this.queues, this.topics, this.schedules].some((table) => {
      const frozen = table.freeze()
      const isEmpty = frozen.sections()[Symbol.iterator]().next().done === true
      frozen.release()
      return !isEmpty
    })
  }

  /**
   * Moves records of topics, values and messages to the cold store, until about `bytes` have left the memory. Returns how many have; see
   * `ValueArena.evict`.
   *
   * @param withKeys whether keys, the rows of messages and the newest records of topics leave the memory too, if that is not enough
   */
  evict(bytes: number, withKeys: boolean): number {
    const cold = this.#cold
    let moved = 0
    const evictLogs = (evict: (log: RecordLog, store: ColdStore) => number): void => {
      for (const log of this.topics.logs()) if (cold !== undefined && moved < bytes) moved += evict(log, cold)
    }
    // Old records are read least, so they go first.
    evictLogs((log, store) => log.evict(bytes - moved, store))
    if (withKeys) evictLogs((log, store) => log.evictLast(store))
    if (moved < bytes) moved += this.keyValue.evict(bytes - moved, withKeys)
    if (moved < bytes) moved += this.queues.evict(bytes - moved, withKeys)
    // This second search also takes the last segments of busy partitions.
    if (withKeys) evictLogs((log, store) => log.evictLast(store))
    return moved
  }

  /** Deletes everything from the cold store, with the maps. The tables must not be used any more. */
  discard(): void {
    this.keyValue.discard()
    this.queues.discard()
    for (const log of this.topics.logs()) log.discard()
  }

  /** Begins to serve after the restoration of a backup; see the tables' own functions. */
  reopen(time: LeaderMicros, { level, gap }: { readonly level: Level; readonly gap: number }): void {
    this.topics.reopen(dateOf(time, this.calendar), gap, level)
    this.schedules.reopen(dateOf(time, this.calendar), level)
  }

  /** Returns the table for a query. For an unknown type this is an empty table, which answers nothing. */
  asked(kind: number): Table {
    return this.#byType[tableOf(kind)] ?? this.outbox
  }

  /** Returns the table for a command. */
  of(kind: number): Executor {
    const table = this.asked(kind)
    return this.#isOnCalendar(table) ? onCalendar(table) : table
  }

  load(type: number, section: ByteReader, renewal?: Renewal): void {
    const table = this.#byType[type]
    if (table === undefined) throw malformed(`a snapshot has a section for a table of unknown type ${type}`)
    table.load(section, renewal)
  }
}

/**
 * The table in place of a type of table that this version does not have: it has no state, and answers `unsupported`.
 */
class EmptyTable implements Table {
  readonly type: number
  readonly dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  readonly version: number = 0

  constructor(type: number) {
    this.type = type
  }

  run(task: Task): void {
    setOutcome(task.outcome, STATUS.unsupported)
  }

  check(task: Task): void {
    this.run(task)
  }

  apply(task: Task): void {
    this.run(task)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  freeze(): FrozenTable {
    return { sections: () => [], release(): void {} }
  }

  load(): void {
    throw malformed(
      `this version does not know data of type ${this.type}: use the version that wrote it, or a newer one`,
    )
  }
}

/** Answers every command with `unsupported`. */
export const UNKNOWN_TABLE: Executor = new EmptyTable(TYPES)
