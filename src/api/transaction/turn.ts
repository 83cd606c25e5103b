/**
 * The turns of a transaction: among the calls of this program that want the same keys, and in the engine among those of
 * all programs. Turns only save runs and keep them fair: the commit checks the revisions in any case.
 */

import { isTroupeError } from '../../base/error.ts'
import { TRANSACTION_LIMIT, TURN_LIMIT_MS } from '../../base/limit.ts'
import type { Millis, Timer } from '../../base/time.ts'
import { allEnded } from '../../call/steps.ts'
import type { Reserved, Turn } from '../../contract/contract.ts'
import type { UpdateSlot } from '../data/map/update-queue.ts'
import { within } from '../data/waiting.ts'
import { optionsLeft, type TransactionCall, type TransactionRun } from './run.ts'

/** How long the turn for a key lasts at most, so that neither an endless function nor the line of another key blocks it. */
const TURN_MS: Millis = 1000

/** For how long after a conflict with another program the calls that wait here ask the engine for a turn at once. */
const RIVAL_MS: Millis = 1000
/** A turn in the engine lasts this long, and twice as long as the function has taken before. */
const HOLD_MS: Millis = 1000

export class LocalTurn {
  readonly #call: TransactionCall
  readonly #slots = new Map<string, UpdateSlot>()
  readonly #timers: Timer[] = []

  constructor(call: TransactionCall) {
    this.#call = call
  }

  /** Whether other calls have or await a turn for this key, while this transaction has none. */
  isOfOthers(line: string): boolean {
    return !this.#slots.has(line) && this.#call.parts.updates.isBusy(line)
  }

  /**
   * Waits for the earlier calls with these keys, unless the present turn covers them. It joins all lines in one step,
   * so two transactions stand in the same order in each line, and cannot wait for each other.
   */
  async take(lines: readonly string[]): Promise<void> {
    if (lines.every((line) => this.#slots.has(line))) return
    this.leave()
    const { parts, end } = this.#call
    const wait = <Before>(before: Promise<Before>): Promise<Before> =>
      within(before, 'the earlier transactions with the same keys', end, parts)
    const enter = async (line: string): Promise<void> => {
      const slot = await parts.updates.enter(line, wait)
      // The slot stays after its time, so that a slow function may still commit, and need not wait again.
      this.#slots.set(line, slot)
      this.#timers.push(parts.scheduler.at(parts.clock.now() + TURN_MS, () => slot.leave()))
    }
    await allEnded(lines.map(enter))
  }

  leave(): void {
    if (this.#slots.size === 0) return
    for (const timer of this.#timers.splice(0)) timer.cancel()
    for (const slot of this.#slots.values()) slot.leave()
    this.#slots.clear()
  }
}

/** Asks the engine for turns on the keys that the runs of one transaction have used. */
export class EngineTurns {
  readonly #call: TransactionCall
  /** The newest keys first. */
  #wanted: ReadonlyMap<string, Reserved> = new Map()
  #longestMs: Millis = 0

  constructor(call: TransactionCall) {
    this.#call = call
  }

  /** Waits for a turn after a run has lost. Resolves with undefined if the next run needs none, or can get none. */
  async after(run: TransactionRun): Promise<Turn | undefined> {
    const { driver, updates, clock } = this.#call.parts
    this.#add(run)
    if (!run.hasYielded) for (const line of run.changed) updates.noteRival(line, clock.now() + RIVAL_MS)
    else if (!run.changed.some((line) => updates.hasRival(line, clock.now()))) return undefined
    // A turn that ends before the function would hold up others in vain.
    if (this.#wanted.size === 0 || run.durationMs >= TURN_LIMIT_MS) return undefined
    const holdMs = Math.min(Math.ceil(HOLD_MS + 2 * this.#longestMs), TURN_LIMIT_MS)
    try {
      return await driver.transactions.reserve?.([...this.#wanted.values()], holdMs, optionsLeft(this.#call))
    } catch (error) {
      if (isTroupeError(error, 'TIMEOUT', 'FULL', 'OVERLOADED')) return undefined
      throw error
    }
  }

  /**
   * The keys may depend on the values, so those of earlier runs stay. A run that writes a key which its turn only shares
   * loses this turn. The next run may choose yet another key, so its turn shares none.
   */
  #add({ wanted, durationMs }: TransactionRun): void {
    const all = new Map(wanted)
    for (const [name, earlier] of this.#wanted) {
      if (all.has(name) ? earlier.isWritten : all.size < TRANSACTION_LIMIT) all.set(name, earlier)
    }
    if ([...wanted].some(([name, { isWritten }]) => isWritten && this.#wanted.get(name)?.isWritten === false))
      for (const [name, one] of all) all.set(name, { ...one, isWritten: true })
    this.#wanted = all
    this.#longestMs = Math.max(this.#longestMs, durationMs)
  }
}
