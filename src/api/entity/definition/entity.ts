import type { Duration } from '../../../base/duration.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions, ExpiryOptions } from '../../../contract/contract.ts'
import type { Feeding } from '../../data/map/feed.ts'
import type { MapDefinition } from '../../data/map/map.ts'
import type { ValuesOption } from '../../data/values.ts'
import type { FailureRecord } from '../../message/failure-record.ts'
import type { QueueDefinition, SendOptions } from '../../message/queue.ts'
import type { SignalRun } from '../../message/signal-run.ts'
import type { PublishOptions, TopicDefinition } from '../../message/topic.ts'

/**
 * The type of the functions that entities run, by name. Their first argument is `self`, the others come from the
 * caller.
 */
export type EntityHandlers<Self> = Readonly<Record<string, (self: Self, ...input: never[]) => unknown>>

/** The message by which a due timer reaches its entity. */
export interface TimerMessage {
  /** The name of the timer. */
  readonly timer: string
  /** A number that distinguishes the timer from earlier ones with the same name. */
  readonly number: number
}

/**
 * A kind of entity, which {@link defineEntity} makes. Share one definition among all modules that use it.
 */
export interface EntityDefinition<
  Handlers extends EntityHandlers<never> = EntityHandlers<never>,
  Queries extends EntityHandlers<never> = EntityHandlers<never>,
> extends ValuesOption,
    Feeding {
  /** Tells the definition of an entity from that of a map, queue or topic. */
  readonly kind: 'entity'
  /** The name of the kind of entity in the cluster. */
  readonly name: string
  /** The map that stores the entities, with its placement. */
  readonly map: string
  /** The queue of the entities' timers. Its dead letters are timers whose handler has failed too often. */
  readonly timers: QueueDefinition<TimerMessage>
  /** Returns the first state of an entity. */
  readonly state: (id: string) => unknown
  /** The handlers that may change an entity. */
  readonly handlers: Handlers
  /** The handlers that only read an entity. */
  readonly queries: Queries
  /** The version of the form that the state has. */
  readonly version: number
  /** Turns a state of an earlier version into one of the present version. */
  readonly upgrade: ((state: never, from: number) => unknown) | undefined
  /** Turns a state into one of the version before. */
  readonly downgrade: ((state: never) => unknown) | undefined
  /** Returns the state after an event, for entities that keep events. */
  readonly apply: ((state: never, event: never) => unknown) | undefined
  /** How often the handler of a timer may fail. */
  readonly timerAttempts: number
  /** The hook that follows the last failed attempt of a timer. */
  readonly onTimerFailed: ((self: never, failure: TimerFailure) => unknown) | undefined
  /** After how long without a call an entity leaves the memory, in milliseconds. */
  readonly idle: Millis
}

/** A handler or query as its callers see it. */
export type EntityCall<Handler> = Handler extends (self: never, ...input: infer Input) => infer Result
  ? (...input: Input) => Promise<Awaited<Result>>
  : never

/** The calls of an entity. */
export type EntityCalls<Handlers, Queries> = {
  readonly [Name in keyof Handlers | keyof Queries]: EntityCall<(Handlers & Queries)[Name]>
}

/** One entity, as its callers see it. */
export type EntityHandle<Handlers, Queries> = EntityCalls<Handlers, Queries> & {
  /** Returns the same calls with a `timeout` or a `signal`. */
  with(options: CallOptions<Duration>): EntityCalls<Handlers, Queries>
}

/** The time of a timer, and the handler that it calls. Give one of `delay`, `at` and `cron`. */
export interface TimerOptions {
  /** The delay of the timer, from the commit of this run. */
  readonly delay?: Duration
  /** The time of the timer, in milliseconds since 1970. */
  readonly at?: WallMillis
  /** A cron expression, such as `'0 3 * * *'` for 3:00 each day. The timer fires again and again. */
  readonly cron?: string
  /** The time zone of `cron`, such as `'Europe/Berlin'`. Default UTC. */
  readonly timeZone?: string
  /** The handler that the timer calls. Default: the handler with the name of the timer. */
  readonly handler?: string
  /** The arguments that the handler gets after `self`. */
  readonly input?: readonly unknown[]
}

/** A timer whose last attempt has failed. */
export interface TimerFailure {
  /** The name of the timer. */
  readonly timer: string
  /** The handler that the timer has called. */
  readonly handler: string
  /** The arguments that the handler got after `self`. */
  readonly input: readonly unknown[]
  /** The number of attempts. */
  readonly attempts: number
  /** The latest error of the attempts. */
  readonly error: FailureRecord
}

/** The access of a read-only handler to its entity. */
export interface EntityView<State> {
  /** The id of the entity. */
  readonly id: string
  /** The last committed state of the entity. Changing it throws. */
  readonly state: Readonly<State>
}

/**
 * The access of a handler to its entity. Everything that a handler changes and emits takes effect together when it
 * returns, or not at all if it throws. The caller gets its reply after that. Calls of other entities commit by themselves.
 *
 * A handler can use `self` only until it has returned. Later uses throw.
 */
export interface EntitySelf<State, Event = never> {
  /** The id of the entity. */
  readonly id: string
  /**
   * The state of the entity. Change it or assign a new one. The state must consist of values that structured clone can
   * copy, up to 1 MiB.
   */
  state: State
  /** Records an event, and changes `state` as the definition's `apply` says. Only for entities that store events. */
  apply(event: Event): void
  /** The number of the attempt of a timer, 1 for the first. In a call, it is always 1. */
  readonly attempt: number
  /** Aborts when the caller gives up, and when this program must stop running the entity. */
  readonly signal: AbortSignal
  /**
   * Returns a key for an effect outside Troupe, such as a payment. The key is the same whenever this call runs again,
   * and whenever the handler of a timer is tried again, so that the receiver can detect repeats.
   *
   * @param effect distinguishes several effects of a handler; 1 to 64 characters of `A–Z a–z 0–9 . _ : / -`
   * @example
   * await fetch(url, { method: 'POST', headers: { 'Idempotency-Key': self.idempotencyKey('charge') } })
   */
  idempotencyKey(effect: string): string
  /** Sends a message to any queue. */
  emit<Value, Input>(queue: QueueDefinition<Value, Input>, value: Input, options?: SendOptions): void
  /** Signals a run. The signal arrives exactly once, or becomes a dead letter. */
  readonly signalRun: SignalRun
  /** Publishes a record to any topic. */
  publish<Value, Input>(topic: TopicDefinition<Value, Input>, value: Input, options?: PublishOptions): void
  /**
   * Writes any key of any strong map. `ttl` and `keepTtl` work as in `map.set`. It is fastest if both definitions have
   * the same `placement`, and the key is the entity's id.
   */
  set<Value, Input>(
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options?: ExpiryOptions<Duration>,
  ): void
  /** Deletes any key of any strong map. */
  delete<Value, Input>(map: MapDefinition<Value, Input>, key: string): void
  /**
   * Sets a timer, which survives restarts and moves. The new timer replaces an earlier one of this name.
   *
   * @example
   * self.setTimer('remind', { delay: '1h' })
   */
  setTimer(name: string, options: TimerOptions): void
  /** Removes a timer. Returns false if the entity has no timer of this name. */
  clearTimer(name: string): boolean
  /** The names of the entity's timers. */
  readonly timers: readonly string[]
  /**
   * Deletes the entity with its timers. The next call begins with a new state. The handler may still read `state`, but
   * fails if it changes it. Assigning `state`, recording an event or setting a timer begins the entity anew.
   */
  destroy(): void
  /**
   * Calls another entity. Such a call takes effect once, even if this run is repeated. It commits by itself, and stays
   * if this handler throws afterwards. Entities that wait for each other get an error with their names. Calls through
   * `troupe.entity` have neither protection.
   */
  entity<Handlers extends EntityHandlers<never>, Queries extends EntityHandlers<never>>(
    definition: EntityDefinition<Handlers, Queries>,
    id: string,
  ): EntityHandle<Handlers, Queries>
}
