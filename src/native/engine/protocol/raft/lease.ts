/**
 * The lease of a leader, which answers reads without asking the others (Raft thesis §6.4.1). Replicas that confirm a
 * round of reads promise to elect nobody else for a while. If a majority has promised that, there is no other leader.
 *
 * This holds only while the clocks of all nodes run within 5 % of true speed. A lease is therefore shorter than the
 * promises, and begins when the round was sent. The leader counts only the promises of replicas whose clocks are known
 * to agree with its own: see `Liveness.clockAgrees`.
 */

import type { Millis } from '../../../../base/time.ts'

/** How long a replica that has confirmed a round elects nobody else. All nodes must agree on it. */
export const PROMISE_MS: Millis = 500
/** How long a lease lasts on the leader's clock: at 95 % of true speed, it ends before promises do at 105 %. */
const LEASE_MS: Millis = 0.9 * PROMISE_MS
/** How many times as fast as the leader's clock another one may run, so that its promise outlasts the lease. */
export const MOST_CLOCK_RATIO: number = PROMISE_MS / LEASE_MS
/** The most rounds that wait for promises. Older ones are forgotten, because newer ones give longer leases. */
const MOST_ROUNDS = 16

interface OpenRound {
  readonly round: number
  readonly since: Millis
}

export class Lease {
  #open: readonly OpenRound[] = []
  #until: Millis = -Infinity
  #isGivenUp = false

  holds(now: Millis): boolean {
    return now < this.#until
  }

  /** Whether another round should begin now, so that the lease does not end while there are reads. */
  needsRenewal(now: Millis): boolean {
    return now >= this.#until - LEASE_MS / 2
  }

  /** Notes that a round begins, to which replicas answer with promises. */
  begin(round: number, now: Millis): void {
    if (!this.#isGivenUp) this.#open = [...this.#open.slice(1 - MOST_ROUNDS), { round, since: now }]
  }

  /** Notes that a majority has made its promises in this round, and in all before. */
  confirm(round: number): void {
    const confirmed = this.#open.findLast((open) => open.round <= round)
    if (confirmed === undefined) return
    this.#until = Math.max(this.#until, confirmed.since + LEASE_MS)
    this.#open = this.#open.filter((open) => open.round > round)
  }

  /** Ends the lease, because other voters than those that have promised can elect a leader now. */
  end(): void {
    this.#until = -Infinity
  }

  /**
   * Ends the lease for the rest of the term, because the leader has asked a replica to take over. That request may
   * arrive at any time.
   */
  giveUp(): void {
    this.#isGivenUp = true
    this.#open = []
    this.end()
  }
}
