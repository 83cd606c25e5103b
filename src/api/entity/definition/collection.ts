import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions, Revision } from '../../../contract/contract.ts'

/** Options of `entities.ids`. */
export interface EntityIdsOptions extends CallOptions<Duration> {
  /** Yields only ids that begin with this text. */
  readonly prefix?: string
  /** The most ids to yield. Default: all. */
  readonly limit?: number
}

/** A stored entity. */
export interface InspectedEntity {
  /** The id of the entity. */
  readonly id: string
  /** The state of the entity. Accessing it throws `DATA_DAMAGED` if it cannot be decoded. */
  readonly state: unknown
  /** The version of the definition that wrote the state. */
  readonly version: number
  /** The revision of the entity, which grows with each change. */
  readonly revision: Revision
  /** The timers of the entity. `at` is the next time of a timer with a cron expression. */
  readonly timers: readonly { readonly name: string; readonly handler: string; readonly at?: WallMillis }[]
}

/** The administration of all entities of a definition. */
export interface EntityCollection {
  /**
   * Yields the ids of all entities that exist, in the order of their UTF-8 bytes.
   *
   * @example
   * for await (const id of troupe.entities(cart).ids({ prefix: 'cart-' })) console.log(id)
   */
  ids(options?: EntityIdsOptions): AsyncIterable<string>
  /** Whether an entity exists: whether a handler has changed it, and nothing has deleted it since. */
  exists(id: string, options?: CallOptions<Duration>): Promise<boolean>
  /** Reads an entity without running its handlers. Resolves with undefined if the entity does not exist. */
  inspect(id: string, options?: CallOptions<Duration>): Promise<InspectedEntity | undefined>
  /**
   * Replaces the state of an entity, even if its stored state cannot be loaded any more. Timers are kept if they can be
   * read.
   */
  repair(id: string, state: unknown, options?: CallOptions<Duration>): Promise<void>
  /**
   * Deletes an entity with its timers, even if it cannot be loaded. Resolves with false if the entity does not exist.
   */
  delete(id: string, options?: CallOptions<Duration>): Promise<boolean>
}
