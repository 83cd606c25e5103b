/** Records the operations of clients on single keys (registers), with their times and outcomes. */

/** A time in nanoseconds of virtual time. */
export type Nanos = number

/**
 * A call on one key. `expected` is the condition of a write: a revision, 0 for "only if absent", or undefined for none.
 * Written values are unique in a history.
 */
export type RegisterCall =
  | { readonly type: 'get' }
  | { readonly type: 'set'; readonly value: string; readonly expected: number | undefined }
  | { readonly type: 'delete'; readonly expected: number | undefined }

/** The answer to a call. A conflict names the current revision, 0 for an absent key. */
export type RegisterReply =
  | { readonly type: 'present'; readonly value: string; readonly revision: number }
  | { readonly type: 'absent' }
  | { readonly type: 'written'; readonly revision: number }
  | { readonly type: 'deleted'; readonly revision: number; readonly existed: boolean }
  | { readonly type: 'conflict'; readonly revision: number }

/**
 * One operation. Without a reply its outcome is unknown: it may take effect at any time after its invocation, or never.
 * An operation that certainly did not happen has `failed`.
 */
export interface Operation {
  /** The client that made the call. It makes one at a time. */
  readonly client: number
  /** The key that the operation reads or writes. */
  readonly key: string
  /** The call that the client made. */
  readonly call: RegisterCall
  /** When the client made the call. */
  readonly invokedAt: Nanos
  /** When the operation returned; Infinity while its outcome is unknown. */
  returnedAt: Nanos
  /** Whether the operation succeeded, certainly had no effect, or may still have one. */
  outcome: 'ok' | 'failed' | 'unknown'
  /** The answer to the call; undefined if none came. */
  reply: RegisterReply | undefined
  /** The error code of an operation that has failed or has an unknown outcome. */
  reason: string | undefined
}

/** Collects operations in the order of their invocation. */
export class History {
  /** The recorded operations, in the order of their invocation. */
  readonly operations: Operation[] = []

  invoke(client: number, key: string, call: RegisterCall, now: Nanos): Operation {
    const operation: Operation = {
      client,
      key,
      call,
      invokedAt: now,
      returnedAt: Number.POSITIVE_INFINITY,
      outcome: 'unknown',
      reply: undefined,
      reason: undefined,
    }
    this.operations.push(operation)
    return operation
  }

  /** Writes the history as one JSON object a line; the fields are documented at {@link line}. */
  toJsonLines(): string {
    return this.operations.map((operation) => `${line(operation)}\n`).join('')
  }
}

export function complete(operation: Operation, reply: RegisterReply, now: Nanos): void {
  operation.returnedAt = now
  operation.outcome = 'ok'
  operation.reply = reply
}

export function fail(operation: Operation, reason: string, now: Nanos): void {
  operation.returnedAt = now
  operation.outcome = 'failed'
  operation.reason = reason
}

/** Records that the outcome of an operation is unknown, and why. */
export function giveUp(operation: Operation, reason: string): void {
  operation.reason = reason
}

/**
 * Writes an operation as JSON: `p` client, `f` function (read, write, cas, delete), `k` key, `v` argument, `v2`
 * expected revision, `t0` and `t1` nanoseconds, `s` state (ok, fail, info), `r` reply or reason.
 */
function line(operation: Operation): string {
  const { call } = operation
  const expected = call.type === 'get' ? undefined : call.expected
  return JSON.stringify({
    p: operation.client,
    f: functionName(call),
    k: operation.key,
    v: call.type === 'set' ? call.value : undefined,
    v2: expected,
    t0: operation.invokedAt,
    t1: Number.isFinite(operation.returnedAt) ? operation.returnedAt : undefined,
    s: operation.outcome === 'ok' ? 'ok' : operation.outcome === 'failed' ? 'fail' : 'info',
    r: operation.reply ?? operation.reason,
  })
}

function functionName(call: RegisterCall): string {
  if (call.type === 'get') return 'read'
  if (call.type === 'delete') return 'delete'
  return call.expected === undefined ? 'write' : 'cas'
}
