/** One attempt to hold the keys of a transaction in several shards, and the repetition of such attempts. */

import { Backoff } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { anonymousCommand } from '../../format/command/command.ts'
import { INTENT_COMMAND, INTENT_MS, type Ticket, writePreparation } from '../../format/command/intent.ts'
import type { Part } from '../../format/command/transaction.ts'
import type { Participant } from '../../format/wire/commit.ts'
import { type Encode, encodeValue, idempotentVerb } from '../route/body.ts'
import { Busy, Moved } from '../route/operation.ts'
import { PAUSES } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'
import { hasLifetimes } from './keys.ts'
import { type Arrival, abortIn, type Deadline, grantOf } from './requests.ts'
import { type Hold, NativeTurn, type Ranks } from './turn.ts'

const PREPARE = idempotentVerb(INTENT_COMMAND.prepare, encodeValue, grantOf)
/** Larger intents leave one by one, so that they fit into a frame beside the command of the home. */
const DELEGATED_BYTES = 65_536

export interface Plan {
  readonly home: number
  /** Whether the transaction acknowledges a message. */
  readonly settles: boolean
  readonly deadline: Deadline
  /** Whether the attempt waits for held keys. */
  readonly waits: boolean
  /** The turn that the transaction has already. */
  readonly turn?: NativeTurn | undefined
}

/** The parts of a transaction, by their shards. */
export type PartsByShard = ReadonlyMap<number, readonly Part[]>

export interface Prepared extends Ticket, Pick<Arrival, 'date'> {
  /** When the client has asked for the intent, and when it has got the answer. */
  readonly sentAt: Millis
  readonly answeredAt: Millis
}

export class CommitAttempt {
  readonly id: number
  readonly #router: Router
  readonly #plan: Plan
  /** The shards that may have an intent of this attempt. */
  readonly #asked = new Set<number>()
  #turn: NativeTurn | undefined

  constructor(router: Router, plan: Plan) {
    this.id = plan.turn?.id ?? randomId(router.random)
    this.#router = router
    this.#plan = plan
    this.#turn = plan.turn
  }

  /** Whether its intents wait in line. With a turn they need not, and a first attempt gives up instead. */
  get waits(): boolean {
    return this.#plan.waits && this.#turn === undefined
  }

  /** Whether `takeTurn` has something to do. */
  get needsTurn(): boolean {
    return this.#turn !== undefined || this.waits
  }

  get turn(): NativeTurn | undefined {
    return this.#turn
  }

  /** Waits for the turn of this attempt, or adds to it. Does nothing in a first attempt without a turn. */
  async takeTurn(ranks: Ranks, holds: () => readonly Hold[], holdMs: Millis = INTENT_MS): Promise<void> {
    const { home, settles, deadline } = this.#plan
    if (this.waits) this.#turn = new NativeTurn(this.#router, ranks, { id: this.id, holdMs, settles })
    await this.#turn?.take(holds(), home, deadline)
  }

  /** Stores an intent in each of these shards. Intents that wait take the shards in their order, so that no cycle forms. */
  async prepare(parts: PartsByShard): Promise<readonly Prepared[]> {
    const shards = [...parts]
    if (shards.length > 1) shards.sort(([one], [other]) => one - other)
    if (!this.waits && shards.length > 1) return Promise.all(shards.map(([shard, own]) => this.prepareIn(shard, own)))
    const tickets: Prepared[] = []
    for (const [shard, own] of shards) tickets.push(await this.prepareIn(shard, own))
    return tickets
  }

  /**
   * Returns the `prepare` of each shard, for the leader of the home to send. Undefined unless that saves a round trip:
   * one distant node leads all these shards, and nothing needs this program between the rounds.
   */
  delegate(parts: PartsByShard): readonly Participant[] | undefined {
    const router = this.#router
    const { home, settles } = this.#plan
    const isPlain = !this.waits && !this.needsTurn && !settles && ![...parts.values()].some((own) => hasLifetimes(own))
    const isDistant = router.isNear(home) === false
    const hasLeader = (shard: number): boolean =>
      router.leaderOf(shard) === router.leaderOf(home) && !router.avoids(shard)
    if (!isPlain || !isDistant || parts.size === 0 || ![home, ...parts.keys()].every(hasLeader)) return undefined
    const participants = Array.from(parts, ([shard, own]) => ({
      shard,
      prepare: anonymousCommand(INTENT_COMMAND.prepare, this.#encoder(shard, own)),
    }))
    return participants.reduce((sum, { prepare }) => sum + prepare.length, 0) > DELEGATED_BYTES
      ? undefined
      : participants
  }

  #encoder(shard: number, parts: readonly Part[]): Encode {
    const { home, settles } = this.#plan
    const body = this.#router.bodies.transaction(parts)
    this.#asked.add(shard)
    return (writer) => {
      writePreparation(writer, { id: this.id, home, waits: this.waits, settles, isStrict: true })
      writer.raw(body)
    }
  }

  /** Ends the turn, or drops these intents. Throws `Busy` unless they have held their keys until now. */
  async release(tickets: readonly Ticket[]): Promise<void> {
    const options = this.#plan.deadline.options()
    this.#asked.clear()
    const dropped = await Promise.all(tickets.map(({ shard }) => abortIn(this.#router, shard, this.id, options)))
    if (tickets.some(({ number }, at) => dropped[at] !== number)) throw new Busy()
    if ((await this.#turn?.end(options)) === false) throw new Busy()
  }

  /** Drops the intents of an attempt that cannot commit any more. The home ends those that this misses. */
  abort(): void {
    for (const shard of this.#asked) abortIn(this.#router, shard, this.id, { timeout: INTENT_MS }).catch(() => {})
  }

  /** Stores an intent in one shard. */
  async prepareIn(shard: number, parts: readonly Part[]): Promise<Prepared> {
    const router = this.#router
    const encode = this.#encoder(shard, parts)
    const sentAt = router.clock.now()
    const { ticket: number, date } = await router.ask(PREPARE, shard, this.#plan.deadline.options(), encode)
    return { shard, isRanged: shard >= router.shards.length, number, date, sentAt, answeredAt: router.clock.now() }
  }
}

/**
 * Runs attempts until one neither meets another transaction nor a key that moves. Aborts each that has failed for certain.
 *
 * @param plan that of the first attempt. Each later one waits.
 */
export async function inAttempts<Result>(
  router: Router,
  plan: Plan,
  run: (attempt: CommitAttempt) => Promise<Result>,
): Promise<Result> {
  const { deadline } = plan
  let backoff: Backoff | undefined
  for (let isFirst = true; ; isFirst = false) {
    const attempt = new CommitAttempt(router, isFirst ? plan : { ...plan, waits: true, turn: undefined })
    try {
      return await run(attempt)
    } catch (error) {
      if (!isTroupeError(error) || error.outcome !== 'unknown') attempt.abort()
      attempt.turn?.release()
      if (!(error instanceof Busy || error instanceof Moved)) throw error
      backoff ??= new Backoff(PAUSES, router.random)
      if (error instanceof Moved) await pause(router, Math.min(backoff.next(), deadline.left), deadline.signal)
      if (deadline.left === 0) throw stillHeld(error, deadline)
    }
  }
}

function stillHeld(error: Busy | Moved, { timeout }: Deadline): TroupeError {
  const why = error instanceof Moved ? 'were still moving to another shard' : 'were still held by other transactions'
  return new TroupeError('TIMEOUT', `some keys of the transaction ${why} after ${timeout} ms: try again`)
}
