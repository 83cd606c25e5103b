/**
 * Lets a step commit in a transaction of the application. That transaction claims a key with the step's result, which only
 * one transaction can do. The run then copies the result into its history.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { required } from '../../../base/assert.ts'
import type { Pauses } from '../../../base/backoff.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { isTransient, retryDelay } from '../../../call/retry.ts'
import type { TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { TransactionParts } from '../../transaction/run.ts'
import { PLACEMENT } from '../history/mail.ts'
import { callTitle, type NewRecord, type OutcomeType } from '../history/record.ts'
import type { RunLog } from '../history/run-log.ts'
import { derived } from '../history/values.ts'
import type { LargeResults } from '../large/results.ts'

const CLAIMS = `troupe/workflow/step@${PLACEMENT}`
/** How long a claim outlasts the record of its step, to refuse the statements that are still on their way. */
const KEEP_MS: Millis = 86_400_000
const PAUSES: Pauses = { firstMs: 125, longestMs: 500 }
/** The first byte of a claim says that it consists of plain bytes. The second one is 1 if a result follows. */
const HEAD_BYTES = 2

export interface OwnCommitPorts {
  readonly parts: TransactionParts
  readonly log: RunLog
  readonly results: LargeResults
  /** The name of the workflow with the nonce of the history. */
  readonly source: string
  /** Whether a failure may be the result of this program's end, and must not be recorded. */
  isLeaving(): boolean
  record(record: NewRecord<OutcomeType>, effects?: readonly TransactionEffect[]): Promise<void>
  warn(message: string): void
}

export class OwnCommit {
  readonly #ports: OwnCommitPorts
  readonly #key: string
  readonly #title: string
  #claim: Uint8Array | undefined

  /** Returns undefined if the engine has no transactions of the application. */
  static of(ports: OwnCommitPorts, call: string): OwnCommit | undefined {
    return ports.parts.driver.maps.claim === undefined ? undefined : new OwnCommit(ports, call)
  }

  private constructor(ports: OwnCommitPorts, call: string) {
    this.#ports = ports
    this.#key = `${ports.source}/${derived(call).toString(36)}`
    this.#title = callTitle(call)
  }

  /** Whether the last look has found that no transaction can commit the step any more. */
  get isClaimed(): boolean {
    return this.#claim !== undefined
  }

  get hasResult(): boolean {
    return this.#claim?.[1] === 1
  }

  /** Stores the result in the present transaction. Waits for that of another attempt, and fails if it commits. */
  async store(result: Uint8Array, signal: AbortSignal): Promise<void> {
    const { driver } = this.#ports.parts
    if (driver.isWithin?.() !== true)
      throw invalidArgument(`the \`commit\` of ${this.#title} needs a transaction: call it in \`engine.within\``)
    this.#checkOwner()
    const claim = new Uint8Array(HEAD_BYTES + result.length)
    claim[1] = 1
    claim.set(result, HEAD_BYTES)
    if (await driver.maps.claim?.(CLAIMS, this.#key, claim, { signal, timeout: Number.POSITIVE_INFINITY })) return
    throw new TroupeError('FENCED', `another attempt has ended ${this.#title}: roll the transaction back`)
  }

  /** Resolves with whether a transaction has committed the step. */
  async look(): Promise<boolean> {
    await this.#repeat(() => this.#read().then(() => true))
    return this.hasResult
  }

  /** Bars all further transactions, and records the last failure. Waits for one that has stored a result. */
  async fail(failure: NewRecord<'failed'>): Promise<void> {
    const closed = new Uint8Array(HEAD_BYTES)
    let rounds = 0
    await this.#repeat(async () => {
      this.#checkOwner()
      if (await this.#ports.parts.driver.maps.claim?.(CLAIMS, this.#key, closed, NO_OPTIONS)) this.#claim = closed
      else await this.#read()
      if (++rounds === 3)
        this.#ports.warn(`${this.#title} waits for the end of the transaction that has its \`commit\``)
      return this.isClaimed
    })
    await this.record(failure)
  }

  /** Commits the record of a claimed step. A committed result takes the place of a failure. */
  async record(record: NewRecord<'done' | 'failed'>): Promise<void> {
    const value = required(this.#claim, 'the claim of a step')
    const { results } = this.#ports
    const own = this.hasResult
      ? await results.place({ ...record, type: 'done', value: value.slice(HEAD_BYTES) })
      : record
    const effects = [{ type: 'set', map: CLAIMS, key: this.#key, value, ttl: KEEP_MS }] as const
    await this.#ports.record(own, effects)
    // A killed run drops the record with its effects.
    if (this.#ports.log.head?.state === 'killed')
      await this.#ports.parts.driver.transactions.commit(effects[0], effects, NO_OPTIONS).catch(() => {})
  }

  async #read(): Promise<void> {
    this.#claim = (await this.#ports.parts.driver.maps.get(CLAIMS, this.#key, NO_OPTIONS)).value
  }

  /** An outage is no failure of the step. */
  async #repeat(isDone: () => Promise<boolean>): Promise<void> {
    for (let failures = 0; ; failures++) {
      if (await isDone().catch((error: unknown) => (isTransient(error) ? false : Promise.reject(error)))) return
      if (this.#ports.isLeaving()) throw this.#moved()
      await pause(this.#ports.parts, retryDelay(this.#ports.parts, failures, PAUSES))
    }
  }

  #checkOwner(): void {
    if (!this.#ports.log.isHeld) throw this.#moved()
  }

  #moved(): TroupeError {
    return new TroupeError('FENCED', `this program no longer executes ${this.#title}: roll its transaction back`)
  }
}
