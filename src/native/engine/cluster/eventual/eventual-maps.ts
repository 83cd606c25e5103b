/**
 * The eventually consistent maps of a node. The node answers reads and writes itself, and exchanges changes with all
 * members that it can reach.
 */

import { BufferView, ByteWriter } from '../../../../base/binary/bytes.ts'
import { writeDots } from '../../../../base/causality/dot.ts'
import { type Stamp, stampAt } from '../../../../base/causality/hybrid-clock.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { withTtl } from '../../../../contract/model/eventual/page.ts'
import { isAddition } from '../../../../contract/model/eventual/step.ts'
import {
  type EventualRequest,
  readEventualRequest,
  type WrittenAnswer,
  writeItems,
  writeMapSizes,
  writePage,
  writeWritten,
} from '../../../format/wire/eventual.ts'
import { FENCING_TOKENS } from '../../../format/wire/fencing-token.ts'
import { FRAME, REPLY, type Request } from '../../../format/wire/request.ts'
import { Exchange, type ExchangePorts } from '../../protocol/eventual/exchange.ts'
import { ExpiryTimer } from '../../protocol/eventual/expiry-timer.ts'
import { isNews } from '../../protocol/eventual/message.ts'
import { PlainWrite, readPlainWrite } from '../../protocol/eventual/plain-write.ts'
import { hasSeen, mapSizes, readItems, readPage } from '../../protocol/eventual/reading.ts'
import { EventualReplica, type Time } from '../../protocol/eventual/replica.ts'
import type { HashSecret } from '../../records/key-hash.ts'
import { MOST_PREFETCHED } from '../../records/prefetch.ts'
import type { NodeMeters } from '../group/execution.ts'
import { refusal, refusalOf, STALE_TOKEN } from '../stream/refusal.ts'
import type { ReplyTarget } from '../stream/source.ts'
import { type JournalLog, LogJournal } from './log-journal.ts'
import { WatchStreams } from './watch-streams.ts'

/** The pause between two reviews of comparisons, and of what can be forgotten. */
const REVIEW_MS: Millis = 500
/** How long changes of other nodes wait until they are written to the disk. */
const STORE_MS: Millis = 20
/** The most requests that wait for changes of other nodes. */
const WAITING_LIMIT = 10_000
/** About how many bytes a page of a scan has. */
const PAGE_BYTES = 256 * 1024
/**
 * How long after a start a write of a counter waits until this node can continue its earlier life. Writes after that
 * time give the counter a further part, because a counter has one part for each life that has changed it.
 */
const SETTLE_MS: Millis = 2000

const BEHIND = 'this node has not received the changes that `after` names'
const NOT_COMPARED =
  'all members must answer before eventually consistent maps are restored: start the missing ones, and restore again'
const BLOCKED = refusal(
  'TIMEOUT',
  'an earlier write to the same key still waits for changes of other nodes: try again, or allow more time',
)
const LOST = refusal(
  'CONFLICT',
  'no member of the cluster has the changes that `after` names, so they are lost: read without `after`, and go on with the new token',
)

export interface EventualPorts extends TimePorts, Pick<ExchangePorts, 'roomFor' | 'declined'> {
  readonly self: NodeId
  /** A random number that identifies this start of the node. */
  readonly life: number
  readonly log: JournalLog
  readonly hashSecret: HashSecret
  /** Sends a frame to another node. False if there is no room for it. */
  send(to: NodeId, frame: Uint8Array): boolean
  members(): readonly NodeId[]
  /** The members whose majority stands for the cluster. Default: all. */
  electorate?(): readonly NodeId[]
  /** Whether this node has founded the cluster, and so has never lacked the data of the others. */
  isFounder(): boolean
  /** Whether the log was damaged, and has begun empty. */
  readonly hasLost: boolean
  isAlive(node: NodeId): boolean
  /** See `Readiness.standsAside`. Default: no node does. */
  standsAside?(peer?: NodeId): boolean
  /** Returns the refusal of a write that adds data, if this node is near its memory limit. */
  memoryRefusal(): Uint8Array | undefined
  /** Returns the refusal of a write that adds so many bytes, if this node or a majority has no room for them. */
  readonly diskRefusal?: (bytes: number) => Uint8Array | undefined
  readonly meters?: Pick<NodeMeters, 'conflicted' | 'repaired' | 'hinted'> | undefined
  /** Asks for a call of `flush` at the end of this turn of the event loop. */
  schedule(): void
  /** Runs a task, and stops the node if the task throws. */
  guard(task: () => void): void
}

interface Pending {
  readonly source: ReplyTarget
  readonly id: number
  /** Tells whether the fencing token of a tool's write has ended. */
  readonly isFenced?: (() => boolean) | undefined
}

interface Asked extends Pending {
  readonly request: EventualRequest
  readonly bytes: Uint8Array
}

interface Waiting extends Pending {
  /** For a write, the name of its key. */
  readonly written: string | undefined
  readonly request: EventualRequest
  readonly since: Millis
  readonly deadline: Millis
}

export class EventualMaps {
  readonly watches: WatchStreams
  readonly #ports: EventualPorts
  readonly #journal: LogJournal
  readonly #replica: EventualReplica
  readonly #exchange: Exchange
  readonly #expiry: ExpiryTimer
  /** Plain writes of this turn of the event loop. Executing several together saves time. */
  #gathered: Asked[] = []
  /** Writes whose answers wait for the disk. */
  #unsynced: (Pending & { readonly written: WrittenAnswer })[] = []
  readonly #answered = new ByteWriter()
  #waiting: Waiting[] = []
  /** The keys of the waiting writes of each client. Its later writes to these keys wait behind them. */
  readonly #blocked = new Map<ReplyTarget, Set<string>>()
  #timer: Timer | undefined
  #storing: Timer | undefined
  readonly #frame = new BufferView()
  /** The time up to which this node has everything that the other members had; checked at each review. */
  #currentAt: Millis = Number.NEGATIVE_INFINITY
  /**
   * The earlier life (run) of this node that it continues, once it has received all changes of that life. Undefined
   * before the node's first write, or until a node that has joined later has got the data of the others.
   */
  #home: number | undefined
  readonly #startedAt: Millis
  /** When this node last began comparisons for a backup. */
  #hurriedAt: Millis = Number.NEGATIVE_INFINITY
  /** The time of the wall clock minus that of the monotonic clock. */
  #wallOffset = 0

  constructor(ports: EventualPorts) {
    this.#ports = ports
    this.#journal = new LogJournal(ports.log)
    this.#replica = new EventualReplica(ports.life, this.#journal, ports.hashSecret, ports.clock)
    this.watches = new WatchStreams(this.#replica.watchers, () => ports.schedule())
    this.#startedAt = ports.clock.now()
    this.#journal.load(this.#replica, this.#startedAt)
    this.#home = this.#journal.home
    this.#exchange = new Exchange(this.#replica, {
      self: ports.self,
      type: FRAME.eventual,
      send: (to, frame) => ports.send(to as NodeId, frame),
      roomFor: ports.roomFor,
      declined: ports.declined,
      repaired: (keys) => ports.meters?.repaired(keys),
      hinted: (event, hints) => ports.meters?.hinted(event, hints),
    })
    this.#expiry = new ExpiryTimer(this.#replica, {
      clock: ports.clock,
      scheduler: ports.scheduler,
      passedOnOthers: () => {
        const others = this.#others
        return others === undefined ? 0 : this.#exchange.passedOnAll(others)
      },
      run: (step) =>
        ports.guard(() => {
          step()
          this.#storeSoon()
        }),
    })
    if (this.#replica.seen.size > 0) this.#arm()
  }

  /** A text that is equal on nodes with equal data. */
  get digest(): string {
    return this.#replica.entries.digests.ofParts().join()
  }

  /** Whether this node has never had a change. */
  get isEmpty(): boolean {
    return this.#replica.seen.size === 0
  }

  hasFencingToken(token: string): boolean {
    return readItems(this.#replica, FENCING_TOKENS, token, false).length > 0
  }

  /** Whether this node has joined later or lost its log, and has not got the data of the other members yet. */
  get isLacking(): boolean {
    if (this.#home !== undefined || (this.#ports.isFounder() && !this.#ports.hasLost)) return false
    const { self } = this.#ports
    const members = this.#ports.members()
    const isCompared = (node: NodeId): boolean => node === self || this.isConfirmedBy([node], this.#startedAt)
    // One comparison does not suffice, because the other node may be new too.
    const voters = this.#ports.electorate?.() ?? members
    const hasMajority = members.includes(self) && voters.filter(isCompared).length * 2 > voters.length
    const isAwaited = (node: NodeId): boolean => this.#ports.isAlive(node) && this.#ports.standsAside?.(node) !== true
    if (!hasMajority || members.some((node) => isAwaited(node) && !isCompared(node))) return true
    this.#makeHome()
    return false
  }

  #makeHome(): void {
    this.#home = this.#replica.life
    this.#journal.home = this.#home
  }

  /** Whether these nodes have every change that this one had at a time. */
  isConfirmedBy(nodes: readonly NodeId[], at: Millis): boolean {
    return this.#exchange.confirmedAt(nodes) >= at
  }

  /** Like `isConfirmedBy`, but this node need not have their changes if it stands aside. */
  isKeptBy(successors: readonly NodeId[], since: Millis): boolean {
    const hasAll = (node: NodeId): boolean => this.#exchange.seenBy(node, since)?.includes(this.#replica.seen) === true
    return this.isConfirmedBy(successors, since) || (this.#ports.standsAside?.() === true && successors.every(hasAll))
  }

  /** Whether this node has every change that another one had at a time. */
  #hasAllOf(node: NodeId, since: Millis): boolean {
    const seen = this.#ports.standsAside?.(node) === true ? this.#exchange.seenBy(node, since) : undefined
    return this.isConfirmedBy([node], since) || (seen !== undefined && this.#replica.seen.includes(seen))
  }

  /** Sends these nodes every change that this one had at a time. Returns whether they have them. */
  handOver(successors: readonly NodeId[], since: Millis): boolean {
    if (this.isEmpty || this.isKeptBy(successors, since)) return true
    this.#compareSince(since, this.#ports.clock.now())
    return false
  }

  #compareSince(since: Millis, now: Millis): void {
    if (now < this.#hurriedAt + REVIEW_MS && since <= this.#hurriedAt) return
    this.#hurriedAt = now
    this.#exchange.compareSince(since, now)
    this.#ports.schedule()
  }

  connected(node: NodeId): void {
    this.#exchange.connected(node, this.#ports.clock.now())
    const { isLacking } = this
    this.#exchange.review(this.#ports.clock.now(), isLacking)
    if (isLacking) this.#arm()
  }

  disconnected(node: NodeId): void {
    this.#exchange.disconnected(node, this.#ports.clock.now())
  }

  received(from: NodeId, frame: Uint8Array): void {
    this.#exchange.received(from, frame, this.#ports.clock.now())
    this.#settle()
    this.#arm()
    this.#expiry.review()
    if (isNews(frame)) this.#storeSoon()
    else this.#store()
    if (this.#waiting.length > 0) this.#ports.schedule()
  }

  /** Writes the changes of other nodes to the disk in batches, because nobody waits for that: each node syncs its own. */
  #storeSoon(): void {
    const { clock, scheduler } = this.#ports
    this.#storing ??= scheduler.at(clock.now() + STORE_MS, () =>
      this.#ports.guard(() => {
        this.#storing = undefined
        this.#store()
      }),
    )
  }

  #store(): void {
    this.#ports.log.flush()
    this.#ports.schedule()
  }

  request(source: ReplyTarget, { id, bytes }: Request, isFenced?: () => boolean): void {
    const request = readEventualRequest(bytes, this.#frame, readPlainWrite)
    const asked = { source, id, request, bytes, isFenced }
    const refused = request.type === 'write' ? this.#ports.diskRefusal?.(bytes.length) : undefined
    if (refused !== undefined && needsRoom(request)) source.reply(id, REPLY.refused, refused)
    else if (request.type === 'write' && request.write instanceof PlainWrite) {
      this.#replica.entries.expect(request.write.name)
      if (this.#gathered.push(asked) === MOST_PREFETCHED) this.#beginGathered()
      this.#ports.schedule()
    } else {
      this.#beginGathered()
      this.#begin(asked, this.#time())
    }
  }

  #beginGathered(): void {
    const gathered = this.#gathered
    if (gathered.length === 0) return
    this.#gathered = []
    const time = this.#time()
    for (const asked of gathered) this.#begin(asked, time)
  }

  /** Answers a request, or lets it wait for changes of other nodes. */
  #begin(asked: Asked, time: Time): void {
    const { source, id, request, isFenced } = asked
    const { now } = time
    if (request.type === 'write' && isLate(request.until, time)) this.#acknowledge(asked, lateAnswer(time))
    else if (this.#hasAllFor(request) && !this.#mustSettle(request, now) && !this.#isBlocked(asked))
      this.#answer(asked, request, time)
    else if (this.#waiting.length >= WAITING_LIMIT) {
      const message = `${WAITING_LIMIT} calls wait for changes of other nodes already: wait until some have finished`
      source.reply(id, REPLY.refused, refusal('OVERLOADED', message))
    } else {
      // Copy the request, because it would keep its whole frame in memory.
      const kept = readEventualRequest(asked.bytes.slice(), new BufferView(), readPlainWrite)
      const deadline = now + request.waitMs
      this.#wait({ source, id, isFenced, request: kept, written: keyOf(kept), since: now, deadline })
      this.#arm()
      const ports = this.#ports
      ports.scheduler.at(now + request.waitMs, () => ports.guard(() => ports.schedule()))
      // Look at the waiting requests now: in a cluster of one node, no other node will send the changes and so cause
      // that.
      ports.schedule()
    }
  }

  /**
   * Sends the new changes to the other nodes, and then answers their writes once they are on disk. The other nodes
   * apply the changes while this one waits for its disk.
   */
  flush(): void {
    this.#beginGathered()
    if (this.#waiting.length > 0) this.#answerWaiting()
    if (this.#exchange.hasNews) this.#exchange.flush(this.#ports.clock.now())
    const unsynced = this.#unsynced
    if (unsynced.length === 0) return
    this.#unsynced = []
    this.#expiry.review()
    this.#ports.log.sync(() => {
      for (const pending of unsynced) this.#acknowledge(pending, pending.written)
      this.#ports.schedule()
    })
  }

  stop(): void {
    this.#timer?.cancel()
    this.#storing?.cancel()
    this.#expiry.stop()
  }

  #acknowledge({ source, id }: Pending, written: WrittenAnswer): void {
    const writer = this.#answered
    writeWritten(writer, written)
    source.reply(id, REPLY.answered, writer.lend())
  }

  #answer({ source, id, isFenced }: Pending, request: EventualRequest, time: Time): void {
    if (isFenced?.() === true) {
      source.reply(id, REPLY.refused, STALE_TOKEN)
      return
    }
    try {
      const refused = this.#ports.memoryRefusal()
      if (refused !== undefined && needsRoom(request)) {
        source.reply(id, REPLY.refused, refused)
        return
      }
      if (request.type === 'write' || request.type === 'load') {
        this.#unsynced.push({ source, id, written: this.#write(request, time) })
        return
      }
      const answer = new ByteWriter()
      if (request.type === 'read') {
        if (request.isDated === true) answer.f64(this.#ports.clock.wallTime())
        answer.f64(Math.max(0, time.now - this.#currentAt))
        writeDots(answer, this.#replica.seen.covered)
        const { items, ttl } = withTtl(readItems(this.#replica, request.map, request.key, request.isNewest))
        writeItems(answer, items)
        if (ttl !== undefined) answer.f64(ttl)
      } else if (request.type === 'list') writeMapSizes(answer, mapSizes(this.#replica).filter(isListed))
      else {
        const room = { entries: request.limit, bytes: PAGE_BYTES }
        const page = readPage(this.#replica, request.selection, room)
        writePage(answer, page)
      }
      source.reply(id, REPLY.answered, answer.take())
    } catch (error) {
      if (!isTroupeError(error) || error.code === 'DATA_DAMAGED') throw error
      source.reply(id, REPLY.refused, refusalOf(error))
    }
  }

  #write(request: Extract<EventualRequest, { type: 'write' | 'load' }>, time: Time): WrittenAnswer {
    const { now } = time
    if (this.#home === undefined) this.#makeHome()
    const { dot, stamp, hasFound, change } =
      request.type === 'write'
        ? this.#replica.write(request.write, time)
        : this.#replica.load(request.map, request.entry.key, request.entry.items, now)
    this.#exchange.tell(change, now)
    this.#arm()
    return { change: dot, stamp, time: stampAt(time.wallTime), hasFound }
  }

  /**
   * Gives the wall clock's time fractions of a millisecond, which the system's wall clock lacks. So writes through
   * different nodes are in order, also within a millisecond.
   */
  #time(): Time {
    const now = this.#ports.clock.now()
    const offset = this.#ports.clock.wallTime() - now
    const hasMoved = Math.abs(offset - this.#wallOffset) >= 1
    this.#wallOffset = hasMoved ? offset : Math.max(this.#wallOffset, offset)
    return { now, wallTime: now + this.#wallOffset }
  }

  #answerWaiting(): void {
    const time = this.#time()
    const { now } = time
    const waiting = this.#waiting
    this.#waiting = []
    this.#blocked.clear()
    const completeAt = this.#confirmedAt
    for (const one of waiting) {
      const { request, source, id, since, deadline } = one
      // Changes that are still missing after a comparison with all members are lost.
      const isComplete = since < completeAt
      const { seen } = this.#replica
      const isBlocked = this.#isBlocked(one)
      if (request.type === 'read' && request.without !== undefined) this.#answerCompared(one, request.without, time)
      else if (isBlocked && now >= deadline) source.reply(id, REPLY.refused, BLOCKED)
      else if (isBlocked || this.#mustSettle(request, now)) this.#wait(one)
      else if (this.#hasAllFor(request)) this.#answer(one, request, time)
      else if (isComplete && request.after.every((dot) => seen.has(dot))) this.#answer(one, request, time)
      else if (isComplete) source.reply(id, REPLY.refused, LOST)
      else if (now >= deadline) source.reply(id, REPLY.refused, this.#behind(request))
      else this.#wait(one)
    }
  }

  /** Answers the read of a backup once this node has all changes that the other members had when the read arrived. */
  #answerCompared(one: Waiting, without: readonly string[], time: Time): void {
    const { self } = this.#ports
    const members = this.#ports.members()
    const missing = members.filter(
      (node) => node !== self && !without.includes(node) && !this.#hasAllOf(node, one.since),
    )
    if (missing.length === 0 && members.includes(self)) this.#answer(one, one.request, time)
    else if (time.now >= one.deadline) one.source.reply(one.id, REPLY.refused, neededForBackup(missing, without))
    else {
      this.#waiting.push(one)
      this.#compareSince(one.since, time.now)
    }
  }

  #wait(one: Waiting): void {
    const { source, written } = one
    this.#waiting.push(one)
    if (written !== undefined) this.#blocked.set(source, (this.#blocked.get(source) ?? new Set<string>()).add(written))
  }

  #isBlocked({ source, request }: Pick<Asked, 'source' | 'request'>): boolean {
    return this.#blocked.size > 0 && this.#blocked.get(source)?.has(keyOf(request) ?? '') === true
  }

  /** Whether this node can answer without further changes of other nodes. */
  #hasAllFor(request: EventualRequest): boolean {
    if (request.type !== 'load' || !request.mayExist) return hasSeen(this.#replica, request.after)
    return this.#replica.entries.get(request.map, request.entry.key) !== undefined
  }

  #behind({ type }: EventualRequest): Uint8Array {
    const ports = this.#ports
    const away = ports.members().filter((node) => node !== ports.self && !ports.isAlive(node))
    if (type === 'load') return refusal('TIMEOUT', NOT_COMPARED)
    const remedy =
      away.length === 0
        ? 'try again, or connect to the node that made them'
        : `${away.join(' and ')} may have them, and cannot be reached: start or remove these nodes, or read without \`after\``
    return refusal('TIMEOUT', `${BEHIND}: ${remedy}`)
  }

  /** The time up to which this node and all members have the same changes; -Infinity while one cannot be reached. */
  get #confirmedAt(): Millis {
    const others = this.#others
    return others === undefined ? Number.NEGATIVE_INFINITY : this.#exchange.confirmedAt(others)
  }

  /** The other members; undefined while this node does not know them, and so cannot know what all of them have. */
  get #others(): readonly NodeId[] | undefined {
    const { self } = this.#ports
    const members = this.#ports.members()
    return members.includes(self) ? members.filter((node) => node !== self) : undefined
  }

  /**
   * Whether a write should wait until this node continues its earlier life: a counter gets a further part for each life
   * that changes it.
   */
  #mustSettle(request: EventualRequest, now: Millis): boolean {
    if (this.#home === undefined || this.#home === this.#replica.life || now >= this.#startedAt + SETTLE_MS)
      return false
    return request.type === 'write' && request.write.steps.some(({ type }) => type === 'count')
  }

  /** Continues the earlier life of this node, once the node has all changes that any member has. */
  #settle(): void {
    if (this.#home === undefined || this.#home === this.#replica.life) return
    if (this.#confirmedAt > Number.NEGATIVE_INFINITY) this.#exchange.resume(this.#home, this.#ports.clock.now())
  }

  /** Sets the timer of the next review, once there is any data. */
  #arm(): void {
    const { clock, scheduler } = this.#ports
    this.#timer ??= scheduler.at(clock.now() + REVIEW_MS, () =>
      this.#ports.guard(() => {
        this.#timer = undefined
        this.#review(clock.now())
        this.#arm()
      }),
    )
  }

  #review(now: Millis): void {
    this.#exchange.review(now, this.isLacking || this.#waiting.length > 0)
    this.#settle()
    this.#currentAt = Math.max(this.#currentAt, Math.min(now, this.#confirmedAt))
    this.#replica.review(now, Math.min(now, this.#confirmedAt))
    this.#expiry.review()
    this.#ports.meters?.conflicted(this.#replica.aging.conflicts.size)
    this.#store()
  }
}

/** A fencing token is no data. A cancellation needs one, and must work in a full cluster. */
function needsRoom(request: EventualRequest): boolean {
  return request.type === 'write' && request.write.steps.some(isAddition) && request.write.map !== FENCING_TOKENS
}

function isListed({ name }: { readonly name: string }): boolean {
  return name !== FENCING_TOKENS
}

function neededForBackup(missing: readonly string[], without: readonly string[]): Uint8Array {
  if (missing.length === 0) return refusal('TIMEOUT', 'this node does not know the members yet: try again')
  return refusal(
    'TIMEOUT',
    `the backup needs ${missing.join(' and ')}, because any member can have the only copy of writes to eventually ` +
      'consistent maps. Start the missing nodes, allow more time, or leave such writes out with ' +
      `--without ${[...without, ...missing].join(',')}`,
  )
}

/** Names the key of a write; undefined for other requests. */
export function keyOf(request: EventualRequest): string | undefined {
  return request.type === 'write' ? `${request.write.map}\0${request.write.key}` : undefined
}

/**
 * Whether a write was under way for too long, for example because this node was suspended. Its caller may have written
 * something newer through another node since.
 */
function isLate(until: Stamp, { wallTime }: Time): boolean {
  return until > 0 && stampAt(wallTime) > until
}

/** The answer to a late write. It has the present time of this node, so that the caller can send the write again. */
function lateAnswer({ wallTime }: Time): WrittenAnswer {
  return { change: { life: 0, number: 0 }, stamp: 0, time: stampAt(wallTime), hasFound: false }
}
