/** Renews the locks of entities and workflows together: one timer for all, and one request for each shard. */

import { appendTo } from '../../../base/collection/lists.ts'
import { type Millis, nextBeat, type Timer } from '../../../base/time.ts'
import type { Router } from '../route/router.ts'
import { LEASE_BEAT_MS } from './delegation.ts'
import { SessionLease } from './session-lease.ts'

export class LeaseBeat {
  readonly #router: Router
  readonly #leases = new Set<SessionLease>()
  #timer: Timer | undefined

  constructor(router: Router) {
    this.#router = router
  }

  /** Renews a granted lease until it is over. */
  add(lease: SessionLease): void {
    this.#leases.add(lease)
    if (this.#timer === undefined) this.#plan()
  }

  #plan(): Millis {
    const { clock, scheduler } = this.#router
    const at = nextBeat(clock, LEASE_BEAT_MS)
    this.#timer = scheduler.at(at, () => this.#beat())
    return at
  }

  #beat(): void {
    this.#timer = undefined
    for (const lease of this.#leases) if (lease.isOver) this.#leases.delete(lease)
    if (this.#leases.size === 0) return
    const nextAt = this.#plan()
    const due = new Map<number, SessionLease[]>()
    for (const lease of this.#leases) if (lease.isDueBefore(nextAt)) appendTo(due, lease.shard, lease)
    for (const [shard, leases] of due) SessionLease.renew(this.#router, shard, leases)
  }
}
