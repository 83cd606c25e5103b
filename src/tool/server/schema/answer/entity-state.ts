/** Declares the answers about stored entities. */

import type { JsonValue } from './basic.ts'

/** An item of `GET /api/entity-types`, whose answer is a `Page`: a definition that has stored entities. */
export interface EntityTypeItem {
  /** The name of the definition, with `@` and its placement if it has one. */
  readonly entity: string
  /** The number of stored entities. An entity still counts for 10 minutes or more after its deletion. */
  readonly stored: number
  /** The number of timers that have failed for good. */
  readonly failedTimers: number
  /** The queue with the messages of the timers; absent if no entity has set one. */
  readonly timerQueue?: string
}

/** The answer of `GET /api/entities?entity=…`: entities in the order of their ids. */
export interface EntitiesAnswer {
  readonly items: readonly EntityItem[]
  /** Gives the next entities if the next request has this value as its parameter `after`; absent at the end. */
  readonly next?: string
}

export interface EntityItem {
  readonly id: string
  /** The version of the definition that wrote the state. */
  readonly version: number
  readonly revision: string
  readonly stateBytes: number
  readonly timerCount: number
}

/** The answer of `GET /api/entity?entity=…&id=…`. */
export interface EntityAnswer extends EntityItem {
  /** The stored state, before the `events`. It needs `payloads=true`. */
  readonly state?: JsonValue
  /** The events that the definition's `apply` adds to `state`, if there are any. They need `payloads=true`. */
  readonly events?: readonly JsonValue[]
  /** Up to 100 timers, from `offset` on. */
  readonly timers: readonly TimerItem[]
  readonly timerQueue: string
}

export interface TimerItem {
  readonly name: string
  readonly handler: string
  /** Whether the last firing has failed for good. */
  readonly hasFailed: boolean
  /** The next time of the timer, or of its next attempt; absent if it has none, or if the engine does not tell it. */
  readonly at?: number
  readonly cron?: { readonly cron: string; readonly timeZone: string }
  /** The id of the timer's message in `timerQueue`. */
  readonly message?: string
  /** The number of failed attempts of the present firing. */
  readonly attempts?: number
  /** The dead letter of the latest firing of a cron timer that has failed for good. */
  readonly failure?: { readonly message: string; readonly attempts: number }
  /** The arguments of the handler. They need `payloads=true`. */
  readonly input?: JsonValue
}
