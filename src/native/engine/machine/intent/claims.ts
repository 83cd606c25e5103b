/** The lock table of a shard: intents that hold keys, and commands that wait for keys in the order of their arrival. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { Ring } from '../../../../base/collection/ring.ts'
import { TurnoverMap, TurnoverSet } from '../../../../base/collection/turnover.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { CommandHead } from '../../../format/command/command.ts'
import { INTENT_COMMAND, type Preparation, type Reservation, readPreparation } from '../../../format/command/intent.ts'
import { isOfOrder, locksOf, without } from './locks.ts'
import { collideInRange, type Locks } from './range-locks.ts'

/**
 * An intent is `holding`, and a granted reservation is `reserved`. A cancelled claim keeps its place in line, and then does
 * nothing.
 */
export const CLAIM_STATES = ['waiting', 'holding', 'cancelled', 'reserved'] as const

export class Claim {
  readonly ticket: number
  readonly head: Readonly<CommandHead>
  /** The body of the command, in memory of its own. */
  body: Uint8Array
  readonly locks: Locks
  /** Undefined unless the command is a `prepare`. */
  readonly preparation: Preparation | undefined
  readonly reservation: Reservation | undefined
  /** Whether the command has come at level 5 or above. */
  readonly isStrict: boolean
  /** For a granted reservation, when it lapses. */
  until: LeaderMicros = 0
  /** For a reservation, the ticket of the intent that has taken it over; 0 for none. It then ends only with that intent. */
  usedBy = 0
  /** For an intent, the reservations that it has taken over. It stands in no line in which they stand. */
  covers: readonly Claim[] = []
  state: (typeof CLAIM_STATES)[number] = 'waiting'
  /** For how many earlier claims this one still waits. */
  awaited = 0
  /** The later claims that wait for this one, in their order. */
  readonly followers: Claim[] = []

  constructor(ticket: number, head: CommandHead, body: Uint8Array, { isStrict, locks }: Claiming) {
    this.ticket = ticket
    this.head = { kind: head.kind, session: head.session, sequence: head.sequence, acknowledged: head.acknowledged }
    this.body = body
    this.isStrict = isStrict
    this.locks = locks ?? locksOf(head.kind, new ByteReader(body), body.length, isStrict)
    this.preparation = head.kind === INTENT_COMMAND.prepare ? readPreparation(new ByteReader(body)) : undefined
    this.reservation = this.preparation?.reservation
  }
}

interface Claiming {
  readonly isStrict: boolean
  readonly locks?: Locks
}

/** The end of the line for one lock. */
interface Line {
  /** The last claim that needs the lock for itself. */
  writer: Claim | undefined
  /** The claims after `writer` that share the lock. */
  readers: TurnoverSet<Claim> | undefined
  /** Only claims with one home share the key of messages. This is the home of the `readers`. */
  home: number | undefined
  /** The claims with another home that stand right before the `readers`. */
  earlier: TurnoverSet<Claim> | undefined
  /** The intent that will write the key. */
  holder: Claim | undefined
}

/**
 * Invariant: a claim is ready once all earlier claims that conflict with it are gone, and only a ready one is removed. So
 * the order and the locks of the claims determine when they run.
 */
export class Claims {
  /** By their tickets, in the order of their arrival. Only `addAhead` changes that order. */
  readonly all: TurnoverMap<number, Claim> = new TurnoverMap()
  /** The claims that lock ranges. A range has no line: a new claim is compared with each of these. */
  readonly ranged: Set<Claim> = new Set()
  bytes = 0
  readonly #lines: TurnoverMap<string, Line> = new TurnoverMap()
  readonly #byId: TurnoverMap<number, Claim> = new TurnoverMap()
  /** The reservations, by the ids of their turns. */
  readonly #byTurn: Map<number, Set<Claim>> = new Map()
  readonly #bySequence: Map<string, Claim> = new Map()
  readonly #ready: Ring<Claim> = new Ring(Number.POSITIVE_INFINITY)

  /** Finds the `prepare` of a transaction. */
  withId(id: number): Claim | undefined {
    return this.#byId.get(id)
  }

  /** Finds the reservations of a turn. */
  ofTurn(turn: number): readonly Claim[] {
    return this.#byTurn.size === 0 ? [] : [...(this.#byTurn.get(turn) ?? [])]
  }

  *reservations(): Iterable<Claim> {
    for (const claims of this.#byTurn.values()) yield* claims
  }

  /** Returns the claims for which the newest one waits, directly or through others. */
  awaitedBy(newest: Claim): ReadonlySet<Claim> {
    const awaited = new Set([newest])
    for (const claim of [...this.all.values()].reverse())
      if (claim.followers.some((follower) => awaited.has(follower))) awaited.add(claim)
    awaited.delete(newest)
    return awaited
  }

  /** Finds a waiting command of a session. */
  withSequence(session: number, sequence: number): Claim | undefined {
    return this.#bySequence.size === 0 ? undefined : this.#bySequence.get(`${session} ${sequence}`)
  }

  /** Finds the intent that will write the key of this lock. */
  holderOf(lock: string): Claim | undefined {
    const holder = this.#lines.get(lock)?.holder
    if (holder !== undefined) return holder
    // An intent stands in no line for a key that lies in a range of its turn.
    for (const { usedBy } of this.ranged) {
      const intent = this.all.get(usedBy)
      if (intent?.locks.get(lock) === true) return intent
    }
    return undefined
  }

  /** Whether any claim has this lock, or waits for it. */
  isLocked(lock: string): boolean {
    return this.#lines.has(lock)
  }

  /** Whether a new claim with these locks would have to wait. A `prepare` names its home. */
  blocks(locks: Locks, home?: number): boolean {
    for (const [lock, isExclusive] of locks) {
      const line = this.#lines.get(lock)
      if (line === undefined) continue
      if (isExclusive || line.writer !== undefined) return true
      if (isOfOrder(lock) && (line.home !== home || (line.earlier?.size ?? 0) > 0)) return true
    }
    return this.#rivalsInRanges(locks).length > 0
  }

  #rivalsInRanges(locks: Locks): readonly Claim[] {
    const candidates = locks.ranges === undefined ? this.ranged : this.all
    return candidates.size === 0 ? [] : [...candidates.values()].filter((claim) => collideInRange(locks, claim.locks))
  }

  /** Adds a claim behind all others. */
  add(claim: Claim): void {
    const { ticket, head, preparation } = claim
    const lacking = without(claim.locks, claim.covers)
    for (const rival of this.#rivalsInRanges(lacking)) follow(claim, rival)
    if (claim.locks.ranges !== undefined) this.ranged.add(claim)
    this.all.set(ticket, claim)
    this.bytes += claim.body.length
    // A client that asks again after a dismissal uses the same id.
    if (preparation !== undefined && (claim.state !== 'cancelled' || !this.#byId.has(preparation.id)))
      this.#byId.set(preparation.id, claim)
    if (preparation === undefined && head.session !== 0) this.#bySequence.set(`${head.session} ${head.sequence}`, claim)
    const turn = claim.reservation?.turn
    if (turn !== undefined) this.#byTurn.set(turn, (this.#byTurn.get(turn) ?? new Set<Claim>()).add(claim))
    for (const [lock, isExclusive] of lacking) this.#join(claim, lock, isExclusive)
  }

  /** Adds a claim ahead of all that wait for these holders, directly or through others. It may be ready at once. */
  addAhead(claim: Claim, holders: readonly Claim[]): void {
    const behind = new Set(holders.flatMap(({ followers }) => followers))
    for (const { followers } of behind) for (const follower of followers) behind.add(follower)
    if (behind.size === 0) this.add(claim)
    else {
      const all = [...this.all.values()]
      this.#rebuild([...all.filter((one) => !behind.has(one)), claim, ...all.filter((one) => behind.has(one))])
    }
    if (claim.awaited === 0) this.#ready.push(claim)
  }

  #rebuild(claims: readonly Claim[]): void {
    for (const table of [this.all, this.ranged, this.#lines, this.#byId, this.#byTurn, this.#bySequence]) table.clear()
    this.bytes = 0
    for (const claim of claims) {
      claim.awaited = 0
      claim.followers.length = 0
      this.add(claim)
      if (claim.state === 'holding') this.hold(claim)
    }
  }

  /** Turns a ready `prepare` into an intent. */
  hold(claim: Claim): void {
    claim.state = 'holding'
    for (const [lock, isExclusive] of claim.locks) {
      const line = isExclusive ? this.#lines.get(lock) : undefined
      if (line !== undefined) line.holder = claim
    }
  }

  remove(claim: Claim): void {
    const { ticket, head, preparation } = claim
    this.all.delete(ticket)
    if (claim.locks.ranges !== undefined) this.ranged.delete(claim)
    this.bytes -= claim.body.length
    if (preparation === undefined) this.#bySequence.delete(`${head.session} ${head.sequence}`)
    else if (this.#byId.get(preparation.id) === claim) this.#byId.delete(preparation.id)
    if (claim.reservation !== undefined) this.#leaveTurn(claim, claim.reservation.turn)
    for (const lock of claim.locks.keys()) this.#leave(claim, lock)
    for (const follower of claim.followers) if (--follower.awaited === 0) this.#ready.push(follower)
    for (const reservation of claim.covers) this.remove(reservation)
  }

  /** Cancels a waiting claim, and lets `takeReady` return it at once, so that its caller need not wait for the answer. */
  dismiss(claim: Claim): void {
    claim.state = 'cancelled'
    this.#ready.push(claim)
  }

  /** Returns the next claim that has waited and may run now, or that was dismissed. */
  takeReady(): Claim | undefined {
    return this.#ready.shift()
  }

  #join(claim: Claim, lock: string, isExclusive: boolean): void {
    let line = this.#lines.get(lock)
    if (line === undefined) {
      line = { writer: undefined, readers: undefined, home: undefined, earlier: undefined, holder: undefined }
      this.#lines.set(lock, line)
    }
    if (line.writer !== undefined) follow(claim, line.writer)
    if (!isExclusive) {
      const home = claim.preparation?.home
      if (isOfOrder(lock) && line.home !== home)
        [line.earlier, line.readers, line.home] = [line.readers, undefined, home]
      for (const earlier of line.earlier ?? []) follow(claim, earlier)
      line.readers ??= new TurnoverSet()
      line.readers.add(claim)
      return
    }
    for (const reader of line.readers ?? []) follow(claim, reader)
    line.writer = claim
    line.readers = undefined
    line.earlier = undefined
  }

  #leaveTurn(claim: Claim, turn: number): void {
    const claims = this.#byTurn.get(turn)
    claims?.delete(claim)
    if (claims?.size === 0) this.#byTurn.delete(turn)
  }

  #leave(claim: Claim, lock: string): void {
    const line = this.#lines.get(lock)
    if (line === undefined) return
    if (line.holder === claim) line.holder = undefined
    if (line.writer === claim) line.writer = undefined
    else line.readers?.delete(claim)
    line.earlier?.delete(claim)
    if (line.writer === undefined && (line.readers?.size ?? 0) === 0) this.#lines.delete(lock)
  }
}

function follow(claim: Claim, earlier: Claim): void {
  if (earlier.followers.at(-1) === claim) return
  earlier.followers.push(claim)
  claim.awaited++
}
