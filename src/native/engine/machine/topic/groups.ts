import { required } from '../../../../base/assert.ts'
import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { SortedNames } from '../../../../base/key/sorted-names.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import type { Level } from '../../../format/command/level.ts'
import {
  encodeGroupState,
  GROUP_KEEP_MS,
  GROUP_MAP,
  MEMBERS,
  PARTITIONS_LIMIT,
  TOPIC_COMMAND,
} from '../../../format/command/topic.ts'
import { limitAt, SINCE } from '../former/rules.ts'
import type { TopicView } from '../table/leader-view.ts'
import type { MachineLimits } from '../table/limits.ts'
import { setOutcome } from '../table/reply.ts'
import type { ShardServices, Task } from '../table/table.ts'
import { ConsumerGroup } from './group.ts'

/** The time and the level of the log entry that is being executed. */
export type Moment = Pick<Task, 'time' | 'level'>

export class ConsumerGroups {
  readonly #services: ShardServices
  readonly #limits: MachineLimits
  readonly #groups: Map<string, ConsumerGroup> = new Map()
  readonly keys: SortedNames = new SortedNames()
  /** The groups in which each lease is a member. */
  readonly #byLease: Map<number, Set<ConsumerGroup>> = new Map()
  readonly #expires: (at: LeaderMicros, now: Moment) => void

  /** @param expires gets the time at which a group that has just changed will expire */
  constructor(services: ShardServices, limits: MachineLimits, expires: (at: LeaderMicros, now: Moment) => void) {
    this.#expires = expires
    this.#services = services
    this.#limits = limits
  }

  get size(): number {
    return this.#groups.size
  }

  *commits(): ReturnType<TopicView['commits']> {
    for (const group of this.#groups.values()) yield { key: group.key, topic: topicOf(group), offsets: group.offsets }
  }

  /** Executes a command about members, or about a whole group. Returns false for any other command. */
  run(task: Task): boolean {
    if (task.kind === TOPIC_COMMAND.yield) this.#yield(task)
    else if (task.kind === TOPIC_COMMAND.join) this.#join(task)
    else if (task.kind === TOPIC_COMMAND.leave || task.kind === TOPIC_COMMAND.withdraw) this.#leaveGroup(task)
    else if (task.kind === TOPIC_COMMAND.groupKeep) this.#keep(task)
    else if (task.kind === TOPIC_COMMAND.groupDelete) this.#deleteGroup(task)
    else if (task.kind === TOPIC_COMMAND.committed) this.#committed(task)
    else return false
    return true
  }

  #committed({ reader, end, outcome }: Task): void {
    const lowest = new ByteWriter()
    while (reader.at < end) {
      const [groups, partition] = [this.#groupsOf(reader.text(KEY_LIMIT_BYTES)), reader.u32()]
      lowest.u53(groups.reduce((least, group) => Math.min(least, group.offsetOf(partition)), Number.MAX_SAFE_INTEGER))
    }
    setOutcome(outcome, STATUS.ok)
    outcome.extra = lowest.take(0)
  }

  #join({ reader, end, time, outcome, level }: Task): void {
    const key = readGroupKey(reader)
    const partitions = reader.u32()
    const lease = reader.u53()
    expectEnd(reader, end)
    if (partitions === 0 || partitions > PARTITIONS_LIMIT)
      throw malformed(`a topic must have 1 to ${PARTITIONS_LIMIT} partitions, got ${partitions}`)
    this.#forgetExpired(key, { time, level })
    const present = this.#groups.get(key)
    outcome.revision = present?.generation ?? 0
    outcome.status = STATUS.ok
    if (!this.#services.hasLease(lease)) outcome.status = STATUS.fenced
    else if (present === undefined ? this.#isFull(level) : this.#isFullFor(present, lease)) {
      outcome.status = STATUS.full
    } else if (present?.wants(lease, partitions) !== false) {
      const group = present ?? this.#found(key)
      group.join(lease, partitions, this.#services.revise(time))
      this.#relate(lease, group)
      this.#announce(group)
      outcome.revision = group.generation
    }
  }

  #leaveGroup({ kind, reader, end, time, outcome, level }: Task): void {
    const group = this.#groups.get(readGroupKey(reader))
    const lease = reader.u53()
    const kept = kind === TOPIC_COMMAND.withdraw ? reader.u32() : undefined
    expectEnd(reader, end)
    const isMember = group?.has(lease) === true
    if (isMember) {
      this.#leave(group, lease, { time, level }, kept)
      if (!group.leases.has(lease)) this.#unrelate(lease, group)
    }
    setOutcome(outcome, isMember ? STATUS.ok : STATUS.absent, group?.generation)
  }

  #yield({ reader, end, time, outcome }: Task): void {
    const group = this.#groups.get(readGroupKey(reader))
    const lease = reader.u53()
    const upTo = reader.u53()
    expectEnd(reader, end)
    const isMember = group?.has(lease) === true
    if (isMember && group.canYield(lease, upTo)) {
      group.yield(lease, upTo, this.#services.revise(time))
      this.#announce(group)
    }
    setOutcome(outcome, isMember ? STATUS.ok : STATUS.fenced, group?.generation)
  }

  #keep({ reader, end, time, outcome, level }: Task): void {
    const group = this.#groups.get(readGroupKey(reader))
    const lease = reader.u53()
    const keepMs = reader.u53()
    expectEnd(reader, end)
    const isAllowed = group !== undefined && (group.has(lease) || (lease === 0 && level >= SINCE.keepByOperator))
    if (isAllowed) {
      group.keepMs = keepMs
      this.#expires(group.expiresAt(level), { time, level })
    }
    setOutcome(outcome, isAllowed ? STATUS.ok : STATUS.fenced, group?.generation)
  }

  #deleteGroup({ reader, end, time, outcome }: Task): void {
    const key = readGroupKey(reader)
    const members = reader.u8()
    expectEnd(reader, end)
    if (members > MEMBERS.renew)
      throw malformed(`the condition on members of a deleted consumer group must be 0 to 2, got ${members}`)
    const group = this.#groups.get(key)
    const isUsed = group !== undefined && group.size > 0
    outcome.status =
      group === undefined ? STATUS.absent : isUsed && members === MEMBERS.keep ? STATUS.conflict : STATUS.ok
    outcome.revision = group?.size ?? 0
    if (group === undefined || outcome.status !== STATUS.ok) return
    if (isUsed && members === MEMBERS.end) {
      this.#services.revise(time)
      // Only a deleted group has no partitions. Members of version 0.1.0 join again when they see its end.
      this.#services.announce({ map: GROUP_MAP, key, value: new ConsumerGroup(key).announcement })
    }
    this.#end(group, time)
  }

  /** Keeps the groups of a restored backup as long as if they had just lost their members. */
  reopen(time: LeaderMicros): void {
    for (const group of this.#groups.values()) if (group.seen > 0) group.seen = time
  }

  /** Forgets groups that had no member for as long as they keep their offsets. Returns when the next one expires. */
  sweep({ time, level }: Moment): LeaderMicros {
    let next = Number.POSITIVE_INFINITY
    for (const group of this.#groups.values()) {
      if (group.size > 0 || group.seen === 0) group.seen = time
      const expiresAt = group.expiresAt(level)
      if (time >= expiresAt) this.#delete(group)
      else next = Math.min(next, expiresAt)
    }
    return next
  }

  #forgetExpired(key: string, { time, level }: Moment): void {
    const group = this.#groups.get(key)
    if (group !== undefined && time >= group.expiresAt(level)) this.#delete(group)
  }

  /** Checks or executes a `commit`. With `apply` it is executed whatever has changed since the check. */
  commit(task: Task, step: 'check' | 'apply' | 'run'): void {
    const { reader, end, outcome, level, time } = task
    const key = readGroupKey(reader)
    const partition = reader.u32()
    const offset = reader.u53()
    const lease = reader.u53()
    const generation = reader.u53()
    expectEnd(reader, end)
    if (partition >= PARTITIONS_LIMIT)
      throw malformed(`a partition must be 0 to ${PARTITIONS_LIMIT - 1}, got ${partition}`)
    const present = this.#groups.get(key)
    outcome.revision = present?.generation ?? 0
    outcome.status = STATUS.ok
    if (step !== 'apply') {
      if (lease !== 0 && present?.mayCommit(lease, partition, generation) !== true) outcome.status = STATUS.fenced
      else if (lease === 0 && (present?.size ?? 0) > 0) outcome.status = STATUS.conflict
      else if (present === undefined && this.#isFull(level)) outcome.status = STATUS.full
    }
    if (step === 'check' || outcome.status !== STATUS.ok) return
    const group = present ?? this.#found(key)
    group.commit(partition, offset, lease === 0 || level < SINCE.forwardCommits)
    if (level >= SINCE.topicUpkeep) group.seen = time
  }

  leaseEnded(lease: number, at: Moment): void {
    const groups = this.#byLease.get(lease)
    if (groups === undefined) return
    this.#byLease.delete(lease)
    for (const group of [...groups].sort(byKey)) this.#leave(group, lease, at)
  }

  /**
   * Deletes the groups of a topic, and notifies their members.
   *
   * @param time undefined for entries below level 3, in which the end of a group has no revision, so that members are
   * not notified
   */
  deleteOf(topic: string, time: LeaderMicros | undefined): void {
    for (const group of this.#groupsOf(topic)) this.#end(group, time)
  }

  #end(group: ConsumerGroup, time: LeaderMicros | undefined): void {
    for (const lease of group.leases) this.#unrelate(lease, group)
    this.#delete(group)
    if (time === undefined) return
    this.#services.revise(time)
    this.#announce(group)
  }

  queryOne(reader: ByteReader, reply: ByteWriter): boolean {
    const group = this.#groups.get(readGroupKey(reader))
    if (reader.remaining > 0) return false
    reply.u8(group === undefined ? STATUS.absent : STATUS.ok)
    if (group === undefined) reply.u53(0)
    else {
      reply.u53(group.generation)
      encodeGroupState(reply, group.state)
      reply.u53(group.keepMs)
    }
    return true
  }

  /** Encodes a section for each group, at once, because groups change with every generation. */
  encode(): readonly Uint8Array[] {
    return this.#sorted().map((group) => {
      const writer = new ByteWriter()
      writer.text(group.key)
      group.encode(writer)
      return writer.take(0)
    })
  }

  /**
   * Encodes `[key text, keepMs u53, seen u53]` of each group that a sweep has seen, or that has a `keepMs` of its own.
   */
  encodeUses(): readonly Uint8Array[] {
    const used = this.#sorted().filter(({ keepMs, seen }) => seen > 0 || keepMs !== GROUP_KEEP_MS)
    return used.map(({ key, keepMs, seen }) => {
      const writer = new ByteWriter()
      writer.text(key)
      writer.u53(keepMs)
      writer.u53(seen)
      return writer.take(0)
    })
  }

  loadUse(reader: ByteReader): void {
    const group = this.#groups.get(reader.text(KEY_LIMIT_BYTES))
    if (group === undefined)
      throw malformed('a snapshot must have a consumer group before the time at which the group was last used')
    group.keepMs = reader.u53()
    group.seen = reader.u53()
  }

  load(reader: ByteReader): void {
    const key = reader.text(KEY_LIMIT_BYTES)
    if (this.#groups.has(key)) throw malformed('a snapshot must have each consumer group only once')
    const group = this.#found(key)
    group.load(reader)
    for (const lease of group.leases) this.#relate(lease, group)
  }

  #found(key: string): ConsumerGroup {
    const group = new ConsumerGroup(key)
    this.#groups.set(key, group)
    this.keys.add(key)
    return group
  }

  #delete({ key }: ConsumerGroup): void {
    this.#groups.delete(key)
    this.keys.delete(key)
  }

  #isFull(level: Level): boolean {
    return this.#groups.size >= limitAt(level, this.#limits.groups)
  }

  #isFullFor(group: ConsumerGroup, lease: number): boolean {
    return group.size >= this.#limits.members && !group.has(lease)
  }

  #sorted(): readonly ConsumerGroup[] {
    return this.keys.all().map((key) => required(this.#groups.get(key), 'a listed group'))
  }

  /**
   * Returns the groups in the order of their keys. Only names of topics may contain a slash: `a/b/g` is group `g` of
   * topic `a/b`.
   */
  #groupsOf(topic: string): readonly ConsumerGroup[] {
    const found: ConsumerGroup[] = []
    for (let after = `${topic}/`; ;) {
      const [key] = this.keys.after(after, 1)
      if (key?.startsWith(`${topic}/`) !== true) return found
      after = key
      const group = required(this.#groups.get(key), 'a listed group')
      if (topicOf(group) === topic) found.push(group)
    }
  }

  #leave(group: ConsumerGroup, lease: number, { time, level }: Moment, kept?: number): void {
    group.leave(lease, this.#services.revise(time), kept)
    if (level >= SINCE.topicUpkeep) group.seen = time
    if (group.isBlank) this.#delete(group)
    else this.#expires(group.expiresAt(level), { time, level })
    this.#announce(group)
  }

  #announce(group: ConsumerGroup): void {
    const value = this.#groups.has(group.key) ? group.announcement : new Uint8Array(0)
    this.#services.announce({ map: GROUP_MAP, key: group.key, value })
  }

  #relate(lease: number, group: ConsumerGroup): void {
    const groups = this.#byLease.get(lease)
    if (groups === undefined) this.#byLease.set(lease, new Set([group]))
    else groups.add(group)
  }

  #unrelate(lease: number, group: ConsumerGroup): void {
    const groups = this.#byLease.get(lease)
    groups?.delete(group)
    if (groups?.size === 0) this.#byLease.delete(lease)
  }
}

/** Reads `[topic text, group text]`, and returns the group's key. */
function readGroupKey(reader: ByteReader): string {
  const start = reader.at
  const topic = reader.text(KEY_LIMIT_BYTES)
  const group = reader.text(KEY_LIMIT_BYTES)
  // Each text follows its length, which takes four bytes. The key has one slash instead of these eight bytes.
  if (reader.at - start - 7 > KEY_LIMIT_BYTES)
    throw malformed(`the names of topic and group together must have at most ${KEY_LIMIT_BYTES - 1} bytes`)
  if (topic === '' || group === '' || group.includes('/'))
    throw malformed(
      'the name of a consumer group must not be empty or contain a slash, and the name of its topic must not be empty',
    )
  return `${topic}/${group}`
}

/** Returns the topic of a group, whose key is `topic/group`. Only the topic may contain slashes. */
function topicOf({ key }: ConsumerGroup): string {
  return key.slice(0, key.lastIndexOf('/'))
}

function byKey(a: ConsumerGroup, b: ConsumerGroup): number {
  return compareKeys(a.key, b.key)
}
