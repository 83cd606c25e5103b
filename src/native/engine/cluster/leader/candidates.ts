/**
 * Removes dead processes (candidates) from the queues for locks. Otherwise each of them would get the lock in turn, and
 * keep it until its lease ends. A waiting process has a watch open for its turn, so a missing watch shows its death
 * long before its lease ends.
 */

import { type Millis, type TimePorts, type Timer, untilBeat } from '../../../../base/time.ts'
import { anonymousCommand } from '../../../format/command/command.ts'
import { encodeLeaseRemaining, GRANT_MAP, LEASE_COMMAND } from '../../../format/command/lease.ts'
import type { LeaseView } from '../../machine/table/leader-view.ts'
import type { ReplyTarget } from '../stream/source.ts'

export interface CandidatePorts extends TimePorts {
  isActive(): boolean
  leases(): LeaseView
  isWatched(map: string, key: string): boolean
  propose(target: ReplyTarget, id: number, command: Uint8Array): void
}

/**
 * How often candidates are reviewed. One that has no watch open at two reviews in a row is dead. Clients find a new
 * leader within that time.
 */
const REVIEW_MS: Millis = 750
/** Ignores the replies: a dead candidate that is still in line at the next review is removed again. */
const NOBODY: ReplyTarget = { reply(): void {} }

export class Candidates {
  readonly #ports: CandidatePorts
  /** Leases of candidates that did not watch at the last review. */
  #absent: ReadonlySet<number> = new Set()
  #timer: Timer | undefined

  constructor(ports: CandidatePorts) {
    this.#ports = ports
  }

  /** Call this when log entries were applied, and when this replica begins to lead. */
  advance(): void {
    if (this.#timer === undefined && this.#ports.leases().hasWaiters && this.#ports.isActive()) this.#reviewLater(false)
  }

  stepDown(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#absent = new Set()
  }

  /** @param mayMove whether the review may move to a beat, because no candidate needs the whole pause */
  #reviewLater(mayMove: boolean): void {
    const { clock, scheduler } = this.#ports
    this.#timer = scheduler.at(clock.now() + (mayMove ? untilBeat(clock.wallTime(), REVIEW_MS) : REVIEW_MS), () => {
      this.#timer = undefined
      if (this.#ports.isActive()) this.#review()
    })
  }

  #review(): void {
    const absent = new Set<number>()
    for (const { lease } of this.#ports.leases().waiters())
      if (!this.#ports.isWatched(GRANT_MAP, `${lease}`)) absent.add(lease)
    const dead = [...absent].filter((lease) => this.#absent.has(lease))
    this.#absent = absent
    if (dead.length > 0) {
      const ended = dead.map((id) => ({ id, leftMs: 0 }))
      const command = anonymousCommand(LEASE_COMMAND.leaseRemaining, (writer) => encodeLeaseRemaining(writer, ended))
      this.#ports.propose(NOBODY, 0, command)
    }
    if (this.#ports.leases().hasWaiters) this.#reviewLater(absent.size === 0)
  }
}
