/** A lock: a weighted semaphore with a queue. Leases hold its permits, or wait for them. */

import { assert } from '../../../../base/assert.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { encodeLockState, LOCK_STATE_LIMIT_BYTES, type LockClaim } from '../../../format/command/lease.ts'

export interface Claim extends LockClaim {
  /** How long the lock stays closed after the lease of its holder has expired. */
  readonly delayMs: number
}

/**
 * The permits and the queue of a lock. First come, first served: while a caller waits, no other gets a permit, however
 * few it needs.
 *
 * Invariant: a lease has one claim, which either holds or waits. Invariant: `#used` is the permits of all holders, at
 * most `of`. Invariant: holders are in the order of their tokens.
 */
export class Lock {
  readonly name: string
  of: number
  /** Nobody gets the lock before this time, because the lease of a holder has expired; 0 if there is no such delay. */
  shutUntil: LeaderMicros = 0
  revision = 0
  readonly #holders: Map<number, Claim> = new Map()
  #waiters: Map<number, Claim> = new Map()
  #used = 0

  constructor(name: string, of: number) {
    this.name = name
    this.of = of
  }

  get holding(): number {
    return this.#holders.size
  }

  get waiting(): number {
    return this.#waiters.size
  }

  get holders(): Iterable<Claim> {
    return this.#holders.values()
  }

  get waiters(): Iterable<Claim> {
    return this.#waiters.values()
  }

  /** Whether the lock has no state that must be kept. */
  get isIdle(): boolean {
    return this.holding === 0 && this.waiting === 0 && this.shutUntil === 0
  }

  holder(lease: number): Claim | undefined {
    return this.#holders.get(lease)
  }

  waiter(lease: number): Claim | undefined {
    return this.#waiters.get(lease)
  }

  /** Whether a new caller would get the lock at once. */
  isFree(permits: number): boolean {
    return this.waiting === 0 && this.#fits(permits)
  }

  /** Whether the holder of this token still has the lock. */
  isHeldBy(token: number): boolean {
    for (const { number } of this.#holders.values()) if (number === token) return true
    return false
  }

  /** The newest token of a holder of the lock; 0 if there is none. */
  get newestToken(): number {
    let newest = 0
    for (const { number } of this.#holders.values()) newest = number
    return newest
  }

  hold(claim: Claim): void {
    this.#holders.set(claim.lease, claim)
    this.#used += claim.permits
  }

  wait(claim: Claim): void {
    this.#waiters.set(claim.lease, claim)
  }

  /** Removes and returns the first waiting claim, if there are enough permits for it. */
  takeNext(): Claim | undefined {
    for (const claim of this.#waiters.values()) {
      if (!this.#fits(claim.permits)) return undefined
      this.#waiters.delete(claim.lease)
      return claim
    }
    return undefined
  }

  /** Removes the claim of a lease, and returns whether it held the lock. Undefined if the lease has no claim. */
  remove(lease: number): { readonly claim: Claim; readonly held: boolean } | undefined {
    const held = this.#holders.get(lease)
    if (held !== undefined) {
      this.#holders.delete(lease)
      this.#used -= held.permits
      assert(this.#used >= 0, 'a holder returns only the permits that it has taken')
      return { claim: held, held: true }
    }
    const waiting = this.#waiters.get(lease)
    if (waiting === undefined) return undefined
    this.#waiters.delete(lease)
    return { claim: waiting, held: false }
  }

  /** Puts this lease first in the queue of the lock, if it waits. */
  prefer(lease: number): void {
    const preferred = this.#waiters.get(lease)
    if (preferred === undefined) return
    this.#waiters.delete(lease)
    this.#waiters = new Map([[lease, preferred], ...this.#waiters])
  }

  encode(isBrief = false): Uint8Array {
    const listed = this.holding + (isBrief ? 1 : this.waiting)
    const writer = new ByteWriter(Math.min(LOCK_STATE_LIMIT_BYTES, 64 + 32 * listed))
    encodeLockState(writer, this, isBrief)
    return writer.take()
  }

  #fits(permits: number): boolean {
    return this.shutUntil === 0 && this.#used + permits <= this.of
  }
}
