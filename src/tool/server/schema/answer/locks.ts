/** Declares the answers about locks. */

import type { JsonValue } from './basic.ts'

/** An item of `GET /api/locks`, whose answer is a `Page`: a lock, a semaphore or an office of an election. */
export interface LockItem {
  readonly lock: string
  readonly holders: readonly {
    readonly token: string
    readonly value: JsonValue
    readonly permits: number
    readonly program?: string | undefined
  }[]
  readonly waiting: number
  /** The first 20 of the waiting callers, in their order. */
  readonly waiters: readonly { readonly value: JsonValue; readonly program?: string | undefined }[]
}

/** A lock that a client of the HTTP API holds. */
export interface HeldAnswer {
  /** The receipt, which names the lock in `POST /api/lock/extend` and `POST /api/lock/release`. */
  readonly receipt: string
  /** The fencing token. */
  readonly token: string
  /** The lock is free again unless it is extended before this time. */
  readonly until: number
}

export interface ExtendedAnswer {
  /** The lock is free again unless it is extended before this time. */
  readonly until: number
}
