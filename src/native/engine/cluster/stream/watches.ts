/** The watches of a group: each streams the changes of a key range, as fast as its reader gives credit. */

import { ByteWriter, NO_BYTES } from '../../../../base/binary/bytes.ts'
import { intervalOf } from '../../../../base/key/key-interval.ts'
import { Ranges } from '../../../../base/key/range-tree.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { encodeChangeTrace, isMarked, type Selection } from '../../../format/command/change.ts'
import { GRANT_MAP } from '../../../format/command/lease.ts'
import { REPLY, type WatchEvent, type WatchRequest, writeWatchEvent } from '../../../format/wire/request.ts'
import type { TracedKey } from '../../../format/wire/trace.ts'
import type { Machine, VisitedChange } from '../../machine/machine.ts'
import { barRefusal, refusal } from './refusal.ts'
import type { Source } from './source.ts'

interface Watch extends Selection {
  readonly source: Source
  readonly id: number
  /** The revision up to which changes were sent, or do not concern this watch. */
  through: number
  /**
   * Set if the shard has given some of the watch's keys away: the revision up to which it had them all. The watch gets
   * the changes up to there, which the new owner does not know, and then ends.
   */
  readonly last: number | undefined
  creditBytes: number
  /** Whether changes after `through` may be unsent. If not, the watch is up to date. */
  isBehind: boolean
  /** The changes for the next event of the watch. */
  readonly pending: Uint8Array[]
  pendingBytes: number
  /** When the last event was sent. Each event tells the reader how far the watch has come. */
  lastEventAt: LeaderMicros
}

/** The size of the changes in one event. */
const EVENT_BYTES = 64 * 1024
const WATCHES_LIMIT = 65_536
const TOO_MANY = refusal('OVERLOADED', `a shard allows at most ${WATCHES_LIMIT} watches: close those that nobody reads`)
/**
 * How often a watch without changes gets an event that carries only its progress. After a lost connection it resumes
 * from there, and not from an older revision, which the log of changes may have dropped by then.
 */
const PROGRESS_MICROS: LeaderMicros = 10_000_000
/** The most progress events that are sent together. */
const PROGRESS_LIMIT = 256
/** Tells a reader that another shard has some of its keys. */
const MOVED = eventOf({ type: 'moved', through: 0, changes: NO_BYTES })

/**
 * Sends changes to the watches of a group. Each change goes to the watches whose range contains its key, and costs
 * other watches nothing. Only a watch that is behind reads the log of changes itself, when it gets credit.
 */
export class Watches {
  readonly #machine: Machine
  readonly #byMap = new Map<string, Ranges<Watch>>()
  /** All watches, in the order of their last events. */
  readonly #all = new Set<Watch>()
  /** The watches that have unsent changes. */
  readonly #withPending = new Set<Watch>()
  /** The traced writes whose changes were not passed to their watches yet, by revision. */
  readonly #traces = new Map<number, TracedKey>()
  /** The revision up to which changes were passed to their watches. */
  #through = 0
  /** The version of the shard's intervals for which the watches were opened. */
  #interval = 0

  constructor(machine: Machine) {
    this.#machine = machine
  }

  open(source: Source, id: number, request: WatchRequest): void {
    this.advance()
    if (this.#all.size >= WATCHES_LIMIT) {
      source.reply(id, REPLY.refused, TOO_MANY)
      return
    }
    const { intervals, migration } = this.#machine.view
    if (migration.engine !== undefined && migration.engine.state !== 'frozen') {
      source.reply(id, REPLY.refused, barRefusal(migration.engine))
      return
    }
    const selected = intervalOf(request.map, request.from, request.until)
    const resumed = request.revision === 0 ? this.#through : intervals.resumeAt(selected, request.revision)
    const isOwned = intervals.version === 0 || intervals.owns(selected)
    const last = isOwned ? undefined : (intervals.ownedUntil(selected) ?? 0)
    if (last !== undefined && (resumed ?? last) >= last) {
      source.reply(id, REPLY.watchEvent, MOVED)
      return
    }
    const through = resumed ?? request.revision
    const watch: Watch = {
      source,
      id,
      map: request.map,
      from: request.from,
      until: request.until,
      through,
      last,
      creditBytes: request.creditBytes,
      isBehind: through < this.#through,
      pending: [],
      pendingBytes: 0,
      lastEventAt: 0,
    }
    source.open(id, {
      credit: (bytes) => {
        watch.creditBytes += bytes
        // A credit of 0 asks for the watch's position: a client joins watches of adjacent keys at the same revision.
        if (bytes === 0 && !watch.isBehind) this.#send(watch, 'changes')
        else this.#catchUp(watch)
      },
      resume: () => this.#catchUp(watch),
      close: () => this.#remove(watch),
    })
    if (request.map === GRANT_MAP) this.#dismissGrantWatch(request.from)
    this.#add(watch)
    this.#send(watch, 'standing')
    if (resumed === undefined) this.#end(watch, 'compacted')
    else this.#catchUp(watch)
  }

  /** Ends the former watch of a waiter for a lock. A dead connection would keep a killed waiter in line. */
  #dismissGrantWatch(lease: string): void {
    const former: Watch[] = []
    this.#byMap.get(GRANT_MAP)?.at(lease, (watch) => former.push(watch))
    for (const watch of former.filter(({ from }) => from === lease)) {
      this.#remove(watch)
      watch.source.reply(watch.id, REPLY.ended, NO_BYTES)
    }
  }

  /** Whether a client watches this key. */
  has(map: string, key: string): boolean {
    let isFound = false
    this.#byMap.get(map)?.at(key, () => {
      isFound = true
    })
    return isFound
  }

  /** Notes the trace of a write that was just executed. Only watches that are up to date get it, with the change. */
  trace(revision: number, written: TracedKey): void {
    if (this.#all.size > 0) this.#traces.set(revision, written)
  }

  /**
   * Sends new changes, as far as each watch has credit. If the shard's intervals have changed, all watches end: clients
   * open them again at the shards that have their keys now.
   */
  advance(): void {
    this.#pass()
    if (this.#traces.size > 0) this.#traces.clear()
    const { version } = this.#machine.view.intervals
    if (version === this.#interval) return
    this.#interval = version
    this.stepDown()
  }

  #pass(): void {
    const { revision, changes } = this.#machine
    if (revision <= this.#through) return
    const before = this.#through
    this.#through = revision
    if (this.#all.size === 0) return
    if (changes.visit(before, this.#byMap, this.#deliver)) for (const watch of this.#withPending) this.#flush(watch)
    else this.#recover(before)
    this.#withPending.clear()
    this.#reportProgress()
  }

  /** Tells the readers their positions, because a replica begins with a snapshot. As leader, it could not resume earlier. */
  tellPositions(): void {
    for (const watch of Array.from(this.#all))
      if (!watch.isBehind && watch.through < this.#through) this.#send(watch, 'changes')
  }

  /** Ends all watches, because this replica no longer leads and may lag: clients open them again at the new leader. */
  stepDown(): void {
    for (const watch of Array.from(this.#all)) {
      this.#send(watch, 'moved')
      watch.source.ended(watch.id)
    }
    this.#byMap.clear()
    this.#all.clear()
    this.#through = this.#machine.revision
  }

  readonly #deliver = (change: VisitedChange): void => {
    this.#byMap.get(change.map)?.at(change.key, (watch) => this.#take(watch, change))
  }

  #take(watch: Watch, { key, revision, encoded }: VisitedChange): void {
    if (watch.isBehind || revision <= watch.through) return
    if (watch.creditBytes <= 0 || watch.source.isCongested) {
      watch.isBehind = true
      watch.through = revision - 1
      return
    }
    const traced = this.#traces.get(revision)
    if (traced?.key === key && !isMarked(encoded)) append(watch, encodeChangeTrace(traced.headers))
    append(watch, encoded)
    watch.through = revision
    if (watch.pendingBytes >= EVENT_BYTES) this.#send(watch, 'changes')
    else this.#withPending.add(watch)
  }

  /** Sends the pending changes. After that the watch is up to date, unless it ran out of credit. */
  #flush(watch: Watch): void {
    if (!watch.isBehind) watch.through = Math.max(watch.through, this.#through)
    if (watch.pending.length > 0) this.#send(watch, 'changes')
  }

  /**
   * Handles changes before `before` that the log of changes has dropped. Each watch finds out whether it has missed a
   * change.
   */
  #recover(before: number): void {
    for (const watch of Array.from(this.#all)) {
      if (!watch.isBehind) watch.through = Math.max(watch.through, before)
      watch.isBehind = true
      this.#catchUp(watch)
    }
  }

  #catchUp(watch: Watch): void {
    while (watch.isBehind && watch.creditBytes > 0 && !watch.source.isCongested) {
      const page = this.#machine.changes.after(watch.through, watch, EVENT_BYTES)
      if (page.compacted || page.through <= watch.through) {
        this.#end(watch, 'compacted')
        return
      }
      watch.through = page.through
      watch.isBehind = page.through < this.#through || watch.last !== undefined
      if (page.count > 0) {
        append(watch, page.changes)
        this.#send(watch, 'changes')
      }
      if (page.through === watch.last) {
        this.#end(watch, 'moved')
        return
      }
    }
  }

  /** Ends a watch, even if nobody reads it: one whose next changes were dropped would stay open for ever. */
  #end(watch: Watch, type: 'compacted' | 'moved'): void {
    this.#send(watch, type)
    this.#remove(watch)
  }

  #reportProgress(): void {
    const { time } = this.#machine
    let left = PROGRESS_LIMIT
    for (const watch of this.#all) {
      if (time - watch.lastEventAt < PROGRESS_MICROS || left-- === 0) return
      if (!watch.isBehind) this.#send(watch, 'changes')
      else if (this.#machine.changes.hasForgotten(watch.through, watch.map)) this.#end(watch, 'compacted')
      else this.#reported(watch)
    }
  }

  #add(watch: Watch): void {
    let ranges = this.#byMap.get(watch.map)
    if (ranges === undefined) {
      ranges = new Ranges()
      this.#byMap.set(watch.map, ranges)
    }
    ranges.add(watch)
  }

  #remove(watch: Watch): void {
    watch.source.ended(watch.id)
    this.#all.delete(watch)
    const ranges = this.#byMap.get(watch.map)
    ranges?.delete(watch)
    if (ranges?.size === 0) this.#byMap.delete(watch.map)
  }

  /** Sends an event with the pending changes. */
  #send(watch: Watch, type: WatchEvent['type']): void {
    const { source, id, pending } = watch
    if (!watch.isBehind && pending.length === 0) watch.through = Math.max(watch.through, this.#through)
    const changes = pending.length > 1 ? joined(pending) : (pending[0] ?? NO_BYTES)
    const event = eventOf({ type, through: watch.through, changes })
    watch.pending.length = 0
    watch.pendingBytes = 0
    this.#reported(watch)
    source.reply(id, REPLY.watchEvent, event)
  }

  #reported(watch: Watch): void {
    watch.lastEventAt = this.#machine.time
    this.#all.delete(watch)
    this.#all.add(watch)
  }
}

function append(watch: Watch, bytes: Uint8Array): void {
  watch.pending.push(bytes)
  watch.pendingBytes += bytes.length
  watch.creditBytes -= bytes.length
}

function eventOf(event: WatchEvent): Uint8Array {
  const writer = new ByteWriter(event.changes.length + 16)
  writeWatchEvent(writer, event)
  return writer.take(0)
}

function joined(changes: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter()
  for (const change of changes) writer.raw(change)
  return writer.take(0)
}
