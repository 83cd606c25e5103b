/** Cleans the database for everybody: ends the leases of programs that are gone, and deletes old changes. */

import { clearInterval, setInterval } from 'node:timers'
import type { Millis } from '../../base/time.ts'
import type { Database, Statement } from './database.ts'
import type { Wakeups } from './notifier.ts'

const ROUND_MS: Millis = 1000
const TEND: Statement = { text: 'SELECT @.end_leases(), @.compact(@.clock() - $1), @.forget_old()', isWrite: false }

export class Tender {
  readonly #database: Database
  readonly #wakeups: Wakeups
  readonly #historyMs: Millis
  #timer: NodeJS.Timeout | undefined
  #isBusy = false

  constructor(database: Database, wakeups: Wakeups, historyMs: Millis) {
    this.#database = database
    this.#wakeups = wakeups
    this.#historyMs = historyMs
  }

  start(): void {
    this.#timer ??= setInterval(() => void this.#tend(), ROUND_MS)
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  async #tend(): Promise<void> {
    if (this.#isBusy) return
    this.#isBusy = true
    try {
      await this.#database.attempt(TEND, [Math.ceil(this.#historyMs)], this.#database.calls.closing)
      await this.#wakeups.findOthers()
    } catch {
      // Ignore a failure, because the next round does the work.
    } finally {
      this.#isBusy = false
    }
  }
}
