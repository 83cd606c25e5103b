/** Most bytes of a key, or of the name of a map, as UTF-8. */
export const KEY_LIMIT_BYTES = 4096
export const VALUE_LIMIT_BYTES: number = 1024 * 1024
/** Most bytes of an encoded value in a map with `consensus: 'paxos'`. */
export const REGISTER_LIMIT_BYTES = 65_536
/**
 * Most bytes of the encoded payload of a queue's message. A payload above {@link VALUE_LIMIT_BYTES} is sent in pieces.
 */
export const PAYLOAD_LIMIT_BYTES: number = 256 * 1024 * 1024
/** Most children of a flow. They are sent in one transaction with it. */
export const CHILDREN_LIMIT = 1000
/** Most bytes of the encoded result of a flow's child. */
export const CHILD_RESULT_LIMIT_BYTES = 65_536
export const PROGRESS_LIMIT_BYTES = 65_536
/** Most encoded bytes of the value that a lock's holder shows to others. */
export const LOCK_VALUE_LIMIT_BYTES = 1024
/** A lock is a semaphore with this many permits: a reader takes one, a writer takes all of them. */
export const LOCK_SHARES: number = 2 ** 32 - 1
/** Longest time that a lock stays unavailable after its holder was lost: a day. */
export const LOCK_DELAY_LIMIT_MS = 86_400_000
export const COMMAND_LIMIT_BYTES: number = 8 * 1024 * 1024
export const VALUE_LIMIT_DEPTH = 128
/** Version 0.5.0 stored one level more. Exports, imports and replays still take such values. */
export const STORED_LIMIT_DEPTH = 129
/** The most nodes of a cluster when it first starts. */
export const MEMBERS_LIMIT = 64
/** The most reads and changes of a transaction together. */
export const TRANSACTION_LIMIT = 1023
/** The most entries that the scans of a transaction read together, and the most bytes of their values. */
export const SCAN_LIMIT = 10_000
export const SCAN_LIMIT_BYTES: number = 32 * 1024 * 1024
/** The longest time for which the turn of a transaction holds its keys. Other calls wait that long within their default timeout. */
export const TURN_LIMIT_MS = 8000
/** The longest time to live of a key: ten years. A larger number is usually a point in time. */
export const TTL_LIMIT_MS = 315_576_000_000
/** The most keys of `getMany`, `setMany` and `deleteMany`. */
export const MANY_KEYS_LIMIT = 10_000
/** The most bytes of the values of `setMany`, a transaction, a handler or a flow together. */
export const MANY_LIMIT_BYTES: number = 32 * 1024 * 1024
/** The most arrays and objects in the body of an HTTP request. Parsing needs about 100 bytes of memory for each. */
export const BODY_PARTS_LIMIT = 500_000
/** The most items in the JSON of a value of 1 MiB, with its record. Each takes at least a byte of the value. */
export const JSON_ITEMS_LIMIT = 1_100_000
/** The most decimal digits of a bigint in a text. */
export const DIGITS_LIMIT = 10_000
