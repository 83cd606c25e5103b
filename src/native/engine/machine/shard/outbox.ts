/** The outbox of a shard keeps the commands that it emits for other shards until those have executed them. */

import { assert, required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed, u53At, viewOf } from '../../../../base/binary/bytes.ts'
import { Ring } from '../../../../base/collection/ring.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { ANONYMOUS, COMMAND, encodeHead, expectEnd, STATUS } from '../../../format/command/command.ts'
import { FEED_RECORDS } from '../../../format/command/feed.ts'
import { LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import type { Part } from '../../../format/command/transaction.ts'
import { FormerInbox } from '../former/relay.ts'
import { SINCE } from '../former/rules.ts'
import { keyOf, laneNameOf, RANGE_LANE } from '../table/lane.ts'
import type { Lane, OutboxView } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import { setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type Renewal, TABLE, type Table, type Task, tableOf } from '../table/table.ts'

/** Which part of the outbox a blocked lane may fill: a sixteenth, so that the others have room. */
const LANE_SHARE = 16
/** The longest body of an emitted command: a value with its key and headers. */
const BODY_LIMIT_BYTES: number = VALUE_LIMIT_BYTES + 262_144
const SHORT_BYTES = 200
/** A command gathers the records of a feed up to this length. */
const GATHERED_BYTES = 32_768
/** The place of its kind in the body of a command with a shared sequence. */
const KIND_AT = 16
/** The formats of a section. Version 3 adds sequences that all lanes share, and is written once there are some. */
const [VERSION, SHARED_VERSION] = [2, 3]
/** The length that a section does not exceed. A larger record has a section of its own. */
const FULL_BYTES = 59_000
/** The kinds of records, which are their first bytes. A lane comes before its commands. */
const RECORD = { lane: 1, pending: 2, source: 3, emitted: 4, settled: 5, received: 6, refused: 7 } as const
/**
 * All lanes share one sequence from level 3 on, which begins above this number. Below level 3, each lane has a sequence
 * of its own, which never reaches it.
 */
export const FIRST_SHARED: number = 2 ** 40
/** The latest time that becomes a sequence, so that sequences stay safe integers. */
const LATEST_SHARED: number = 2 ** 52

const NO_LANE: Lane = { shard: 0, name: '' }
/** The number that stands for all shards for which nothing is pending. */
const EVERY_OTHER = -1

interface Pending {
  sequence: number
  body: Uint8Array
}

interface OpenLane extends Lane {
  /** The sequence of the next command that an entry below level 3 emits on this lane. */
  next: number
  /** The sequence of the last command that an entry from level 3 on has emitted on this lane; 0 for none. */
  last: number
  /** Oldest first. */
  readonly pending: Ring<Pending>
  bytes: number
  isOver: boolean
  /** Has the body of the last command, while that gathers records. Its `Pending` lags behind until `flushed`. */
  gathering: ByteWriter | undefined
}

/**
 * Keeps commands for other shards, each on its {@link Lane}. The commands for it belong to the machine's own range:
 *
 * - `emit` `[target shard u32, kind u8, body]`, only as a part, adds a command to its lane. Each queue and topic has a
 *   lane, so that a full one does not block the others. The lane without a name has room of its own, because commands
 *   that empty queues must not wait for full ones. Sequences grow over all lanes, and an empty lane is forgotten.
 *   Commands of the machine itself cannot be emitted.
 * - `carry` `[source shard u32, settled u53, sequence u53, previous u53, kind u8, body]`: the target executes a command
 *   once everything before it on its lane has been executed: see `Inbox`.
 * - `relay`: the same for a command that an old entry has emitted: see `FormerInbox`.
 * - `relayed` `[target shard u32, name text, sequence u53]`: the target has executed everything up to there, so the
 *   outbox drops it. On the lane of a feed, `[refused u53]` may follow: the target has no room for that command.
 *
 * `carry` and `relay` answer `ok` whatever the inner command answers, except for `full`: then nothing was executed, and
 * the command stays in the outbox and is sent again, because no caller is left to be told. They answer `duplicate` for
 * a command that was executed before, and `conflict` for one that must wait for others.
 *
 * The bodies in `pending` begin at the sequence. The leader writes the head and the source before them
 * ({@link encodeRelay}), because a shard does not know its own number.
 */
export class OutboxTable implements Table, OutboxView {
  readonly type: number = TABLE.machine
  readonly dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  version = 0
  /**
   * The time of the log entry that is being executed. From level 4 on, new sequences are above it. So they are new to
   * their targets, even after `troupe recover` has lost earlier ones.
   */
  time: LeaderMicros = 0
  readonly #limits: MachineLimits
  readonly #lanes: Map<string, OpenLane> = new Map()
  /** The lanes with pending commands. Each lane has the commands for one queue or topic of another shard. */
  readonly #waiting: Set<OpenLane> = new Set()
  /** The lanes that have got commands since the last `takeFilled`. */
  readonly #filled: Set<OpenLane> = new Set()
  /** The lanes of feeds whose first command has found its target full. */
  readonly #refused: Set<OpenLane> = new Set()
  isFed: OutboxView['isFed'] = () => false
  readonly formerInbox: FormerInbox
  readonly inbox: Inbox
  /** The last number of the sequence that all lanes share in log entries from level 3 on; 0 before the first. */
  #emitted = 0
  /**
   * The cache of `settled`: for each target shard, the sequence up to which nothing is pending, as of version
   * `#settledAt`.
   */
  readonly #settled: Map<number, number> = new Map()
  #settledAt = 0
  /** Encodes short commands, because a new writer costs more than a copy. */
  readonly #scratch: ByteWriter = new ByteWriter()
  #count = 0
  #bytes = 0

  constructor(limits: MachineLimits = MACHINE_LIMITS) {
    this.#limits = limits
    this.inbox = new Inbox(limits.lanesReceived)
    this.formerInbox = new FormerInbox(limits.lanesReceived)
  }

  /** A sequence that no emitted command exceeds. */
  get newest(): number {
    return Math.max(this.#emitted, FIRST_SHARED)
  }

  /** Gives new commands sequences above this one. */
  skip(sequence: number): void {
    this.#emitted = Math.max(this.#emitted, sequence)
  }

  received(): ReturnType<Inbox['records']> {
    return this.inbox.records()
  }

  lanes(): Iterable<Lane> {
    return this.#waiting
  }

  takeFilled(): readonly Lane[] {
    const filled = [...this.#filled]
    this.#filled.clear()
    return filled
  }

  pending(lane: Lane, limit: number, after = 0): readonly Pending[] {
    const open = lane.isOver === true ? undefined : this.#lanes.get(keyOf(lane))
    const [waiting, growing] = [open?.pending, open && growingOf(open)]
    const found: Pending[] = []
    for (let at = 0; found.length < limit; at++) {
      const next = waiting?.at(at)
      // Let a command with a shared sequence wait for those that the lane numbered itself, which it could overtake.
      if (next === undefined || next === growing || isShared(next) !== isShared(waiting?.at(0) ?? next)) break
      if (next.sequence > after) found.push(next)
    }
    return found
  }

  /**
   * Returns up to which number the commands for a shard are done. Computes that only after as many changes as there are
   * lanes, because it reads all lanes. An older result is too low, which only delays a lane that has a gap.
   */
  settled(shard: number, isExact = false): number {
    if (this.version - this.#settledAt >= (isExact ? 1 : this.#waiting.size) || (isExact && this.#settled.size === 0)) {
      this.#settledAt = this.version
      this.#settled.clear()
      for (const lane of this.#waiting) {
        const first = lane.pending.at(0)
        const below = first === undefined || !isShared(first) ? 0 : first.sequence - 1
        this.#settled.set(lane.shard, Math.min(below, this.#settled.get(lane.shard) ?? below))
      }
      this.#settled.set(EVERY_OTHER, this.#emitted)
    }
    return this.#settled.get(shard) ?? this.#settled.get(EVERY_OTHER) ?? 0
  }

  run(task: Task): void {
    const { kind, reader, end, outcome } = task
    setOutcome(outcome, STATUS.unsupported)
    if (kind !== COMMAND.relayed) return
    const lane = { shard: reader.u32(), name: reader.text(KEY_LIMIT_BYTES) }
    const sequence = reader.u53()
    const refused = task.level >= LEVEL_0_6 && reader.at < end ? reader.u53() : undefined
    expectEnd(reader, end)
    const sent = this.#lanes.get(keyOf(lane))
    setOutcome(outcome, this.#drop(sent, sequence) ? STATUS.ok : STATUS.absent, sequence)
    if (sent !== undefined && refused !== undefined && sent.pending.at(0)?.sequence === refused) this.#refused.add(sent)
    if (sent?.pending.length === 0 && task.level >= SINCE.sharedSequences) this.#forget(sent)
  }

  check({ kind, reader, end, outcome, level }: Task): void {
    setOutcome(outcome, STATUS.unsupported)
    if (kind !== COMMAND.emit) return
    const shard = reader.u32()
    const inner = reader.u8()
    if (end < reader.at || end - reader.at > BODY_LIMIT_BYTES)
      throw malformed(`an emitted command must have 0 to ${BODY_LIMIT_BYTES} bytes, got ${end - reader.at}`)
    if (tableOf(inner) === TABLE.machine) return
    const name = laneNameOf(inner, new ByteReader(reader.bytes, reader.at, end))
    const lane = this.#lanes.get(keyOf({ shard, name }))
    if (name === '' && level >= SINCE.roomForResults) {
      outcome.status = this.#hasRoom(lane, 1) ? STATUS.ok : STATUS.full
      return
    }
    const isFull = !this.#fits(this.#count, this.#bytes, 1) && this.#isFullWithoutFeeds()
    const lanes = level >= SINCE.sharedSequences ? this.#waiting : this.#lanes
    const hasRoom = lane === undefined ? lanes.size < this.#limits.lanes : this.#hasRoom(lane, LANE_SHARE)
    outcome.status = isFull || !hasRoom ? STATUS.full : STATUS.ok
  }

  apply({ reader, end, outcome, level }: Task): void {
    const shard = reader.u32()
    outcome.status = STATUS.ok
    outcome.revision = this.#emit(shard, reader.raw(end - reader.at), level)
  }

  /** Emits a command of a table even if there is no room, because the table has already changed its state. */
  emit(shard: number, { kind, encode }: Part, level: Level): void {
    const writer = this.#scratch
    writer.u8(kind)
    encode(writer)
    this.#emit(shard, writer.copy(), level)
  }

  /** Emits the record of a feed. While its lane is busy, it joins the last command, which no leader sends yet. */
  gather({ shard, name, key }: Lane & { readonly key: string }, part: Part, level: Level): void {
    const lane = this.#lanes.get(key)
    const writer = lane && gatheringOf(lane)
    if (lane === undefined || writer === undefined) {
      const encode = (first: ByteWriter): void => {
        first.text(name)
        addRecord(first, part)
      }
      this.emit(shard, { kind: FEED_RECORDS, encode }, level)
      return
    }
    const length = addRecord(writer, part)
    // A backup tells by its sequence whether a target has a change that the source lacks.
    lane.last = ++this.#emitted
    lane.bytes += length
    this.#bytes += length
  }

  /** Deletions may fill the lanes of feeds beyond all limits. The commands that empty their targets must still pass. */
  #isFullWithoutFeeds(): boolean {
    let [count, bytes] = [0, 0]
    for (const lane of this.#waiting)
      if (!this.isFed(lane.name)) [count, bytes] = [count + lane.pending.length, bytes + lane.bytes]
    return !this.#fits(count, bytes, 1)
  }

  /**
   * Adds a command to its lane.
   *
   * @param command `[kind u8, body]`
   */
  #emit(shard: number, command: Uint8Array, level: Level): number {
    // Log entries below level 3 kept empty lanes because each counted its own sequences. Now all lanes share one count.
    if (level >= SINCE.sharedSequences && this.#emitted === 0) {
      for (const each of this.#lanes.values()) if (each.pending.length === 0) this.#forget(each)
    }
    const lane = this.#laneOf({
      shard,
      name: laneNameOf(required(command[0], 'the kind of a command'), new ByteReader(command, 1)),
    })
    flushed(lane)
    const isShared = level >= SINCE.sharedSequences
    const above = level >= SINCE.timedSequences ? Math.min(this.time, LATEST_SHARED) : 0
    const sequence = isShared ? Math.max(this.#emitted, FIRST_SHARED, above) + 1 : lane.next++
    const writer = command.length < SHORT_BYTES ? this.#scratch : new ByteWriter(16 + command.length)
    writer.u53(sequence)
    if (isShared) {
      writer.u53(lane.last)
      this.#emitted = sequence
      lane.last = sequence
    }
    writer.raw(command)
    this.#keep(lane, { sequence, body: writer === this.#scratch ? writer.copy() : writer.take(0) })
    this.version++
    return sequence
  }

  /** The time of the first command of a lane that has no room within this share; 0 if its target is full. */
  fullSince(lane: Lane, share: number): LeaderMicros | undefined {
    const open = this.#lanes.get(keyOf(lane))
    if (open !== undefined && this.#refused.has(open)) return 0
    return this.#hasRoom(open, share) ? undefined : open?.pending.at(0)?.sequence
  }

  /** Whether `fullSince` surely finds room in each lane. */
  isRoomy(share: number): boolean {
    return this.#refused.size === 0 && this.#fits(this.#count, this.#bytes, share)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  /**
   * Returns the content of the outbox for a snapshot. Only commands that gather are copied, because no other changes.
   */
  freeze(): FrozenTable {
    const lanes = Array.from(this.#lanes.values(), (lane) => ({
      shard: lane.shard,
      name: lane.name,
      next: lane.next,
      pending: lane.pending
        .toArray()
        .map((each) => (each === growingOf(lane) ? { ...each, body: each.body.slice() } : each)),
    }))
    const shared = this.#emitted > 0 ? [[RECORD.emitted, NO_LANE, this.#emitted] as const] : []
    const refused = [...this.#lanes.values()].flatMap((lane) =>
      this.#refused.has(lane) ? [[RECORD.refused, lane, 0] as const] : [],
    )
    const received = Array.from(this.inbox.records(), ([lane, shard, sequence]) => {
      return [lane === undefined ? RECORD.settled : RECORD.received, lane ?? { shard, name: '' }, sequence] as const
    })
    const sources = Array.from(this.formerInbox.lanes, ({ lane, next }) => [RECORD.source, lane, next] as const)
    return { sections: () => encodeSections(lanes, sources, [...shared, ...received, ...refused]), release(): void {} }
  }

  load(section: ByteReader, renewal?: Renewal): void {
    const version = section.u8()
    if (version !== SHARED_VERSION) expectVersion('outboxes', version, VERSION)
    while (section.remaining > 0) {
      const record = section.u8()
      const lane = { shard: section.u32(), name: section.text(KEY_LIMIT_BYTES) }
      if (renewal !== undefined && lane.name === RANGE_LANE) skipRecord(record, section)
      else if (record === RECORD.lane) this.#laneOf(lane).next = section.u53()
      else if (record === RECORD.pending) this.#load(this.#laneOf(lane), section.blob().slice())
      else if (record === RECORD.source) this.formerInbox.expect(lane, section.u53())
      else if (record === RECORD.emitted) this.#emitted = section.u53()
      else if (record === RECORD.settled) this.inbox.settle(lane.shard, section.u53())
      else if (record === RECORD.received) this.inbox.admit(lane, section.u53())
      else if (record === RECORD.refused && section.u53() === 0) this.#refused.add(this.#laneOf(lane))
      else throw malformed(`the part of a snapshot with the outbox has a record of the unknown kind ${record}`)
    }
  }

  #load(lane: OpenLane, body: Uint8Array): void {
    if (body.length < 9) throw malformed(`a pending command must have at least 9 bytes, got ${body.length}`)
    const sequence = u53At(viewOf(body), 0)
    if (sequence > FIRST_SHARED) lane.last = sequence
    this.#keep(lane, { sequence, body })
  }

  #laneOf({ shard, name }: Lane): OpenLane {
    const key = keyOf({ shard, name })
    let lane = this.#lanes.get(key)
    if (lane === undefined) {
      lane = {
        shard,
        name,
        next: 1,
        last: 0,
        pending: new Ring(Number.POSITIVE_INFINITY),
        bytes: 0,
        isOver: false,
        gathering: undefined,
      }
      this.#lanes.set(key, lane)
    }
    return lane
  }

  #forget(lane: OpenLane): void {
    assert(lane.pending.length === 0, 'a forgotten lane has no pending command')
    lane.isOver = true
    this.#lanes.delete(keyOf(lane))
  }

  #hasRoom(lane: OpenLane | undefined, share: number): boolean {
    return lane === undefined || this.#fits(lane.pending.length, lane.bytes, share)
  }

  #fits(count: number, bytes: number, share: number): boolean {
    return count < this.#limits.pending / share && bytes < this.#limits.pendingBytes / share
  }

  #keep(lane: OpenLane, pending: Pending): void {
    lane.pending.push(pending)
    lane.gathering = undefined
    if (lane.pending.length === 1) this.#waiting.add(lane)
    this.#filled.add(lane)
    lane.bytes += pending.body.length
    this.#count++
    this.#bytes += pending.body.length
  }

  #drop(lane: OpenLane | undefined, upTo: number): boolean {
    if (lane === undefined) return false
    flushed(lane)
    const waiting = lane.pending
    let dropped = 0
    for (let first = waiting.at(0); first !== undefined && first.sequence <= upTo; first = waiting.at(0)) {
      waiting.shift()
      lane.bytes -= first.body.length
      this.#count--
      this.#bytes -= first.body.length
      dropped++
    }
    assert(this.#count >= waiting.length && this.#bytes >= lane.bytes, 'the outbox counts the commands of each lane')
    if (waiting.length === 0) {
      assert(lane.bytes === 0, 'an empty lane has no bytes')
      this.#waiting.delete(lane)
      this.#filled.delete(lane)
    }
    if (dropped === 0) return false
    // A command that has gathered records may be closed now.
    if (waiting.at(0)?.body[KIND_AT] === FEED_RECORDS) this.#filled.add(lane)
    this.#refused.delete(lane)
    this.version++
    return true
  }
}

function skipRecord(record: number, section: ByteReader): void {
  if (record === RECORD.pending) section.skipBlob()
  else section.u53()
}

/** Returns the number of added bytes. */
function addRecord(writer: ByteWriter, { kind, encode }: Part): number {
  const start = writer.length
  writer.u8(kind)
  writer.u32(0)
  encode(writer)
  writer.patchU32(start + 1, writer.length - start - 5)
  return writer.length - start
}

/** Returns the last command of a lane, after bringing it up to date with the records that have gathered. */
function flushed({ pending, gathering, last: sequence }: OpenLane): Pending | undefined {
  const last = pending.length > 0 ? pending.at(pending.length - 1) : undefined
  if (last === undefined || gathering === undefined || last.body.length === gathering.length) return last
  gathering.patchU32(0, sequence >>> 0)
  gathering.patchU32(4, Math.floor(sequence / 2 ** 32))
  return Object.assign(last, { sequence, body: gathering.bytes.subarray(0, gathering.length) })
}

/** Returns the command of a lane that still gathers records. The first one never does, so a quiet feed has no delay. */
function growingOf(lane: OpenLane): Pending | undefined {
  const last = flushed(lane)
  const isOpen = lane.pending.length > 1 && last?.body[KIND_AT] === FEED_RECORDS && last.body.length < GATHERED_BYTES
  return isOpen && isShared(last) ? last : undefined
}

/** Returns the writer that has the body of `growingOf`. */
function gatheringOf(lane: OpenLane): ByteWriter | undefined {
  const { gathering, pending } = lane
  if (gathering !== undefined) return pending.length > 1 && gathering.length < GATHERED_BYTES ? gathering : undefined
  const last = growingOf(lane)
  if (last === undefined) return undefined
  // Growing is costly, and a command gets about as long as the one before.
  lane.gathering = new ByteWriter((pending.at(pending.length - 2)?.body.length ?? 0) + 4096)
  lane.gathering.raw(last.body)
  return lane.gathering
}

function isShared({ sequence }: Pending): boolean {
  return sequence > FIRST_SHARED
}

interface FrozenLane extends Lane {
  readonly next: number
  readonly pending: readonly Pending[]
}

type LaneRecord = readonly [record: number, lane: Lane, content: number | Uint8Array]

function* encodeSections(
  lanes: readonly FrozenLane[],
  sources: readonly LaneRecord[],
  shared: readonly LaneRecord[],
): Generator<Uint8Array> {
  const writer = new ByteWriter()
  const version = shared.length > 0 ? SHARED_VERSION : VERSION
  for (const [record, { shard, name }, content] of [...records(lanes), ...sources, ...shared]) {
    if (writer.length > 0 && writer.length + name.length * 3 + contentLength(content) > FULL_BYTES) yield writer.copy()
    if (writer.length === 0) writer.u8(version)
    writer.u8(record)
    writer.u32(shard)
    writer.text(name)
    if (typeof content === 'number') writer.u53(content)
    else writer.blob(content)
  }
  if (writer.length > 0) yield writer.copy()
}

function* records(lanes: readonly FrozenLane[]): Generator<LaneRecord> {
  for (const lane of lanes) {
    yield [RECORD.lane, lane, lane.next]
    for (const { body } of lane.pending) yield [RECORD.pending, lane, body]
  }
}

function contentLength(content: number | Uint8Array): number {
  return typeof content === 'number' ? 8 : content.length
}

/**
 * Encodes the engine's command that makes a shard execute what another has emitted. It needs no session, because its
 * sequence makes it safe to send again. `settled`: see `OutboxView`.
 */
export function encodeRelay(writer: ByteWriter, source: number, body: Uint8Array, settled = 0): void {
  const isShared = new ByteReader(body).u53() > FIRST_SHARED
  encodeHead(writer, isShared ? COMMAND.carry : COMMAND.relay, ANONYMOUS)
  writer.u32(source)
  if (isShared) writer.u53(settled)
  writer.raw(body)
}

/**
 * Encodes the command that tells the sending shard that the lane's shard has executed everything up to this sequence.
 */
export function encodeRelayed(writer: ByteWriter, { shard, name }: Lane, sequence: number, refused?: number): void {
  encodeHead(writer, COMMAND.relayed, ANONYMOUS)
  writer.u32(shard)
  writer.text(name)
  writer.u53(sequence)
  if (refused !== undefined) writer.u53(refused)
}

/** The commands of one sending shard that the inbox has executed. */
interface Sender {
  /** The sequence up to which the sender knows that everything has been executed. */
  settled: number
  /** The last executed sequence of each lane, by the lane's name; the most recently used lane is last. */
  readonly lanes: Map<string, number>
}

/**
 * A lane has the commands that one shard sends for one queue or topic of this shard. Sequences grow over all lanes of a
 * sender. Each command names the previous one on its lane: 0 if nothing else was pending there. Each command also says
 * up to which sequence the sender's commands are settled. Lanes whose last sequence is not above that are forgotten,
 * and a command that arrives late is still recognised.
 *
 * Invariant: a lane that is not here has executed everything that was sent on it up to `settled`, and nothing beyond.
 */
export class Inbox {
  readonly #limit: number
  readonly #senders: Map<number, Sender> = new Map()

  /** @param limit how many lanes are remembered for each sender; a new lane waits until others are settled */
  constructor(limit: number) {
    this.#limit = limit
  }

  /**
   * Returns the sequence of the last command that was executed or settled on this lane (the commands of one shard for
   * one queue or topic).
   */
  lastOf({ shard, name }: Lane): number {
    const sender = this.#senders.get(shard)
    return sender?.lanes.get(name) ?? sender?.settled ?? 0
  }

  /** Whether the command is new, and all earlier commands of its lane have been executed. */
  isNext(
    lane: Lane,
    { sequence, previous }: { readonly sequence: number; readonly previous: number },
    level: Level,
  ): boolean {
    const last = this.lastOf(lane)
    const lanes = this.#senders.get(lane.shard)?.lanes
    const isKnown = lanes?.has(lane.name) === true
    // The limit of lanes does not apply to the lane without a name, whose commands empty queues.
    if (!isKnown && lane.name !== '' && (lanes?.size ?? 0) >= this.#limit) return false
    // After `troupe recover`, one of the two shards may lack the previous command for good.
    const settled = level >= SINCE.gapsInLanes ? (this.#senders.get(lane.shard)?.settled ?? 0) : 0
    return sequence > last && (previous <= settled || (isKnown ? previous === last : previous <= last))
  }

  admit({ shard, name }: Lane, sequence: number): void {
    const { lanes } = this.#senderOf(shard)
    lanes.delete(name)
    lanes.set(name, sequence)
  }

  settle(shard: number, settled: number): void {
    const sender = this.#senderOf(shard)
    sender.settled = Math.max(sender.settled, settled)
    for (const [name, last] of sender.lanes) {
      if (last > sender.settled) return
      sender.lanes.delete(name)
    }
  }

  /** Yields each sender with its settled sequence, then its lanes, for a snapshot. */
  *records(): Iterable<readonly [lane: Lane | undefined, shard: number, sequence: number]> {
    for (const [shard, { settled, lanes }] of this.#senders) {
      yield [undefined, shard, settled]
      for (const [name, last] of lanes) yield [{ shard, name }, shard, last]
    }
  }

  #senderOf(shard: number): Sender {
    let sender = this.#senders.get(shard)
    if (sender === undefined) {
      sender = { settled: 0, lanes: new Map() }
      this.#senders.set(shard, sender)
    }
    return sender
  }
}
