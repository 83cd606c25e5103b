/** The part of a shard in transactions over several shards, as participant and as home: see `INTENT_COMMAND`. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { rangesOverlap } from '../../../../base/key/key-ranges.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Selection } from '../../../format/command/change.ts'
import { CHANGED_KEYS_QUERY } from '../../../format/command/changed-keys.ts'
import {
  COMMAND,
  type CommandHead,
  encodeDelete,
  expectEnd,
  isCommitted,
  QUERY,
  readCondition,
  STATUS,
} from '../../../format/command/command.ts'
import {
  DRAIN_MS,
  INTENT_COMMAND,
  INTENT_MS,
  type Order,
  type Preparation,
  readPreparation,
  readTicket,
  type Ticket,
  verdictPart,
} from '../../../format/command/intent.ts'
import { KEY_COMMAND, NO_EXPIRY } from '../../../format/command/key.ts'
import { LEASE_COMMAND } from '../../../format/command/lease.ts'
import type { Level } from '../../../format/command/level.ts'
import { QUEUE_COMMAND, QUEUE_QUERY } from '../../../format/command/queue.ts'
import type { HeldRanges } from '../../../format/command/range.ts'
import { TOPIC_COMMAND, TOPIC_QUERY } from '../../../format/command/topic.ts'
import { forEachPart, type Part } from '../../../format/command/transaction.ts'
import { SINCE } from '../former/rules.ts'
import type { KeyValue } from '../key-value/key-value.ts'
import type { IntentView } from '../table/leader-view.ts'
import type { MachineLimits } from '../table/limits.ts'
import { dated } from '../table/on-calendar.ts'
import { setOutcome } from '../table/reply.ts'
import { type FrozenTable, type Renewal, TABLE, type Table, type Task, tableOf } from '../table/table.ts'
import { Claim, type Claims } from './claims.ts'
import { demandedIn, isOrdered, lockOf, locksOf, ordersIn, partsIn, without, writesIn } from './locks.ts'
import type { Locks } from './range-locks.ts'
import { enqueue, grant, isGranted, lapsedIn } from './reservations.ts'
import { IntentState } from './snapshot.ts'

const INTENT_MICROS: LeaderMicros = INTENT_MS * 1000
const PREPARE: CommandHead = { kind: INTENT_COMMAND.prepare, session: 0, sequence: 0, acknowledged: 0 }
const DELETE: CommandHead = { ...PREPARE, kind: COMMAND.delete }
/** The parts of a `prepare` that name keys. None of them can fail when it is applied later. */
const PREPARED: ReadonlySet<number> = new Set([COMMAND.set, COMMAND.delete, COMMAND.expect, KEY_COMMAND.put])
/** The queries that show what a queue or topic has. Each begins with its name. */
const SENT_QUERIES: ReadonlySet<number> = new Set([
  ...(['stats', 'peek', 'find', 'keyStats', 'keyPeek'] as const).map((name) => QUEUE_QUERY[name]),
  ...(['fetch', 'offsets', 'count'] as const).map((name) => TOPIC_QUERY[name]),
])
/** The size of `[count u16, length u32]`, after which the first part of a transaction begins. */
const FIRST_PART_AT = 6
/** V8 keeps an array of up to this size in its heap, and must move it out for the first view. */
const SHORT_BYTES = 64

export interface IntentPorts {
  readonly outbox: { emit(shard: number, part: Part, level: Level): void }
  readonly keyValue: KeyValue
  /** Checks the fences of transactions. */
  readonly leases: Table
  readonly queues: Table & { checkPrepared(task: Task): void }
  readonly topics: Table
}

export class IntentTable implements Table, IntentView {
  readonly type: number = TABLE.intent
  readonly dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  readonly #ports: IntentPorts
  readonly #limits: MachineLimits
  readonly #state: IntentState = new IntentState()
  readonly #claims: Claims = this.#state.claims
  /** When the first key of a held range expires. It is found at the first question, and no write can change it. */
  readonly #rangeExpiries = new WeakMap<HeldRanges, LeaderMicros>()

  constructor(ports: IntentPorts, limits: MachineLimits) {
    this.#ports = ports
    this.#limits = limits
  }

  get size(): number {
    return this.#claims.all.size
  }

  has(ticket: number): boolean {
    return this.#claims.all.has(ticket)
  }

  get lastTicket(): number {
    return this.#state.lastTicket
  }

  preparedBodies(): readonly Uint8Array[] {
    return [...this.#claims.all.values()].filter(({ state }) => state === 'holding').map(({ body }) => body)
  }

  lapsed(now: LeaderMicros): readonly number[] {
    return lapsedIn(this.#claims, now)
  }

  *prepared(): ReturnType<IntentView['prepared']> {
    for (const { ticket, preparation } of this.#claims.all.values())
      if (preparation !== undefined) yield { ticket, preparation }
  }

  orders(): readonly Order[] {
    return this.preparedBodies().flatMap(ordersIn)
  }

  overdue(now: LeaderMicros): ReadonlyMap<number, number> {
    const tickets = new Map<number, number>()
    for (const { ticket, state, preparation } of this.#claims.all.values()) {
      if (ticket + INTENT_MICROS > now || state !== 'holding' || preparation === undefined) continue
      tickets.set(preparation.home, Math.max(ticket, tickets.get(preparation.home) ?? 0))
    }
    return tickets
  }

  awaitedBy(query: Uint8Array): readonly number[] {
    try {
      return this.#awaitedBy(new ByteReader(query))
    } catch (error) {
      return noTickets(error)
    }
  }

  outlivedIn(query: Uint8Array, time: LeaderMicros): readonly number[] {
    try {
      const selection = this.#mayHaveExpired(new ByteReader(query), time)
      if (selection === undefined) return []
      // Nothing else can remove a held key.
      const hasExpired = (key: string): boolean => this.#ports.keyValue.peek(selection.map, key, time).revision === 0
      const hasLostKey = (held: HeldRanges): boolean =>
        held.map === selection.map && rangesOverlap([selection], held.ranges) && this.#expiryOf(held, time) <= time
      return [...this.#claims.all.values()]
        .filter(({ state, locks }) => state === 'holding' && locks.has(selection.map))
        .filter(({ body, locks }) => demandedIn(body, selection).some(hasExpired) || locks.ranges?.some(hasLostKey))
        .map(({ ticket }) => ticket)
    } catch (error) {
      return noTickets(error)
    }
  }

  #expiryOf(held: HeldRanges, time: LeaderMicros): LeaderMicros {
    const expiresAt = this.#rangeExpiries.get(held) ?? this.#ports.keyValue.expectedUntil(held, time)
    this.#rangeExpiries.set(held, expiresAt)
    return expiresAt
  }

  /** Returns the keys of a `get` or `scan`, unless it is certain that none of them is both held and absent. */
  #mayHaveExpired(query: ByteReader, time: LeaderMicros): Selection | undefined {
    const kind = query.u8()
    if (kind !== QUERY.get) return kind === QUERY.scan ? selectionOf(kind, query) : undefined
    const map = query.text()
    const key = query.text()
    const mayBeHeld = this.#claims.ranged.size > 0 || this.#claims.isLocked(lockOf(map, key))
    const isInDoubt = mayBeHeld && this.#ports.keyValue.peek(map, key, time).revision === 0
    return isInDoubt ? { map, from: key, until: `${key}\0` } : undefined
  }

  #awaitedBy(query: ByteReader): readonly number[] {
    const kind = query.u8()
    if (SENT_QUERIES.has(kind)) {
      const name = query.text()
      const isMeant = (order: Order): boolean => order.name === name && TABLE[order.kind] === tableOf(kind)
      return this.#holding(({ body }) => ordersIn(body).some(isMeant))
    }
    if (tableOf(kind) !== TABLE.map || kind === QUERY.usage) return []
    if (kind === QUERY.get) {
      const holder = this.#claims.holderOf(lockOf(query.text(), query.text()))
      return holder === undefined ? [] : [holder.ticket]
    }
    const selection = selectionOf(kind, query)
    return this.#holding(({ locks }) => writesIn(locks, selection))
  }

  #holding(isMeant: (claim: Claim) => boolean): readonly number[] {
    return [...this.#claims.all.values()]
      .filter((claim) => claim.state === 'holding' && isMeant(claim))
      .map(({ ticket }) => ticket)
  }

  /**
   * Lets a command wait if its keys are held, or if earlier commands wait for them. Returns false if the command can run
   * now. Otherwise the task has its outcome.
   */
  defers(head: CommandHead, task: Task): boolean {
    const { kind, reader, end, outcome } = task
    const copy = this.#claims.withSequence(head.session, head.sequence)
    if (copy !== undefined) {
      setOutcome(outcome, STATUS.held, copy.ticket)
      return true
    }
    const isStrict = task.level >= SINCE.strictIntents
    // A message from an outbox must not wait here: if its queue were full by then, nobody would send it again.
    const isMessage = isStrict && head.session !== 0 && isOrdered(kind)
    if (tableOf(kind) !== TABLE.map && kind !== COMMAND.transaction && !isMessage) return false
    // The intent of this transaction holds its keys, or else the transaction fails.
    if (leadingId(task, INTENT_COMMAND.redeem) !== undefined) return false
    const decided = leadingId(task, INTENT_COMMAND.decide)
    // A transaction that holds keys of other shards must not wait out of turn.
    if (decided !== undefined) {
      if (this.#mayDecide(decided, task)) return false
      setOutcome(outcome, STATUS.busy)
      return true
    }
    const locks = locksOf(kind, reader, end, isStrict)
    if (!this.#claims.blocks(locks)) return false
    if (this.#isFull) setOutcome(outcome, STATUS.full)
    else setOutcome(outcome, STATUS.held, this.#add(head, task, locks).ticket)
    return true
  }

  /** Whether the keys of a transaction in its home are free, or its own. Ends its intent and its reservations here. */
  #mayDecide(id: number, { kind, reader, end, level }: Task): boolean {
    const intent = this.#claims.withId(id)
    const isStrict = level >= SINCE.strictIntents
    if (!isStrict && this.#drop(intent)) return true
    const own = this.#claims.ofTurn(id).filter(isGranted)
    if (intent?.state === 'holding') own.unshift(intent)
    const isFree = !this.#claims.blocks(without(locksOf(kind, reader, end, isStrict), own))
    for (const claim of own) this.#claims.remove(claim)
    return isFree
  }

  /** Lets the deletion of a key whose lease has ended wait, if the key is held. Returns whether it waits. */
  defersDeletion(map: string, key: string, since: number, time: LeaderMicros): boolean {
    if (this.size === 0 || !this.#claims.blocks(new Map([[lockOf(map, key), true]]))) return false
    const { revision } = this.#ports.keyValue.peek(map, key, time)
    if (revision === 0 || revision > since) return false
    const body = new ByteWriter()
    encodeDelete(body, { map, key, ifRevision: revision })
    this.#claims.add(new Claim(this.#nextTicket(time), DELETE, body.copy(), { isStrict: false }))
    return true
  }

  /** Whether a command of a session waits for its keys. */
  isWaiting(session: number, sequence: number): boolean {
    return this.#claims.withSequence(session, sequence)?.state === 'waiting'
  }

  /** Makes sure that a command does not run, if it still waits. */
  cancel(session: number, sequence: number): void {
    const claim = this.#claims.withSequence(session, sequence)
    if (claim !== undefined) claim.state = 'cancelled'
  }

  /** Returns the next claim whose turn has come. Pass it to `resume`. */
  takeReady(): Claim | undefined {
    return this.#claims.takeReady()
  }

  /** Ends the waiting of a claim. Returns true if the shard must run its command. Otherwise the task has its outcome. */
  resume(claim: Claim, task: Task): boolean {
    const isWanted = claim.state === 'waiting'
    if (claim.preparation === undefined) setOutcome(task.outcome, STATUS.cancelled)
    // The clients of several waiting transactions may have died. Together they must not hold a key longer than one.
    else if (!isWanted || task.time >= claim.ticket + INTENT_MICROS)
      setOutcome(task.outcome, STATUS.busy, claim.reservation === undefined ? 0 : claim.ticket)
    else if (this.#passes(task, claim.preparation)) this.#hold(claim, task)
    if (claim.preparation?.isStrict === true) addLead(task)
    // A dismissed claim comes twice: for its answer, and once it has reached the front of its lines.
    const isOver = claim.state === 'waiting' || claim.state === 'cancelled'
    if (isOver && claim.awaited === 0 && this.has(claim.ticket)) this.#claims.remove(claim)
    return isWanted && claim.preparation === undefined
  }

  /** Refuses new intents for a moment, unless the shard has none. Returns whether it has any. */
  drains(time: LeaderMicros): boolean {
    this.#state.drainsUntil = this.size > 0 ? time + DRAIN_MS * 1000 : 0
    return this.size > 0
  }

  run(task: Task): void {
    const { kind, outcome } = task
    setOutcome(outcome, STATUS.ok)
    if (kind === INTENT_COMMAND.prepare) this.#prepare(task)
    else if (kind === INTENT_COMMAND.finish) this.#finish(task)
    else if (kind === INTENT_COMMAND.abort) this.#abort(task)
    else if (kind === INTENT_COMMAND.giveUp) this.#giveUp(task)
    else if (kind === INTENT_COMMAND.sweep) this.#sweep(task)
    else if (kind === INTENT_COMMAND.drain) this.#drain(task)
    else setOutcome(outcome, STATUS.unsupported)
  }

  check(task: Task): void {
    const { refused } = this.#state
    const isRefused = ({ shard, number }: Ticket): boolean => number <= (refused.get(shard) ?? 0)
    if (task.kind === INTENT_COMMAND.putSince && task.level >= SINCE.strictIntents)
      this.#ports.keyValue.check(putOf(task).put)
    else if (task.kind === INTENT_COMMAND.redeem)
      setOutcome(task.outcome, this.#redeemed(task)?.state === 'holding' ? STATUS.ok : STATUS.busy)
    else if (task.kind !== INTENT_COMMAND.decide) setOutcome(task.outcome, STATUS.unsupported)
    else setOutcome(task.outcome, readDecision(task).tickets.some(isRefused) ? STATUS.busy : STATUS.ok)
  }

  /** Ignores the limits of the outbox, because those of the participants bound the unfinished transactions. */
  apply(task: Task): void {
    if (task.kind === INTENT_COMMAND.redeem) this.#drop(this.#redeemed(task))
    else if (task.kind === INTENT_COMMAND.putSince) this.#applyPart(putOf(task).put, putOf(task).since)
    else this.#decide(task)
  }

  #decide(task: Task): void {
    const { id, tickets } = readDecision(task)
    for (const ticket of tickets)
      this.#ports.outbox.emit(ticket.shard, verdictPart(INTENT_COMMAND.finish, ticket, id), task.level)
    setOutcome(task.outcome, STATUS.ok, this.#ports.keyValue.revision)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  /** Notes that the shard's time has jumped to this one. No time has passed, so no lifetime may count the jump. */
  jumped(time: LeaderMicros): void {
    this.#state.jumpedTo = time
  }

  freeze(): FrozenTable {
    return this.#state.freeze()
  }

  load(section: ByteReader, renewal?: Renewal): void {
    this.#state.load(section, renewal)
  }

  #redeemed({ reader, end }: Task): Claim | undefined {
    const [claim, ticket] = [this.#claims.withId(reader.u53()), reader.u53()]
    expectEnd(reader, end)
    return claim?.ticket === ticket ? claim : undefined
  }

  #prepare(task: Task): void {
    const { kind, reader, end, time, level, outcome } = task
    const locks = locksOf(kind, reader, end, level >= SINCE.strictIntents)
    const preparation = readPreparation(new ByteReader(reader.bytes, reader.at, end))
    const { id, isStrict, reservation } = preparation
    const copy = this.#claims.withId(id)
    if (copy !== undefined && (reservation === undefined || copy.state !== 'cancelled')) this.#repeat(copy, task)
    else if (time < this.#state.drainsUntil || (isStrict && level < SINCE.strictIntents))
      setOutcome(outcome, STATUS.moved)
    else if (this.#isFull) setOutcome(outcome, STATUS.full)
    else this.#admit(task, preparation, locks)
    if (isStrict) addLead(task)
  }

  /** Answers a further copy of a `prepare`. */
  #repeat(claim: Claim, { time, outcome }: Task): void {
    const { state, reservation, ticket } = claim
    if (state === 'reserved' && reservation !== undefined) grant(claim, reservation, time)
    setOutcome(outcome, state === 'holding' || state === 'reserved' ? STATUS.ok : STATUS.held, ticket)
  }

  #admit(task: Task, preparation: Preparation, locks: Locks): void {
    const covers = preparation.waits ? [] : this.#claims.ofTurn(preparation.id).filter(isGranted)
    if (!this.#claims.blocks(without(locks, covers), preparation.home)) {
      if (this.#passes(task, preparation)) this.#hold(this.#add(PREPARE, task, locks, covers), task)
    } else if (preparation.waits) {
      const claim = this.#claimOf(PREPARE, task, locks)
      enqueue(this.#claims, claim)
      setOutcome(task.outcome, STATUS.held, claim.ticket)
    } else setOutcome(task.outcome, STATUS.busy)
  }

  /** Checks the parts of a `prepare`. The reader is at its body. */
  #passes({ reader: { bytes, at }, end, time, level, outcome }: Task, { isStrict, reservation }: Preparation): boolean {
    const reader = partsIn(bytes, at, end)
    setOutcome(outcome, STATUS.ok)
    try {
      forEachPart(reader, end, (kind, partEnd) => {
        if (!isCommitted(outcome.status)) return
        const part = { kind, reader, end: partEnd, time, outcome, level, source: 0 }
        if (PREPARED.has(kind) || (isStrict && kind === COMMAND.expectRange)) this.#ports.keyValue.check(part)
        else if (kind === LEASE_COMMAND.fence) this.#ports.leases.check(part)
        else if (isStrict && kind === QUEUE_COMMAND.send) this.#ports.queues.checkPrepared(part)
        else if (isStrict && kind === TOPIC_COMMAND.publish) this.#ports.topics.check(part)
        else if (kind !== INTENT_COMMAND.holdOrder || reservation === undefined) setOutcome(outcome, STATUS.unsupported)
      })
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      setOutcome(outcome, STATUS.malformed)
    }
    return isCommitted(outcome.status)
  }

  /** Gives a ready `prepare` its keys. */
  #hold(claim: Claim, task: Task): void {
    if (claim.reservation === undefined) this.#store(claim, task)
    else grant(claim, claim.reservation, task.time)
    setOutcome(task.outcome, STATUS.ok, claim.ticket)
  }

  /** Stores an intent. The token of its fence counts from now on, even if the transaction fails. */
  #store(claim: Claim, task: Task): void {
    forEachStored(claim, task, (part) => {
      if (part.kind === LEASE_COMMAND.fence) this.#ports.leases.apply(part)
      else if (part.kind === KEY_COMMAND.put) this.#keepLifetime(claim, part)
    })
    this.#claims.hold(claim)
  }

  /** Gives a `put` with `keepTtl` the remaining time of its key, which may expire before the intent is applied. */
  #keepLifetime(claim: Claim, { reader, end, time }: Task): void {
    readCondition(reader)
    const present = this.#ports.keyValue.peek(reader.text(KEY_LIMIT_BYTES), reader.text(KEY_LIMIT_BYTES), time)
    reader.skipBlob()
    if (reader.u53() % 2 === 0 || present.expiresAt === NO_EXPIRY) return
    const lifetime = new ByteWriter(8)
    lifetime.u53(Math.min(2 * (present.expiresAt - time) + 1, Number.MAX_SAFE_INTEGER))
    // A frozen copy of the table may share the body of a claim that has waited.
    if (claim.body.buffer === reader.bytes.buffer) claim.body = new Uint8Array(claim.body)
    claim.body.set(lifetime.bytes, reader.bytes.byteOffset + end - lifetime.length)
  }

  #finish(task: Task): void {
    const { number, since } = readVerdict(task)
    const claim = this.#claims.withId(number)
    if (claim?.state !== 'holding') return
    forEachStored(claim, task, (part) => this.#applyPart(part, since))
    this.#claims.remove(claim)
  }

  /** Applies a part that has passed its check. A lifetime begins at `chosen`, but not before a jump or in the future. */
  #applyPart(part: Task, chosen: LeaderMicros): void {
    const { keyValue, queues, topics } = this.#ports
    const since = Math.max(chosen, this.#state.jumpedTo)
    if (part.kind === KEY_COMMAND.put) keyValue.apply({ ...part, time: Math.min(since, part.time) })
    else if (PREPARED.has(part.kind)) keyValue.apply(part)
    else if (part.kind === QUEUE_COMMAND.send) queues.apply(part)
    else if (part.kind === TOPIC_COMMAND.publish) topics.apply(dated(part))
  }

  #abort({ reader, end, outcome }: Task): void {
    const claim = this.#claims.withId(reader.u53())
    expectEnd(reader, end)
    if (claim?.state === 'waiting') claim.state = 'cancelled'
    if (this.#drop(claim)) setOutcome(outcome, STATUS.ok, claim?.ticket)
    else setOutcome(outcome, STATUS.absent)
  }

  #giveUp({ reader, end, level }: Task): void {
    const ticket = readTicket(reader)
    expectEnd(reader, end)
    const { refused } = this.#state
    refused.set(ticket.shard, Math.max(ticket.number, refused.get(ticket.shard) ?? 0))
    this.#ports.outbox.emit(ticket.shard, verdictPart(INTENT_COMMAND.sweep, ticket, ticket.number), level)
  }

  #sweep(task: Task): void {
    const { number: through } = readVerdict(task)
    for (const claim of this.#claims.all.values()) {
      if (claim.ticket > through) continue
      if (claim.state === 'holding' && claim.preparation?.home === task.source) this.#drop(claim)
    }
  }

  #drain({ reader, end, time, outcome }: Task): void {
    const length = Math.min(reader.u32(), DRAIN_MS)
    expectEnd(reader, end)
    this.#state.drainsUntil = time + length * 1000
    outcome.revision = this.size
  }

  /** Removes an intent without applying it, or a granted reservation. Returns false if the claim is neither. */
  #drop(claim: Claim | undefined): boolean {
    if (claim === undefined || (claim.state !== 'holding' && !isGranted(claim))) return false
    this.#claims.remove(claim)
    return true
  }

  get #isFull(): boolean {
    return this.size >= this.#limits.intents || this.#claims.bytes >= this.#limits.intentBytes
  }

  #claimOf(head: CommandHead, { reader, end, time, level }: Task, locks: Locks): Claim {
    const body = new Uint8Array(reader.bytes.subarray(reader.at, end))
    return new Claim(this.#nextTicket(time), head, body, { isStrict: level >= SINCE.strictIntents, locks })
  }

  #add(head: CommandHead, task: Task, locks: Locks, covers: readonly Claim[] = []): Claim {
    const claim = this.#claimOf(head, task, locks)
    claim.covers = covers
    for (const reservation of covers) reservation.usedBy = claim.ticket
    this.#claims.add(claim)
    return claim
  }

  /** A ticket is also the time at which its command has arrived. */
  #nextTicket(time: LeaderMicros): number {
    this.#state.lastTicket = Math.max(this.#state.lastTicket + 1, time)
    return this.#state.lastTicket
  }
}

/** Returns the keys of one map on which the answer to a query depends; undefined if it may depend on any key. */
function selectionOf(kind: number, query: ByteReader): Selection | undefined {
  if (kind === CHANGED_KEYS_QUERY) return { map: query.text(), from: '', until: '' }
  return kind === QUERY.scan ? { map: query.text(), from: query.text(), until: query.text() } : undefined
}

/** A malformed query waits for nothing, because the shard refuses it. */
function noTickets(error: unknown): readonly number[] {
  if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
  return []
}

/** Lets the client turn the ticket in a reply into a date, which it can compare with those of other shards. */
function addLead({ outcome, lead = 0 }: Task): void {
  if (lead === 0 || (outcome.status !== STATUS.ok && outcome.status !== STATUS.busy)) return
  const extra = new ByteWriter(8)
  extra.u53(lead)
  outcome.extra = extra.bytes
}

/** Visits the parts of an intent. Those of a long one have views, because the log of changes copies all that a reader has. */
function forEachStored({ body }: Claim, { time, lead = 0, outcome, level }: Task, visit: (part: Task) => void): void {
  const parts = partsIn(body)
  forEachPart(parts, body.length, (kind, end) => {
    const reader =
      body.length <= SHORT_BYTES ? new ByteReader(body, parts.at, end) : new ByteReader(body.subarray(parts.at, end))
    visit({ kind, reader, end: reader.end, time, lead, outcome, level, source: 0 })
  })
}

/** Whether a command is a transaction that begins with `decide` or `redeem`. */
export function endsAttempt(task: Task): boolean {
  return (leadingId(task, INTENT_COMMAND.decide) ?? leadingId(task, INTENT_COMMAND.redeem)) !== undefined
}

/** Returns the id in the first part of a transaction, if that has this kind; undefined for any other command. */
function leadingId({ kind, reader: { bytes, at }, end }: Task, part: number): number | undefined {
  const first = at + FIRST_PART_AT
  const isLeading = kind === COMMAND.transaction && first < end && bytes[first] === part
  return isLeading ? new ByteReader(bytes, first + 1, end).u53() : undefined
}

function readDecision({ reader, end }: Task): { readonly id: number; readonly tickets: readonly Ticket[] } {
  const id = reader.u53()
  const tickets: Ticket[] = []
  while (reader.at < end) tickets.push(readTicket(reader))
  expectEnd(reader, end)
  return { id, tickets }
}

/** Returns the `put` in a `putSince`, and the time at which its lifetime begins. */
function putOf(task: Task): { readonly put: Task; readonly since: LeaderMicros } {
  const end = Math.max(task.reader.at, task.end - 8)
  const since = new ByteReader(task.reader.bytes, end, task.end).u53()
  return { put: { ...task, kind: KEY_COMMAND.put, end }, since }
}

/** Reads the body of a `finish` or a `sweep`. */
function readVerdict({ reader, end, time }: Task): { readonly number: number; readonly since: LeaderMicros } {
  reader.u8()
  const number = reader.u53()
  const since = reader.at < end ? reader.u53() : time
  expectEnd(reader, end)
  return { number, since }
}
