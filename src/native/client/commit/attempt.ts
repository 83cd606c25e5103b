/** One attempt to hold the keys of a transaction in several shards, and the repetition of such attempts. */

import { Backoff } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { INTENT_COMMAND, INTENT_MS, type Ticket, writePreparation } from '../../format/command/intent.ts'
import { LOSSLESS_LEVEL } from '../../format/command/level.ts'
import type { Part } from '../../format/command/transaction.ts'
import { encodeValue, idempotentVerb } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Busy, Moved, type Verb } from '../route/operation.ts'
import { PAUSES } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'

/** Resolves with the ticket of the intent. */
const PREPARE = idempotentVerb(INTENT_COMMAND.prepare, encodeValue, (bytes): number => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status === 'full')
    throw new TroupeError('FULL', 'too many transactions hold keys of one shard, or wait for them: try again later')
  if (status !== 'ok') throw refusal(status, revision)
  return revision
})

/** Resolves with the ticket of the intent that it has dropped; 0 for none. */
const ABORT: Verb<number> = {
  ...idempotentVerb(INTENT_COMMAND.abort, encodeValue, (bytes) => decodeCommandReply(bytes).revision),
  isRelease: true,
}

export interface Plan {
  readonly home: number
  /** Whether the transaction acknowledges a message. */
  readonly settles: boolean
}

/** The parts of a transaction, by their shards. */
export type PartsByShard = ReadonlyMap<number, readonly Part[]>

export class Attempt {
  readonly id: number
  /** Whether the attempt waits in line for held keys. A first attempt does not, so it can ask all shards at once. */
  readonly waits: boolean
  readonly #router: Router
  readonly #plan: Plan
  readonly #deadline: Deadline
  /** The shards that may have an intent of this attempt. */
  readonly #asked = new Set<number>()

  constructor(router: Router, plan: Plan, deadline: Deadline, waits: boolean) {
    this.id = randomId(router.random)
    this.waits = waits
    this.#router = router
    this.#plan = plan
    this.#deadline = deadline
  }

  /** Stores an intent in each of these shards. */
  async prepare(parts: PartsByShard): Promise<readonly Ticket[]> {
    const shards = [...parts].sort(([one], [other]) => one - other)
    if (!this.waits) return Promise.all(shards.map(([shard, own]) => this.prepareIn(shard, own)))
    const tickets: Ticket[] = []
    for (const [shard, own] of shards) tickets.push(await this.prepareIn(shard, own))
    return tickets
  }

  /** Drops these intents. Throws `Busy` if one had ended before. */
  async release(tickets: readonly Ticket[]): Promise<void> {
    this.#asked.clear()
    const dropped = await Promise.all(tickets.map(({ shard }) => this.#abortIn(shard, this.#deadline.options())))
    if (tickets.some(({ number }, at) => dropped[at] !== number)) throw new Busy()
  }

  /** Drops the intents of an attempt that cannot commit any more. The home ends those that this misses. */
  abort(): void {
    for (const shard of this.#asked) this.#abortIn(shard, { timeout: INTENT_MS }).catch(() => {})
  }

  /** Stores an intent in one shard. */
  async prepareIn(shard: number, parts: readonly Part[]): Promise<Ticket> {
    const router = this.#router
    const { home, settles } = this.#plan
    const body = router.bodies.transaction(parts)
    this.#asked.add(shard)
    const number = await router.ask(PREPARE, shard, this.#deadline.options(), (writer) => {
      writePreparation(writer, { id: this.id, home, waits: this.waits, settles })
      writer.raw(body)
    })
    return { shard, isRanged: shard >= router.shards.length, number }
  }

  #abortIn(shard: number, options: CallOptions): Promise<number> {
    return this.#router.ask(ABORT, shard, options, (writer) => writer.u53(this.id))
  }
}

/** Shares the timeout of a call among its requests. */
export class Deadline {
  readonly signal: AbortSignal | undefined
  readonly timeout: Millis
  readonly #router: Router
  readonly #at: Millis

  constructor(router: Router, { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions) {
    this.signal = signal
    this.timeout = timeout
    this.#router = router
    this.#at = router.clock.now() + timeout
  }

  get left(): Millis {
    return Math.max(0, Math.ceil(this.#at - this.#router.clock.now()))
  }

  /** Returns the options of the next request. */
  options(): CallOptions {
    const { signal, left: timeout } = this
    return signal === undefined ? { timeout } : { signal, timeout }
  }
}

/**
 * Runs attempts until one neither meets another transaction nor a key that moves. Aborts each that has failed for certain.
 *
 * @param waits whether even the first attempt waits in line
 */
export async function inAttempts<Result>(
  router: Router,
  plan: Plan & { readonly deadline: Deadline; readonly waits: boolean },
  run: (attempt: Attempt) => Promise<Result>,
): Promise<Result> {
  if (router.sessions.level < LOSSLESS_LEVEL) throw skew()
  const { deadline, waits } = plan
  let backoff: Backoff | undefined
  for (let isFirst = true; ; isFirst = false) {
    const attempt = new Attempt(router, plan, deadline, waits || !isFirst)
    try {
      return await run(attempt)
    } catch (error) {
      if (!isTroupeError(error) || error.outcome !== 'unknown') attempt.abort()
      if (!(error instanceof Busy || error instanceof Moved)) throw error
      backoff ??= new Backoff(PAUSES, router.random)
      if (error instanceof Moved) await pause(router, Math.min(backoff.next(), deadline.left), deadline.signal)
      if (deadline.left === 0) throw stillHeld(error, deadline)
    }
  }
}

function skew(): TroupeError {
  return new TroupeError(
    'VERSION_SKEW',
    'a transaction can use keys of several shards only once all nodes run version 0.3.0 or later: upgrade them, and start ' +
      'those that are down',
  )
}

function stillHeld(error: Busy | Moved, { timeout }: Deadline): TroupeError {
  const why = error instanceof Moved ? 'were still moving to another shard' : 'were still held by other transactions'
  return new TroupeError('TIMEOUT', `some keys of the transaction ${why} after ${timeout} ms: try again`)
}
