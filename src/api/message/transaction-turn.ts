/**
 * The turn of a transaction among the calls of this program that want the same keys. Turns only save runs and keep
 * them fair: the commit checks the revisions in any case.
 */

import type { Millis, Timer } from '../../base/time.ts'
import { allEnded } from '../../call/steps.ts'
import type { UpdateSlot } from '../data/map/update-queue.ts'
import { within } from '../data/waiting.ts'
import type { TransactionCall } from './transaction-run.ts'

/** How long the turn for a key lasts at most, so that neither an endless function nor the line of another key blocks it. */
const TURN_MS: Millis = 1000

export class Turn {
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
    for (const timer of this.#timers.splice(0)) timer.cancel()
    for (const slot of this.#slots.values()) slot.leave()
    this.#slots.clear()
  }
}
