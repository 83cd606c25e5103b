/**
 * The details that errors with each code can have. Most codes have several causes, so most details are optional. An
 * error may have further details, whose type is `unknown`.
 */
export interface DetailsByCode {
  readonly VALIDATION: {
    /** Each mismatch that the schema has found. Empty if no schema has refused the value. */
    readonly issues: { readonly message: string; readonly path: (string | number)[] }[]
  }
  readonly UNSERIALIZABLE: { readonly path?: string }
  readonly TOO_LARGE: { readonly bytes?: number; readonly limit?: number | undefined }
  readonly CONFLICT: {
    /** The present revision of the key; `0n` if it does not exist. */
    readonly revision?: bigint | undefined
    /** The present count, after `increment` has met a bound. */
    readonly value?: number
    readonly permits?: number
    readonly members?: number
    readonly name?: string
    readonly map?: string
    readonly key?: string
    /** The state of a run, a state machine or a supervisor's child. */
    readonly state?: string
  }
  readonly COMPACTED: { readonly shard?: number; readonly revision?: bigint }
  readonly FENCED: { readonly name?: string; readonly token?: bigint }
  readonly DEAD_LETTER: {
    /** The id of the message. */
    readonly message?: string
    readonly death?: 'attempts' | 'rejected' | 'expired' | 'overflow' | 'validation' | undefined
    /** The last failure, as JSON. */
    readonly failure?: string | undefined
  }
  readonly HANDLER_FAILED: {
    readonly failure?: { readonly name?: string; readonly message?: string; readonly code?: string }
  }
  readonly UNSUPPORTED: { readonly driver?: string; readonly facet?: string; readonly feature?: string }
  readonly ADDRESS_IN_USE: { readonly address?: string }
  readonly ADDRESS_INVALID: { readonly address?: string }
  readonly INSECURE: { readonly address?: string }
  readonly NOT_FOUND: { readonly message?: string }
  readonly VERSION_SKEW: { readonly file?: string; readonly format?: number; readonly level?: number }
  readonly DIRECTORY_UNUSABLE: { readonly directory?: string }
  readonly DIRECTORY_IN_USE: { readonly directory?: string; readonly pid?: number | undefined }
  readonly DATA_DAMAGED: { readonly file?: string; readonly offset?: number }
  readonly DISK_FAILED: { readonly file?: string; readonly isFull?: boolean }
  readonly NO_QUORUM: { readonly shard?: number; readonly missing?: readonly string[] }
  readonly OVERLOADED: { readonly actor?: string }
  readonly UNREACHABLE: { readonly addresses?: readonly string[]; readonly program?: string }
  readonly TIMEOUT: {
    readonly shard?: number
    readonly actor?: string
    readonly attemptTimeout?: number
    /** The name of the signal that a run has waited for. */
    readonly signal?: string
  }
  readonly OUTCOME_UNKNOWN: {
    /** The argument for `troupe.outcome`. */
    readonly operationId: string
    /** The id of the message that `queue.request` has sent. */
    readonly message?: string
    /** The id of the run or entity. */
    readonly id?: string
    /** After `sendAll`: the id of each sent message, at the index of its value. */
    readonly sent?: (string | undefined)[]
    /** After `publishAll`: the offset of each published record, at the index of its value. */
    readonly published?: (bigint | undefined)[]
  }
  readonly ACTOR_ENDED: { readonly reason?: unknown; readonly actor?: string; readonly child?: string }
  readonly DEADLOCK: { readonly cycle: readonly string[] }
  readonly CANCELLED: { readonly state?: 'cancelled' | 'killed'; readonly attempts?: number }
  readonly DIVERGED: { readonly recorded?: string; readonly requested?: readonly string[] }
}

/** The `operationId` of a call about which no engine can tell more, for example because it was done in part. */
export const UNKNOWABLE_OPERATION = 'troupe:unknown'

/** The details that are not optional, for errors that are made without them. */
export const DEFAULT_DETAILS: Readonly<Record<string, (() => object) | undefined>> = {
  VALIDATION: () => ({ issues: [] }),
  OUTCOME_UNKNOWN: () => ({ operationId: UNKNOWABLE_OPERATION }),
  DEADLOCK: () => ({ cycle: [] }),
}
