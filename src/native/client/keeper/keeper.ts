/** Runs on each node, and makes the backups that are due. See docs/decisions/0097-backups-are-a-numbered-history.md. */

import { defined } from '../../../base/argument.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { ValueCodec } from '../../../base/value/codec.ts'
import { JoinedSignal } from '../../../call/aborts.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import { BackupAttempt } from './attempt.ts'
import { type BackupPorts, type Failure, failureOf, WAITS } from './ports.ts'
import { SharedRecord } from './record.ts'
import { BackupSchedule } from './schedule.ts'

export interface BackupPlan {
  readonly everyMs: Millis
  readonly keep: number
}

/** How often a node reads the record: while it waits for the next backup, and while that is due. */
const [IDLE_POLL_MS, DUE_POLL_MS] = [5000, 500]
const LOCK = { permits: 1, of: 1, ttl: 10_000, lockDelay: 0, wait: false } as const

export class BackupKeeper {
  readonly #ports: BackupPorts
  readonly #plan: BackupPlan
  readonly #record: SharedRecord
  readonly #schedule: BackupSchedule
  /** A failure that the record does not have, because the cluster takes no writes. */
  #ownFailure: Failure | undefined
  /** After its failure, a node lets the others try first, because the fault may be its own. */
  #restsUntil: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: BackupPorts, plan: BackupPlan) {
    this.#ports = ports
    this.#plan = plan
    this.#record = new SharedRecord(ports.driver)
    this.#schedule = new BackupSchedule(ports.clock, plan.everyMs, ports.archive.target)
  }

  /** Resolves when the signal has aborted. */
  async run(): Promise<void> {
    const { signal, clock } = this.#ports
    while (!signal.aborted) {
      // A cluster that answers no reads has findings of its own.
      const isDue = await this.#look().catch(() => false)
      if (isDue && clock.now() >= this.#restsUntil) await this.#tryToWork()
      await pauseUnlessAborted(this.#ports, Math.min(IDLE_POLL_MS, this.#schedule.leftMs || DUE_POLL_MS), signal)
    }
  }

  /** Reads the record, and resolves with whether a backup is due. */
  async #look(): Promise<boolean> {
    await this.#record.read({ signal: this.#ports.signal })
    this.#publish()
    return this.#schedule.leftMs === 0
  }

  #publish(): void {
    const { value } = this.#record
    this.#schedule.note(value)
    if (this.#schedule.leftMs > 0) this.#ownFailure = undefined
    const last = value.last && { name: value.last.name, bytes: value.last.bytes, ageMs: this.#schedule.ageMs }
    this.#ports.publish({ isRestoring: false, ...defined({ last, failure: this.#ownFailure ?? value.failure }) })
  }

  async #tryToWork(): Promise<void> {
    const { driver, node, signal } = this.#ports
    try {
      // Each backup contains the held lock. With the identity in its name, that does not delay a restored cluster.
      const name = `troupe/backup/${this.#record.value.cluster.toString(16)}`
      const hold = await driver.locks.acquire(name, { ...LOCK, value: new ValueCodec().encode(node), signal })
      const held = new JoinedSignal([signal, hold.lost])
      this.#ownFailure = undefined
      try {
        if (await this.#look()) await this.#work(held.signal)
      } finally {
        held.release()
        await hold.release({})
      }
    } catch (error) {
      // `CONFLICT` means that another node has taken over. That may also be so while this one gets no answers.
      if (signal.aborted || isTroupeError(error, 'LOCKED', 'CONFLICT', ...WAITS)) return
      this.#ownFailure = this.#ownFailure === undefined ? this.#report(error) : failureOf(error)
      this.#publish()
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    const record = this.#record
    try {
      await new BackupAttempt({ ...this.#ports, signal }, record).run(this.#plan.keep)
      this.#publish()
    } catch (error) {
      if (this.#ports.signal.aborted) return record.change({ worker: undefined })
      if (isTroupeError(error, 'CONFLICT')) throw error
      await record.change({ worker: undefined, failure: this.#report(error), failures: record.value.failures + 1 })
      this.#publish()
      this.#restsUntil = this.#ports.clock.now() + this.#schedule.leftMs + 2 * DUE_POLL_MS
    }
  }

  #report(error: unknown): Failure {
    const { code, message } = failureOf(error)
    this.#ports.log.add({ level: 'error', module: 'backup', code, message: `the backup has failed: ${message}` })
    return { code, message }
  }
}
