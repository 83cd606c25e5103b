/**
 * Runs on each node. It makes the backups that are due, and keeps the cluster the owner of its target.
 * See docs/decisions/0097-backups-are-a-numbered-history.md.
 */

import { defined } from '../../base/argument.ts'
import { isTroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { ValueCodec } from '../../base/value/codec.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import { BackupAttempt } from './attempt.ts'
import type { Listing } from './history.ts'
import { copyMaps } from './map-copies.ts'
import type { KeeperPorts } from './marks.ts'
import { LEASE_MS, type Ownership, RENEW_MS } from './ownership.ts'
import { type BackupPlan, type Failure, failureOf, WAITS } from './ports.ts'
import { SharedRecord } from './record.ts'
import { admit } from './retention.ts'
import { BackupSchedule } from './schedule.ts'
import { lacksBackup, ShipmentRecord } from './shipment.ts'
import { Shipper } from './shipper.ts'

/** How often a node reads the record: while it waits for the next backup, and while that is due. */
const [IDLE_POLL_MS, DUE_POLL_MS] = [5000, 500]
const LOCK = { permits: 1, of: 1, ttl: 10_000, lockDelay: 0, wait: false } as const

export class BackupKeeper {
  readonly #ports: KeeperPorts
  readonly #plan: BackupPlan
  readonly #ownership: Ownership
  readonly #record: SharedRecord
  readonly #schedule: BackupSchedule
  readonly #shipper: Shipper
  /** Whether the logs continue no backup. */
  #hasGap = false
  /** Whether the cluster owned the target when this node last learned of its owner. */
  #isOwner = false
  /** A failure that the record does not have, because the cluster takes no writes. */
  #ownFailure: Failure | undefined
  /** Why this node cannot renew the lease on the target. */
  #leaseFailure: Failure | undefined
  /** After its failure, a node lets the others try first, because the fault may be its own. */
  #restsUntil: Millis = Number.NEGATIVE_INFINITY

  constructor(ports: KeeperPorts, plan: BackupPlan, ownership: Ownership) {
    this.#ownership = ownership
    this.#ports = ports
    this.#plan = plan
    this.#record = new SharedRecord(ports.driver)
    this.#schedule = new BackupSchedule(ports.clock, plan.everyMs, ports.archive.target)
    this.#shipper = new Shipper(ports, this.#mayWrite)
  }

  /** Resolves when the signal has aborted. */
  async run(): Promise<void> {
    await Promise.all([this.#own(), this.#backUp(), this.#shipper.run(), copyMaps(this.#ports, this.#mayWrite)])
  }

  readonly #mayWrite = (): boolean => this.#isOwner && this.#ports.marks.state === 'original'

  async #own(): Promise<void> {
    const { archive, clock, driver, log, marks, signal } = this.#ports
    const record = new SharedRecord(driver)
    for (let ownedAt = clock.now(); !signal.aborted;) {
      const nextAt = clock.now() + RENEW_MS
      // Only a cluster that answers reads is alive. A node that has outlived the data must not keep a successor out.
      const read = await record.read({ signal, timeout: RENEW_MS }).catch(() => undefined)
      const value = read === undefined || (await this.#givesWay()) ? undefined : read
      try {
        if (value !== undefined && marks.state !== 'original') await marks.check(signal)
        if (value !== undefined && !(await this.#ownership.renew(value.cluster, signal))) {
          const options = { signal, admit: (listing: Listing) => admit(value, listing, archive.target) }
          await this.#ownership.claim(value.cluster, options)
        }
        if (value !== undefined) await marks.write(signal)
        this.#isOwner ||= value !== undefined
        ownedAt = clock.now()
        this.#leaseFailure = undefined
      } catch (error) {
        if (isTroupeError(error, 'WRONG_CLUSTER')) this.#isOwner = false
        if (!signal.aborted && (isTroupeError(error, 'WRONG_CLUSTER') || clock.now() - ownedAt > LEASE_MS)) {
          if (this.#leaseFailure === undefined) log.add({ level: 'error', module: 'backup', ...failureOf(error) })
          this.#leaseFailure = failureOf(error)
        }
      }
      if (value?.cluster === this.#record.value.cluster) this.#publish()
      await pauseUnlessAborted(this.#ports, Math.max(nextAt - clock.now(), DUE_POLL_MS), signal)
    }
  }

  async #backUp(): Promise<void> {
    const { signal, clock, marks } = this.#ports
    while (!signal.aborted) {
      // A cluster that answers no reads has findings of its own.
      const isDue = (await this.#look().catch(() => false)) && marks.state !== 'copy'
      // A restore replaces the record, and so ends the failures of the empty cluster.
      const rests = this.#record.value.failures > 0 && clock.now() < this.#restsUntil
      if (isDue && !rests && !(await this.#givesWay())) await this.#tryToWork()
      await pauseUnlessAborted(this.#ports, Math.min(IDLE_POLL_MS, this.#schedule.leftMs || DUE_POLL_MS), signal)
    }
  }

  /** Whether this cluster meets an older one of its name, which should own the target. */
  async #givesWay(): Promise<boolean> {
    const { driver, signal } = this.#ports
    const status = await driver.status({ signal, timeout: RENEW_MS }).catch(() => undefined)
    return status?.rival?.prevails === true
  }

  /** Reads the record, and resolves with whether a backup is due. */
  async #look(): Promise<boolean> {
    const { driver, archive, signal } = this.#ports
    const { shipment } = await new ShipmentRecord(driver, archive.target).read({ signal })
    await this.#record.read({ signal })
    this.#hasGap = driver.backups.tails().areKnown && lacksBackup(shipment, this.#record.value)
    this.#publish()
    return this.#schedule.leftMs === 0
  }

  #publish(): void {
    const { value } = this.#record
    this.#schedule.note(value, this.#hasGap)
    if (this.#schedule.leftMs > 0) this.#ownFailure = undefined
    const took = defined({ tookMs: value.last?.tookMs && Math.round(value.last.tookMs) })
    const last = value.last && { name: value.last.name, bytes: value.last.bytes, ageMs: this.#schedule.ageMs, ...took }
    const failure = this.#ownFailure ?? value.failure ?? this.#leaseFailure
    const followed = this.#ports.driver.backups.tails().areKnown ? last : undefined
    // `#hasGap` is too old for this: it stands still while this node makes a backup.
    const { shipment, behindMs: unshippedMs } = this.#shipper
    const behindMs = followed && Math.round(lacksBackup(shipment, value) ? followed.ageMs : unshippedMs)
    this.#ports.publish({ isRestoring: false, ...defined({ last, behindMs, failure }) })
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
      const attempt = new BackupAttempt({ ...this.#ports, signal }, record, this.#ownership)
      await attempt.run(this.#plan, this.#hasGap)
      this.#leaseFailure = undefined
      this.#isOwner = true
      await this.#look().catch(() => {})
      // A target that refuses deletions has failed the backup's own.
      await attempt.tidy().catch(() => {})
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
