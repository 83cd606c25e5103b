/** The lock table of a shard: intents that hold keys, and commands that wait for keys in the order of their arrival. */

import { ByteReader } from '../../../../base/binary/bytes.ts'
import { Ring } from '../../../../base/collection/ring.ts'
import type { CommandHead } from '../../../format/command/command.ts'
import { INTENT_COMMAND, type Preparation, readPreparation } from '../../../format/command/intent.ts'
import { type Locks, locksOf } from './locks.ts'

/** A `prepare` that holds its keys is an intent. A cancelled claim keeps its place in line, and then does nothing. */
export const CLAIM_STATES = ['waiting', 'holding', 'cancelled'] as const

export class Claim {
  readonly ticket: number
  readonly head: Readonly<CommandHead>
  /** The body of the command, in memory of its own. */
  body: Uint8Array
  readonly locks: Locks
  /** Undefined unless the command is a `prepare`. */
  readonly preparation: Preparation | undefined
  state: (typeof CLAIM_STATES)[number] = 'waiting'
  /** For how many earlier claims this one still waits. */
  awaited = 0
  /** The later claims that wait for this one, in the order of their tickets. */
  readonly followers: Claim[] = []

  constructor(ticket: number, head: CommandHead, body: Uint8Array, locks?: Locks) {
    this.ticket = ticket
    this.head = { kind: head.kind, session: head.session, sequence: head.sequence, acknowledged: head.acknowledged }
    this.body = body
    this.locks = locks ?? locksOf(head.kind, new ByteReader(body), body.length)
    this.preparation = head.kind === INTENT_COMMAND.prepare ? readPreparation(new ByteReader(body)) : undefined
  }
}

/** The end of the line for one lock. */
interface Line {
  /** The last claim that needs the lock for itself. */
  writer: Claim | undefined
  /** The claims after `writer` that share the lock. */
  readers: Set<Claim> | undefined
  /** The intent that will write the key. */
  holder: Claim | undefined
}

/**
 * Invariant: a claim is ready once all earlier claims that conflict with it are gone, and only a ready one is removed. So
 * the tickets and locks of the claims determine the order in which they run.
 */
export class Claims {
  /** By their tickets, the oldest first. */
  readonly all: Map<number, Claim> = new Map()
  bytes = 0
  readonly #lines: Map<string, Line> = new Map()
  readonly #byId: Map<number, Claim> = new Map()
  readonly #bySequence: Map<string, Claim> = new Map()
  readonly #ready: Ring<Claim> = new Ring(Number.POSITIVE_INFINITY)

  /** Finds the `prepare` of a transaction. */
  withId(id: number): Claim | undefined {
    return this.#byId.get(id)
  }

  /** Finds a waiting command of a session. */
  withSequence(session: number, sequence: number): Claim | undefined {
    return this.#bySequence.size === 0 ? undefined : this.#bySequence.get(`${session} ${sequence}`)
  }

  /** Finds the intent that will write the key of this lock. */
  holderOf(lock: string): Claim | undefined {
    return this.#lines.get(lock)?.holder
  }

  /** Whether any claim has this lock, or waits for it. */
  isLocked(lock: string): boolean {
    return this.#lines.has(lock)
  }

  /** Whether a new claim with these locks would have to wait. */
  blocks(locks: Locks): boolean {
    for (const [lock, isExclusive] of locks) {
      const line = this.#lines.get(lock)
      if (line !== undefined && (isExclusive || line.writer !== undefined)) return true
    }
    return false
  }

  /** Adds a claim whose ticket is the highest. */
  add(claim: Claim): void {
    const { ticket, head, preparation } = claim
    this.all.set(ticket, claim)
    this.bytes += claim.body.length
    if (preparation !== undefined) this.#byId.set(preparation.id, claim)
    else if (head.session !== 0) this.#bySequence.set(`${head.session} ${head.sequence}`, claim)
    for (const [lock, isExclusive] of claim.locks) this.#join(claim, lock, isExclusive)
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
    this.bytes -= claim.body.length
    if (preparation !== undefined) this.#byId.delete(preparation.id)
    else this.#bySequence.delete(`${head.session} ${head.sequence}`)
    for (const lock of claim.locks.keys()) this.#leave(claim, lock)
    for (const follower of claim.followers) if (--follower.awaited === 0) this.#ready.push(follower)
  }

  /** Returns the next claim that has waited, and may run now. */
  takeReady(): Claim | undefined {
    return this.#ready.shift()
  }

  #join(claim: Claim, lock: string, isExclusive: boolean): void {
    let line = this.#lines.get(lock)
    if (line === undefined) {
      line = { writer: undefined, readers: undefined, holder: undefined }
      this.#lines.set(lock, line)
    }
    if (line.writer !== undefined) follow(claim, line.writer)
    if (!isExclusive) {
      line.readers = (line.readers ?? new Set<Claim>()).add(claim)
      return
    }
    for (const reader of line.readers ?? []) follow(claim, reader)
    line.writer = claim
    line.readers = undefined
  }

  #leave(claim: Claim, lock: string): void {
    const line = this.#lines.get(lock)
    if (line === undefined) return
    if (line.holder === claim) line.holder = undefined
    if (line.writer === claim) line.writer = undefined
    else line.readers?.delete(claim)
    if (line.writer === undefined && (line.readers?.size ?? 0) === 0) this.#lines.delete(lock)
  }
}

function follow(claim: Claim, earlier: Claim): void {
  if (earlier.followers.at(-1) === claim) return
  earlier.followers.push(claim)
  claim.awaited++
}
