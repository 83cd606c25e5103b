/** The topics of a shard: their partitions, which are logs of records, and the groups that read them. */

import { required } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { HEADERS_LIMIT_BYTES } from '../../../../base/binary/headers.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import { SortedNames } from '../../../../base/key/sorted-names.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import { OMITTED } from '../../../../contract/convention/retention.ts'
import type { TopicRules } from '../../../../contract/model/rules.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { differing, expectEnd, STATUS } from '../../../format/command/command.ts'
import { LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import {
  decodeTopicSettings,
  encodeTopicSettings,
  PARTITIONS_LIMIT,
  REMOVED_LIMIT,
  TOPIC_COMMAND,
  TOPIC_IDLE_MICROS,
  TOPIC_MAP,
  TOPIC_QUERY,
  TOPIC_SETTINGS,
} from '../../../format/command/topic.ts'
import { limitAt, SINCE } from '../former/rules.ts'
import type { KnownPosition, PartitionPlace, TopicFollower, TopicView } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import { beginAnswer, setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type ShardServices, TABLE, type Table, type Task } from '../table/table.ts'
import { ConsumerGroups, type Moment } from './groups.ts'
import { Partition } from './partition.ts'

const VERSION = 1
/** The kinds of sections, which are their second bytes. */
const SECTION = {
  topic: 1,
  partition: 2,
  records: 3,
  group: 4,
  origin: 5,
  topicUse: 6,
  groupUse: 7,
  upkeep: 8,
  dropped: 9,
} as const
/** How often a shard looks for unused topics and groups. */
const SWEEP_MICROS = 3_600_000_000
/** A search visits all topics and groups, so an earlier one waits this long for each of them. */
const VISIT_MICROS = 1000
const MOST_FETCH_BYTES = 1024 * 1024

/** The settings of a topic without rules, which keeps everything. */
const EVERYTHING: TopicRules = {
  partitions: PARTITIONS_LIMIT,
  keepMs: Number.POSITIVE_INFINITY,
  keepBytes: Number.POSITIVE_INFINITY,
  keepCount: Number.POSITIVE_INFINITY,
  compact: false,
}

interface Topic {
  settings: TopicRules
  isConfigured: boolean
  /** The topic's partitions in this shard that have had a record; undefined if there are none. */
  partitions: Map<number, Partition> | undefined
  /** When an entry of level 3 or above last set the topic's rules or published to it; 0 for never. */
  used: LeaderMicros
}

/**
 * The table of topics. Invariant: each partition with a finite `dueAt` is in `#due` at that time or earlier, or in
 * `overdue`. Snapshots need not say in which, because the next entry moves it there again.
 */
export class TopicTable implements Table, TopicView {
  readonly type: number = TABLE.topic
  readonly overdue: Set<PartitionPlace> = new Set()
  readonly #due: Heap<Partition> = new Heap()
  readonly #topics: Map<string, Topic> = new Map()
  readonly #names: SortedNames = new SortedNames()
  readonly #followers: Followers = new Followers()
  /** The first offset of new partitions. It is above those of all forgotten partitions. */
  #beginning = 0
  /** When to look for unused topics and groups; 0 if there are none, and before the first entry of level 3. */
  #sweepAt: LeaderMicros = 0
  readonly #services: ShardServices
  readonly #limits: MachineLimits
  readonly #groups: ConsumerGroups
  /** The partition to which the following sections of records belong. */
  #loading: Partition | undefined
  #lastSettings: TopicRules = EVERYTHING
  /** The topic of the last record. */
  #published = ''

  constructor(services: ShardServices, limits: MachineLimits = MACHINE_LIMITS) {
    this.#services = services
    this.#limits = limits
    this.#groups = new ConsumerGroups(services, limits, (at, now) => this.#sweepBy(at, now))
  }

  get dueAt(): LeaderMicros {
    return this.#sweepAt > 0 ? Math.min(this.#due.lowest, this.#sweepAt) : this.#due.lowest
  }

  /** The size of all records. Visits each partition. */
  get bytes(): number {
    let bytes = 0
    for (const log of this.logs()) bytes += log.bytes
    return bytes
  }

  *logs(): Iterable<Partition['log']> {
    for (const { partitions } of this.#topics.values()) for (const { log } of partitions?.values() ?? []) yield log
  }

  /** Whether a feed sends to a topic. No client renews its rules, so it is never idle. */
  isFed: (name: string) => boolean = () => false

  /** The number of partitions of a topic that has rules. */
  partitionsOf(name: string): number | undefined {
    const topic = this.#topics.get(name)
    return topic?.isConfigured === true ? topic.settings.partitions : undefined
  }

  leaseEnded(lease: number, at: Moment): void {
    this.#groups.leaseEnded(lease, at)
  }

  run(task: Task): void {
    if (task.kind === TOPIC_COMMAND.publish) this.#publish(task, 'run')
    else if (task.kind === TOPIC_COMMAND.commit) this.#groups.commit(task, 'run')
    else if (task.kind === TOPIC_COMMAND.topicConfigure || task.kind === TOPIC_COMMAND.topicConfirm)
      this.#configure(task)
    else if (task.kind === TOPIC_COMMAND.topicDelete) this.#delete(task)
    else if (task.kind === TOPIC_COMMAND.trim) this.#trim(task)
    else if (task.kind === TOPIC_COMMAND.removeRecords) this.#removeRecords(task)
    else if (!this.#groups.run(task)) refuse(task)
    this.#awaitSweep(task)
  }

  check(task: Task): void {
    this.#part(task, 'check')
  }

  apply(task: Task): void {
    this.#part(task, 'apply')
    this.#awaitSweep(task)
  }

  /** Lets a migration change a partition, which is created at offset 0 if necessary. */
  change(name: string, number: number, task: Task, change: (partition: Partition) => void): void {
    checkPartition(number)
    const topic = this.#topic(name)
    const partition = topic.partitions?.get(number) ?? this.#begin(name, number)
    topic.used = task.time
    change(partition)
    this.#await(partition)
    this.#awaitSweep(task)
  }

  read(topic: string, partition: number, offset: number, limitBytes: number): ReturnType<TopicView['read']> {
    const log = this.#find(topic, partition)?.log
    return log?.read(offset, limitBytes) ?? { records: new Uint8Array(0), count: 0, next: offset }
  }

  dropped(topic: string, partition: number, offset: number): ReturnType<TopicView['dropped']> {
    return this.#find(topic, partition)?.droppedFrom(offset)
  }

  end(topic: string, partition: number): number {
    return this.#find(topic, partition)?.log.next ?? this.#beginning
  }

  countFrom(topic: string, partition: number, offset: number): number {
    return this.#find(topic, partition)?.log.countFrom(offset) ?? 0
  }

  commits(): ReturnType<TopicView['commits']> {
    return this.#groups.commits()
  }

  behind(topic: string, offsets: readonly number[]): number {
    let records = 0
    for (const [number, { log }] of this.#topics.get(topic)?.partitions ?? [])
      records += Math.min(log.count, Math.max(0, log.next - (offsets[number] ?? 0)))
    return records
  }

  hasMissedDeletion(topic: string, partition: number, { offset, time }: KnownPosition): boolean {
    if (offset > this.end(topic, partition)) return true
    const origin = this.#find(topic, partition)?.origin
    return origin !== undefined && time > 0 && time < origin.time && offset > origin.offset
  }

  follow(follower: TopicFollower): void {
    this.#followers.add(follower)
  }

  unfollow(follower: TopicFollower): void {
    this.#followers.delete(follower)
  }

  takeChanged(): readonly TopicFollower[] {
    return this.#followers.take()
  }

  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    if (kind === TOPIC_QUERY.fetch) return this.#fetch(reader, reply)
    if (kind === TOPIC_QUERY.offsets) return this.#offsets(reader, reply)
    if (kind === TOPIC_QUERY.count) {
      const count = this.countFrom(readName(reader), readPartition(reader), reader.u53())
      beginAnswer(reply, STATUS.ok, count)
      return true
    }
    if (kind === TOPIC_QUERY.group) return this.#groups.queryOne(reader, reply)
    if (kind === TOPIC_QUERY.groups)
      return answerPage(reader, reply, this.#groups.keys, { isListed: () => true, encode: (key) => reply.text(key) })
    if (kind !== TOPIC_QUERY.topics) return false
    const encode = (name: string): void => {
      reply.text(name)
      encodeTopicSettings(reply, this.#topic(name).settings)
    }
    return answerPage(reader, reply, this.#names, { isListed: (name) => this.#topic(name).isConfigured, encode })
  }

  /**
   * Begins to serve after the restoration of a backup. New records get offsets above all that were given out since the
   * backup, and unused topics and groups are kept as long as if they had just been used.
   *
   * @param gap more than the number of records that a partition can have got since the backup
   */
  reopen(time: LeaderMicros, gap: number, level: Level): void {
    this.#beginning += gap
    for (const topic of this.#topics.values())
      for (const partition of topic.partitions?.values() ?? []) partition.skip(gap, level)
    this.renew(time)
  }

  /** Keeps unused topics and groups as long as if they had just been used. */
  renew(time: LeaderMicros): void {
    for (const topic of this.#topics.values()) if (topic.used > 0) topic.used = time
    this.#groups.reopen(time)
  }

  advance(time: LeaderMicros, level: Level): void {
    while (this.#due.lowest <= time) {
      const partition = required(this.#due.peek(), 'a partition that is due')
      const waits = level >= LEVEL_0_6 && partition.awaitsGroups
      if (!waits) partition.advance(time)
      this.#await(partition, waits)
    }
    if (this.#sweepAt > 0 && time >= this.#sweepAt) this.#sweep(time, level)
  }

  freeze(): FrozenTable {
    const topics = this.#names.all().map((name) => {
      const topic = this.#topic(name)
      const partitions = [...(topic.partitions ?? [])].sort(([a], [b]) => a - b)
      return {
        sections: encodeTopic(name, topic),
        partitions: partitions.map(([number, partition]) => {
          return { sections: encodePartition(name, number, partition), log: partition.log.freeze() }
        }),
      }
    })
    const groups = this.#groups.encode()
    const groupUses = this.#groups.encodeUses()
    const [beginning, sweepAt] = [this.#beginning, this.#sweepAt]
    return {
      *sections(): Generator<Uint8Array> {
        for (const { sections, partitions } of topics) {
          yield* sections
          for (const { sections: heads, log } of partitions) {
            yield* heads
            for (const chunk of log.chunks()) yield sectionOf(SECTION.records, (writer) => writer.raw(chunk))
          }
        }
        for (const group of groups) yield sectionOf(SECTION.group, (writer) => writer.raw(group))
        for (const use of groupUses) yield sectionOf(SECTION.groupUse, (writer) => writer.raw(use))
        if (beginning === 0 && sweepAt === 0) return
        yield sectionOf(SECTION.upkeep, (writer) => {
          writer.u53(beginning)
          writer.u53(sweepAt)
        })
      },
      release(): void {
        for (const { partitions } of topics) for (const { log } of partitions) log.release()
      },
    }
  }

  load(section: ByteReader): void {
    expectVersion('topics', section.u8(), VERSION)
    const kind = section.u8()
    if (kind === SECTION.topic) this.#loadTopic(section)
    else if (kind === SECTION.partition) this.#loadPartition(section)
    else if (kind === SECTION.group) this.#groups.load(section)
    else if (kind === SECTION.groupUse) this.#groups.loadUse(section)
    else if (kind === SECTION.topicUse) this.#topic(readName(section)).used = section.u53()
    else if (kind === SECTION.upkeep) this.#loadUpkeep(section)
    else if (this.#loading === undefined) throw malformed('a snapshot must have a partition before its records')
    else if (kind === SECTION.origin) this.#loading.origin = { offset: section.u53(), time: section.u53() }
    else if (kind === SECTION.dropped) this.#loading.droppedUntil = section.u53()
    else if (kind !== SECTION.records)
      throw malformed(`the part of a snapshot with topics has a record of the unknown kind ${kind}`)
    else {
      this.#loading.load(section)
      this.#await(this.#loading)
    }
  }

  #part(task: Task, step: 'check' | 'apply'): void {
    if (task.kind === TOPIC_COMMAND.publish) this.#publish(task, step)
    else if (task.kind === TOPIC_COMMAND.commit) this.#groups.commit(task, step)
    else refuse(task)
  }

  #publish({ reader, end, time, outcome, level }: Task, step: 'check' | 'apply' | 'run'): void {
    const name = readName(reader, this.#published)
    this.#published = name
    const number = readPartition(reader)
    const content = reader.at
    reader.skipText(KEY_LIMIT_BYTES)
    reader.skipBlob(HEADERS_LIMIT_BYTES)
    reader.skipBlob(VALUE_LIMIT_BYTES)
    expectEnd(reader, end)
    const partitions = this.#topics.get(name)?.settings.partitions ?? PARTITIONS_LIMIT
    outcome.status = number >= partitions ? STATUS.conflict : this.#hasRoom(name, level) ? STATUS.ok : STATUS.full
    outcome.revision = partitions
    if (step === 'apply') outcome.status = STATUS.ok
    if (outcome.status !== STATUS.ok || step === 'check') return
    const topic = this.#topic(name)
    const partition = topic.partitions?.get(number) ?? this.#begin(name, number)
    if (level >= SINCE.topicUpkeep) {
      topic.used = time
      if (partition.log.next === 0) partition.begin({ offset: this.#beginning, time })
    }
    outcome.revision = partition.publish(time, reader.bytes.subarray(content, end))
    if (partition.log.count === 1) this.#await(partition)
    this.#followers.appended(name, number)
    if (level >= SINCE.noticeOfRules && !topic.isConfigured) outcome.status = STATUS.unruled
  }

  #configure({ kind, reader, end, outcome, time, level }: Task): void {
    const name = readName(reader)
    const settings = decodeTopicSettings(reader)
    expectEnd(reader, end)
    const known = this.#topics.get(name)
    const present = known?.isConfigured ? known.settings.partitions : 0
    const isOther =
      level < SINCE.fixedPartitions ? settings.partitions < present : present > 0 && settings.partitions !== present
    outcome.status = isOther ? STATUS.conflict : this.#hasRoom(name, level) ? STATUS.ok : STATUS.full
    outcome.revision = isOther ? present : settings.partitions
    if (outcome.status !== STATUS.ok) return
    if (level >= SINCE.noticeOfRules)
      outcome.revision = known?.isConfigured ? differing(known.settings, settings, TOPIC_SETTINGS) : 0
    const topic = this.#topic(name)
    if (level >= SINCE.topicUpkeep) topic.used = time
    const isKept = kind === TOPIC_COMMAND.topicConfirm && topic.isConfigured
    if (isKept && (level < LEVEL_0_6 || topic.settings.keepMs !== OMITTED.keepMs || settings.keepMs === OMITTED.keepMs))
      return
    if (!topic.isConfigured) this.#announce(name, settings, time)
    topic.settings = this.#shared(isKept ? { ...topic.settings, keepMs: settings.keepMs } : settings)
    topic.isConfigured = true
    for (const partition of topic.partitions?.values() ?? []) {
      partition.configure(topic.settings)
      this.#await(partition)
    }
  }

  #trim({ reader, end, outcome, time, level }: Task): void {
    while (reader.at < end) {
      const [name, number, before] = [readName(reader), readPartition(reader), reader.u53()]
      const topic = this.#topics.get(name)
      const partition = topic?.partitions?.get(number)
      if (topic?.partitions === undefined || partition === undefined) continue
      if (partition.awaitsGroups) partition.advance(time, before)
      this.#await(partition, partition.awaitsGroups && partition.dueAt <= time)
      if (before < partition.log.next || !isIdle(topic, time, level)) continue
      this.#beginning = Math.max(this.#beginning, partition.log.next)
      partition.log.discard()
      topic.partitions.delete(number)
      if (topic.partitions.size === 0) this.#forget(name)
    }
    setOutcome(outcome, STATUS.ok)
  }

  #removeRecords({ reader, end, outcome }: Task): void {
    const partition = this.#find(readName(reader), readPartition(reader))
    const hashes = new Map<number, number>()
    while (reader.at < end && hashes.size < REMOVED_LIMIT) hashes.set(reader.u53(), reader.u32())
    expectEnd(reader, end)
    setOutcome(outcome, STATUS.ok, partition?.remove(hashes) ?? 0)
    if (partition !== undefined && outcome.revision > 0) this.#await(partition)
  }

  #delete({ reader, end, outcome, time, level }: Task): void {
    const name = readName(reader)
    expectEnd(reader, end)
    const topic = this.#topics.get(name)
    setOutcome(outcome, topic === undefined ? STATUS.absent : STATUS.ok)
    for (const { log } of topic?.partitions?.values() ?? []) outcome.revision += log.count
    this.#forget(name)
    this.#groups.deleteOf(name, level >= SINCE.announcedDeletions ? time : undefined)
    this.#followers.deleted(name)
  }

  /** Plans the next search for unused topics and groups. */
  #awaitSweep({ level, time }: Task): void {
    if (level < SINCE.topicUpkeep) return
    if (this.#topics.size + this.#groups.size === 0) this.#sweepAt = 0
    else if (this.#sweepAt === 0) this.#sweepAt = time + SWEEP_MICROS
  }

  /** Brings the next search forward to the end of a group. */
  #sweepBy(end: LeaderMicros, { time, level }: Moment): void {
    if (level < SINCE.punctualSweeps) return
    const earliest = time + VISIT_MICROS * (this.#topics.size + this.#groups.size)
    this.#sweepAt = Math.min(this.#sweepAt, Math.max(end, earliest))
  }

  #sweep(time: LeaderMicros, level: Level): void {
    for (const [name, topic] of this.#topics) {
      const partitions = [...(topic.partitions?.values() ?? [])]
      if (topic.used === 0 || this.isFed(name)) topic.used = time
      if (!isIdle(topic, time, level)) continue
      if (level >= LEVEL_0_6 && partitions.length > 0) {
        // Only its partition can tell a group that records are lost. So `trim` forgets it, once no group is behind.
        for (const { place } of partitions) this.overdue.add(place)
        continue
      }
      this.#beginning = Math.max(this.#beginning, ...partitions.map(({ log }) => log.next))
      this.#forget(name)
    }
    const next = this.#groups.sweep({ time, level })
    this.#sweepAt = this.#topics.size + this.#groups.size > 0 ? time + SWEEP_MICROS : 0
    this.#sweepBy(next, { time, level })
  }

  #forget(name: string): void {
    for (const { due, log, place } of this.#topics.get(name)?.partitions?.values() ?? []) {
      if (due) this.#due.remove(due)
      this.overdue.delete(place)
      log.discard()
    }
    this.#topics.delete(name)
    this.#names.delete(name)
  }

  /** Returns one object for equal settings. Topics whose names contain data mostly have equal settings. */
  #shared(settings: TopicRules): TopicRules {
    if (differing(this.#lastSettings, settings, TOPIC_SETTINGS) > 0) this.#lastSettings = settings
    return this.#lastSettings
  }

  #announce(name: string, settings: TopicRules, time: LeaderMicros): void {
    const value = new ByteWriter(64)
    encodeTopicSettings(value, settings)
    this.#services.revise(time)
    this.#services.announce({ map: TOPIC_MAP, key: name, value: value.take() })
  }

  #fetch(reader: ByteReader, reply: ByteWriter): boolean {
    const topic = readName(reader)
    const partition = readPartition(reader)
    const offset = reader.u53()
    const limit = Math.min(reader.u32(), MOST_FETCH_BYTES)
    if (reader.remaining > 0) return false
    const { records, count, next } = this.read(topic, partition, offset, limit)
    beginAnswer(reply, STATUS.ok, next)
    reply.u32(count)
    reply.raw(records)
    return true
  }

  #offsets(reader: ByteReader, reply: ByteWriter): boolean {
    const partition = this.#find(readName(reader), readPartition(reader))
    const time = reader.u53()
    if (reader.remaining > 0) return false
    reply.u8(STATUS.ok)
    if (partition === undefined) {
      for (const number of [this.#beginning, this.#beginning, this.#beginning, 0, 0, 0]) reply.u53(number)
      return true
    }
    const { log, droppedUntil } = partition
    for (const number of [log.next, log.first, log.offsetAt(time), log.lastTime, log.count, log.bytes])
      reply.u53(number)
    if (droppedUntil !== undefined) reply.u53(droppedUntil)
    return true
  }

  #loadTopic(section: ByteReader): void {
    const name = readName(section)
    if (this.#topics.has(name)) throw malformed('a snapshot must have each topic only once')
    const topic = this.#topic(name)
    topic.isConfigured = section.u8() === 1
    topic.settings = this.#shared(decodeTopicSettings(section))
  }

  #loadUpkeep(section: ByteReader): void {
    this.#beginning = section.u53()
    this.#sweepAt = section.u53()
  }

  #loadPartition(section: ByteReader): void {
    const name = readName(section)
    const number = readPartition(section)
    const topic = this.#topics.get(name)
    if (topic === undefined || topic.partitions?.has(number) === true)
      throw malformed('a snapshot must have each partition only once, and after its topic')
    this.#loading = this.#begin(name, number)
    this.#loading.loadHead(section)
  }

  /** Plans when the partition next drops old records. */
  #await(partition: Partition, isOverdue = false): void {
    const { due, place } = partition
    const dueAt = isOverdue ? Number.POSITIVE_INFINITY : partition.dueAt
    if (isOverdue) this.overdue.add(place)
    else this.overdue.delete(place)
    if (due?.priority === dueAt) return
    if (due !== undefined) this.#due.remove(due)
    partition.due = Number.isFinite(dueAt) ? this.#due.add(partition, dueAt) : undefined
  }

  #hasRoom(name: string, level: Level): boolean {
    return this.#topics.size < limitAt(level, this.#limits.topics) || this.#topics.has(name)
  }

  #find(topic: string, partition: number): Partition | undefined {
    return this.#topics.get(topic)?.partitions?.get(partition)
  }

  #topic(name: string): Topic {
    let topic = this.#topics.get(name)
    if (topic === undefined) {
      topic = { settings: EVERYTHING, isConfigured: false, partitions: undefined, used: 0 }
      this.#topics.set(name, topic)
      this.#names.add(name)
    }
    return topic
  }

  #begin(name: string, number: number): Partition {
    const topic = this.#topic(name)
    const partition = new Partition(topic.settings, { topic: name, partition: number })
    topic.partitions ??= new Map()
    topic.partitions.set(number, partition)
    return partition
  }
}

/** The default would shorten a long retention. So that stays until the topic has been empty for as long again. */
function isIdle({ used, partitions, settings: { keepMs } }: Topic, time: LeaderMicros, level: Level): boolean {
  const idle = level >= LEVEL_0_6 && keepMs > OMITTED.keepMs ? 2000 * keepMs : TOPIC_IDLE_MICROS
  return time - used >= idle && [...(partitions?.values() ?? [])].every(({ log }) => log.count === 0)
}

/**
 * Encodes a topic. State that only log entries from level 3 on create has sections of its own, so that earlier versions
 * can read all else.
 */
function encodeTopic(name: string, topic: Topic): readonly Uint8Array[] {
  const section = sectionOf(SECTION.topic, (writer) => {
    writer.text(name)
    writer.u8(topic.isConfigured ? 1 : 0)
    encodeTopicSettings(writer, topic.settings)
  })
  if (topic.used === 0) return [section]
  const use = sectionOf(SECTION.topicUse, (writer) => {
    writer.text(name)
    writer.u53(topic.used)
  })
  return [section, use]
}

function encodePartition(name: string, number: number, partition: Partition): readonly Uint8Array[] {
  const section = sectionOf(SECTION.partition, (writer) => {
    writer.text(name)
    writer.u32(number)
    partition.encodeHead(writer)
  })
  const { origin, droppedUntil } = partition
  const dropped = droppedUntil === undefined ? [] : [sectionOf(SECTION.dropped, (writer) => writer.u53(droppedUntil))]
  if (origin === undefined) return [section, ...dropped]
  const beginning = sectionOf(SECTION.origin, (writer) => {
    writer.u53(origin.offset)
    writer.u53(origin.time)
  })
  return [section, beginning, ...dropped]
}

function sectionOf(kind: number, encode: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter()
  writer.u8(VERSION)
  writer.u8(kind)
  encode(writer)
  return writer.take(0)
}

function refuse({ outcome }: Task): void {
  setOutcome(outcome, STATUS.unsupported)
}

const MOST_PAGE_ENTRIES = 1000

interface Listing {
  isListed(name: string): boolean
  encode(name: string): void
}

/** Answers `[after text, limit u32]` with a page of names. */
function answerPage(reader: ByteReader, reply: ByteWriter, names: SortedNames, listing: Listing): boolean {
  const after = reader.text(KEY_LIMIT_BYTES)
  const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
  if (reader.remaining > 0) return false
  const following: string[] = []
  for (let last: string | undefined = after; last !== undefined && following.length <= limit;) {
    const some = names.after(last, limit + 1)
    following.push(...some.filter((name) => listing.isListed(name)))
    last = some.at(-1)
  }
  const page = following.slice(0, limit)
  beginAnswer(reply, STATUS.ok)
  reply.u8(following.length > page.length ? 1 : 0)
  reply.u32(page.length)
  for (const name of page) listing.encode(name)
  return true
}

function readName(reader: ByteReader, likely = ''): string {
  const name = reader.likelyText(likely, KEY_LIMIT_BYTES)
  if (name === '') throw malformed('a topic must have a name')
  return name
}

function readPartition(reader: ByteReader): number {
  return checkPartition(reader.u32())
}

function checkPartition(partition: number): number {
  if (partition >= PARTITIONS_LIMIT)
    throw malformed(`a partition must be 0 to ${PARTITIONS_LIMIT - 1}, got ${partition}`)
  return partition
}

/** The readers of each partition. Invariant: only partitions and topics with readers have entries. */
class Followers {
  readonly #byTopic: Map<string, Map<number, Set<TopicFollower>>> = new Map()
  #changed: Set<TopicFollower> = new Set()

  add(follower: TopicFollower): void {
    const { topic, partition } = follower
    const partitions = this.#byTopic.get(topic) ?? new Map<number, Set<TopicFollower>>()
    this.#byTopic.set(topic, partitions)
    const followers = partitions.get(partition)
    if (followers === undefined) partitions.set(partition, new Set([follower]))
    else followers.add(follower)
  }

  delete(follower: TopicFollower): void {
    const { topic, partition } = follower
    const partitions = this.#byTopic.get(topic)
    const followers = partitions?.get(partition)
    followers?.delete(follower)
    if (followers?.size === 0) partitions?.delete(partition)
    if (partitions?.size === 0) this.#byTopic.delete(topic)
    this.#changed.delete(follower)
  }

  appended(topic: string, partition: number): void {
    if (this.#byTopic.size === 0) return
    for (const follower of this.#byTopic.get(topic)?.get(partition) ?? []) this.#changed.add(follower)
  }

  deleted(topic: string): void {
    for (const followers of this.#byTopic.get(topic)?.values() ?? []) {
      for (const follower of followers) {
        follower.isDeleted = true
        this.#changed.add(follower)
      }
    }
  }

  take(): readonly TopicFollower[] {
    // The leader asks after each entry, and `clear` allocates a new table.
    if (this.#changed.size === 0) return []
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }
}
