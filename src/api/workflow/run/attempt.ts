/** One attempt of a step: runs its function as a transaction, whose commit is the step's record. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, messageOf, TroupeError } from '../../../base/error.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import { atDeadline } from '../../../call/deadlines.ts'
import { pause } from '../../../call/pause.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { decide } from '../../message/retry.ts'
import { transactWith } from '../../message/transaction.ts'
import type { Transaction, TransactionParts } from '../../message/transaction-run.ts'
import { STEP_EFFECTS_LIMIT } from '../definition/limits.ts'
import type { StepContext } from '../definition/workflow.ts'
import { callTitle, type NewRecord } from '../history/record.ts'
import { fingerprintOf, hasCode, type RunValues } from '../history/values.ts'
import type { Call, Work } from './call.ts'

const FULL_PAUSE_MS: Millis = 500

export interface AttemptPorts {
  readonly parts: TransactionParts & { readonly engineClock: Clock }
  readonly values: RunValues
  /** The name of the workflow with the nonce of the history. */
  readonly source: string
  /** Whether a failure may be the result of this program's end, and must not be recorded. */
  isLeaving(): boolean
  record(record: NewRecord, effects?: readonly TransactionEffect[]): Promise<void>
  warn(message: string): void
}

export class Attempt {
  readonly call: Call
  /** Wraps what the attempt has thrown. */
  failure: { readonly error: unknown } | undefined
  readonly #ports: AttemptPorts
  readonly #work: Work
  #controller: AbortController | undefined
  #abortion: { readonly reason: unknown } | undefined
  #value = NO_BYTES
  #isFinal = false

  constructor(ports: AttemptPorts, call: Call, work: Work) {
    this.#ports = ports
    this.call = call
    this.#work = work
  }

  get number(): number {
    return this.call.attempts + 1
  }

  /** Made on demand, because a signal costs more than the rest of an attempt. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortion !== undefined) this.#controller.abort(this.#abortion.reason)
    return this.#controller.signal
  }

  get idempotencyKey(): string {
    const effect = new TextEncoder().encode(this.#work.effect || this.call.key)
    return `${this.#ports.source}/${fingerprintOf(effect).toString(36)}`
  }

  abort(reason: unknown): void {
    this.#abortion ??= { reason }
    this.#controller?.abort(reason)
  }

  /** Resolves with false if the attempt has no record, because the runtime has failed and not the step. */
  async run(): Promise<boolean> {
    const { parts } = this.#ports
    const base = { subject: this.call.key, number: this.number, began: Math.floor(parts.engineClock.wallTime()) }
    const done = (): NewRecord => Object.assign({ type: 'done', value: this.#value } as const, base)
    let isCommitted = false
    const commit = async (effects: readonly TransactionEffect[]): Promise<void> => {
      await this.#commit(done(), effects)
      isCommitted = true
    }
    try {
      await transactWith(parts, (transaction) => this.#use(transaction), commit)
    } catch (error) {
      this.failure = { error }
      if (this.#ports.isLeaving()) return false
      if (this.#abortion === undefined && hasCode(error, 'NO_QUORUM', 'OVERLOADED')) {
        this.#ports.warn(`${callTitle(this.call.key)} begins again: ${messageOf(error)}`)
        return false
      }
      await this.#ports.record({ ...base, ...(await this.#failureOf(error)) })
      return true
    }
    if (!isCommitted) await this.#ports.record(done())
    return true
  }

  /** A full queue is no failure of the step, so its commit waits for room. */
  async #commit(record: NewRecord, effects: readonly TransactionEffect[]): Promise<void> {
    const title = callTitle(this.call.key)
    if (effects.length > STEP_EFFECTS_LIMIT) {
      this.#isFinal = true
      const message = `${title} may have at most ${STEP_EFFECTS_LIMIT} keys, messages and records together, got ${effects.length}: divide it`
      throw new TroupeError('TOO_LARGE', message)
    }
    for (;;) {
      try {
        return await this.#ports.record(record, effects)
      } catch (error) {
        if (!isTroupeError(error, 'FULL') || this.#abortion !== undefined || this.#ports.isLeaving()) throw error
        this.#ports.warn(`${title} waits with its commit: ${error.message}`)
      }
      await pause(this.#ports.parts, FULL_PAUSE_MS)
    }
  }

  async #use(transaction: Transaction): Promise<void> {
    const { kind, key } = this.call
    const context = new Context(this, transaction)
    const working = this.#work.run(context)
    const { timeout } = this.#work
    const result = await (timeout === Number.POSITIVE_INFINITY ? working : this.#within(timeout, working))
    if (kind === 'undo') return
    try {
      this.#value = this.#ports.values.encode(result, `the result of ${callTitle(key)}`)
    } catch (error) {
      // Another attempt would repeat work that is done, and return the same.
      this.#isFinal = true
      throw error
    }
  }

  #within(timeout: Millis, working: unknown): Promise<unknown> {
    const { parts } = this.#ports
    return new Promise((resolve, reject) => {
      const timer = atDeadline(parts, parts.clock.now() + timeout, () => {
        const message = `${callTitle(this.call.key)} did not finish within its \`timeout\` of ${timeout} ms`
        const late = new TroupeError('TIMEOUT', message, { outcome: 'unknown' })
        reject(late)
        this.abort(late)
      })
      void Promise.resolve(working)
        .then(resolve, reject)
        .then(() => timer.cancel())
    })
  }

  async #failureOf(error: unknown): Promise<NewRecord> {
    const { parts, values } = this.#ports
    const value = values.encodeError(error)
    const isLast = this.#isFinal || this.number >= this.#work.maxAttempts
    const pause = isLast ? 'reject' : await decide(this.#work.retry, error, this.number, parts)
    return pause === 'reject'
      ? { type: 'failed', value }
      : { type: 'retry', value, until: parts.engineClock.wallTime() + pause }
  }
}

/** The methods are bound, because functions destructure their argument. */
class Context implements StepContext {
  readonly attempt: number
  readonly #attempt: Attempt
  readonly #transaction: Transaction

  constructor(attempt: Attempt, transaction: Transaction) {
    this.attempt = attempt.number
    this.#attempt = attempt
    this.#transaction = transaction
  }

  get idempotencyKey(): string {
    return this.#attempt.idempotencyKey
  }

  get signal(): AbortSignal {
    return this.#attempt.signal
  }

  get get(): Transaction['get'] {
    return this.#transaction.get
  }

  get scan(): Transaction['scan'] {
    return this.#transaction.scan
  }

  get set(): Transaction['set'] {
    return this.#transaction.set
  }

  get delete(): Transaction['delete'] {
    return this.#transaction.delete
  }

  get emit(): Transaction['emit'] {
    return this.#transaction.emit
  }

  get publish(): Transaction['publish'] {
    return this.#transaction.publish
  }
}
