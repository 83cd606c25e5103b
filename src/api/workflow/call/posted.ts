/**
 * Starts and signals runs in a transaction of the application. The commands travel as messages, because a change of the
 * run itself would lock all runs of its workflow until the commit.
 */

import { type Pauses, pauseLength } from '../../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import { deniedRepeat, isDenial } from '../../../call/denial.ts'
import { pause } from '../../../call/pause.ts'
import { isRetryable } from '../../../call/retry.ts'
import type { CallOptions, OutgoingMessage, Sent } from '../../../contract/contract.ts'
import { outside } from '../../../contract/middleware/within.ts'
import { endOfCall } from '../../data/waiting.ts'
import { outgoingMessage } from '../../message/outgoing.ts'
import type { QueueDefinition, SendOptions } from '../../message/queue.ts'
import { isRefusal } from '../definition/define.ts'
import { STARTED_KEEP_MS } from '../definition/limits.ts'
import { changeFor } from '../history/commands.ts'
import { Draft } from '../history/draft.ts'
import { decodeHead, hasEnded, isTombstone } from '../history/head.ts'
import { type Command, type Mail, mailOf, type Start } from '../history/mail.ts'
import type { Change } from '../history/run-log.ts'
import type { RunStore } from '../history/store.ts'
import { fingerprintOf } from '../history/values.ts'

/** Marks the signals of commits, for which a later signal waits. */
export const SIGNAL_HEADER = 'troupe-signal'
const PAUSES: Pauses = { firstMs: 10, longestMs: 250 }

export type Posted = Extract<Command, { type: 'start' | 'signal' }>

interface Runs {
  readonly store: RunStore
  send(id: string, command: Command, options: CallOptions): Promise<unknown>
  change(id: string, change: Change<unknown>, options: CallOptions): Promise<unknown>
}

export class PostedCommands {
  readonly #runs: Runs
  readonly #parts: RunStore['parts']
  readonly #mail: QueueDefinition<Mail>

  constructor(runs: Runs) {
    this.#runs = runs
    this.#parts = runs.store.parts
    this.#mail = mailOf(runs.store.workflow)
  }

  /** Only a command that may be refused needs another connection than that of the transaction. */
  async send(id: string, given: Posted, options: CallOptions): Promise<void> {
    const { driver, random } = this.#parts
    const command = given.type === 'start' ? { ...given, nonce: randomId(random), keep: STARTED_KEEP_MS } : given
    const stored = await driver.maps.getWithin?.(this.#runs.store.map, id, options)
    const found = stored && decodeHead(stored)
    const head = found && !isTombstone(found) ? found : undefined
    let fits = head !== undefined && !hasEnded(head)
    if (command.type === 'signal') fits ||= head === undefined && (await this.#findStart(id, options)) !== undefined
    else if (head === undefined) {
      // The deduplication id lets others find the start. Another transaction with the same start waits for this one.
      if (!(await this.#post(command, { key: id, deduplicate: { id, window: 0 } }, options)).isDuplicate) return
    } else if (command.signal === undefined) {
      if (head.inputHash !== fingerprintOf(command.input)) await this.#check(id, command, options)
      return
    }
    if (!fits) await this.#check(id, command, options)
    await this.#post(command, { key: id }, options)
  }

  /**
   * Waits until the signals that transactions have committed are in the run. Carrying them out here could double them,
   * because a run that continues as new forgets its older signals. Resolves with false if `isFutile` ends the wait.
   */
  async awaitSignals(id: string, options: CallOptions, isFutile?: () => boolean): Promise<boolean> {
    const { driver, clock } = this.#parts
    if (driver.isWithin?.() === true) return true
    const { signal, deadline } = endOfCall(this.#parts, options)
    const last = await driver.messages.findLast?.(this.#mail.name, id, SIGNAL_HEADER, options)
    if (last === undefined) return true
    for (let round = 0; clock.now() < deadline; round++) {
      if (isFutile?.() === true) return false
      await pause(this.#parts, pauseLength(PAUSES, round), signal)
      if ((await driver.messages.inspect(this.#mail.name, last, options)) === undefined) return true
    }
    const message = `an earlier signal has not reached ${this.#runs.store.nameOf(id)} yet: check that a program executes its workflow, and try again`
    throw new TroupeError('TIMEOUT', message)
  }

  /** Carries out a committed start whose message still waits, so that a run exists from its commit on. */
  hasten(id: string, options: CallOptions): Promise<void> {
    const { driver, codec } = this.#parts
    return outside(this.#parts, async () => {
      const found = await this.#findStart(id, options)
      const message = found === undefined ? undefined : await driver.messages.inspect(this.#mail.name, found, options)
      if (message === undefined) return
      await this.#runs.send(id, codec.decode(message.payload) as Start, options).catch((error: unknown) => {
        if (!isRefusal(error)) throw error
      })
    })
  }

  /** Repeats a call that has not found its run, after {@link hasten}. */
  reach<Result>(id: string, options: CallOptions, call: () => Promise<Result>): Promise<Result> {
    return call().catch(async (error: unknown) => {
      if (!isTroupeError(error, 'NOT_FOUND')) throw error
      try {
        await this.hasten(id, options)
        return await call()
      } catch (again) {
        // The run may have got the first call before it was gone. Only an answer of a run says more than that.
        if (error.outcome !== 'unknown') throw again
        if (isDenial(again)) throw deniedRepeat(again)
        const isUnanswered =
          isRetryable(again) || isTroupeError(again, 'NOT_FOUND', 'CLOSED') || again === options.signal?.reason
        throw isUnanswered ? error : again
      }
    })
  }

  async #findStart(id: string, options: CallOptions): Promise<string | undefined> {
    return this.#parts.driver.messages.find?.(this.#mail.name, id, options)
  }

  /** Rejects if the run would refuse the command now. */
  async #check(id: string, command: Posted, options: CallOptions): Promise<void> {
    await this.hasten(id, options)
    // Only the owner applies the schema to an unchecked input, so compare the input as it was given.
    const given = command.type === 'start' &&
      command.isUnchecked === true && { givenHash: fingerprintOf(command.input) }
    const { plan } = changeFor({ ...command, ...given }, this.#runs.store, () => {})
    const trial: Change<unknown> = { reads: 'once', plan: (draft) => plan(new Draft(draft, draft.now)) }
    await outside(this.#parts, () => this.#runs.change(id, trial, options))
  }

  #post(command: Posted, sending: SendOptions, options: CallOptions): Promise<Sent> {
    const { name, rules } = this.#mail
    const marked = command.signal === undefined ? sending : { ...sending, headers: { [SIGNAL_HEADER]: '1' } }
    // The queue has no schema, so the message is no promise.
    const message = outgoingMessage(this.#mail, command, marked, this.#parts.codec) as OutgoingMessage
    return this.#parts.driver.queues.send({ name, rules }, message, options)
  }
}
