/** The feeds of a shard's maps. Each change enters the outbox in the step that makes it: see decision 162. */

import { type ByteReader, ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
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
import { partitionOf } from '../../../../contract/convention/topic.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import { type FeedRoute, kindOfTarget, readRoute, writeRoute } from '../../../format/command/feed.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import { encodeSend, QUEUE_COMMAND } from '../../../format/command/queue.ts'
import { encodePublish, TOPIC_COMMAND } from '../../../format/command/topic.ts'
import type { Part } from '../../../format/command/transaction.ts'
import { HashSharding } from '../../../format/sharding/hash.ts'
import type { Key } from '../../records/key.ts'
import { NONE, type RecordNumber } from '../../records/record-store.ts'
import type { Lane } from '../table/leader-view.ts'
import { beginAnswer, setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type Table, type Task } from '../table/table.ts'
import type { Memtable } from './memtable.ts'
import type { NamedMap } from './named-map.ts'

/** The type of this table in snapshots. */
export const FEED_TABLE = 10
const VERSION = 1
const PAGE_FEEDS = 100
/** A full lane whose first record has waited this long has a full target. Before that, the writers only outrun it. */
const STALLED: LeaderMicros = 5_000_000
/** How many existing keys one log entry looks at, and the pause before the next one: after progress, and after none. */
const [KEYS_AT_ONCE, NEXT_KEYS, NEXT_TRY] = [500, 2000, 500_000]
const ENCODER = new TextEncoder()
const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
const PLAIN_MESSAGE = {
  priority: 0,
  due: 0,
  isDueRelative: false,
  expires: 0,
  isExpiresRelative: false,
  deduplication: '',
  mode: 'drop',
  windowMs: 0,
} as const

export interface FeedPorts {
  /** The most feeds. */
  readonly limit: number
  emit(shard: number, part: Part): void
  /** When the first command of a lane was emitted, if the lane has more than this share of the outbox. */
  fullSince(lane: Lane, share: number): LeaderMicros | undefined
  /** The partitions of a topic that has rules. They differ from those of a feed after the topic was made anew. */
  partitionsOf(topic: string): number | undefined
  isMigrating(kind: 'queue' | 'topic', name: string): boolean
}

/** The keys from before the feed that it has yet to send: those from `from` on, up to this revision. */
interface Unsent {
  from: string
  readonly revision: number
}

interface Feed {
  readonly route: FeedRoute
  readonly sharding: HashSharding
  unsent: Unsent | undefined
}

interface Maps {
  readonly revision: number
  tableNamed(map: string): Memtable | undefined
}

export class FeedTable implements Table {
  readonly type: number = FEED_TABLE
  dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  /** Set while commands run that have waited for keys. Later ones rely on their order, so none may be sent again. */
  isResuming = false
  ports: FeedPorts | undefined
  readonly #maps: Maps
  readonly #feeds = new Map<string, Feed>()

  constructor(maps: Maps) {
    this.#maps = maps
  }

  get isEmpty(): boolean {
    return this.#feeds.size === 0
  }

  has(map: string): boolean {
    return this.#feeds.size > 0 && this.#feeds.has(map)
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
    const since = feed && this.#fullSince(feed, DECODER.decode(bytesIn(key)), 1)
    if (feed === undefined || since === undefined) return false
    if (changeOfWrite(feed.route.isOfEntities, bytesIn(typeof stored === 'function' ? stored() : stored)) === undefined)
      return false
    const isStalled = time - since >= STALLED
    if (!isStalled && this.isResuming) return false
    setOutcome(outcome, isStalled ? STATUS.full : STATUS.overloaded)
    return true
  }

  /** Call this before a key is written. */
  writing({ name, table }: NamedMap, key: Key, span: Span, time: LeaderMicros): void {
    const feed = this.#feeds.size === 0 ? undefined : this.#feeds.get(name)
    if (feed === undefined) return
    const { isOfEntities } = feed.route
    const [text, value] = [DECODER.decode(bytesIn(key)), bytesIn(span)]
    // A search ends the lazy writes of a table, and most writes need none.
    const record = table !== undefined && (isOfEntities || table.expires) ? table.find(key) : NONE
    if (table === undefined || record === NONE) this.#send(feed, text, changeOfWrite(isOfEntities, value))
    else if (hasExpired(table, record, time)) {
      this.#send(feed, text, changeOfRemoval(isOfEntities, 'expired', table.valueOf(record)))
      this.#send(feed, text, changeOfWrite(isOfEntities, value))
    } else {
      const change = changeOfWrite(isOfEntities, value, isOfEntities ? table.valueOf(record) : undefined)
      const { from, revision = 0 } = feed.unsent ?? {}
      // The new revision hides the key from `#sendUnsent`, also if the state of its entity is the same.
      const isUnsent = table.revisionOf(record) <= revision && compareKeys(text, from ?? '') >= 0
      this.#send(feed, text, change ?? (isUnsent ? changeOfWrite(isOfEntities, value) : undefined))
    }
  }

  /** Call this before a record is removed. One whose time is over has expired, whatever removes it. */
  removing({ name, table }: NamedMap, record: RecordNumber, kind: ChangeKind, time: LeaderMicros): void {
    const feed = this.#feeds.size === 0 ? undefined : this.#feeds.get(name)
    if (feed === undefined || table === undefined) return
    const key = DECODER.decode(table.keyOf(record))
    const shown = hasExpired(table, record, time) ? 'expired' : kind
    this.#send(feed, key, changeOfRemoval(feed.route.isOfEntities, shown, table.valueOf(record)))
  }

  /** Call this before a map is dropped as a whole. */
  clearing(map: NamedMap, time: LeaderMicros): void {
    if (!this.has(map.name) || map.table === undefined) return
    for (const record of recordsFrom(map.table, '', Number.POSITIVE_INFINITY))
      this.removing(map, record, 'delete', time)
  }

  run({ reader, end, time, outcome }: Task): void {
    const map = reader.text(KEY_LIMIT_BYTES)
    const route = reader.at < end ? readRoute(reader) : undefined
    expectEnd(reader, end)
    const former = this.#feeds.get(map)
    setOutcome(outcome, STATUS.ok)
    if (route === undefined) this.#feeds.delete(map)
    else if (this.ports?.isMigrating(kindOfTarget(route), route.target) === true) setOutcome(outcome, STATUS.conflict)
    else if (former === undefined && this.#feeds.size >= (this.ports?.limit ?? 0)) setOutcome(outcome, STATUS.full)
    else {
      const isSame = former?.route.target === route.target && kindOfTarget(former.route) === kindOfTarget(route)
      const unsent = isSame ? former.unsent : route.existing ? { from: '', revision: this.#maps.revision } : undefined
      this.#feeds.set(map, { route, sharding: new HashSharding(route.shards), unsent })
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
    for (const [map, { route }] of this.#sorted()
      .filter(([name]) => compareKeys(name, after) > 0)
      .slice(0, PAGE_FEEDS)) {
      reply.text(map)
      writeRoute(reply, route)
    }
    return true
  }

  advance(time: LeaderMicros): void {
    let hasMoved = false
    for (const [map, feed] of this.#sorted()) if (this.#sendUnsent(map, feed)) hasMoved = true
    this.#plan(time + (hasMoved ? NEXT_KEYS : NEXT_TRY))
  }

  freeze(): FrozenTable {
    const sections = this.#sorted().map(([map, { route, unsent }]) => {
      const writer = new ByteWriter(64)
      writer.u8(VERSION)
      writer.text(map)
      writeRoute(writer, route)
      if (unsent !== undefined) {
        writer.text(unsent.from)
        writer.u53(unsent.revision)
        writer.u53(this.dueAt)
      }
      return writer.take(0)
    })
    return { sections: () => sections, release(): void {} }
  }

  load(section: ByteReader): void {
    expectVersion('feeds', section.u8(), VERSION)
    const [map, route] = [section.text(KEY_LIMIT_BYTES), readRoute(section)]
    const unsent = section.remaining > 0 ? { from: section.text(KEY_LIMIT_BYTES), revision: section.u53() } : undefined
    if (unsent !== undefined) this.dueAt = section.u53()
    this.#feeds.set(map, { route, sharding: new HashSharding(route.shards), unsent })
  }

  #plan(time: LeaderMicros): void {
    this.dueAt = this.#feeds.values().some(({ unsent }) => unsent !== undefined) ? time : Number.POSITIVE_INFINITY
  }

  #sorted(): [string, Feed][] {
    return [...this.#feeds].sort(([one], [other]) => compareKeys(one, other))
  }

  /** Sends the next keys from before the feed. They leave half of each lane to new changes. Returns false if none fits. */
  #sendUnsent(map: string, feed: Feed): boolean {
    const [{ unsent }, table] = [feed, this.#maps.tableNamed(map)]
    if (unsent === undefined) return false
    const records = table === undefined ? [] : recordsFrom(table, unsent.from, KEYS_AT_ONCE + 1)
    for (const [at, record] of records.entries()) {
      unsent.from = DECODER.decode(table?.keyOf(record))
      if (at === KEYS_AT_ONCE || this.#fullSince(feed, unsent.from, 2) !== undefined) return at > 0
      if (table !== undefined && table.revisionOf(record) <= unsent.revision)
        this.#send(feed, unsent.from, changeOfWrite(feed.route.isOfEntities, table.valueOf(record)))
    }
    feed.unsent = undefined
    return true
  }

  /** All lanes of a feed together leave most of the outbox to others. */
  #fullSince(feed: Feed, key: string, divisor: number): LeaderMicros | undefined {
    const { target: name, shards } = feed.route
    const lane = { shard: shardOf(feed, key, this.#partitionOf(feed, key)), name }
    return this.ports?.fullSince(lane, 4 * Math.max(4, shards) * divisor)
  }

  #partitionOf({ route: { target, partitions } }: Feed, key: string): number | undefined {
    return partitions === 0 ? undefined : partitionOf(key, this.ports?.partitionsOf(target) ?? partitions)
  }

  #send(feed: Feed, key: string, change: FedChange | undefined): void {
    if (change === undefined) return
    const { target } = feed.route
    const partition = this.#partitionOf(feed, key)
    const [headers, payload] = [{ [CHANGE_HEADER]: change.kind }, change.value]
    const encode = (writer: ByteWriter): void =>
      partition === undefined
        ? encodeSend(writer, { ...PLAIN_MESSAGE, queue: target, key, headers, payload })
        : encodePublish(writer, { topic: target, partition, key, headers, payload })
    const kind = partition === undefined ? QUEUE_COMMAND.send : TOPIC_COMMAND.publish
    this.ports?.emit(shardOf(feed, key, partition), { kind, encode })
  }
}

function shardOf({ route, sharding }: Feed, key: string, partition: number | undefined): number {
  return sharding.shardOf(route.target, partition === undefined ? (route.isSingle ? '' : key) : String(partition))
}

function hasExpired(table: Memtable, record: RecordNumber, time: LeaderMicros): boolean {
  const expiresAt = table.expiryOf(record)
  return expiresAt !== NO_EXPIRY && expiresAt <= time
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
