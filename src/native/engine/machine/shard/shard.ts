/** The state machine of a shard: executes each command of its log once, on the table that the command is for. */

import { ByteReader, ByteWriter, NO_BYTES, writerFor } from '../../../../base/binary/bytes.ts'
import { crc32 } from '../../../../base/binary/crc.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { BatchReader, type LeaderMicros } from '../../../format/command/batch.ts'
import { readBundle } from '../../../format/command/bundle.ts'
import {
  ANSWER_HEAD_BYTES,
  COMMAND,
  type CommandHead,
  isSettled,
  type Outcome,
  QUERY,
  readHead,
  STATUS,
} from '../../../format/command/command.ts'
import { FEEDS_QUERY } from '../../../format/command/feed.ts'
import { expectLevel, FIRST_LEVEL, LEVEL, type Level } from '../../../format/command/level.ts'
import { type Predecessor, takePredecessor, type WillTake } from '../../../format/command/predecessor.ts'
import { QUEUE_QUERY } from '../../../format/command/queue.ts'
import { type AdoptBlock, type ColdStore, isDamagedBlock } from '../../records/cold-store.ts'
import { KeyHash } from '../../records/key-hash.ts'
import { SINCE } from '../former/rules.ts'
import type { Claim } from '../intent/claims.ts'
import { endsAttempt } from '../intent/intent.ts'
import { Barred } from '../key-value/barred.ts'
import { ChangeLog } from '../key-value/changes.ts'
import { KeyValue } from '../key-value/key-value.ts'
import type { DamagePolicy } from '../key-value/salvage.ts'
import type { FrozenState, Machine, ReplySink, Restoration } from '../machine.ts'
import { isAboutShard, isMigrationQuery, MigrationAnswers } from '../migration/answers.ts'
import { barsCommand, barsQuery, isAwaited } from '../migration/gate.ts'
import type { CalendarState } from '../table/calendar.ts'
import type { LeaderView } from '../table/leader-view.ts'
import { MACHINE_LIMITS, type MachineLimits } from '../table/limits.ts'
import type { Executor } from '../table/on-calendar.ts'
import { MemoryPieces, type Piece, type PieceStore, PinnedPieces } from '../table/pieces.ts'
import { setOutcome } from '../table/reply.ts'
import type { ShardSession } from '../table/session.ts'
import { TABLE, tableOf } from '../table/table.ts'
import { runApart, runTogether, writeOutcome } from './bundle.ts'
import { hasCommand, isForAnyKeys, runCommand, type ShardParts, type ShardTask, tableFor } from './commands.ts'
import { foreseeSets } from './forecast.ts'
import { encodeImage, ImageLoader } from './image.ts'
import { ShardRestore } from './restore.ts'
import { NOT_RESTORED, type RestoreState } from './restore-state.ts'
import { ShardSessions } from './sessions.ts'
import { digestOf, encodeBeginning, encodeSessions, encodeSnapshot, SnapshotReader } from './snapshot.ts'
import { Tables } from './tables.ts'

export interface ShardLimits extends MachineLimits {
  /** The highest level of log entries that the state machine executes. */
  readonly level: Level
  /** Whether the shard has the keys of an interval, and not those of a hash. */
  readonly hasInterval?: boolean
  /** Default: a damaged cold block stops the shard. */
  readonly damage?: DamagePolicy
}

/** How many expired keys an entry removes: a few, and for each of its commands two more, so that no writer outruns it. */
const [EXPIRED_OF_ENTRY, EXPIRED_OF_COMMAND] = [64, 2]
/** Replies up to this length, such as those of counters, share one writer. */
const SHORT_REPLY_BYTES = 64
const ANONYMOUS_HEAD: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
const NO_SECRET: KeyHash = new KeyHash({ low: 0, high: 0 })
export const SHARD_LIMITS: ShardLimits = { ...MACHINE_LIMITS, level: LEVEL }

export class Shard implements Machine {
  readonly changes: ChangeLog
  resumed: ReplySink = () => {}
  readonly #limits: ShardLimits
  readonly #hash: KeyHash
  readonly #pieces: PinnedPieces
  readonly #cold: ColdStore | undefined
  #keyValue: KeyValue
  #sessions: ShardSessions
  #tables: Tables
  /** The tables of a snapshot that is being loaded. */
  #loading: Tables | undefined
  /** The latest time of any batch: a leader whose clock is behind does not turn it back. */
  #time: LeaderMicros = 0
  #expiredKeys = 0
  /** The highest level of an executed entry; 1 until an entry of level 3 or higher was executed. */
  #level: Level = FIRST_LEVEL
  readonly #restore: ShardRestore
  readonly #parts: ShardParts
  // The head of the present command. One object is reused, to avoid allocations.
  readonly #head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
  readonly #predecessor: Predecessor = { sequence: 0, needsRoom: false }
  readonly #outcome: Outcome = { status: 0, revision: 0, extra: undefined }
  readonly #nothing: ByteReader = new ByteReader(NO_BYTES)
  readonly #task: ShardTask = {
    kind: 0,
    reader: this.#nothing,
    end: 0,
    time: 0,
    lead: 0,
    outcome: this.#outcome,
    level: 0,
    source: 0,
    count: 0,
  }
  readonly #reply: ByteWriter = new ByteWriter(SHORT_REPLY_BYTES)

  /**
   * An empty shard.
   *
   * @param hash of keys; give it a secret where untrusted users choose keys, so that they cannot cause collisions
   * @param cold takes what does not fit into memory. Default: everything stays in memory.
   */
  constructor(
    limits: ShardLimits = SHARD_LIMITS,
    hash: KeyHash = NO_SECRET,
    pieces: PieceStore = new MemoryPieces(),
    cold?: ColdStore,
  ) {
    this.#limits = limits
    this.#hash = hash
    this.#pieces = new PinnedPieces(pieces)
    this.#cold = cold
    this.changes = new ChangeLog(limits)
    this.#keyValue = new KeyValue(this.changes, this.#hash, cold, limits.damage)
    this.#sessions = new ShardSessions(limits)
    this.#tables = new Tables(this.#keyValue, this.#pieces, limits, cold)
    const reach = (time: LeaderMicros): LeaderMicros => {
      this.#time = Math.max(this.#time, time)
      return this.#time
    }
    this.#restore = new ShardRestore({
      state: () => ({ keyValue: this.#keyValue, tables: this.#tables, pieces: this.#pieces }),
      clear: () => this.#clear(),
      changed: () => this.changes.reset(this.#keyValue.revision),
      reached: reach,
    })
    this.#parts = {
      restore: this.#restore,
      run: (kind, reader, end) => this.#run(kind, reader, end),
      runForeign: (kind, reader, end) => this.#runForeign(kind, reader, end),
      sessions: () => this.#sessions,
      time: () => this.#time,
      reach,
    }
  }

  get time(): LeaderMicros {
    return this.#time
  }

  get calendar(): CalendarState {
    return this.#tables.calendar
  }

  get dueAt(): LeaderMicros {
    const rests = this.isClosed || this.#tables.migration.engine !== undefined
    return rests ? Number.POSITIVE_INFINITY : this.#tables.dueAt
  }

  get isClosed(): boolean {
    return this.#restore.isClosed
  }

  get view(): LeaderView {
    return this.#tables
  }

  get revision(): number {
    return this.#keyValue.revision
  }

  apply(entry: Uint8Array, reply: ReplySink): void {
    const batch = new BatchReader(entry)
    expectLevel('an entry of the log is', batch.level, this.#limits.level)
    const level = this.#levelOf(batch)
    this.#task.level = level
    this.#tables.level = level
    this.changes.begin(entry)
    this.#time = Math.max(this.#time, batch.time)
    if (batch.date !== undefined && !this.isClosed) this.#time = this.#tables.correct(this.#time, batch.date)
    this.#task.time = this.#time
    this.#task.lead = this.#tables.calendar.lead
    this.#tables.outbox.time = this.#time
    if (this.#time >= this.dueAt) {
      this.#tables.advance(this.#time, level)
      this.#expiredKeys += this.#keyValue.removeExpired(this.#time, EXPIRED_OF_ENTRY + EXPIRED_OF_COMMAND * batch.count)
    }
    while (batch.next()) {
      this.#execute(batch)
      reply(batch.position, this.#encodeReply())
    }
    if (this.#tables.intents.size > 0) this.#resumeAll()
    this.changes.end()
    // Replace the old reader, because it would keep the received frame in memory.
    this.#task.reader = this.#nothing
    this.#fail(STATUS.malformed)
    for (let position = batch.position + 1; position < batch.count; position++) reply(position, this.#encodeReply())
  }

  get isAheadOfLog(): boolean {
    return this.#keyValue.hiddenExpiry > this.#time
  }

  query(query: Uint8Array, answer: ByteWriter = new ByteWriter(), now?: () => LeaderMicros): Uint8Array {
    answer.length = 0
    this.#keyValue.beginQuery(this.#time, now)
    try {
      const reader = new ByteReader(query)
      const kind = reader.u8()
      if (this.#refuses(query)) return new Uint8Array(this.#encodeReply())
      if (kind === QUERY.get && this.#keyValue.get(reader, answer)) return answer.lend()
      if (kind === QUERY.scan && this.#keyValue.scan(reader, answer)) return answer.lend()
      if (kind === QUERY.usage && this.#keyValue.usage(reader, answer)) return answer.lend()
      if (kind === QUERY.maps && this.#keyValue.list(reader, answer, this.#tables.intervals)) return answer.lend()
      if (kind === FEEDS_QUERY && this.#keyValue.feeds.query(kind, reader, answer)) return answer.lend()
      if (isMigrationQuery(kind)) return this.#answerMigration(query, answer, now?.() ?? 0)
      if (this.#tables.asked(kind).query(kind, reader, answer)) return answer.lend()
      this.#fail(Object.values(QUERY).some((known) => known === kind) ? STATUS.malformed : STATUS.unsupported)
    } catch (error) {
      this.#failWith(error)
    }
    return new Uint8Array(this.#encodeReply())
  }

  /** Whether another shard has the keys of a query, or a migration bars it. The query then has its outcome. */
  #refuses(query: Uint8Array): boolean {
    const { intervals, migration } = this.#tables
    if (this.#limits.hasInterval !== true || intervals.answers(query) || isAboutShard(query[0] ?? 0))
      return migration.isBarring && barsQuery(migration, query, this.#outcome)
    this.#fail(STATUS.moved)
    return true
  }

  #answerMigration(query: Uint8Array, answer: ByteWriter, now: LeaderMicros): Uint8Array {
    this.#tables.answers ??= new MigrationAnswers(this.#tables, this.changes)
    this.#tables.answers.answer(query, answer, Math.max(this.#time, now))
    return answer.lend()
  }

  get isDiskSlow(): boolean {
    return this.#cold?.isSlow === true
  }

  get expiredKeys(): number {
    return this.#expiredKeys
  }

  get overdueMs(): number {
    return this.#keyValue.overdueMs
  }

  preload(query: Uint8Array, done: () => void): boolean {
    try {
      return query[0] === QUERY.get && this.#keyValue.preload(new ByteReader(query, 1), done)
    } catch (error) {
      // The query itself meets the damage again.
      if (!isDamagedBlock(error)) this.#failWith(error)
      return false
    }
  }

  willRun(command: Uint8Array, time: LeaderMicros, willTake: WillTake): boolean {
    if (this.#tables.intents.size > 0 || this.#tables.marks.mayBar(command)) return false
    if (this.#tables.migration.engine !== undefined || this.#keyValue.feeds.mayBar(command)) return false
    // The keys of an interval may move to another shard at any time.
    return this.#limits.hasInterval !== true && this.#sessions.willAdmit(command, Math.max(time, this.#time), willTake)
  }

  foresee(entry: Uint8Array): readonly number[] | undefined {
    if (this.#mayHinder || this.#keyValue.guard !== undefined) return undefined
    const { revision, time, dueAt } = this
    const { feeds } = this.#keyValue
    return foreseeSets(entry, { sessions: this.#sessions.dated, level: this.#level, revision, time, dueAt, feeds })
  }

  /** Whether a restore, a move, a transaction or a migration may refuse or delay a write. */
  get #mayHinder(): boolean {
    const { intents, migration } = this.#tables
    return this.isClosed || this.#limits.hasInterval === true || intents.size > 0 || migration.isBarring
  }

  freeze(): FrozenState {
    const { revision } = this
    const { former, dated } = this.#sessions
    const { state: restore } = this.#restore
    const { time, calendar } = this
    const header = {
      revision,
      time,
      calendar,
      hasForgottenIds: former.hasForgottenIds,
      forgotten: dated.forgotten,
      level: this.#level,
      restore,
    }
    const beginning = encodeBeginning(header, this.#sessions)
    const maps = this.#keyValue
      .maps()
      .map(([name, table]) => ({ name, table: table.freeze(revision), isImage: table.isImage }))
    const tables = this.#tables.all.map((table) => ({ type: table.type, table: table.freeze() }))
    const { secret } = this.#keyValue
    const unpin = this.#pieces.pin()
    return {
      chunks: (buffer, lost) => encodeSnapshot(beginning, { maps, tables, lost }, buffer),
      image: (keep, buffer) => encodeImage({ beginning, maps, tables, secret }, keep, buffer),
      release() {
        unpin()
        for (const { table } of tables) table.release()
        for (const { table } of maps) table.release()
      },
    }
  }

  restore(chunks: Iterable<Uint8Array>): void {
    const restoration = this.beginRestore()
    for (const chunk of chunks) restoration.push(chunk)
    restoration.finish()
  }

  beginRestore(adopt?: AdoptBlock): Restoration {
    this.#loading?.discard()
    const keyValue = new KeyValue(this.changes, this.#hash, this.#cold, this.#limits.damage)
    const sessions = new ShardSessions(this.#limits)
    const tables = new Tables(keyValue, this.#pieces, this.#limits, this.#cold)
    this.#loading = tables
    let [time, level] = [0, FIRST_LEVEL]
    let restore: RestoreState = NOT_RESTORED
    const reader = new SnapshotReader({
      header: (header) => {
        expectLevel('a snapshot is', header.level, this.#limits.level)
        time = header.time
        level = header.level
        restore = header.restore
        tables.calendar.adopt(header.calendar)
        keyValue.begin(header.revision)
        sessions.begin(header)
      },
      session: (session) => sessions.load(session),
      expired: (id, touched) => sessions.former.loadExpired(id, touched),
      records: (map, records) => keyValue.append(map, records),
      images: new ImageLoader(keyValue, adopt),
      section: (type, section) => tables.load(type, section),
      piece: (upload, offset, bytes) => {
        const piece = tables.queues.findPiece(upload, offset)
        if (piece?.length === bytes.length) this.#pieces.put(upload, offset, bytes)
      },
    })
    return {
      push: (chunk) => reader.push(chunk),
      finish: () => {
        reader.finish()
        this.#tables.discard()
        this.#loading = undefined
        this.#keyValue = keyValue
        this.#sessions = sessions
        this.#tables = tables
        this.#time = time
        this.#level = level
        this.#restore.state = restore
        this.changes.reset(keyValue.revision)
        this.#pieces.retain(tables.queues.uploads)
      },
    }
  }

  get backlogBytes(): number {
    return this.#tables.queues.bytes + this.#tables.topics.bytes
  }

  get mapBytes(): number {
    return this.#keyValue.savedBytes
  }

  get savedBytes(): number {
    return this.mapBytes + this.#tables.queues.savedBytes + this.#tables.topics.bytes
  }

  get imageBytes(): number {
    return this.#keyValue.imageBytes + this.#tables.queues.savedBytes + this.#tables.topics.bytes
  }

  evict(bytes: number, withKeys = false): number {
    const moved = this.#tables.evict(bytes, withKeys)
    return moved < bytes ? moved + (this.#loading?.evict(bytes - moved, withKeys) ?? 0) : moved
  }

  evacuate(): void {
    this.#keyValue.evacuate()
  }

  discard(): void {
    this.#tables.discard()
    this.#loading?.discard()
  }

  sessions(): readonly Uint8Array[] {
    return encodeSessions(this.#sessions.dated)
  }

  pieces(): Iterable<Piece> {
    return this.#tables.queues.pieces()
  }

  readPiece(piece: Piece): Uint8Array | undefined {
    return this.#pieces.get(piece)
  }

  lostPiece(query: Uint8Array): Piece | undefined {
    return query[0] === QUEUE_QUERY.piece ? this.#tables.queues.namedPiece(new ByteReader(query, 1)) : undefined
  }

  repairPiece({ upload, offset }: Piece, bytes: Uint8Array): boolean {
    const piece = this.#tables.queues.findPiece(upload, offset)
    if (piece?.length !== bytes.length || piece.crc !== crc32(bytes)) return false
    this.#pieces.put(upload, offset, bytes)
    return true
  }

  digest(): number {
    const frozen = this.freeze()
    const digest = digestOf(frozen.chunks())
    frozen.release()
    return digest
  }

  /**
   * Returns the level at which an entry is executed. A leader that does not know the cluster's new level yet still
   * proposes entries of the old one. Once an entry of level 3 has been executed, they run at that level too, because
   * the old rules would misread the state.
   */
  #levelOf({ level }: BatchReader): Level {
    if (level >= SINCE.lastingLevel) this.#level = Math.max(this.#level, level)
    return Math.max(this.#level, level)
  }

  #execute(batch: BatchReader): void {
    const head = this.#head
    this.#outcome.extra = undefined
    try {
      readHead(batch.reader, head)
      if (this.#task.level >= SINCE.predecessors && this.#isEarly(head)) this.#fail(STATUS.early)
      else if (head.kind === COMMAND.bundle && hasCommand(this.#task.level, COMMAND.bundle))
        this.#executeBundle(head, batch)
      else this.#executeOne(head, batch)
    } catch (error) {
      this.#failWith(error)
    }
  }

  /** Whether a command names a predecessor that has neither run, nor failed for good, nor waits for its keys. */
  #isEarly(head: CommandHead): boolean {
    const predecessor = this.#predecessor
    if (!takePredecessor(head, predecessor) || this.#sessions.dated.hasTaken(head.session, predecessor)) return false
    return !this.#tables.intents.isWaiting(head.session, predecessor.sequence)
  }

  #executeBundle(head: CommandHead, { reader, end }: BatchReader): void {
    const { kind, count } = readBundle(reader, end, head)
    const bundle = { kind, count, head, reader, outcome: this.#outcome }
    if (this.#time >= this.dueAt)
      this.#expiredKeys += this.#keyValue.removeExpired(this.#time, EXPIRED_OF_COMMAND * count)
    const session = this.#mayHinder || head.session === 0 ? undefined : this.#sessions.admit(head, this.#task)
    const runAll = (): void => {
      this.#task.count = count
      const task = this.#taskOf(COMMAND.bundle, reader, end)
      if (kind === COMMAND.set) this.#keyValue.setAll(task)
      else this.#tableOf(kind).run(task)
    }
    if (session !== undefined && runTogether(bundle, session, runAll)) return
    // Later commands name only the last part. So after a part that a feed has sent back, no further one may run.
    let isSentBack = false
    runApart(bundle, (body) => {
      if (isSentBack) this.#fail(STATUS.overloaded)
      else this.#executeOne(head, { reader: body, end: body.end })
      isSentBack = this.#outcome.status === STATUS.overloaded && !this.#keyValue.feeds.isEmpty
    })
  }

  #executeOne(head: CommandHead, batch: Pick<BatchReader, 'reader' | 'end'>): void {
    this.#outcome.extra = undefined
    try {
      if (this.isClosed && head.kind !== COMMAND.restore) {
        this.#fail(STATUS.overloaded)
        return
      }
      const isAnonymous = head.session === 0
      const session = isAnonymous ? undefined : this.#sessions.admit(head, this.#task)
      if (!isAnonymous && session === undefined) return
      if (this.#limits.hasInterval === true && !this.#admits(head.kind, batch)) return
      if (this.#isFrozen && this.#isBarred(head, batch, session)) return
      const start = batch.reader.at
      if (this.#tables.intents.size === 0 || !this.#defers(head, batch)) {
        if (this.#tables.migration.isBarring && this.#isBarred(head, batch, session)) return
        this.#run(head.kind, batch.reader, batch.end)
      }
      if (isSettled(this.#outcome.status) || this.#isBarredAttempt(batch, start))
        session?.settle(head.sequence, this.#outcome)
    } catch (error) {
      this.#failWith(error)
    }
  }

  /**
   * Whether a migration has marked the whole engine. No new command then waits for keys, and those that wait still run,
   * because later writes rely on them. The migration waits for them, too.
   */
  get #isFrozen(): boolean {
    return this.#tables.migration.engine !== undefined && this.#task.level >= SINCE.frozenEngine
  }

  /** Whether a migration refuses a command. Unless the client sends it again, no late copy may run after a cancellation. */
  #isBarred(head: CommandHead, { reader, end }: Pick<BatchReader, 'reader' | 'end'>, session?: ShardSession): boolean {
    if (!barsCommand(this.#tables.migration, this.#taskOf(head.kind, reader, end), head.session !== 0)) return false
    if (this.#outcome.status !== STATUS.overloaded) session?.settle(head.sequence, this.#outcome)
    return true
  }

  /** The client aborts its intents after such a refusal, so no late copy may commit once the map is open again. */
  #isBarredAttempt({ reader, end }: Pick<BatchReader, 'reader' | 'end'>, start: number): boolean {
    const { status } = this.#outcome
    if (status !== STATUS.unsupported && status !== STATUS.moved) return false
    return endsAttempt(this.#taskOf(this.#head.kind, new ByteReader(reader.bytes, start, end), end))
  }

  #defers(head: CommandHead, { reader, end }: Pick<BatchReader, 'reader' | 'end'>): boolean {
    return this.#tables.intents.defers(head, this.#taskOf(head.kind, reader, end))
  }

  /** Runs the commands that have waited for keys, and whose turn has come. */
  #resumeAll(): void {
    const { intents } = this.#tables
    this.#keyValue.feeds.isResuming = true
    for (let claim = intents.takeReady(); claim !== undefined; claim = intents.takeReady()) {
      this.#outcome.extra = undefined
      try {
        this.#resume(claim)
      } catch (error) {
        this.#failWith(error)
      }
      this.resumed(claim.ticket, this.#encodeReply())
    }
    this.#keyValue.feeds.isResuming = false
  }

  #resume(claim: Claim): void {
    const { head, body } = claim
    const command = { reader: new ByteReader(body), end: body.length }
    if (!this.#tables.intents.resume(claim, this.#taskOf(head.kind, command.reader, command.end))) return
    // The session has admitted the command before. It may have forgotten it since, after an `ack: 'leader'`.
    const session = head.session === 0 ? undefined : this.#sessions.admit(head, this.#task)
    if (this.#limits.hasInterval === true && !this.#admits(head.kind, command)) return
    if (this.#tables.migration.isBarring && !this.#isFrozen && this.#isBarred(head, command, session)) return
    this.changes.begin(body)
    this.#run(head.kind, command.reader, command.end)
    if (isSettled(this.#outcome.status)) session?.settle(head.sequence, this.#outcome)
  }

  /** Refuses a command for keys that another shard owns. The session has already told whether it ran here before. */
  #admits(kind: number, { reader, end }: Pick<BatchReader, 'reader' | 'end'>): boolean {
    if (isForAnyKeys(kind, this.#task.level)) return true
    this.#fail(this.#tables.intervals.admission(kind, reader, end))
    return this.#outcome.status === STATUS.ok
  }

  #run(kind: number, reader: ByteReader, end: number): void {
    runCommand(this.#taskOf(kind, reader, end), this.#tables, this.#parts)
  }

  /**
   * Runs a command from another shard. Any result counts as executed, even `malformed`, so that the next command does
   * not wait.
   */
  #runForeign(kind: number, reader: ByteReader, end: number): void {
    try {
      const { migration } = this.#tables
      if (tableOf(kind) === TABLE.machine) this.#fail(STATUS.unsupported)
      else if (migration.isBarring && isAwaited(migration, this.#taskOf(kind, reader, end)))
        this.#tableOf(kind).apply(this.#task)
      else if (this.#tables.intents.size === 0 || !this.#defers({ ...ANONYMOUS_HEAD, kind }, { reader, end }))
        this.#run(kind, reader, end)
    } catch (error) {
      this.#failWith(error)
    }
  }

  #tableOf(kind: number): Executor {
    return tableFor(this.#tables, kind, this.#task.level)
  }

  #taskOf(kind: number, reader: ByteReader, end: number): ShardTask {
    const task = this.#task
    task.kind = kind
    task.reader = reader
    task.end = end
    return task
  }

  /** Replaces the state by an empty one, whose revisions go on. */
  #clear(): void {
    const { revision } = this.#keyValue
    const { migration, calendar } = this.#tables
    for (const upload of this.#tables.queues.uploads) this.#pieces.delete(upload)
    this.#tables.discard()
    this.#keyValue = new KeyValue(this.changes, this.#hash, this.#cold, this.#limits.damage)
    this.#keyValue.raise(revision)
    this.#tables = new Tables(this.#keyValue, this.#pieces, this.#limits, this.#cold)
    this.#tables.level = this.#task.level
    this.#tables.migration.inherit(migration)
    this.#tables.calendar.adopt(calendar)
  }

  #fail(status: number): void {
    setOutcome(this.#outcome, status)
    this.#outcome.extra = undefined
  }

  /**
   * Handles an error of a command. Malformed input gets a reply. Any other error is a bug, and the caller must stop
   * this replica.
   */
  #failWith(error: unknown): void {
    if (error instanceof Barred) error.answer(this.#outcome)
    else if (isTroupeError(error, 'DATA_DAMAGED')) this.#fail(STATUS.malformed)
    else throw error
  }

  #encodeReply(): Uint8Array {
    const reply = writerFor(ANSWER_HEAD_BYTES + (this.#outcome.extra?.length ?? 0), this.#reply)
    writeOutcome(reply, this.#outcome)
    return reply.lend()
  }
}
