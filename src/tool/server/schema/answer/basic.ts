/** Declares the parts that the answers of all subjects share. */

/**
 * A value of a map, a message or a record as JSON. JSON itself stands for itself. An object with a single member whose
 * name begins with `$` stands for one of the other values: `{ "$bigint": "9007199254740993" }`,
 * `{ "$date": "2026-01-31T12:00:00.000Z" }`, `{ "$bytes": "base64" }`, `{ "$map": [[key, value]] }`,
 * `{ "$set": [value] }`, `{ "$number": "NaN" }`, `{ "$undefined": true }`. An object of the application that looks like
 * one of them is `{ "$object": { … } }`. Only answers can have `{ "$regexp": [pattern, flags] }`.
 */
export type JsonValue = null | boolean | number | string | readonly JsonValue[] | { readonly [name: string]: JsonValue }

/** The answer to every failed request. */
export interface Failure {
  readonly error: {
    /** One of Troupe's error codes. */
    readonly code: string
    readonly message: string
    readonly details?: JsonValue
  }
}

/** An answer that was put together from several nodes. */
export interface Gathered {
  /** The nodes that did not answer in time, so that their part is missing. */
  readonly silent: readonly string[]
}

/** One page of a list. The filter and the order apply to the whole list, not only to this page. */
export interface Page<Item> extends Warned {
  readonly items: readonly Item[]
  /** How many items of the whole list fit the filter. */
  readonly total: number
}

/**
 * The answer to the actions on a queue. `redrive` sends back the dead letters with this `reason` whose key contains the
 * text `filter`, and without both all of them. `retry` delivers the message `id` now: a delayed one or a dead letter.
 * `purge` removes messages, with `what` as in `TroupeQueue.purge`.
 */
export interface Changed extends Warned {
  /** How many messages the action has changed. */
  readonly changed: number
}

/** An answer that may be empty because of a wrong name. */
export interface Warned {
  /** Present if the request names a queue, map, workflow, schedule or group that does not exist. */
  readonly warning?: string
}
