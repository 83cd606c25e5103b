/**
 * A cache's lease on the keys of one map in one shard. It asks the shard's leader again and again which keys have
 * changed. Each answer invalidates those keys, and confirms all others. See decision 64.
 */

import { Backoff, type Pauses } from '../../../base/backoff.ts'
import type { Random } from '../../../base/random.ts'
import { DEFAULT_TIMEOUT_MS, detached, type Millis, type TimePorts } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import type { ChangedKeys, ChangedKeysOptions, Revision } from '../../../contract/contract.ts'
import { waitAtMost } from '../waiting.ts'

/** How long a read waits at most for a lease to begin. */
export const OPENING_MS: Millis = 1000
/** A lease ends when no read has used it for this long, or for its bound on staleness if that is longer. */
const IDLE_MS: Millis = 10_000
/** The least time between two questions, in which the changes of a busy map gather. */
const GAP_MS: Millis = 10
const LONGEST_WAIT_MS: Millis = 2500
const AFTER_FAILURES: Pauses = { firstMs: 50, longestMs: 2000 }
const NEVER = Number.POSITIVE_INFINITY

export interface LeasePorts extends TimePorts {
  readonly random: Random
  readonly closed: AbortSignal
  /** Resolves when the writes have ended of which the cache will not be told. */
  settled(): Promise<void>
  ask(options: ChangedKeysOptions): Promise<ChangedKeys>
  /** Returns a number above those of all reads that have begun. */
  tick(): number
  /** Reports the revision of a key that has changed; 0n if the key is absent. */
  seen(key: string, revision: Revision): void
  ended(): void
}

export class ShardLease {
  /** The lease covers the reads with a higher number, because it learns of each change after them. */
  since: number = NEVER
  /** When the last answered question was sent. The cache knows of every write that was acknowledged by then. */
  confirmedAt: Millis = -NEVER
  usedAt: Millis
  /** The lowest bound on staleness among the readers. */
  boundMs: Millis
  /** Resolves when the lease has begun, or has failed to begin soon. */
  readonly opened: Promise<unknown>
  readonly #ports: LeasePorts
  #position: string | undefined

  constructor(ports: LeasePorts, boundMs: Millis) {
    this.#ports = ports
    this.boundMs = boundMs
    this.usedAt = ports.clock.now()
    const first = new Promise<void>((tried) => void detached(ports.scheduler, () => this.#keep(tried)))
    this.opened = waitAtMost(ports, OPENING_MS, first)
  }

  get isStanding(): boolean {
    return this.since !== NEVER
  }

  async #keep(tried: () => void): Promise<void> {
    const ports = this.#ports
    const backoff = new Backoff(AFTER_FAILURES, ports.random)
    await ports.settled()
    while (!ports.closed.aborted && ports.clock.now() - this.usedAt < Math.max(IDLE_MS, this.boundMs)) {
      const gap = this.isStanding ? GAP_MS : 0
      const isRenewed = await this.#renew()
      tried()
      if (isRenewed) backoff.reset()
      const rest = isRenewed ? this.confirmedAt + gap - ports.clock.now() : backoff.next()
      if (rest > 0) await pauseUnlessAborted(ports, rest, ports.closed)
    }
    this.since = NEVER
    tried()
    ports.ended()
  }

  /** Returns false if the leader has not answered. The entries then grow too old, and readers get the error themselves. */
  async #renew(): Promise<boolean> {
    const ports = this.#ports
    const askedAt = ports.clock.now()
    // The answer is due before the present confirmation is half as old as the bound.
    const spare = this.confirmedAt + this.boundMs / 2 - askedAt
    const wait = Math.floor(Math.max(0, Math.min(spare, this.boundMs / 4, LONGEST_WAIT_MS)))
    try {
      const { changes, position } = await ports.ask({ since: this.#position, wait, timeout: wait + DEFAULT_TIMEOUT_MS })
      if (changes === undefined) this.since = ports.tick()
      for (const { key, revision } of changes ?? []) ports.seen(key, revision)
      this.#position = position
      this.confirmedAt = askedAt
      return true
    } catch {
      return false
    }
  }
}
