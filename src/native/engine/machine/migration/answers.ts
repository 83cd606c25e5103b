/** Answers the queries by which a migration reads a shard: see `MIGRATION_QUERY`. */

import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { readIntervals } from '../../../../base/key/key-interval.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { ANSWER_HEAD_BYTES, QUERY, STATUS } from '../../../format/command/command.ts'
import { GRANT_MAP, LEASE_MAP, LOCK_MAP } from '../../../format/command/lease.ts'
import { FROM_NOW, MIGRATION_QUERY, writeMarking, writeShardChanges } from '../../../format/command/migration.ts'
import { encodeSettings, RESULT_MAP } from '../../../format/command/queue.ts'
import { GROUP_MAP, TOPIC_MAP } from '../../../format/command/topic.ts'
import { Barred } from '../key-value/barred.ts'
import type { ChangeLog } from '../key-value/changes.ts'
import { writeMessages } from '../queue/moved.ts'
import type { QueueState } from '../queue/state.ts'
import { dateOf } from '../table/calendar.ts'
import type { MapKey } from '../table/leader-view.ts'
import { beginAnswer } from '../table/reply.ts'
import type { MigratedTables } from './ports.ts'

/** The length at which a page ends. */
const PAGE_BYTES = 512 * 1024
const PAGE_QUEUES = 1000
const KINDS: ReadonlySet<number> = new Set(Object.values(MIGRATION_QUERY))
/** The maps that only announce something to watches, and store nothing. */
const ANNOUNCED: ReadonlySet<string> = new Set([GRANT_MAP, LEASE_MAP, LOCK_MAP, RESULT_MAP, GROUP_MAP, TOPIC_MAP])
const STORED_MAPS = { has: (map: string): boolean => !ANNOUNCED.has(map) }

export function isMigrationQuery(kind: number): boolean {
  return KINDS.has(kind)
}

/** Whether a range shard answers a query even before it has owned any key. */
export function isAboutShard(kind: number): boolean {
  return KINDS.has(kind) && kind !== MIGRATION_QUERY.scan && kind !== MIGRATION_QUERY.find
}

export class MigrationAnswers {
  readonly #tables: MigratedTables
  readonly #changes: ChangeLog
  /** The sorted deduplication ids of the queue whose windows are being read, at this revision. */
  #windows: { readonly state: QueueState; readonly revision: number; readonly ids: readonly string[] } | undefined

  constructor(tables: MigratedTables, changes: ChangeLog) {
    this.#tables = tables
    this.#changes = changes
  }

  /** Throws `malformed`, or `Barred` for keys that another shard owns. */
  answer(query: Uint8Array, reply: ByteWriter, now: LeaderMicros): void {
    const reader = new ByteReader(query)
    const kind = reader.u8()
    if (kind === MIGRATION_QUERY.scan) this.#scan(query.subarray(1), reply)
    else if (kind === MIGRATION_QUERY.changes) this.#changed(reader, reply)
    else if (kind === MIGRATION_QUERY.messages) this.#messages(reader, reply)
    else if (kind === MIGRATION_QUERY.flow) this.#flow(reader, reply)
    else {
      beginAnswer(reply, STATUS.ok, this.#tables.keyValue.revision)
      if (kind === MIGRATION_QUERY.find) this.#find(reader, reply)
      else if (kind === MIGRATION_QUERY.marks) this.#marks(reader.text(), reply)
      else if (kind === MIGRATION_QUERY.progress) this.#progress(reader.u53(), reply)
      else if (kind === MIGRATION_QUERY.holds) this.#holds(reader.text(), reply, now)
      else if (kind === MIGRATION_QUERY.bindings) this.#bindings(reader.text(), reader.text(), reply)
      else if (kind === MIGRATION_QUERY.queues) this.#queues(reader.text(), reader.u32(), reply)
      else this.#listWindows(this.#queueOf(reader), reader.text(), reply)
    }
  }

  #marks(after: string, reply: ByteWriter): void {
    writePage(reply, this.#tables.migration.markings(after), (marking) => writeMarking(reply, marking))
  }

  #progress(through: number, reply: ByteWriter): void {
    const { migration, outbox, intents } = this.#tables
    const barred = intents.orders().filter(({ kind, name }) => migration.barOf(kind, name) !== undefined)
    let pending = migration.engine === undefined ? barred.length : intents.size
    let lanes = 0
    for (const lane of outbox.lanes()) {
      if (!outbox.pending(lane, 1).some(({ sequence }) => sequence <= through)) continue
      lanes++
      const { name } = lane
      // The lane without a name tells flows how their children have ended.
      const matters = name === '' || (migration.barOf('queue', name) ?? migration.barOf('topic', name)) !== undefined
      if (matters) pending++
    }
    reply.u53(outbox.newest)
    reply.u32(pending)
    reply.u32(lanes)
  }

  #holds(after: string, reply: ByteWriter, now: LeaderMicros): void {
    const { leases, migration } = this.#tables
    writePage(reply, leases.holds(after, { renewedAt: migration.frozenAt || now, now }), (holds) => {
      for (const { name, permits, of, value, ms } of holds) {
        reply.text(name)
        reply.u32(permits)
        reply.u32(of)
        reply.blob(value)
        reply.u53(ms)
      }
    })
  }

  #bindings(map: string, after: string, reply: ByteWriter): void {
    const newest = new Map<string, number>()
    for (const { map: other, key, revision } of this.#tables.leases.bindings()) {
      if (other === map && compareKeys(key, after) > 0) newest.set(key, Math.max(revision, newest.get(key) ?? 0))
    }
    const sorted = [...newest].sort(([a], [b]) => compareKeys(a, b))
    writePage(reply, sorted, ([key, revision]) => {
      reply.text(key)
      reply.u53(revision)
    })
  }

  #queues(after: string, limit: number, reply: ByteWriter): void {
    writePage(reply, this.#tables.queues.page(after, Math.min(limit, PAGE_QUEUES)), (queue) => {
      reply.text(queue.name)
      reply.u8(queue.isPaused ? 1 : 0)
      reply.u8(queue.hasRules ? 1 : 0)
      encodeSettings(reply, queue.settings)
    })
  }

  #messages(reader: ByteReader, reply: ByteWriter): void {
    beginAnswer(reply, STATUS.ok)
    const next = writeMessages(this.#queueOf(reader), reader.u53(), reply)
    reply.patchU32(1, next % 2 ** 32)
    reply.patchU32(ANSWER_HEAD_BYTES - 4, Math.floor(next / 2 ** 32))
  }

  #listWindows(state: QueueState, after: string, reply: ByteWriter): void {
    const { revision } = this.#tables.keyValue
    if (after === '' || this.#windows?.state !== state || this.#windows.revision !== revision) {
      const timed = [...state.windows.all()].filter(({ until }) => until !== NEVER)
      this.#windows = { state, revision, ids: timed.map(({ deduplication }) => deduplication).sort() }
    }
    const later = this.#windows.ids.filter((id) => id > after)
    writePage(reply, later, (id) => {
      const window = state.windows.get(id)
      if (window === undefined || window.until === NEVER) return
      const slot = state.locate(window.id)
      reply.text(id)
      reply.text(slot === -1 ? '' : state.messages.keyOf(slot))
      reply.u53(dateOf(window.until, state.calendar))
    })
    if (later.length === 0) this.#windows = undefined
  }

  #flow(reader: ByteReader, reply: ByteWriter): void {
    const state = this.#queueOf(reader)
    const flow = state.messages.details.get(state.locate(state.flows.get(reader.text()) ?? 0))?.flow
    beginAnswer(reply, flow === undefined ? STATUS.absent : STATUS.ok)
    reply.text(flow?.name ?? '')
  }

  #queueOf(reader: ByteReader): QueueState {
    return this.#tables.queues.look(reader.text(KEY_LIMIT_BYTES))
  }

  #scan(query: Uint8Array, reply: ByteWriter): void {
    const { keyValue, leases } = this.#tables
    const map = this.#open(query, QUERY.scan).text(KEY_LIMIT_BYTES)
    const isLeased =
      !this.#showsEnding(map) && leases.hasAttached ? (key: string): boolean => leases.isAttached(map, key) : undefined
    if (!keyValue.scan(new ByteReader(query, 1), reply, isLeased)) throw malformed('a scan has invalid fields')
  }

  #find(reader: ByteReader, reply: ByteWriter): void {
    const { keyValue, leases } = this.#tables
    const answer = new ByteWriter()
    while (reader.remaining > 0 && reply.length < PAGE_BYTES) {
      const query = reader.blob()
      const place = this.#open(query, QUERY.get)
      const [map, key] = [place.text(), place.text()]
      if (!this.#showsEnding(map) && leases.isAttached(map, key)) beginAnswer(answer, STATUS.absent, keyValue.revision)
      else if (!keyValue.get(new ByteReader(query, 1), answer)) throw malformed('a get has invalid fields')
      reply.blob(answer.lend())
    }
  }

  /** Lets the next read show the keys whose end a feed has yet to send: see `MovedKey`. False for a map without one. */
  #showsEnding(map: string): boolean {
    const { keyValue, leases } = this.#tables
    keyValue.isLeased = keyValue.feeds.has(map) ? (key) => leases.isAttached(map, key) : undefined
    return keyValue.isLeased !== undefined
  }

  /** Checks a query about keys, and returns a reader of its body. */
  #open(query: Uint8Array, kind: number): ByteReader {
    const { intervals } = this.#tables
    if (query[0] !== kind) throw malformed(`the inner query must have the kind ${kind}`)
    if (intervals.version > 0 && !intervals.answers(query)) throw new Barred(STATUS.moved, 0)
    return new ByteReader(query, 1)
  }

  #changed(reader: ByteReader, reply: ByteWriter): void {
    const { keyValue, intervals } = this.#tables
    const { revision } = keyValue
    const given = reader.u53()
    if (!readIntervals(reader).every((interval) => intervals.owns(interval))) throw new Barred(STATUS.moved, 0)
    const since = given === FROM_NOW ? revision : given
    // A position above the revision comes from another cluster.
    const forgotten = since > revision ? undefined : this.#changes.forgottenAfter(since)
    const keys: MapKey[] = []
    let [bytes, through] = [0, revision]
    this.#changes.visitKept(since, STORED_MAPS, (change) => {
      if (bytes > PAGE_BYTES) {
        through = Math.min(through, change.revision - 1)
        return
      }
      const { map, key } = change
      keys.push({ map, key })
      bytes += map.length + key.length
    })
    reply.u8(STATUS.ok)
    const maps = forgotten?.filter((map) => STORED_MAPS.has(map)) ?? 'all'
    writeShardChanges(reply, { through, isComplete: through === revision, maps, keys })
  }
}

function writePage<Item>(reply: ByteWriter, items: Iterable<Item>, write: (item: Item) => void): void {
  for (const item of items) {
    write(item)
    if (reply.length > PAGE_BYTES) return
  }
}
