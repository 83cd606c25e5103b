/**
 * A renewer is another thread of a program. It renews the program's leases and its presence while the program's event
 * loop is blocked (docs/decisions/0054-another-thread-renews-the-ownership-of-entities.md).
 */

import type { Millis } from '../../../base/time.ts'
import type { Renewals } from '../../../call/held-lease.ts'

/** A lease of a shard, or the id with which a program has joined its peers. */
export type Renewed = { readonly shard: number; readonly lease: number } | { readonly program: string }

export interface Delegation {
  readonly renewed: Renewed
  /** How long one renewal lasts. */
  readonly ttl: Millis
  /** How long the renewer continues after the last answer to the program's own renewals. */
  readonly pauseLimit: Millis
}

export interface Renewer {
  /** Starts the renewer unless it runs. Resolves when it can renew, or has failed to start. */
  ready(): Promise<void>
  /** Gives the renewer a delegation, which lasts until `isEnded` is set. */
  take(delegation: Delegation, sentAt: Millis): Renewals
  close(): void
}
