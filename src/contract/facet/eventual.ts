/** The facet of eventually consistent maps, which every node can read and write without the others. */

import type { Dot } from '../../base/causality/dot.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { EventualItem } from '../model/eventual/item.ts'
import type { EventualStep } from '../model/eventual/step.ts'
import type { MapSize } from '../model/status.ts'
import type { CallOptions, Receipt } from './call.ts'
import type { KeyRange, WatchOptions } from './map.ts'

export type { Dot } from '../../base/causality/dot.ts'
export type { Stamp } from '../../base/causality/hybrid-clock.ts'
export type { EventualCount, EventualItem, EventualKind } from '../model/eventual/item.ts'
export type { EventualStep } from '../model/eventual/step.ts'

/** Options of a tool's write to a map without a leader. */
export interface WarrantOptions extends CallOptions {
  /** The result of {@link EventualMaps.warrant}. The write rejects with `FENCED` once this token has ended. */
  readonly warrant?: string | undefined
}

/** Options of the calls that begin and end a fencing token. */
export interface WarrantScope extends CallOptions {
  /** Whether a minority of the nodes may be down, as long as no earlier token has to be ended. Default: false. */
  readonly allowsMinority?: boolean
}

/** Options of every call on eventually consistent maps. */
export interface EventualOptions extends WarrantOptions {
  /** The call waits until its node has these changes and all earlier ones of the same nodes. */
  readonly after?: readonly Dot[]
}

/** Options of a read. */
export interface EventualReadOptions extends EventualOptions {
  /** Whether only the newest value counts, so that those that have lost against it are left out. */
  readonly isNewest: boolean
}

/** Options of a scan. */
export interface EventualScanOptions extends EventualReadOptions {
  /** The most entries that the scan returns; Infinity for no limit. */
  readonly limit: number
  /** Whether the scan returns only keys whose values are in conflict. */
  readonly isContested: boolean
}

/** A key with the parts of its value. */
export interface EventualEntry {
  readonly key: string
  readonly items: readonly EventualItem[]
  /** The remaining time of the key, if it expires. */
  readonly ttl?: Millis
}

/** A change of a key: its whole new value, or the way in which it has ended. */
export type EventualKeyChange =
  ({ readonly type: 'set' } & EventualEntry) | { readonly type: 'delete' | 'expired'; readonly key: string }

/** Options of a watch. */
export interface EventualWatchOptions extends Omit<WatchOptions, 'from'> {
  /** Whether only the newest value counts, so that a value which has lost against it is no change. */
  readonly isNewest: boolean
}

/** The steps of a write, which take effect together, and the items that the write replaces. */
export interface EventualWrite {
  /** The changes of the key. */
  readonly steps: readonly EventualStep[]
  /** The items that the writer has read, and replaces. */
  readonly context: readonly Dot[]
}

/** A write that says when its key expires. Without steps, it changes only the time of a present key. */
export interface EventualTimedWrite extends EventualWrite {
  /** The key's new time to live; Infinity for none. */
  readonly ttl: Millis
  /** Whether a present key keeps its time, so that `ttl` counts only for a new one. */
  readonly keepTtl: boolean
  /** An earlier time, from which `ttl` counts. Only a driver whose reads tell their `time` gets it. */
  readonly since?: WallMillis
}

/** The result of a read. */
export interface EventualFound {
  /** The parts of the key's value; empty if it has none. */
  readonly items: readonly EventualItem[]
  /** The node had these changes and all earlier ones of the same nodes. Unlike `items`, they include removals. */
  readonly seen: readonly Dot[]
  /** The remaining time of the key, if it expires. */
  readonly ttl?: Millis
  /** The engine's time of the read, if `isDated` has asked for it. A driver may omit it. */
  readonly time?: WallMillis
  readonly receipt: Receipt
}

/** The result of a write. */
export interface EventualWritten {
  /** The last change of the write. */
  readonly change: Dot
  /** Whether the write has replaced or removed something. */
  readonly hasFound: boolean
  readonly receipt: Receipt
}

/**
 * Eventually consistent maps. Any node answers with what it has, even without the others. An acknowledged write is stored
 * where the node's durability says, and reaches all other nodes that can be reached.
 *
 * A write whose answer is lost rejects with `OUTCOME_UNKNOWN`, and is not repeated: a counter would count twice.
 */
export interface EventualMaps {
  /** Reads a key. */
  read(map: string, key: string, options: EventualReadOptions & { readonly isDated?: boolean }): Promise<EventualFound>
  /** Changes a key. A write that adds something ends the key's time to live. */
  write(map: string, key: string, write: EventualWrite, options: EventualOptions): Promise<EventualWritten>
  /**
   * Changes a key, and sets the time at which it expires. Without steps, `hasFound` says whether the key was present.
   * Omit this method if keys cannot expire: Troupe then refuses each `ttl` with `UNSUPPORTED`.
   */
  writeTimed?(map: string, key: string, write: EventualTimedWrite, options: EventualOptions): Promise<EventualWritten>
  /**
   * Yields each change of a key's value or time at one node, whichever node has made it. The watch starts when `next` is
   * first called. It ends with `COMPACTED` instead of missing a change. Omit this method if the engine has no watches.
   */
  watch?(map: string, range: KeyRange, options: EventualWatchOptions): AsyncIterable<EventualKeyChange>
  /** Yields keys with a value in key order, page by page. */
  scan(map: string, range: KeyRange, options: EventualScanOptions): AsyncIterable<EventualEntry>
  /** Lists the maps that have keys, in the order of their names. In large maps, keys that were just deleted count, too. */
  list(options: CallOptions): Promise<readonly MapSize[]>
  /**
   * Returns a fencing token for writes to these maps and to registers, and ends the tokens of this name that have lower steps
   * and were returned before the call. It resolves once this program sees all writes of all nodes; with undefined while
   * the engine has no such tokens. Omit this method and the next one if the engine cannot convert maps.
   */
  warrant?(name: string, step: number, options: WarrantScope): Promise<string | undefined>
  /** Ends a fencing token whose writes have all been answered. Resolves once all nodes have the writes of this program. */
  release?(warrant: string, options: WarrantScope): Promise<void>
}
