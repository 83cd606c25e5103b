/**
 * Brings due timers to their entities. The worker decides when a timer becomes a dead letter, and not the queue: the
 * entity must learn of it first, to call its hook and to set the next time of a cron expression.
 */

import { withJitter } from '../../../base/backoff.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { encodeFailure, type FailureRecord, failureRecord } from '../../message/failure-record.ts'
import type { MessageParts } from '../../message/parts.ts'
import { QueueHandle } from '../../message/queue/queue-handle.ts'
import { decide } from '../../message/retry.ts'
import { postpone, settleReliably } from '../../message/settlement.ts'
import { slowDownOf } from '../../message/slow-down.ts'
import type { HandlerRun } from '../../message/worker/handler-run.ts'
import type { EntityDefinition, TimerMessage } from '../definition/entity.ts'
import { PAUSE_LIMIT_MS } from '../peer/network.ts'
import type { Caller } from './handle.ts'

/** How long the handler of a timer may run. */
const TIMER_MS: Millis = 300_000
/** How many timers are handled at once, so that many due timers do not delay other calls for long. */
const TIMERS_AT_ONCE = 64
/** How long a worker looks for the program that runs the entity, before another worker may try. */
const OUTAGE_MS: Millis = 20_000
/**
 * The lease of a message in its last attempt. Half of it is always left, so a blocked event loop does not make a dead
 * letter of a timer that has succeeded. After earlier attempts, the next delivery finds that out.
 */
const LAST_LEASE_MS: Millis = 2 * PAUSE_LIMIT_MS
/** The pause before a timer that cannot reach or load its entity, or a hook that has failed, is tried again. */
const RETRY_DELAY_MS: Millis = 5000
/** How often the hook is tried again. Then the timer goes on without it. */
const HOOK_RETRIES = 3
const LOST: FailureRecord = Object.freeze({
  name: 'WorkerLost',
  message: 'the program of each attempt has ended, or has lost its connection',
})
const NO_ERROR = new Uint8Array(0)

/** A due timer, as this worker has it. */
interface Firing {
  readonly id: string
  readonly timer: TimerMessage
  readonly run: HandlerRun
}

export class TimerWorker {
  readonly #definition: EntityDefinition
  readonly #caller: Caller
  readonly #parts: MessageParts
  readonly #queue: QueueHandle<TimerMessage, TimerMessage>

  constructor(definition: EntityDefinition, caller: Caller, parts: MessageParts) {
    this.#definition = definition
    this.#caller = caller
    this.#parts = parts
    this.#queue = new QueueHandle(definition.timers, parts)
  }

  begin(): void {
    this.#queue.work(({ key, value }, run) => this.#handle({ id: key, timer: value, run: run as HandlerRun }), {
      concurrency: TIMERS_AT_ONCE,
      consumer: 'entities',
    })
  }

  async #handle(firing: Firing): Promise<void> {
    const { run } = firing
    const isSpent = run.attempt > this.#definition.timerAttempts
    if (run.attempt === this.#definition.timerAttempts) await run.extend(LAST_LEASE_MS).catch(() => undefined)
    try {
      await (isSpent ? this.#bury(firing) : this.#fire(firing, false, [run.attempt]))
      if (!isSpent) return
    } catch (error) {
      if (run.isLost || this.#parts.ending.aborted || slowDownOf(error)) throw error
      run.failure = error
      const waits = this.#isUnloadable(error, firing.id) || this.#hasNoProgram(error, firing.id)
      const isPostponed = waits && (await postpone(this.#parts, run.delivered, RETRY_DELAY_MS, noteOf(error, isSpent)))
      if (!isPostponed) await (isSpent ? this.#retry(firing, RETRY_DELAY_MS, NO_ERROR) : this.#fail(firing, error))
    }
    run.end(new Error('the message of the timer is settled'))
    throw run.signal.reason
  }

  async #fail(firing: Firing, error: unknown): Promise<void> {
    const { delivered, attempt } = firing.run
    const { timers, timerAttempts } = this.#definition
    const record = encodeFailure(error)
    const decision = await decide(timers.retry, error, attempt, this.#parts)
    if (decision !== 'reject' && attempt < timerAttempts) return this.#retry(firing, decision, record)
    try {
      await (decision === 'reject' ? this.#skipEarly(firing, error) : this.#skip(firing, failureRecord(error)))
    } catch {
      return this.#retry(firing, RETRY_DELAY_MS, record)
    }
    // The next delivery makes the dead letter, so that the letter counts this attempt and has the reason 'attempts'.
    if (decision !== 'reject') return this.#retry(firing, 0, record)
    await this.#settle(firing, () => delivered.reject('rejected', record, {}))
  }

  /** Tries the hook again within this delivery, because the next delivery would run the handler. */
  async #skipEarly(firing: Firing, error: unknown): Promise<void> {
    for (let tries = 0; tries <= HOOK_RETRIES; tries++) {
      try {
        return await this.#skip(firing, failureRecord(error))
      } catch (failure) {
        if (this.#hasNoProgram(failure, firing.id) || this.#isUnloadable(failure, firing.id)) throw failure
      }
      await pause(this.#parts, withJitter(RETRY_DELAY_MS, this.#parts.random), firing.run.signal)
    }
    await this.#skip(firing, undefined)
  }

  /** Makes the dead letter after the last attempt, whose program may have ended before it told the entity. */
  async #bury(firing: Firing): Promise<void> {
    const { delivered, attempt } = firing.run
    const hasHook = attempt <= this.#definition.timerAttempts + HOOK_RETRIES
    await this.#skip(firing, hasHook ? ((await this.#queue.inspect(delivered.id))?.lastError ?? LOST) : undefined)
    await this.#settle(firing, () => delivered.reject('attempts', NO_ERROR, {}))
  }

  /** Tells the entity that the timer has failed for good. Without `error`, the entity does not call its hook. */
  async #skip(firing: Firing, error: FailureRecord | undefined): Promise<void> {
    const { name, timerAttempts } = this.#definition
    const { log } = this.#parts
    const attempts = Math.min(firing.run.attempt, timerAttempts)
    try {
      await this.#fire(firing, true, error === undefined ? [attempts] : [attempts, error])
    } catch (failure) {
      const message = `entity '${name}' has not taken note of a failed timer: check its \`onTimerFailed\`. The error: ${log?.describe(failure)}`
      log?.add({ level: 'warn', module: `entity:${name}`, code: 'TIMER_HOOK_FAILED', message })
      throw failure
    }
  }

  /** Calls the entity through outages. An outage is no failure of the handler, so it costs no attempt. */
  async #fire({ id, timer, run }: Firing, isSkipped: boolean, input: readonly unknown[]): Promise<void> {
    const { clock } = this.#parts
    const end = clock.now() + OUTAGE_MS
    const since = run.attempt + (run.delivered.losses ?? 0) > 1 ? run.delivered.sentAt : undefined
    const asked = { id, handler: '', input, due: { ...timer, isSkipped }, since }
    for (;;) {
      try {
        await this.#caller.call(asked, { timeout: TIMER_MS }, undefined)
        return
      } catch (error) {
        if (!this.#hasNoProgram(error, id) || clock.now() > end) throw error
      }
    }
  }

  #retry(firing: Firing, delay: Millis, record: Uint8Array): Promise<void> {
    firing.run.retryDelay = delay
    return this.#settle(firing, () => firing.run.delivered.retry(delay, record, {}))
  }

  /** Ignores a failure, because the queue then delivers the message again. */
  #settle({ run }: Firing, settle: () => Promise<void>): Promise<void> {
    return settleReliably(this.#parts, run.delivered, settle).catch(() => undefined)
  }

  /** Whether no program that runs the entity was found. */
  #hasNoProgram(error: unknown, id: string): boolean {
    return isTroupeError(error, 'UNREACHABLE') && error.details.isSought === true && this.#isOwn(error.details, id)
  }

  /** Whether the entity cannot be loaded. Its timers then wait for a repair or a corrected deploy. */
  #isUnloadable(error: unknown, id: string): boolean {
    if (!isTroupeError(error, 'DATA_DAMAGED', 'VERSION_SKEW') || !this.#isOwn(error.details, id)) return false
    return error.details.revision !== undefined || error.details.version !== undefined
  }

  #isOwn(details: Readonly<Record<string, unknown>>, id: string): boolean {
    return details.entity === this.#definition.name && details.id === id
  }
}

/** After the last attempt, the message keeps the error of the handler. */
function noteOf(error: unknown, isSpent: boolean): Uint8Array {
  return isSpent ? NO_ERROR : encodeFailure(error)
}
