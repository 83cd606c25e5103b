/** The feeds of a shard's maps. Each change enters the outbox in the step that makes it: see decision 162. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, NO_BYTES, unlessMalformed } from '../../../../base/binary/bytes.ts'
import { hashSpan } from '../../../../base/binary/hash.ts'
import { encodeHeaders } from '../../../../base/binary/headers.ts'
import { bytesIn, type Span, spanOf } from '../../../../base/binary/span.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import {
  CHANGE_HEADER,
  type ChangeKind,
  changeOfRemoval,
  changeOfWrite,
  type FedChange,
} from '../../../../contract/convention/feed.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { COMMAND, COMMAND_HEAD_BYTES, expectEnd, readCondition, STATUS } from '../../../format/command/command.ts'
import {
  FEED_IS_FULL,
  FEED_STEP,
  type FeedRoute,
  kindOfTarget,
  readRoute,
  writeRoute,
} from '../../../format/command/feed.ts'
import { QUEUE_COMMAND, TIMES_BYTES, WINDOW_BYTES } from '../../../format/command/queue.ts'
import { TOPIC_COMMAND } from '../../../format/command/topic.ts'
import type { Part } from '../../../format/command/transaction.ts'
import { HashSharding } from '../../../format/sharding/hash.ts'
import type { Key } from '../../records/key.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import { keyOf } from '../table/lane.ts'
import type { Lane } from '../table/leader-view.ts'
import { beginAnswer, setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type Table, type Task } from '../table/table.ts'
import type { Memtable } from './memtable.ts'
import type { NamedMap } from './named-map.ts'

/** The type of this table in snapshots. */
export const FEED_TABLE = 10
const VERSION = 1
const PAGE_FEEDS = 100
/** A full lane whose first record has waited this long refuses sets. Before that, the writers may only outrun it. */
const STALLED: LeaderMicros = 5_000_000
/** How many unsent keys one log entry looks at, and the pause before the next one: after progress, and after none. */
const [KEYS_AT_ONCE, NEXT_KEYS, NEXT_TRY] = [500, 2000, 500_000]
const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
/** The fields of a message between its key and its headers: no priority, times or deduplication. */
const PLAIN_MESSAGE = new Uint8Array(TIMES_BYTES + 4 + WINDOW_BYTES)
const headersOf = (kind: ChangeKind): Uint8Array => encodeHeaders({ [CHANGE_HEADER]: kind })
const HEADERS = {
  set: headersOf('set'),
  delete: headersOf('delete'),
  expired: headersOf('expired'),
  evicted: headersOf('evicted'),
}

/** `key` is the result of `keyOf`. */
type FeedLane = Lane & { readonly key: string; readonly place: number }

export interface FeedPorts {
  /** The most feeds. */
  readonly limit: number
  readonly outbox: { fullSince(lane: Lane, share: number): LeaderMicros | undefined; isRoomy(share: number): boolean }
  emit(lane: FeedLane, part: Part): void
  /** The partitions of a topic that has rules. They differ from those of a feed after the topic was made anew. */
  partitionsOf(topic: string): number | undefined
  isSingle(queue: string): boolean
  /** Whether a migration fills the engine. Its items are no changes. */
  isFilling(): boolean
  isMigrating(kind: 'queue' | 'topic', name: string): boolean
}

/** The keys that a feed has yet to send: those from `from` on, up to this revision. They are older than it, or cleared. */
interface Unsent {
  from: string
  readonly revision: number
  readonly isCleared: boolean
}

interface Feed {
  readonly route: FeedRoute
  readonly sharding: HashSharding
  /** The lanes that were used, by the partition of a topic or the shard of a queue. */
  readonly lanes: FeedLane[]
  unsent: Unsent | undefined
  /** Whether all shards have this feed. */
  isSettled: boolean
}

interface Maps {
  readonly revision: number
  tableNamed(map: string): Memtable | undefined
  removeCleared(map: string, record: RecordNumber, time: LeaderMicros): void
}

export class FeedTable implements Table {
  readonly type: number = FEED_TABLE
  dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  /** Set while commands run that have waited for keys. Later ones rely on their order, so none may be sent again. */
  isResuming = false
  ports: FeedPorts | undefined
  readonly #maps: Maps
  readonly #feeds = new Map<string, Feed>()
  #targets: ReadonlySet<string> = new Set()

  constructor(maps: Maps) {
    this.#maps = maps
  }

  get #ports(): FeedPorts {
    return required(this.ports, 'the ports of feeds')
  }

  get isEmpty(): boolean {
    return this.#feeds.size === 0
  }

  has(map: string): boolean {
    return this.#feeds.size > 0 && this.#feeds.has(map)
  }

  sendsTo(target: string): boolean {
    return this.#targets.has(target)
  }

  /** Whether `refuses` may be true for a key of this map. */
  mayRefuse(map: string): boolean {
    const feed = this.#feeds.size === 0 ? undefined : this.#feeds.get(map)
    return feed !== undefined && !this.#ports.outbox.isRoomy(shareOf(feed))
  }

  /** Whether a feed may refuse this command, so that nobody may acknowledge it before it has run. */
  mayBar(command: Uint8Array): boolean {
    if (this.#feeds.size === 0 || command[0] !== COMMAND.set) return false
    const reader = new ByteReader(command, COMMAND_HEAD_BYTES)
    return unlessMalformed(() => readCondition(reader) >= 0 || this.#feeds.has(reader.text(KEY_LIMIT_BYTES))) ?? true
  }

  /**
   * Whether a set must not run, because its record has no room. The outcome then says why.
   *
   * @param stored returns the new value. The deletion of an entity is a set too, and passes.
   */
  refuses(
    map: string,
    key: Key,
    { time, outcome }: Pick<Task, 'time' | 'outcome'>,
    stored: Span | (() => Span),
  ): boolean {
    const feed = this.#feeds.get(map)
    const since = feed && this.#fullSince(feed, key, 1)
    if (feed === undefined || since === undefined) return false
    if (changeOfWrite(feed.route.isOfEntities, bytesIn(typeof stored === 'function' ? stored() : stored)) === undefined)
      return false
    const isStalled = time - since >= STALLED
    if (!isStalled && this.isResuming) return false
    if (isStalled) setOutcome(outcome, STATUS.full, FEED_IS_FULL)
    else setOutcome(outcome, STATUS.overloaded)
    return true
  }

  /** Call this before a key is written. */
  writing(map: NamedMap, key: Key, span: Span, time: LeaderMicros): void {
    const feed = this.#feeds.size === 0 ? undefined : this.#feeds.get(map.name)
    if (feed === undefined) return
    const { table } = map
    const { isOfEntities } = feed.route
    // A search ends the lazy writes of a table, and most writes need none.
    const record = table !== undefined && (isOfEntities || table.expires || table.cleared > 0) ? table.find(key) : NONE
    let former: Uint8Array | undefined
    if (table !== undefined && record !== NONE) {
      if (table.isGone(record, time)) this.removing(map, record, 'delete', time)
      else if (isOfEntities) former = table.valueOf(record)
    }
    const value = bytesIn(span)
    const { unsent } = feed
    // The new revision hides the key from `#sendUnsent`, also if the state of its entity is the same.
    const isUnsent =
      former &&
      unsent &&
      (table?.revisionOf(record) ?? 0) <= unsent.revision &&
      compareKeys(textOf(key), unsent.from) >= 0
    this.#send(
      feed,
      key,
      changeOfWrite(isOfEntities, value, former) ?? (isUnsent ? changeOfWrite(true, value) : undefined),
    )
  }

  /** Call this before a record is removed. One that was cleared or has expired has gone that way, whatever removes it. */
  removing({ name, table }: NamedMap, record: RecordNumber, kind: ChangeKind, time: LeaderMicros): void {
    const feed = this.#feeds.size === 0 ? undefined : this.#feeds.get(name)
    if (feed === undefined || table === undefined) return
    const shown = table.isCleared(record) ? 'delete' : table.isGone(record, time) ? 'expired' : kind
    const key = spanOf(table.keyOf(record))
    this.#send(feed, key, changeOfRemoval(feed.route.isOfEntities, shown, table.valueOf(record)))
  }

  /** Hides all keys of a map, and removes them as fast as its target takes them. Returns false if it sends none. */
  clears(map: string, time: LeaderMicros): boolean {
    const feed = this.#feeds.get(map)
    if (feed === undefined || this.#ports.isFilling()) return false
    this.#begin(map, feed, { from: '', revision: this.#maps.revision, isCleared: true })
    this.#sendUnsent(map, feed, time)
    this.#plan(time)
    return true
  }

  run({ reader, end, time, outcome }: Task): void {
    const [map, step] = [reader.text(KEY_LIMIT_BYTES), reader.u8()]
    const route = reader.at < end ? readRoute(reader) : undefined
    expectEnd(reader, end)
    const former = this.#feeds.get(map)
    const isSame = route && former?.route.target === route.target && kindOfTarget(former.route) === kindOfTarget(route)
    setOutcome(outcome, STATUS.ok)
    if (route && this.#ports.isMigrating(kindOfTarget(route), route.target)) setOutcome(outcome, STATUS.conflict)
    else if (route && !former && this.#feeds.size >= this.#ports.limit) setOutcome(outcome, STATUS.full)
    else if (!isSame && former?.unsent?.isCleared === true) setOutcome(outcome, STATUS.waiting)
    else if (step !== FEED_STEP.announce) {
      const first = route?.existing ? { from: '', revision: this.#maps.revision, isCleared: false } : undefined
      this.#set(map, route, isSame ? former?.unsent : first, step === FEED_STEP.settle)
    } else if (former !== undefined) {
      former.isSettled &&=
        isSame === true &&
        former.route.partitions === route.partitions &&
        former.route.isOfEntities === route.isOfEntities
      if (former.isSettled) setOutcome(outcome, STATUS.duplicate)
    }
    this.#plan(time)
  }

  check(task: Task): void {
    setOutcome(task.outcome, STATUS.unsupported)
  }

  apply(task: Task): void {
    this.check(task)
  }

  query(_kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    const after = reader.text(KEY_LIMIT_BYTES)
    beginAnswer(reply, STATUS.ok, 0)
    for (const [map, { route, unsent }] of this.#sorted()
      .filter(([name]) => compareKeys(name, after) > 0)
      .slice(0, PAGE_FEEDS)) {
      reply.text(map)
      writeRoute(reply, route)
      reply.u8(Number(unsent !== undefined))
    }
    return true
  }

  advance(time: LeaderMicros): void {
    let hasMoved = false
    for (const [map, feed] of this.#sorted()) if (this.#sendUnsent(map, feed, time)) hasMoved = true
    this.#plan(time + (hasMoved ? NEXT_KEYS : NEXT_TRY))
  }

  freeze(): FrozenTable {
    const sections = this.#sorted().map(([map, { route, unsent, isSettled }]) => {
      const writer = new ByteWriter(64)
      writer.u8(VERSION)
      writer.text(map)
      writeRoute(writer, route)
      writer.u8(Number(isSettled))
      if (unsent !== undefined) {
        writer.text(unsent.from)
        writer.u53(unsent.revision)
        writer.u8(Number(unsent.isCleared))
        writer.u53(this.dueAt)
      }
      return writer.take(0)
    })
    return { sections: () => sections, release(): void {} }
  }

  load(section: ByteReader): void {
    expectVersion('feeds', section.u8(), VERSION)
    const [map, route, isSettled] = [section.text(KEY_LIMIT_BYTES), readRoute(section), section.u8() === 1]
    const unsent =
      section.remaining > 0
        ? { from: section.text(KEY_LIMIT_BYTES), revision: section.u53(), isCleared: section.u8() === 1 }
        : undefined
    if (unsent !== undefined) this.dueAt = section.u53()
    this.#set(map, route, unsent, isSettled)
  }

  #plan(time: LeaderMicros): void {
    this.dueAt = this.#feeds.values().some(({ unsent }) => unsent !== undefined) ? time : Number.POSITIVE_INFINITY
  }

  #sorted(): [string, Feed][] {
    return [...this.#feeds].sort(([one], [other]) => compareKeys(one, other))
  }

  #set(map: string, route: FeedRoute | undefined, unsent: Unsent | undefined, isSettled: boolean): void {
    const feed = route && { route, sharding: new HashSharding(route.shards), lanes: [], unsent, isSettled }
    if (feed === undefined) this.#feeds.delete(map)
    else this.#begin(map, feed, unsent)
    this.#targets = new Set(this.#feeds.values().map((each) => each.route.target))
  }

  #begin(map: string, feed: Feed, unsent: Unsent | undefined): void {
    this.#feeds.set(map, feed)
    feed.unsent = unsent
    const table = this.#maps.tableNamed(map)
    if (table !== undefined) table.cleared = unsent?.isCleared === true ? unsent.revision : Number.NEGATIVE_INFINITY
  }

  /** Sends the next unsent keys. They leave half of each lane to new changes. Returns false if none fits. */
  #sendUnsent(map: string, feed: Feed, time: LeaderMicros): boolean {
    const [{ unsent }, table] = [feed, this.#maps.tableNamed(map)]
    if (unsent === undefined) return false
    const records = table === undefined ? [] : recordsFrom(table, unsent.from, KEYS_AT_ONCE + 1)
    for (const [at, record] of records.entries()) {
      const key = spanOf(table?.keyOf(record) ?? NO_BYTES)
      unsent.from = textOf(key)
      if (at === KEYS_AT_ONCE || this.#fullSince(feed, key, 2) !== undefined) return at > 0
      if (table === undefined || table.revisionOf(record) > unsent.revision) continue
      if (unsent.isCleared) this.#maps.removeCleared(map, record, time)
      else this.#send(feed, key, changeOfWrite(feed.route.isOfEntities, table.valueOf(record)))
    }
    this.#begin(map, feed, undefined)
    return true
  }

  #fullSince(feed: Feed, key: Span, divisor: number): LeaderMicros | undefined {
    return this.#ports.outbox.fullSince(this.#laneOf(feed, key), shareOf(feed) * divisor)
  }

  /** Finds a partition like `partitionOf`, without decoding the key. */
  #laneOf({ route: { target: name, partitions }, sharding, lanes }: Feed, key: Span): FeedLane {
    const place =
      partitions === 0
        ? sharding.shardOf(name, this.#ports.isSingle(name) ? '' : textOf(key))
        : hashSpan(key) % (this.#ports.partitionsOf(name) ?? partitions)
    if (lanes[place] === undefined) {
      const shard = partitions === 0 ? place : sharding.shardOf(name, String(place))
      lanes[place] = { shard, name, place, key: keyOf({ shard, name }) }
    }
    return lanes[place]
  }

  #send(feed: Feed, key: Span, change: FedChange | undefined): void {
    if (change === undefined || this.#ports.isFilling()) return
    const lane = this.#laneOf(feed, key)
    const isQueue = feed.route.partitions === 0
    // These are the fields of `encodeSend` and `encodePublish`, with the key and the headers as they are encoded already.
    const encode = (writer: ByteWriter): void => {
      writer.text(lane.name)
      if (!isQueue) writer.u32(lane.place)
      writer.span(key)
      if (isQueue) writer.raw(PLAIN_MESSAGE)
      writer.blob(HEADERS[change.kind])
      writer.blob(change.value)
    }
    this.#ports.emit(lane, { kind: isQueue ? QUEUE_COMMAND.send : TOPIC_COMMAND.publish, encode })
  }
}

/** All lanes of a feed together leave most of the outbox to others. */
function shareOf({ route }: Feed): number {
  return 4 * Math.max(4, route.shards)
}

function textOf(key: Span): string {
  return DECODER.decode(bytesIn(key))
}

function recordsFrom(table: Memtable, from: string, limit: number): RecordNumber[] {
  const records: RecordNumber[] = []
  table.scan(
    { from: spanOf(ENCODER.encode(from)), until: spanOf(NO_BYTES) },
    false,
    (record) => records.push(record) < limit,
  )
  return records
}
