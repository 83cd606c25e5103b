/** The schedules of a shard. Each sends a message to a queue of the shard when it is due. */

import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { decodeHeaders, encodeHeaders } from '../../../../base/binary/headers.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import {
  FIRING_HEADER,
  GRACE_MICROS,
  JUST_PASSED_MICROS,
  PLAN_LIMIT,
  PUNCTUAL_MICROS,
} from '../../../../contract/model/rules.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import { FIRST_LEVEL, type Level } from '../../../format/command/level.ts'
import {
  decodeDefinition,
  decodeOverlap,
  encodeScheduleStatuses,
  firingId,
  SCHEDULE_COMMAND,
  SCHEDULE_QUERY,
  type ScheduleStatus,
  scheduleKey,
} from '../../../format/command/schedule.ts'
import { SINCE } from '../former/rules.ts'
import type { Correction } from '../table/calendar.ts'
import type { ScheduleView, UnplannedSchedule } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import { beginAnswer, setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type ShardServices, TABLE, type Table, type Task } from '../table/table.ts'
import { OF_THE_PAST, Schedule } from './entry.ts'

const VERSION = 1
/** The format of a schedule with fields that version 0.1.0 does not know. */
const EXTENDED_VERSION = 2
const MOST_PAGE_ENTRIES = 1000
const MOST_PAGE_BYTES = 1024 * 1024
/** The approximate size of a schedule's status without its variable fields. */
const STATUS_BYTES = 256
/** The id of a firing is a deduplication id, whose length is limited too. Up to 17 bytes follow the schedule's id in it. */
const ID_LIMIT_BYTES: number = KEY_LIMIT_BYTES - 17

interface Firing {
  readonly time: LeaderMicros
  readonly schedule: Schedule
}

/**
 * The table of schedules. Invariant: a schedule is in `#due` if its next time is known, in `#unplanned` if it needs
 * more, or in `#ended`.
 */
export class ScheduleTable implements Table, ScheduleView {
  readonly type: number = TABLE.schedule
  version = 0
  /** Tells whether a migration bars a queue. Its schedules do not fire until `resume` is called. */
  isBarred: (queue: string) => boolean = () => false
  /** The level of the log entry that is being executed. */
  #level: Level = FIRST_LEVEL
  readonly #services: ShardServices
  readonly #limits: MachineLimits
  readonly #schedules: Map<string, Schedule> = new Map()
  /**
   * The schedules in the order of their keys. Sorted when first needed, and dropped when a schedule is added or
   * removed.
   */
  #ordered: readonly Schedule[] | undefined = undefined
  readonly #due: Heap<Schedule> = new Heap()
  readonly #unplanned: Set<Schedule> = new Set()
  /** Ended schedules, by the revision at which they ended. */
  readonly #ended: Heap<Schedule> = new Heap()

  constructor(services: ShardServices, limits: MachineLimits = MACHINE_LIMITS) {
    this.#services = services
    this.#limits = limits
  }

  get dueAt(): LeaderMicros {
    return this.#due.lowest
  }

  *unplanned(): Generator<UnplannedSchedule> {
    for (const { id, queue, generation, definition, plannedThrough } of this.#unplanned) {
      yield { id, queue, generation, cron: definition.spec, timeZone: definition.timeZone, after: plannedThrough }
    }
  }

  run(task: Task): void {
    this.#level = task.level
    if (task.kind === SCHEDULE_COMMAND.scheduleSet || task.kind === SCHEDULE_COMMAND.schedulePut) this.#set(task)
    else if (task.kind === SCHEDULE_COMMAND.schedulePlan) this.#plan(task)
    else if (task.kind === SCHEDULE_COMMAND.schedulePause) this.#pause(task)
    else if (task.kind === SCHEDULE_COMMAND.scheduleRemove) this.#remove(task)
    else this.check(task)
  }

  check({ outcome }: Task): void {
    setOutcome(outcome, STATUS.unsupported)
  }

  apply(task: Task): void {
    this.check(task)
  }

  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    if (kind === SCHEDULE_QUERY.schedules) return this.#list(reader, reply)
    if (kind !== SCHEDULE_QUERY.schedule) return false
    const schedule = this.#schedules.get(readKey(reader))
    if (reader.remaining > 0) return false
    beginAnswer(reply, schedule === undefined ? STATUS.absent : STATUS.ok, schedule?.generation)
    if (schedule !== undefined) encodeScheduleStatuses(reply, [schedule.status])
    return true
  }

  /** Whether the messages of a schedule keep their order: see `ShardServices.isOrdered`. */
  isOrdered(queue: string, id: string): boolean {
    return this.#schedules.get(scheduleKey(queue, id))?.definition.overlap === 'ordered'
  }

  advance(time: LeaderMicros, level: Level): void {
    this.#level = level
    this.#fireAll(this.#takeDue(time), time, level >= SINCE.lateFirings ? GRACE_MICROS : PUNCTUAL_MICROS)
  }

  /**
   * Begins to serve after the restoration of a backup. The old cluster may have fired the schedules after the backup.
   * So for the time since the backup, each schedule fires at most once, and only if its option `missed` asks for that.
   */
  reopen(time: LeaderMicros, level: Level): void {
    this.#level = level
    const behind = [...this.#unplanned].filter(({ isBehind, queue }) => isBehind && !this.isBarred(queue))
    this.#fireAll([...this.#takeDue(time), ...behind], time, OF_THE_PAST)
  }

  correct(correction: Correction): void {
    for (const schedule of this.#sorted().filter(({ ended }) => ended === 0)) {
      // A new generation refuses the plans that are under way.
      if (schedule.correct(correction)) schedule.generation = this.#services.revise(correction.date)
      this.#place(schedule, correction.date)
    }
  }

  resume(queue: string): void {
    for (const schedule of this.#of(queue).filter(({ ended }) => ended === 0)) {
      this.#unplace(schedule)
      this.#await(schedule)
    }
  }

  removeAll(queue: string): void {
    for (const schedule of this.#of(queue)) this.#forget(schedule)
  }

  /** Stores a schedule that comes from another engine, in place of one with its name. */
  adopt(status: ScheduleStatus, { time, level }: Task): void {
    const schedule = new Schedule(checkQueue(status.queue), status.id, status.definition)
    this.#level = level
    const present = this.#schedules.get(schedule.key)
    if (present !== undefined) this.#forget(present)
    schedule.adopt(status, this.#services.revise(time), time)
    this.#place(this.#add(schedule), time)
  }

  #of(queue: string): readonly Schedule[] {
    return [...this.#schedules.values()].filter((schedule) => schedule.queue === queue)
  }

  #takeDue(time: LeaderMicros): Schedule[] {
    const due: Schedule[] = []
    while (this.#due.lowest <= time) {
      const schedule = this.#due.take()
      if (schedule === undefined) break
      if (!this.isBarred(schedule.queue)) due.push(schedule)
    }
    return due
  }

  /** Sends the due messages in the order of their times, then of queues and ids. */
  #fireAll(due: Schedule[], time: LeaderMicros, grace: LeaderMicros): void {
    const firings: Firing[] = []
    for (const schedule of due) {
      if (this.#level >= SINCE.catchingUp && schedule.fallBehind(time, grace)) continue
      for (const at of schedule.takeDue(time, grace)) firings.push({ time: at, schedule })
    }
    firings.sort((a, b) => a.time - b.time || compareKeys(a.schedule.key, b.schedule.key))
    for (const firing of firings) this.#fire(firing, time)
    for (const schedule of due.sort((a, b) => compareKeys(a.key, b.key))) this.#place(schedule, time)
  }

  freeze(): FrozenTable {
    const frozen = this.#sorted().map(
      (schedule) => [schedule.isExtended ? EXTENDED_VERSION : VERSION, ...schedule.freeze()] as const,
    )
    return {
      *sections(): Generator<Uint8Array> {
        for (const [version, state, definition] of frozen) {
          const writer = new ByteWriter(state.length + definition.length + 1)
          writer.u8(version)
          writer.raw(state)
          writer.raw(definition)
          yield writer.take(0)
        }
      },
      release(): void {},
    }
  }

  load(section: ByteReader): void {
    const version = section.u8()
    if (version !== EXTENDED_VERSION) expectVersion('schedules', version, VERSION)
    const schedule = Schedule.load(section, version === EXTENDED_VERSION)
    if (this.#schedules.has(schedule.key)) throw malformed('a snapshot must have each schedule only once')
    this.#add(schedule)
    if (schedule.ended > 0) schedule.endedEntry = this.#ended.add(schedule, schedule.ended)
    else this.#await(schedule)
  }

  #set({ kind, reader, end, time, outcome }: Task): void {
    const overlap = kind === SCHEDULE_COMMAND.schedulePut ? decodeOverlap(reader) : undefined
    const queue = readQueue(reader)
    const id = reader.text(this.#level >= SINCE.shortScheduleIds ? ID_LIMIT_BYTES : KEY_LIMIT_BYTES)
    const definition = decodeDefinition(reader, overlap)
    expectEnd(reader, end)
    const present = this.#schedules.get(scheduleKey(queue, id))
    setOutcome(outcome, STATUS.ok, present?.generation)
    if (present?.isDefinedAs(definition)) return
    const ended = this.#level >= SINCE.endedSchedules ? this.#ended.size : 0
    if (present === undefined && this.#schedules.size - ended >= this.#limits.schedules) {
      outcome.status = STATUS.full
      return
    }
    const schedule = present ?? this.#add(new Schedule(queue, id, definition))
    const generation = this.#services.revise(time)
    const goesOn = this.#level >= SINCE.passedTimes && present?.adjust(definition, generation, time)
    if (!goesOn) {
      schedule.define(definition)
      schedule.begin(generation, time)
      if (this.#level >= SINCE.passedTimes) schedule.skipPast(time)
    }
    this.#place(schedule, time)
    outcome.revision = schedule.generation
  }

  #plan({ reader, end, time, outcome }: Task): void {
    const schedule = this.#schedules.get(readKey(reader))
    const generation = reader.u53()
    const count = reader.u32()
    if (count > PLAN_LIMIT) throw malformed(`a schedule must get at most ${PLAN_LIMIT} due times at once, got ${count}`)
    const times: LeaderMicros[] = []
    while (times.length < count) times.push(reader.u53())
    expectEnd(reader, end)
    if (times.some((planned, at) => planned <= (times[at - 1] ?? 0)))
      throw malformed('the due times of a schedule must be in ascending order')
    const isPresent = schedule !== undefined && schedule.generation === generation && schedule.ended === 0
    setOutcome(outcome, isPresent ? STATUS.ok : STATUS.absent, schedule?.generation)
    if (!isPresent) return
    schedule.plan(times, time)
    this.#place(schedule, time)
  }

  #pause({ reader, end, time, outcome }: Task): void {
    const schedule = this.#schedules.get(readKey(reader))
    const paused = reader.u8()
    expectEnd(reader, end)
    if (paused > 1) throw malformed(`the pause of a schedule must be 0 or 1, got ${paused}`)
    setOutcome(outcome, schedule === undefined ? STATUS.absent : STATUS.ok, schedule?.generation)
    if (schedule === undefined || (schedule.ended > 0 && this.#level < SINCE.endedSchedules)) return
    schedule.isPaused = paused === 1
    this.version++
    // An ended schedule can be paused too: if it gets new times, it fires only after it was resumed.
    if (schedule.ended > 0) return
    // When the schedule is resumed, the times that passed during the pause are due. The option `missed` decides which of them fire.
    if (this.#level >= SINCE.passedTimes && schedule.nextAt <= time) this.#fireAll([schedule], time, PUNCTUAL_MICROS)
    else this.#place(schedule, time)
  }

  #remove({ reader, end, outcome }: Task): void {
    const schedule = this.#schedules.get(readKey(reader))
    expectEnd(reader, end)
    setOutcome(outcome, schedule === undefined ? STATUS.absent : STATUS.ok, schedule?.generation)
    if (schedule !== undefined) this.#forget(schedule)
  }

  #fire({ time: due, schedule }: Firing, time: LeaderMicros): void {
    const { queue, id, definition, firedAt } = schedule
    const last = firedAt === 0 ? '' : firingId(id, firedAt)
    if (definition.overlap === 'skip' && this.#services.isLive(queue, last)) {
      schedule.skippedCount++
      return
    }
    const deduplicationId = firingId(id, due)
    const headers = encodeHeaders({ ...decodeHeaders(definition.headers), [FIRING_HEADER]: deduplicationId })
    const replaces = definition.overlap === 'replace' ? last : ''
    const message = { queue, key: id, headers, payload: definition.payload, deduplicationId, replaces }
    if (this.#services.enqueue(message, time, this.#level) === 0) {
      schedule.miss(1, [due])
      this.#limits.reached?.('firings', queue)
    } else schedule.firedAt = due
  }

  /** Puts a changed schedule into the collection where it now belongs. */
  #place(schedule: Schedule, time: LeaderMicros): void {
    this.version++
    this.#unplace(schedule)
    if (schedule.isOver) this.#end(schedule, time)
    else this.#await(schedule)
  }

  #await(schedule: Schedule): void {
    const { nextAt } = schedule
    if (Number.isFinite(nextAt) && !schedule.isBehind) schedule.place = this.#due.add(schedule, nextAt)
    if (schedule.wantsPlan) this.#unplanned.add(schedule)
  }

  #end(schedule: Schedule, time: LeaderMicros): void {
    schedule.ended = this.#services.revise(time)
    schedule.endedEntry = this.#ended.add(schedule, schedule.ended)
    // Keep recently ended schedules: one that is set again must be recognised, or it would fire twice.
    const through = this.#level >= SINCE.endedSchedules ? time - 2 * JUST_PASSED_MICROS : NEVER
    while (this.#ended.size > this.#limits.endedSchedules && this.#ended.lowest <= through) {
      const oldest = this.#ended.peek()
      if (oldest === undefined) return
      this.#forget(oldest)
      this.#limits.reached?.('ended-schedules')
    }
  }

  #unplace(schedule: Schedule): void {
    if (schedule.place !== undefined) this.#due.remove(schedule.place)
    schedule.place = undefined
    this.#unplanned.delete(schedule)
    if (schedule.endedEntry !== undefined) this.#ended.remove(schedule.endedEntry)
    schedule.endedEntry = undefined
  }

  #add(schedule: Schedule): Schedule {
    this.#schedules.set(schedule.key, schedule)
    this.#ordered = undefined
    return schedule
  }

  #forget(schedule: Schedule): void {
    this.version++
    this.#unplace(schedule)
    this.#schedules.delete(schedule.key)
    this.#ordered = undefined
  }

  #sorted(): readonly Schedule[] {
    this.#ordered ??= [...this.#schedules.values()].sort((a, b) => compareKeys(a.key, b.key))
    return this.#ordered
  }

  #list(reader: ByteReader, reply: ByteWriter): boolean {
    const after = reader.text()
    const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
    if (reader.remaining > 0) return false
    const later = this.#sorted().filter(({ key }) => compareKeys(key, after) > 0)
    beginAnswer(reply, STATUS.ok)
    const head = reply.length
    reply.u8(0)
    reply.u32(0)
    const shown: ScheduleStatus[] = []
    let bytes = 0
    for (const { status } of later) {
      if (shown.length >= limit || bytes >= MOST_PAGE_BYTES) break
      shown.push(status)
      bytes += status.definition.payload.length + status.definition.headers.length + STATUS_BYTES
    }
    const count = shown.length
    encodeScheduleStatuses(reply, shown)
    reply.bytes[head] = count < later.length ? 1 : 0
    reply.patchU32(head + 1, count)
    return true
  }
}

function readQueue(reader: ByteReader): string {
  return checkQueue(reader.text(KEY_LIMIT_BYTES))
}

function checkQueue(queue: string): string {
  if (queue === '' || queue.includes('\0'))
    throw malformed('the name of a queue must not be empty or contain a null character')
  return queue
}

function readKey(reader: ByteReader): string {
  return scheduleKey(readQueue(reader), reader.text(KEY_LIMIT_BYTES))
}
