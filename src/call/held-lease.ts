/**
 * The holder's side of a lease, for all engines: until when the holder may rely on it, and how it learns of the loss.
 * Each engine decides when to send a renewal, because it sends those of many leases together in its own way.
 */

import { TroupeError } from '../base/error.ts'
import type { Clock, Millis } from '../base/time.ts'

/** The facts that a program shares with its renewer, which is another thread. Each sees the times on its own clock. */
export interface Renewals {
  /** When the program sent the last of its own renewals that succeeded. */
  sentAt: Millis
  /** When the program read the answer to that renewal. */
  answeredAt: Millis
  /** When the renewer sent the last of its renewals that succeeded. */
  renewerSentAt: Millis
  isEnded: boolean
}

export interface LeaseTerms {
  /** The lease in an error message. Default: 'the lease'. */
  readonly name?: string
  readonly ttl: Millis
  /** How much earlier than the engine the holder gives the lease up. */
  readonly margin: Millis
  /** When the holder asked for the lease. */
  readonly sentAt: Millis
  /** When the first term ends at the earliest. Default: after the `ttl`. */
  readonly endsAt?: Millis
  /** Called once, when the lease is ended or lost. The signal aborts after that. */
  readonly onEnd?: () => void
}

/**
 * The holder trusts a lease by its own clock, from the moment when it sent the last answered renewal. The engine counts
 * from the arrival of this renewal, which is later.
 */
export class HeldLease {
  readonly ttl: Millis
  /** When this thread sent its last successful renewal. */
  renewedAt: Millis
  validUntil: Millis
  isEnded = false
  /** Undefined if no renewer extends this lease. */
  renewals: Renewals | undefined
  readonly #clock: Pick<Clock, 'now'>
  readonly #terms: LeaseTerms
  readonly #lost = new AbortController()

  constructor(clock: Pick<Clock, 'now'>, terms: LeaseTerms) {
    const { ttl, margin, sentAt, endsAt = sentAt + ttl } = terms
    this.#clock = clock
    this.#terms = terms
    this.ttl = ttl
    this.renewedAt = sentAt
    this.validUntil = endsAt - margin
  }

  /** Aborts with `LEASE_LOST` when the lease is lost. */
  get signal(): AbortSignal {
    return this.#lost.signal
  }

  /** Compares the clock, and then returns the signal. After a pause of the process, no timer has fired yet. */
  get lost(): AbortSignal {
    if (!this.isEnded && this.hasRunOut(this.#clock.now())) this.lose('could not be renewed within its `ttl`')
    return this.signal
  }

  hasRunOut(at: Millis): boolean {
    if (at >= this.validUntil && this.renewals !== undefined) this.#extend(this.renewals.renewerSentAt + this.ttl)
    return at >= this.validUntil
  }

  /** Notes that the engine has confirmed a renewal. */
  renewed(sentAt: Millis, endsAt: Millis = sentAt + this.ttl): void {
    this.renewedAt = Math.max(this.renewedAt, sentAt)
    this.#extend(endsAt)
    if (this.renewals === undefined) return
    this.renewals.sentAt = sentAt
    this.renewals.answeredAt = this.#clock.now()
  }

  /** Does nothing if the lease has ended already. */
  lose(why: string, cause?: unknown): void {
    if (this.isEnded) return
    this.end()
    const message = `${this.#terms.name ?? 'the lease'} ${why}: stop the work that relies on it`
    this.#lost.abort(new TroupeError('LEASE_LOST', message, { cause }))
  }

  /** Stops the renewals. The engine may still have the lease. */
  end(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#terms.onEnd?.()
    if (this.renewals !== undefined) this.renewals.isEnded = true
  }

  #extend(endsAt: Millis): void {
    this.validUntil = Math.max(this.validUntil, endsAt - this.#terms.margin)
  }
}
