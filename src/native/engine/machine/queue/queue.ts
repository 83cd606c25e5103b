import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { RETRY_HEADER } from '../../../../base/binary/headers.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import { backoffOf } from '../../../../contract/convention/attempts.ts'
import { LISTENERS, noticeQueueOf } from '../../../../contract/convention/death-notice.ts'
import { lossesOf } from '../../../../contract/convention/message.ts'
import { NO_MESSAGES } from '../../../../contract/convention/unused-queue.ts'
import type { QueueCounts } from '../../../../contract/model/measures.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { encodeChildLost } from '../../../format/command/child-loss.ts'
import { COMMAND, expectEnd, STATUS } from '../../../format/command/command.ts'
import { headerIn } from '../../../format/command/flow-parent.ts'
import { FIRST_LEVEL, type Level } from '../../../format/command/level.ts'
import { encodeArrive, QUEUE_COMMAND, QUEUE_QUERY, RESULT_MAP, resultKey } from '../../../format/command/queue.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { limitAt, SINCE } from '../former/rules.ts'
import { type Correction, dateOf } from '../table/calendar.ts'
import type { HeldMessage, LargeMessage, QueueView } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import type { Piece, PieceStore } from '../table/pieces.ts'
import {
  type Enqueued,
  type FrozenTable,
  type Renewal,
  type ShardServices,
  TABLE,
  type Table,
  type Task,
} from '../table/table.ts'
import { answerPiece, answerQuery, answerQueues, countsOf, oldestWaiting, sizesOf, totalOf } from './answer.ts'
import { type Died, noticeOf } from './death-notice.ts'
import { type CommandExecution, type Execution, executeCommand, purge, sendMessage } from './execute.ts'
import { MemoryBodies } from './messages.ts'
import { dropMessages } from './moved.ts'
import type { LeaderNotices } from './order.ts'
import type { OutgoingMessage } from './read-message.ts'
import { QueueRegistry } from './registry.ts'
import { Removals } from './removals.ts'
import { FrozenQueue, freezeRemovals, freezeUploads, frozenFacts, loadSection } from './snapshot.ts'
import { findDeduplicated, type QueueContext, type QueueFacts, QueueState } from './state.ts'
import { checkPiece, Uploads } from './uploads.ts'

/** How long the deduplication id of a schedule's message is remembered. */
const ENQUEUE_WINDOW: LeaderMicros = 3_600_000_000
/** How many messages are read to find the oldest waiting one for a report. */
const SEARCH_LIMIT = 10_000
const ALL = 2
/** About the size of a message in a snapshot, without its body. */
const SAVED_ROW_BYTES = 40
/** Commands that find nothing to do in a queue that does not exist. */
const CLEANUPS: ReadonlySet<number> = new Set([QUEUE_COMMAND.purge, QUEUE_COMMAND.purgeKey, QUEUE_COMMAND.redrive])
const SENDS: ReadonlySet<number> = new Set([
  QUEUE_COMMAND.send,
  QUEUE_COMMAND.sendAll,
  COMMAND.bundle,
  QUEUE_COMMAND.sendFlow,
  QUEUE_COMMAND.startFlow,
  QUEUE_COMMAND.sendLarge,
])

export class QueueTable implements Table, QueueView {
  readonly type: number = TABLE.queue
  readonly services: ShardServices
  /** Tells whether a migration bars a queue. Nothing in it becomes due until `resume` is called. */
  isBarred: (queue: string) => boolean = () => false
  readonly #queues: QueueRegistry
  readonly #notices: LeaderNotices = { revoked: [] }
  /** Queues that changed since the leader last asked; undefined while this replica does not lead. */
  #changed: Set<string> | undefined
  readonly #context: QueueContext
  readonly #uploads: Uploads
  readonly #bodies: MemoryBodies
  readonly #execution: CommandExecution = {
    mode: 'run',
    time: 0,
    outcome: { status: 0, revision: 0 },
    end: 0,
    source: 0,
    count: 0,
    excess: 0,
    hasRoom: true,
  }

  /** The queue of the last command. */
  #lastName = ''

  constructor(services: ShardServices, pieces: PieceStore, limits: MachineLimits = MACHINE_LIMITS, cold?: ColdStore) {
    this.services = services
    this.#bodies = new MemoryBodies(cold)
    this.#uploads = new Uploads(pieces, limits.uploads)
    this.#context = {
      nextId: (time) => services.revise(time),
      announce(queue, id, value, time) {
        const key = resultKey(queue, id)
        services.revise(time)
        services.announce({ map: RESULT_MAP, key, value })
      },
      calendar: services.calendar,
      level: FIRST_LEVEL,
      isLeader: false,
      parents: {
        arrive(parent, result) {
          const encode = (writer: ByteWriter): void => encodeArrive(writer, parent, result)
          services.emit(parent.shard, { kind: QUEUE_COMMAND.arrive, encode })
        },
        lose(parent, loss, isFatal) {
          const encode = (writer: ByteWriter): void => encodeChildLost(writer, parent, isFatal, loss)
          services.emit(parent.shard, { kind: QUEUE_COMMAND.childLost, encode })
        },
      },
      reportDeath: (queue, died) => this.#reportDeath(queue, died),
      isOrdered: (queue, schedule) => services.isOrdered(queue, schedule),
      notices: this.#notices,
      bodies: this.#bodies,
      cold,
      uploads: this.#uploads,
      removals: new Removals(),
      limits,
    }
    this.#queues = new QueueRegistry(this.#context)
  }

  /** The size of the headers and payloads of all messages. */
  get bytes(): number {
    return this.#bodies.bytes
  }

  /** About the size of the messages and results in a snapshot. */
  get savedBytes(): number {
    let bytes = this.#bodies.bytes + SAVED_ROW_BYTES * this.#bodies.count
    for (const { results } of this.#queues.allAwake) bytes += results.bytes
    return bytes
  }

  /** @param withRows whether the rows of messages leave the memory too, if their bodies are not enough */
  evict(bytes: number, withRows = false): number {
    let moved = this.#bodies.evict(bytes)
    if (!withRows) return moved
    for (const { messages } of this.#queues.allAwake) {
      if (moved >= bytes) break
      moved += messages.evict(bytes - moved)
    }
    return moved
  }

  /** Deletes everything from the cold store. The table must not be used any more. */
  discard(): void {
    this.#bodies.discard()
    for (const { messages } of this.#queues.allAwake) messages.clear()
  }

  get dueAt(): LeaderMicros {
    return Math.min(this.#queues.dueAt, this.#uploads.dueAt, this.#context.removals.dueAt)
  }

  run(task: Task): void {
    this.#execute(task, 'run')
  }

  check(task: Task): void {
    this.#execute(task, 'check')
  }

  /** Checks the message of an intent. A full queue takes as many more of these as could wait for it in an outbox. */
  checkPrepared(task: Task): void {
    this.#execute(task, 'check', this.#context.limits.pending)
  }

  apply(task: Task): void {
    this.#execute(task, 'apply')
  }

  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    if (kind < QUEUE_QUERY.stats || kind > QUEUE_QUERY.keyPeek) return false
    if (kind === QUEUE_QUERY.queues || kind === QUEUE_QUERY.overview) {
      answerQueues(kind, (after, limit) => this.#queues.page(after, limit), reader, reply)
      return true
    }
    const name = reader.text(KEY_LIMIT_BYTES)
    if (kind === QUEUE_QUERY.piece) {
      answerPiece(this.#uploads, reader, reply)
      return true
    }
    return answerQuery(kind, this.#queues.look(name), reader, reply)
  }

  /**
   * Executes the changes that are due by now. The queues have their turns in the order of their names, so that ids do
   * not depend on the history of the heap.
   */
  advance(time: LeaderMicros, level: Level): void {
    this.#context.level = level
    this.#uploads.advance(time)
    this.#context.removals.advance(time)
    for (const state of this.#queues.takeDue(time)) {
      if (this.isBarred(state.name)) continue
      state.advance(time)
      this.#settle(state, time)
    }
  }

  /** Keeps each remaining duration, and each date, when the calendar is corrected. */
  correct(correction: Correction): void {
    this.#uploads.postpone(correction.jump)
    this.#context.removals.postpone(correction.jump)
    for (const state of [...this.#queues.allAwake].filter(({ isEmpty }) => !isEmpty)) {
      state.correct(correction)
      this.#settle(state, 0)
    }
  }

  resume(name: string): void {
    const state = this.#queues.awake(name)
    if (state !== undefined) this.#settle(state, 0)
  }

  /** Returns a queue for reading only; an empty one if it does not exist. */
  look(name: string): QueueState {
    return this.#queues.look(name)
  }

  isSingle(name: string): boolean {
    return this.#queues.settingsOf(name)?.single === true
  }

  page(after: string, limit: number): readonly QueueFacts[] {
    return this.#queues.page(after, limit)
  }

  /** Lets a migration change a queue, which is created if necessary. */
  change(name: string, { time, level }: Task, change: (state: QueueState) => void): void {
    this.#context.level = level
    const known = this.#queues.get(name)
    const state = known ?? this.#add(name)
    if (known === undefined) state.hasRules = false
    change(state)
    this.#settle(state, time)
  }

  /** Deletes a queue at once, and tells no flow. */
  drop(name: string): void {
    const state = this.#queues.get(name)
    if (state === undefined) return
    dropMessages(state)
    this.#queues.delete(state)
    this.#changed?.delete(name)
  }

  enqueue(message: Enqueued, time: LeaderMicros, level: Level): number {
    this.#context.level = level
    const known = this.#queues.get(message.queue)
    const state = known ?? this.#create(message.queue)
    if (state === undefined) return 0
    // The next sender or consumer is told that the queue has no rules yet.
    if (known === undefined) state.hasRules = level < SINCE.firingWithoutRules
    const outcome = { status: 0, revision: 0 }
    const replaced = findDeduplicated(state, message.replaces)
    if (replaced !== -1) state.finish(replaced, time, 'cancelled')
    // A message that replaces another one needs no further room.
    sendMessage(state, outgoingOf(message, time), { mode: replaced === -1 ? 'run' : 'apply', time, outcome })
    this.#settle(state, time)
    return outcome.status === STATUS.ok ? outcome.revision : 0
  }

  isLive(queue: string, deduplicationId: string): boolean {
    const state = this.#queues.get(queue)
    return state !== undefined && findDeduplicated(state, deduplicationId) !== -1
  }

  isReady(queue: string, now: LeaderMicros): boolean {
    const state = this.#queues.awake(queue)
    return state !== undefined && !state.isPaused && state.order.isReady(now)
  }

  topPriority(queue: string): number {
    return this.#queues.awake(queue)?.order.topPriority ?? 0
  }

  backoffOf(queue: string, id: number): number {
    const state = this.#queues.awake(queue)
    const slot = state?.findHeld(id) ?? -1
    if (state === undefined || slot === -1) return 0
    const { messages } = state
    return backoffOf(headerIn(messages.body(slot), RETRY_HEADER), messages.attempts.get(slot) + 1) ?? 0
  }

  hold(queue: string, now: LeaderMicros, countsLater = false): HeldMessage | undefined {
    const state = this.#queues.awake(queue)
    if (state === undefined || state.isPaused) return undefined
    const slot = state.order.hold(now)
    const held = slot === -1 ? undefined : heldOf(state, slot)
    if (!countsLater) held?.count?.(now)
    return held
  }

  claim(queue: string, id: number, attempts: number): HeldMessage | undefined {
    const state = this.#queues.awake(queue)
    const slot = state?.findHeld(id) ?? -1
    if (state === undefined || slot === -1 || state.messages.attempts.get(slot) !== attempts) return undefined
    return state.order.claim(slot) ? heldOf(state, slot) : undefined
  }

  isAt(queue: string, id: number, attempts: number): boolean {
    const state = this.#queues.awake(queue)
    const slot = state?.findHeld(id) ?? -1
    return slot !== -1 && state?.messages.attempts.get(slot) === attempts
  }

  lossesOf(queue: string, id: number): number {
    const state = this.#queues.awake(queue)
    const slot = state?.findHeld(id) ?? -1
    return slot === -1 ? 0 : lossesOf(state?.messages.details.get(slot)?.lastError)
  }

  oldestAt(queue: string): LeaderMicros {
    const state = this.#queues.awake(queue)
    const slot = state?.live.first() ?? -1
    return state === undefined || slot === -1 ? Number.POSITIVE_INFINITY : state.messages.timeOf(slot)
  }

  unhold(queue: string, id: number): void {
    const state = this.#queues.awake(queue)
    const slot = state?.findHeld(id) ?? -1
    if (slot !== -1) state?.order.unhold(slot)
  }

  lead(since: LeaderMicros): void {
    this.#context.isLeader = true
    this.#changed = new Set(this.#queues.names)
    this.#queues.lead(since)
  }

  takeChanged(): readonly string[] {
    const changed = [...(this.#changed ?? [])]
    this.#changed?.clear()
    return changed
  }

  takeRevoked(): readonly number[] {
    const { revoked } = this.#notices
    if (revoked.length > 0) this.#notices.revoked = []
    return revoked
  }

  unholdAll(): void {
    this.#context.isLeader = false
    this.#changed = undefined
    this.#notices.revoked = []
    this.#queues.unholdAll()
  }

  nextAt(queue: string, now: LeaderMicros): LeaderMicros {
    const state = this.#queues.awake(queue)
    return state === undefined || state.isPaused ? Number.POSITIVE_INFINITY : state.order.nextAt(now)
  }

  total(): QueueCounts {
    return totalOf(this.#queues.allAwake)
  }

  get names(): Iterable<string> {
    return this.#queues.names
  }

  fullest(limit: number): ReadonlyMap<string, number> {
    const sizes = sizesOf(this.#queues.allAwake, limit)
    // Report empty queues too, as long as there are few: the metrics of a queue must not end when it is empty.
    if (this.#queues.size <= limit) for (const name of this.#queues.names) if (!sizes.has(name)) sizes.set(name, 0)
    return sizes
  }

  count(queue: string): ReturnType<QueueView['count']> {
    const state = this.#queues.awake(queue)
    const traffic = this.#queues.trafficOf(queue)
    if (traffic === undefined) return undefined
    const { waiting, delayed, leased, dead } = state === undefined ? NO_MESSAGES : countsOf(state)
    const { sent, acknowledged, failed } = traffic
    // Copy each field, because spreading both objects would take several times as long.
    return { waiting, delayed, leased, dead, sent, acknowledged, failed }
  }

  oldestWaiting(queue: string): LeaderMicros | undefined {
    const state = this.#queues.awake(queue)
    return state === undefined ? 0 : oldestWaiting(state, SEARCH_LIMIT)
  }

  freeze(): FrozenTable {
    const shared = [...freezeUploads(this.#uploads), ...freezeRemovals(this.#context.removals)]
    const frozen = Array.from(this.#queues.all, (queue) =>
      queue instanceof QueueState ? new FrozenQueue(queue) : frozenFacts(queue),
    )
    return {
      *sections(): Generator<Uint8Array> {
        yield* shared
        for (const queue of frozen) yield* queue.sections()
      },
      release(): void {
        for (const queue of frozen) queue.release()
      },
    }
  }

  load(section: ByteReader, renewal?: Renewal): void {
    let loaded: QueueState | undefined
    const queueOf = (name: string): QueueState => {
      loaded = this.#queues.get(name) ?? this.#add(name)
      return loaded
    }
    loadSection(section, this.#context, queueOf, renewal)
    if (loaded !== undefined) this.#settle(loaded, 0)
  }

  pieces(): Iterable<Piece> {
    return this.#uploads.pieces()
  }

  messagesOf(uploads: ReadonlySet<number>): readonly LargeMessage[] {
    if (uploads.size === 0) return []
    const awake = [...this.#queues.all].filter((queue) => queue instanceof QueueState)
    return awake.flatMap(({ name, messages }) =>
      [...messages.uploadOf]
        .filter(([, upload]) => uploads.has(upload))
        .map(([slot, upload]) => ({ queue: name, id: messages.idOf(slot), upload })),
    )
  }

  findPiece(upload: number, offset: number): Piece | undefined {
    return this.#uploads.find(upload, offset)
  }

  /** Returns the piece that the body of a `piece` query names. */
  namedPiece(reader: ByteReader): Piece | undefined {
    reader.text(KEY_LIMIT_BYTES)
    return this.#uploads.find(reader.u53(), reader.u53())
  }

  /** The uploads whose pieces this shard has, or will get. */
  get uploads(): ReadonlySet<number> {
    return this.#uploads.ids
  }

  #execute(task: Task, mode: Execution['mode'], excess = 0): void {
    const { kind, reader, end, time, outcome, level, source = 0, count = 0 } = task
    this.#context.level = level
    const name = reader.likelyText(this.#lastName, KEY_LIMIT_BYTES)
    this.#lastName = name
    if (name === '') throw malformed('a queue must have a name')
    outcome.revision = 0
    if (kind === QUEUE_COMMAND.upload) {
      const upload = reader.u53()
      const offset = reader.u53()
      const bytes = reader.blob(VALUE_LIMIT_BYTES)
      if (reader.at !== end) throw malformed('an upload has bytes after its piece')
      checkPiece(offset, bytes.length)
      outcome.status = mode !== 'run' ? STATUS.unsupported : STATUS.ok
      if (mode === 'run' && level >= SINCE.softLimits) this.#uploads.makeRoomFor(upload, time)
      if (mode === 'run' && !this.#uploads.add(upload, offset, bytes, time)) outcome.status = STATUS.full
      return
    }
    if (kind === QUEUE_COMMAND.discard) {
      const upload = reader.u53()
      expectEnd(reader, end)
      outcome.status = mode === 'run' ? STATUS.ok : STATUS.unsupported
      if (mode === 'run') this.#uploads.discard(upload)
      return
    }
    const known = this.#queues.get(name)
    if (kind === QUEUE_COMMAND.queueDelete) {
      const limit = reader.u32()
      expectEnd(reader, end)
      outcome.status = mode !== 'run' ? STATUS.unsupported : known === undefined ? STATUS.absent : STATUS.ok
      if (mode === 'run' && known !== undefined) outcome.revision = this.#delete(known, limit, time)
      return
    }
    const state = known ?? new QueueState(name, this.#context)
    if (known === undefined) state.hasRules = level < SINCE.noticeOfRules
    const execution = this.#execution
    execution.mode = mode
    execution.time = time
    execution.outcome = outcome
    execution.end = end
    execution.source = source
    execution.count = count
    execution.excess = excess
    const isPromised = mode === 'apply' && level >= SINCE.softLimits
    const isCleanup = known === undefined && level >= SINCE.softLimits && CLEANUPS.has(kind)
    execution.hasRoom = known !== undefined || isPromised || isCleanup || this.#hasRoom
    if (!executeCommand(kind, state, reader, execution) || isCleanup) return
    if (kind === QUEUE_COMMAND.configure && level < SINCE.noticeOfRules) outcome.revision = 0
    if (known === undefined) this.#queues.add(state)
    this.#settle(state, time)
    if (outcome.status === STATUS.ok && !state.hasRules && SENDS.has(kind)) outcome.status = STATUS.unruled
  }

  #reportDeath(queue: string, died: Died): void {
    for (const listener of LISTENERS) {
      const notices = this.#queues.get(noticeQueueOf(queue, listener))
      if (notices === undefined) continue
      notices.makeRoom(died.messages.keyOf(died.slot), died.time)
      notices.send(noticeOf(died, listener, this.#context.calendar), died.time)
      this.#settle(notices, died.time)
    }
  }

  /** Deletes messages up to a limit, and the queue together with its last message. */
  #delete(state: QueueState, limit: number, time: LeaderMicros): number {
    const count = purge(state, { what: ALL, limit }, time)
    if (state.live.size + state.dead.size > 0) this.#settle(state, time)
    else {
      this.#queues.delete(state)
      this.#changed?.delete(state.name)
    }
    return count
  }

  get #hasRoom(): boolean {
    return this.#queues.size < limitAt(this.#context.level, this.#context.limits.queues)
  }

  #create(name: string): QueueState | undefined {
    return this.#hasRoom ? this.#add(name) : undefined
  }

  #add(name: string): QueueState {
    const state = new QueueState(name, this.#context)
    this.#queues.add(state)
    return state
  }

  /** Updates the place of a queue in the indexes. Call this after each change of the queue. */
  #settle(state: QueueState, time: LeaderMicros): void {
    this.#changed?.add(state.name)
    this.#queues.settle(state, time)
  }
}

function heldOf({ messages, settings, order, calendar }: QueueState, slot: number): HeldMessage {
  const key = messages.keyOf(slot)
  return {
    id: messages.editionOf(slot),
    sentId: messages.idOf(slot),
    key,
    attempts: messages.attempts.get(slot),
    losses: lossesOf(messages.details.get(slot)?.lastError),
    time: dateOf(messages.timeOf(slot), calendar),
    body: messages.body(slot),
    leaseMs: settings.leaseMs,
    attemptMs: settings.attemptMs,
    count: order.rates.admit(key),
  }
}

function outgoingOf({ key, headers, payload, deduplicationId }: Enqueued, due: LeaderMicros): OutgoingMessage {
  const body = new ByteWriter(headers.length + payload.length + 8)
  body.blob(headers)
  body.blob(payload)
  return {
    key,
    priority: 0,
    due,
    expires: Number.POSITIVE_INFINITY,
    deduplication: deduplicationId,
    mode: 'drop',
    window: ENQUEUE_WINDOW,
    maxDelay: Number.POSITIVE_INFINITY,
    body: body.take(),
  }
}
