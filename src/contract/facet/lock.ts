/** The facets of locks, elections, and leases, whose keys live as long as their owner. */

import type { Millis } from '../../base/time.ts'
import type { CallOptions } from './call.ts'

/** How to acquire a lock. */
export interface AcquireOptions extends CallOptions {
  /** How many of the `of` permits this holder takes: 1 of 1 for a mutex, 1 of n for a semaphore. */
  readonly permits: number
  /** The number of permits that the lock has in all. */
  readonly of: number
  /**
   * How long the holder may be out of touch before it loses the lock; at least 1,000 ms. An engine may extend this time
   * for a holder to which it replies slowly.
   */
  readonly ttl: Millis
  /**
   * How long the holder keeps the lock while its event loop is blocked, if the driver can renew it from another thread.
   * Default: only for the rest of `ttl`.
   */
  readonly pauseLimit?: Millis
  /** Whether the engine may free the lock before the end of `ttl`, once the holder's connection has closed. */
  readonly isTied?: boolean
  /** How long the lock stays closed after its holder was lost, in milliseconds. */
  readonly lockDelay: Millis
  /**
   * Whether the caller waits in line for the lock, until `timeout` at the latest. If false, the call rejects with
   * `LOCKED` when the lock is held.
   */
  readonly wait: boolean
  /** A value by which others recognise the holder. */
  readonly value: Uint8Array
}

/** A lock, or some permits of a semaphore, that this process holds. */
export interface Hold {
  /** The name of the lock or office. */
  readonly name: string
  /** The fencing token: it grows with every grant of this name, across all holders and failures. */
  readonly token: bigint
  /**
   * Aborts with `LEASE_LOST` when the lease is over by this process's own clock, which is before the cluster gives the
   * lock to another holder.
   */
  readonly lost: AbortSignal
  /**
   * Releases the lock. Resolves even if the lock was lost already. With `to`, the waiting candidate with this value
   * gets it next.
   */
  release(options: CallOptions & { readonly to?: Uint8Array }): Promise<void>
}

/** The holders of a lock, and how many calls wait for it. */
export interface LockStatus {
  readonly name: string
  readonly holders: readonly { readonly token: bigint; readonly value: Uint8Array; readonly permits: number }[]
  readonly waiting: number
  /** The first of the waiting callers, in their order. Only `locks` lists them. */
  readonly waiters?: readonly { readonly value: Uint8Array }[]
}

/**
 * Locks and semaphores. An engine promises that at most `of` permits are held at once, that waiting processes are served
 * in the order in which they came, and that tokens grow strictly.
 */
export interface Locks {
  /** Acquires a lock or some permits, and waits in line if `wait` is true. */
  acquire(name: string, options: AcquireOptions): Promise<Hold>
  /** Resolves with true if the holder of this token holds the lock now. The answer is linearizable. */
  verify(name: string, token: bigint, options: CallOptions): Promise<boolean>
  /** Lists all locks that are held or waited for. */
  locks(options: CallOptions): Promise<readonly LockStatus[]>
}

/** Elections. An office is a lock with one permit, and has the promises of {@link Locks}. */
export interface Elections {
  /** Acquires the office, and waits in line if `wait` is true. */
  acquire(name: string, options: AcquireOptions): Promise<Hold>
  /** Yields the present state of the office, then the state after each change. States in between may be skipped. */
  observe(name: string, options: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus>
}

/** A lease without a lock, to which keys of maps can be attached. */
export interface LeaseHold {
  /** Aborts with `LEASE_LOST` when the lease is lost, but not when `end` ends it. */
  readonly lost: AbortSignal
  /** Sets a key that the engine deletes when the lease ends. */
  set(map: string, key: string, value: Uint8Array, options: CallOptions): Promise<void>
  /** Ends the lease and deletes its keys. */
  end(options: CallOptions): Promise<void>
}

/** Leases to which keys of maps can be attached. */
export interface Leases {
  /** Creates a lease to which keys can be attached. */
  lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold>
}
