/**
 * ReadIndex: one heartbeat to a majority proves that the leader still led at all reads of a turn of the event loop
 * (Raft thesis §6.4).
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { LogIndex } from '../core.ts'

/** Most reads that may wait at one replica; further reads are refused as overloaded. */
export const PENDING_READS = 65_536

/**
 * A read that waits. `from` is the follower that asks on behalf of its own clients; `undefined` for the leader's own
 * reads.
 */
export interface PendingRead {
  readonly id: number
  readonly from: NodeId | undefined
}

export interface ReadRound {
  readonly round: number
  readonly index: LogIndex
  readonly reads: readonly PendingRead[]
}

export class LeaderReads {
  #turn: PendingRead[] = []
  #rounds: ReadRound[] = []
  #count = 0
  #newest = 0

  get newest(): number {
    return this.#newest
  }

  get hasTurn(): boolean {
    return this.#turn.length > 0
  }

  /** Whether a round waits for confirmations from a majority. */
  get isWaiting(): boolean {
    return this.#rounds.length > 0
  }

  /** Adds a read to those of this turn of the event loop. Returns false when too many reads wait. */
  add(read: PendingRead): boolean {
    if (this.#count >= PENDING_READS) return false
    this.#count++
    this.#turn.push(read)
    return true
  }

  /** Starts a round of messages for all reads of this turn of the event loop; they read at `index`. */
  open(index: LogIndex): void {
    this.#newest++
    this.#rounds.push({ round: this.#newest, index, reads: this.#turn })
    this.#turn = []
  }

  /** Removes and returns the reads of this turn of the event loop, which need no round of messages. */
  takeTurn(): readonly PendingRead[] {
    const reads = this.#turn
    this.#turn = []
    this.#count -= reads.length
    return reads
  }

  /** Removes and returns the reads of the rounds up to `confirmed`, in order. */
  takeConfirmed(confirmed: number): readonly ReadRound[] {
    let count = 0
    for (const { round, reads } of this.#rounds) {
      if (round > confirmed) break
      count++
      this.#count -= reads.length
    }
    return this.#rounds.splice(0, count)
  }

  /** Removes and returns all waiting reads, because they can no longer be answered. */
  takeAll(): readonly PendingRead[] {
    const all = this.#rounds.flatMap((round) => round.reads).concat(this.#turn)
    this.#rounds = []
    this.#turn = []
    this.#count = 0
    return all
  }
}

interface AskedRead {
  readonly number: number
  readonly ids: readonly number[]
  readonly deadline: Millis
}

/** The reads that a follower forwards to its leader, with one request for all reads of a turn of the event loop. */
export class FollowerReads {
  #turn: number[] = []
  #asked: AskedRead[] = []
  #number: number
  #count = 0

  /** @param firstNumber random, so that a late reply to this replica before its restart matches no request now */
  constructor(firstNumber: number) {
    this.#number = firstNumber
  }

  get hasTurn(): boolean {
    return this.#turn.length > 0
  }

  /** When the oldest request to the leader times out; Infinity when there is none. */
  get deadline(): Millis {
    return this.#asked[0]?.deadline ?? Infinity
  }

  /** Adds a read to those of this turn of the event loop. Returns false when too many reads wait. */
  add(id: number): boolean {
    if (this.#count >= PENDING_READS) return false
    this.#count++
    this.#turn.push(id)
    return true
  }

  /** Starts a request to the leader for all reads of this turn of the event loop, and returns its number. */
  ask(deadline: Millis): number {
    this.#number++
    this.#asked.push({ number: this.#number, ids: this.#turn, deadline })
    this.#turn = []
    return this.#number
  }

  /** Removes and returns the reads of an answered request; none if it timed out or was answered before. */
  takeAnswered(number: number): readonly number[] {
    const at = this.#asked.findIndex((asked) => asked.number === number)
    return at < 0 ? [] : this.#forget(at, 1)
  }

  takeExpired(now: Millis): readonly number[] {
    const open = this.#asked.findIndex((asked) => asked.deadline > now)
    return this.#forget(0, open < 0 ? this.#asked.length : open)
  }

  takeAll(): readonly number[] {
    const all = this.#forget(0, this.#asked.length).concat(this.#turn)
    this.#turn = []
    this.#count = 0
    return all
  }

  #forget(at: number, count: number): number[] {
    const ids = this.#asked.splice(at, count).flatMap((asked) => asked.ids)
    this.#count -= ids.length
    return ids
  }
}
