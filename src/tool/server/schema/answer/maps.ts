/** Declares the answers about maps and transactions. */

import type { JsonValue, Warned } from './basic.ts'

/** An item of `GET /api/maps`, whose answer is a `Page`. */
export interface MapItem extends MapAnswer {
  /** The target of the map's feed, if it has one. */
  readonly feed?: { readonly kind: 'queue' | 'topic'; readonly target: string }
  readonly keys: number
}

/** `GET /api/map?map=…`: the map that a name means. */
export interface MapAnswer extends Warned {
  /**
   * The name of the map, with `@` and its placement if it has one. Names that begin with `troupe/` belong to Troupe
   * itself.
   */
  readonly map: string
  /** The time to live in milliseconds that programs give its keys. */
  readonly ttl?: number
  /** The size above which the map drops keys. */
  readonly limit?: { readonly keys?: number; readonly bytes?: number }
  /** How programs define the map: without options, with `consistency: 'eventual'`, or with `consensus: 'paxos'`. */
  readonly kind: 'strong' | 'eventual' | 'paxos'
}

/** `GET /api/entries?map=…`: entries in the order of their keys. */
export interface EntriesAnswer extends Warned {
  readonly items: readonly EntryItem[]
  /** Gives the next entries if the next request has this value as its parameter `after`; absent at the end. */
  readonly next?: string
}

/**
 * An entry of a map, also the answer of `GET /api/value`. Routes that also answer for an absent key give it the revision
 * 0 and no `value`.
 */
export interface EntryItem {
  readonly key: string
  /**
   * The revision of the entry. A write with this text as `ifRevision` fails with `CONFLICT` if somebody else has
   * changed the entry. It is 0 in an eventually consistent map, which has no revisions.
   */
  readonly revision: string
  /** Only from `GET /api/value` on an eventually consistent map: names the values, for `ifContext` of a write. */
  readonly context?: string
  /** The value of the entry. A list has it only if the request asked for payloads with `payloads=true`. */
  readonly value?: JsonValue
  /** Stands instead of a `value` that is longer than `valueLimit`: the beginning of its JSON. */
  readonly valueStart?: string
  /** Comes with `valueStart`: the length of the whole JSON. */
  readonly valueCharacters?: number
  /** In a list: stands instead of a `value` that a disk has damaged, or that `valueLimit` cannot cut, and says why. */
  readonly unreadable?: string
  /** The older values of a key whose values are in conflict, the newest first. Absent with `valueLimit`. */
  readonly others?: readonly JsonValue[]
  /** The remaining time of the key in milliseconds, if it expires. */
  readonly ttl?: number
}

/** The entries of the keys that a request has named, in the same order. */
export interface FoundAnswer {
  readonly items: readonly EntryItem[]
}

export interface TransactionAnswer {
  /** The entries of the keys in `get`, in the same order, as they were before the changes. */
  readonly items: readonly EntryItem[]
  /** The number of writes, deletions, messages and records. */
  readonly changed: number
}

export interface TouchedAnswer {
  /** 1, or 0 if the key is absent. */
  readonly changed: number
  /** The new revision of the key. */
  readonly revision: string
}

export interface WrittenAnswer {
  readonly revision: string
}

/** A change of a map's entry, which is an event of `GET /api/watch`. */
export interface EntryChange extends Omit<EntryItem, 'valueStart' | 'valueCharacters'> {
  /** `expired`: the key's time has ended, or its map is a cache and has dropped it. */
  readonly type: 'set' | 'delete' | 'expired'
  /** With `resume`: stands instead of a `value` that JSON cannot hold, and names the reason. */
  readonly unreadable?: string
}

/** The answer of `GET /api/conflicts?map=…`: keys whose values are in conflict. */
export interface ConflictsAnswer extends Warned {
  readonly items: readonly ConflictItem[]
  /** Gives the next keys if the next request has this value as its parameter `after`; absent at the end. */
  readonly next?: string
}

export interface ConflictItem {
  readonly key: string
  /** Names these values. A write or deletion with this text as `context` replaces them, and no others. */
  readonly context: string
  /** The newest value comes first. */
  readonly values: readonly ConflictingItem[]
}

export interface ConflictingItem {
  /** When the value was written, in milliseconds since 1970. */
  readonly writtenAt: number
  /** Comes with `value`: its register within a `crdt` value as a JSON Pointer, such as `/title`; empty for a whole value. */
  readonly path?: string
  /** Whether this is a deletion of the key. */
  readonly isDeletion: boolean
  /** The value, if the request asked for payloads with `payloads=true`, and this is no deletion. */
  readonly value?: JsonValue
}

/** `GET /api/ranges?map=…`: the ranges of a map in the order of their keys. */
export interface RangesAnswer {
  /** The full name of the map. */
  readonly map: string
  readonly items: readonly RangeItem[]
}

export interface RangeItem {
  /** The first key of the range. With `sharding: 'hash-range'`, the first of 256 hashes, such as `80:`. */
  readonly from: string
  /** The beginning of the next range; absent for the last one. */
  readonly until?: string
  readonly shard: number
  /** The node that leads the shard; absent while none is known. */
  readonly leader?: string
  readonly replicas: readonly string[]
  /** The node on which the range's tenant was placed. */
  readonly home?: string
}
