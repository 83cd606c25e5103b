/**
 * Keeps a program's writes to a Paxos register in their order. Each write names the rounds of ballots in which it may
 * happen. Later writes skip the rounds of one whose outcome is unknown. See decision 59.
 */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import {
  CHANGES_PER_ROUND,
  type Change,
  type RegisterAnswer,
  type Rounds,
  writeRegisterCall,
} from '../../format/wire/register.ts'
import { type LazyRequest, SendAgain } from '../route/operation.ts'

/** For how many rounds a write may be under way. A late write is sent again with twice as many. */
const FIRST_ROUNDS = 1024
/** The rounds of a write behind the skipped ones. They are few, so that a series of timeouts uses up few revisions. */
const FEWEST_ROUNDS = 16
/**
 * How much earlier than the call a node gives up, so that its answer arrives in time. The node looks for overdue calls
 * every 100 ms.
 */
const ANSWER_MS: Millis = 250

/** How long a node may try a call that has so much time left. */
export function waitWithin(leftMs: Millis): Millis {
  return Math.max(leftMs / 2, leftMs - ANSWER_MS)
}

/** The rounds that a program knows. They stand for all registers, so the program keeps nothing for a key. */
export class KnownRounds {
  readonly clock: Clock
  /** The highest round in any answer. */
  #seen = 0
  /** The last round in which a write with an unknown outcome may happen. */
  #doubted = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  heard({ revision }: RegisterAnswer): void {
    this.#seen = Math.max(this.#seen, Math.floor(revision / CHANGES_PER_ROUND))
  }

  doubt({ until }: Rounds): void {
    this.#doubted = Math.max(this.#doubted, until)
  }

  /** The rounds of a write that was late so many times. */
  next(repeats: number): Rounds {
    const after = this.#doubted
    return { after, until: Math.max(this.#seen + FIRST_ROUNDS * 2 ** repeats, after + FEWEST_ROUNDS) }
  }

  /** Whether another write would probably be in time for these rounds. */
  hasRoom({ until }: Rounds): boolean {
    return until - this.#seen > FIRST_ROUNDS / 2
  }
}

export interface WriteCall {
  readonly map: string
  readonly key: string
  readonly change: Exclude<Change, { readonly type: 'get' }>
}

export class RegisterWrite implements LazyRequest {
  readonly #call: WriteCall
  readonly #deadline: Millis
  readonly #known: KnownRounds
  /** The writes of a pipeline have the same rounds. So after a late write, all later ones are late too. */
  #rounds: Rounds | undefined
  #repeats = 0

  constructor(call: WriteCall, timeout: Millis, known: KnownRounds) {
    this.#call = call
    this.#deadline = known.clock.now() + timeout
    this.#known = known
  }

  get length(): number {
    const { change } = this.#call
    return change.type === 'set' ? change.value.length : 0
  }

  lead(): void {
    this.#rounds = this.#known.next(this.#repeats)
  }

  follow(earlier: LazyRequest | undefined): boolean {
    if (!(earlier instanceof RegisterWrite)) return false
    const rounds = earlier.#rounds
    if (rounds === undefined || !this.#known.hasRoom(rounds)) return false
    this.#rounds = rounds
    return true
  }

  encode(writer: ByteWriter): void {
    const { map, key, change } = this.#call
    const waitMs = waitWithin(this.#deadline - this.#known.clock.now())
    writeRegisterCall(writer, { map, key, change: { ...change, rounds: this.#rounds }, waitMs })
  }

  /** Notes the answer of a node. Throws `SendAgain` if the write came too late. */
  answered(answer: RegisterAnswer): void {
    this.#known.heard(answer)
    if (answer.status !== 'late') return
    this.#repeats++
    throw new SendAgain(false)
  }

  /** Notes that the write has ended, and may still happen. Call this before the next write of its key leaves. */
  lost(): void {
    if (this.#rounds !== undefined) this.#known.doubt(this.#rounds)
  }
}
