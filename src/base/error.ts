import { DEFAULT_DETAILS, type DetailsByCode } from './error-details.ts'

/**
 * The effect of an operation that ended with an error. `'failed'`: the operation changed nothing, and will not do so later.
 * `'unknown'`: it may have happened, or may still happen.
 */
export type Outcome = 'failed' | 'unknown'

export interface CodeFacts {
  /** Whether the same call may succeed later without any other change. */
  readonly retryable: boolean
  readonly outcome: Outcome
  /** The meaning of the code, and a remedy. The reference page and the command line show this text. */
  readonly meaning: string
}

const failed = (retryable: boolean, meaning: string): CodeFacts => ({ retryable, outcome: 'failed', meaning })

/** The code of an error, for programs to match on. New versions add codes, and never rename or redefine one. */
export type ErrorCode =
  | 'INVALID_ARGUMENT'
  | 'VALIDATION'
  | 'UNSERIALIZABLE'
  | 'TOO_LARGE'
  | 'CONFLICT'
  | 'COMPACTED'
  | 'CONVERTED'
  | 'MIGRATED'
  | 'FENCED'
  | 'LEASE_LOST'
  | 'LOCKED'
  | 'FULL'
  | 'DEAD_LETTER'
  | 'HANDLER_FAILED'
  | 'CLOSED'
  | 'ABORTED'
  | 'UNSUPPORTED'
  | 'ADDRESS_IN_USE'
  | 'ADDRESS_INVALID'
  | 'INSECURE'
  | 'UNAUTHENTICATED'
  | 'FORBIDDEN'
  | 'NOT_FOUND'
  | 'WRONG_CLUSTER'
  | 'VERSION_SKEW'
  | 'DIRECTORY_UNUSABLE'
  | 'DIRECTORY_IN_USE'
  | 'DATA_DAMAGED'
  | 'DISK_FAILED'
  | 'NO_QUORUM'
  | 'OVERLOADED'
  | 'UNREACHABLE'
  | 'TIMEOUT'
  | 'OUTCOME_UNKNOWN'
  | 'ACTOR_ENDED'
  | 'DEADLOCK'
  | 'CANCELLED'
  | 'DIVERGED'
  | 'INTERNAL'

/** The meaning of each code. `docs/reference/errors.md` shows this table, and a test compares the two. */
export const ERROR_CODES: Readonly<Record<ErrorCode, CodeFacts>> = {
  INVALID_ARGUMENT: failed(
    false,
    'An argument or option is malformed, unknown or out of range. The message names the argument, the rule and the value. Correct the call.',
  ),
  VALIDATION: failed(
    false,
    'The value does not fit its schema. `details.issues` lists each mismatch. Correct the value or the schema.',
  ),
  UNSERIALIZABLE: failed(
    false,
    'The value contains something that structured clone cannot copy, such as a function, a symbol or a promise. Remove it.',
  ),
  TOO_LARGE: failed(
    false,
    'Something is larger than its limit: 4 KiB for a key, 1 MiB for a value, 256 MiB for a message (1 MiB inside a handler, a flow or a schedule). The message names other limits. Store large values elsewhere and keep a reference in Troupe; send large messages with `queue.send`.',
  ),
  CONFLICT: failed(
    false,
    'The call conflicts with the present state: `ifRevision` is not the current revision (`details.revision`), what you want to reset or delete is still in use, or the name exists with other settings. Read the state again before you retry. For a map entry, `update` reads and retries for you.',
  ),
  COMPACTED: failed(
    false,
    'The changes after the given revision are no longer kept. Read the present state with `scan`, and watch from there. Or a limit of a topic has deleted records that a group had not read: pass `onSkipped`, or `reset` the group.',
  ),
  CONVERTED: failed(
    false,
    'The keys of the map have another definition: `troupe map convert` moves them or has moved them, or the definition of the map or entity has changed. Define the map as `troupe maps` lists it, or convert it to your definition.',
  ),
  MIGRATED: failed(
    false,
    '`troupe migrate` has moved the data to another engine, which the message names. Start the program with that engine.',
  ),
  FENCED: failed(
    false,
    'Another holder has taken over the lock, message or partition that the call relied on. Stop the work that belongs to it.',
  ),
  LEASE_LOST: failed(
    false,
    'The lease of a lock, message or partition has expired or could not be renewed. Stop the work that belongs to it, and begin anew.',
  ),
  LOCKED: failed(
    true,
    'Another process holds the lock, and the call had `wait: false`. Try again later, or wait for the lock.',
  ),
  FULL: failed(
    true,
    'The queue has reached its `limit`, or its shard has reached a limit. Send more slowly, add workers, or choose another `overflow`.',
  ),
  DEAD_LETTER: failed(
    false,
    'The message whose result you wait for has become a dead letter. `details.death` is the reason, `details.failure` the last failure. Redrive the message, or send a new one. If `queue.request` had sent it, the `outcome` is `unknown`, because a handler may have changed something.',
  ),
  HANDLER_FAILED: failed(
    false,
    'A handler has thrown an error in a call through the HTTP API, or the handler of an update has thrown an error of Troupe. The state of an entity stays unchanged, but a workflow run keeps the changes of the failed handler. `details.failure` describes the error. Correct the call or the handler.',
  ),
  CLOSED: failed(false, 'The handle, connection or node is closed. Open a new one.'),
  ABORTED: failed(
    false,
    'A call of `troupe.outcome` asked about this write before it was executed, and thereby cancelled it. Write again if you still need the change.',
  ),
  UNSUPPORTED: failed(
    false,
    'The driver, the version of the cluster or a bundler does not support this; the message says which. Use another driver, upgrade all nodes, or exclude `troupe` from the bundle.',
  ),
  ADDRESS_IN_USE: failed(
    false,
    'Another process listens on this port. Stop that process, or choose another `listen` address.',
  ),
  ADDRESS_INVALID: failed(
    false,
    'An address is not `host:port`, or its host is unknown or does not belong to this machine. Correct the address.',
  ),
  INSECURE: failed(
    false,
    'Nothing keeps strangers away from the address. Set a `secret` of at least 32 bytes, or listen on 127.0.0.1 as a user with a home folder.',
  ),
  UNAUTHENTICATED: failed(
    false,
    'The other node or client has another `secret`, or one of the two has no valid certificate. Without either, it has another user or HOME. Give every node and client of the cluster the same secret, and certificates of the same authority. For the HTTP API: the token is missing, has expired or belongs to another cluster. Make one with `troupe token`.',
  ),
  FORBIDDEN: failed(
    false,
    "The token of the HTTP API lacks the grant that the message names: make another one with `troupe token`. Or a browser has sent the request for another site, or the driver's engine refuses the user: the message names the remedy.",
  ),
  NOT_FOUND: failed(
    false,
    'The cluster has no such node or shard, or the message whose result you wait for was removed. In the HTTP API, also: the path, or the entry, message or dataset that the request names, does not exist. Correct the name or the address.',
  ),
  WRONG_CLUSTER: failed(
    false,
    'The other node or client, or the data directory, belongs to another cluster. Check `cluster`, `join`, `connect` and `dataDir`.',
  ),
  VERSION_SKEW: failed(
    false,
    'The other node or client, the data directory or a stored value has a version that this process cannot work with. Upgrade the older one.',
  ),
  DIRECTORY_UNUSABLE: failed(
    false,
    'The data directory cannot be created, read or written, or was deleted while its node ran. Correct its path or its permissions.',
  ),
  DIRECTORY_IN_USE: failed(
    false,
    'Another process uses this data directory, and does not share its node with this one. To use the same data, connect to that process with `open({ connect })`. Otherwise stop that process, or use another directory.',
  ),
  DATA_DAMAGED: failed(
    false,
    'Stored data is missing or differs from what was written. The message names the file and the remedy; nothing was changed.',
  ),
  DISK_FAILED: failed(
    false,
    'The disk could not be read, written or synced, or has no room for a start. The node stops, because it no longer knows what the disk holds. Free some space or repair the disk, then start the node again.',
  ),
  NO_QUORUM: failed(
    true,
    'A majority of the replicas cannot be reached. The operation was refused, and nothing was changed unless the `outcome` of the error is `unknown`. Start the missing nodes, or try again later.',
  ),
  OVERLOADED: failed(
    true,
    'Too much work is waiting, or memory or disk space is short. The operation was refused, and nothing was changed unless the `outcome` of the error is `unknown`. Slow down and try again.',
  ),
  UNREACHABLE: failed(
    true,
    'No node answers at the given addresses, which `details.addresses` lists, or a program has ended, which `details.program` names. Check that the node runs, or choose another program.',
  ),
  TIMEOUT: failed(
    true,
    'The `timeout` of the call has passed. The operation had no effect, unless the `outcome` of the error is `unknown`. Try again, or allow more time.',
  ),
  OUTCOME_UNKNOWN: {
    retryable: false,
    outcome: 'unknown',
    meaning:
      'The operation was sent, but no answer came: it may have happened. Ask with `troupe.outcome(error.details.operationId)`.',
  },
  ACTOR_ENDED: failed(
    true,
    'The actor has ended or never ran; `details.reason` says why. If its `outcome` is `unknown`, a handler had begun. Call the actor by its name to reach a restarted one, or start it again.',
  ),
  DEADLOCK: failed(
    false,
    'Actors or entities wait for each other in a cycle, which `details.cycle` lists. Let one of them reply before the next call, or send a message (`cast`, `emit`) instead of calling.',
  ),
  CANCELLED: failed(
    false,
    'The run of a workflow was cancelled or killed, as `details.state` says. In the code of the run, do not swallow this error, so that the undo steps run.',
  ),
  DIVERGED: failed(
    false,
    'The code of a workflow does not fit the history of a run, or awaits a promise that does not come from `run`. The run is paused. Correct the code: the run goes on after the deploy.',
  ),
  INTERNAL: failed(false, 'This is a bug in Troupe. Please report it with the message.'),
}

/** Facts about an error for programs. Which names it has depends on the code. */
export type ErrorDetails = Readonly<Record<string, unknown>>

/** A {@link TroupeError} with one of these codes. A test of its `code` narrows its `details`. */
export type CodedError<Code extends ErrorCode = ErrorCode> = TroupeError & { readonly code: Code } & {
    [Each in Code]: {
      readonly code: Each
      readonly details: Each extends keyof DetailsByCode ? DetailsByCode[Each] : unknown
    }
  }[Code]

/** Selects an overload for values that may be any error. Others narrow to a plain `TroupeError`, which `else` excludes. */
export type IfAnyError<Value> = [Error] extends [Value] ? unknown : never

/**
 * The only class of errors that Troupe throws. Match on `code` with {@link isTroupeError}. `instanceof` fails when a
 * process has loaded two copies of the package.
 */
export class TroupeError extends Error {
  /** Lets `instanceof` narrow as {@link isTroupeError} does. */
  declare static readonly [Symbol.hasInstance]: {
    <Instance extends object, Value>(
      this: { readonly prototype: Instance } & IfAnyError<Value>,
      value: Value | NonNullable<unknown>,
    ): value is TroupeError extends Instance ? CodedError : Instance
    <Instance>(this: { readonly prototype: Instance }, value: unknown): value is Instance
  }

  /** The name by which all errors of Troupe can be recognised. */
  override readonly name = 'TroupeError'
  /** The code of the error, which tells what has happened. */
  readonly code: ErrorCode
  /** Facts for programs, such as `revision` after a `CONFLICT`. */
  readonly details: ErrorDetails
  readonly #outcome: Outcome | undefined

  constructor(
    code: ErrorCode,
    message: string,
    more: { readonly details?: ErrorDetails; readonly cause?: unknown; readonly outcome?: Outcome } = {},
  ) {
    super(message, more.cause === undefined ? undefined : { cause: more.cause })
    this.code = code
    const defaults = DEFAULT_DETAILS[code]?.()
    this.details = defaults === undefined ? (more.details ?? {}) : { ...defaults, ...more.details }
    this.#outcome = more.outcome
  }

  /** Whether the same call may succeed later without any other change. */
  get retryable(): boolean {
    return ERROR_CODES[this.code].retryable
  }

  /** Whether the operation had no effect (`'failed'`), or may have had one (`'unknown'`). */
  get outcome(): Outcome {
    return this.#outcome ?? ERROR_CODES[this.code].outcome
  }
}

/**
 * Whether `error` is a {@link TroupeError} and has one of `codes`; without `codes`, whether it is a `TroupeError` at all.
 *
 * @example
 * if (isTroupeError(error, 'TIMEOUT', 'NO_QUORUM')) await tryAgain()
 */
export function isTroupeError<Value>(this: IfAnyError<Value>, error: Value | NonNullable<unknown>): error is CodedError
export function isTroupeError(error: unknown): error is TroupeError
export function isTroupeError<Code extends ErrorCode = ErrorCode>(
  error: unknown,
  ...codes: Code[]
): error is CodedError<Code>
export function isTroupeError(error: unknown, ...codes: ErrorCode[]): boolean {
  if (typeof error !== 'object' || error === null || !('name' in error) || error.name !== 'TroupeError') return false
  return codes.length === 0 || ('code' in error && codes.some((code) => code === error.code))
}

/** Returns a handler of rejections that ignores the errors with these codes, and throws all others. */
export function ignoring(...codes: [ErrorCode, ...ErrorCode[]]): (error: unknown) => undefined {
  return (error) => {
    if (!isTroupeError(error, ...codes)) throw error
  }
}

/** Handles the rejection of a conditional write whose condition may fail. */
export function ignoreConflict(error: unknown): undefined {
  if (!isTroupeError(error, 'CONFLICT')) throw error
}

/** The message of anything that was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
