import {
  badArgument,
  checkFunction,
  checkInteger,
  checkIntegerOrInfinity,
  invalidArgument,
  refuseUnknownOptions,
} from '../../../base/argument.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import type { Millis } from '../../../base/time.ts'
import { checkedFeed, type FeedOption, noFeed } from '../../data/map/feed.ts'
import { checkName, placedName } from '../../data/name.ts'
import { checkedValues, type JsonFitting, type ValuesOption } from '../../data/values.ts'
import { defineQueue } from '../../message/queue.ts'
import type { RetryPolicy } from '../../message/retry.ts'
import type { EntityDefinition, EntityHandlers, EntityView, TimerFailure, TimerMessage } from './entity.ts'
import type { DefinedSelf } from './timer-types.ts'

/** Options of an entity. Write `state` first, because TypeScript infers the type of `self` from it. */
export interface EntityOptions<State, Handlers, Queries, Event = never> extends FeedOption {
  /** Creates the state of an entity that does not exist yet. This state is stored once a handler has changed it. */
  readonly state: (id: string) => State
  /**
   * Makes the entity keep events instead of its whole state: the function returns the state after an event. It must not
   * change `state`, and must give the same result each time. Write `apply` before `handlers`, so that TypeScript knows
   * the type of the events that they record with `self.apply`.
   */
  readonly apply?: (state: NoInfer<State>, event: Event) => NoInfer<State>
  /** The handlers that may change the entity. Those of one id run one after the other. */
  readonly handlers: Handlers
  /**
   * The read-only handlers of the entity. They write nothing, do not wait for other handlers, and see the last
   * committed state. They must not be asynchronous.
   */
  readonly queries?: Queries & EntityHandlers<EntityView<NoInfer<State>>>
  /** The version of the form that the state has. Default 1. Raise it when `upgrade` must change stored states. */
  readonly version?: number
  /**
   * Turns a stored state of version `from` into one of the present version. The function gets a copy, and must not be
   * asynchronous.
   */
  readonly upgrade?: (state: never, from: number) => NoInfer<State>
  /**
   * Turns a state into one of the version before, so that the release with that version can still read it after a
   * rollback. The function gets a copy, and must not be asynchronous. Each write stores its result, and also the present
   * state if `upgrade` would not give that back. Remove the function when you no longer need the way back.
   */
  readonly downgrade?: (state: NoInfer<State>) => unknown
  /**
   * Entities, maps and queues with the same placement have their equal keys in the same shard, where a handler
   * changes them faster. 1 to 128 characters, as in a name.
   */
  readonly placement?: string
  /** After how long without a call an entity leaves the memory. Default `'1m'`. */
  readonly idle?: Duration
  /** How often the handler of a timer may fail before the timer becomes a dead letter. Default 5. */
  readonly timerAttempts?: number
  /**
   * The pause before a failed timer is tried again. Default: `exponentialDelay` from one second with a jitter of 0.2.
   */
  readonly timerRetry?: RetryPolicy<Duration>
  /**
   * Runs like a handler after the last attempt of a timer has failed, and takes effect once. Use it to note the failure
   * in the state, to undo earlier calls, or to set the timer again.
   */
  readonly onTimerFailed?: (self: NoInfer<DefinedSelf<State, Event, Handlers>>, failure: TimerFailure) => unknown
}

/** The arguments and results of handlers. */
export type HandlerValues<Handlers> = {
  [Name in keyof Handlers]: Handlers[Name] extends (self: never, ...input: infer Input) => infer Result
    ? { input: Input[number]; result: Awaited<Result> }
    : never
}

type Versioning = 'version' | 'upgrade' | 'downgrade'

const OPTIONS: ReadonlySet<string> = new Set([
  'state',
  'values',
  'apply',
  'handlers',
  'queries',
  'version',
  'upgrade',
  'downgrade',
  'placement',
  'idle',
  'timerAttempts',
  'timerRetry',
  'onTimerFailed',
  'feed',
])
/** Names that handlers cannot have. With a method `then`, a handle would look like a promise. */
const RESERVED = ['with', 'then']
/** The deliveries of a timer's message after the last attempt, in which its worker tells the entity of the failure. */
const SPARE_DELIVERIES = 10
const IDLE_MS: Millis = 60_000
const NO_HANDLERS: Readonly<Record<never, never>> = Object.freeze({})

/**
 * Defines a kind of entity. Each entity has an id and a durable state, and exists once in the cluster. This creates
 * nothing: an entity exists as soon as a handler has changed it.
 *
 * @param name 1 to 96 characters of `A–Z a–z 0–9 . _ : / -`; the same name is the same kind in the whole cluster
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const cart = defineEntity('cart', {
 *   state: () => ({ items: [] as string[] }),
 *   handlers: { add: (self, sku: string) => void self.state.items.push(sku) },
 *   queries: { count: (self) => self.state.items.length },
 * })
 */
export function defineEntity<
  State,
  Handlers extends EntityHandlers<DefinedSelf<State, Event, Known & Record<Names, unknown>>>,
  Queries extends EntityHandlers<EntityView<State>> = Readonly<Record<never, never>>,
  Event = never,
  // TypeScript needs the type of `self` before it can infer `Handlers`. By then it knows only the names of the handlers,
  // and the types of those that declare their `self`.
  Names extends PropertyKey = string,
  Known = unknown,
>(
  name: string,
  options: EntityOptions<State, Handlers, Queries, Event> & {
    readonly handlers: { readonly [Name in Names]?: unknown } & { readonly [Name in keyof Known]: Known[Name] }
  } & ValuesOption<
      'json' &
        JsonFitting<{ state: State; event: Event; handlers: HandlerValues<Handlers>; queries: HandlerValues<Queries> }>
    >,
): EntityDefinition<Handlers, Queries> {
  checkName('the name of an entity', name)
  if (name.length > 96) throw badArgument('the name of an entity', 'at most 96 characters', name)
  refuseUnknownOptions('defineEntity', options, OPTIONS)
  const { state, apply, handlers, placement, idle = IDLE_MS, timerAttempts = 5, timerRetry, onTimerFailed } = options
  const queries = options.queries ?? (NO_HANDLERS as Queries)
  checkFunction('state', state)
  if (apply !== undefined) checkFunction('apply', apply)
  if (apply !== undefined && options.feed) throw noFeed('an entity with `apply`', 'publish its events in its handlers')
  if (onTimerFailed !== undefined) checkFunction('onTimerFailed', onTimerFailed)
  checkIntegerOrInfinity('timerAttempts', timerAttempts, 1)
  const idleMs = checkedDuration('idle', idle, 1)
  checkHandlers('handlers', handlers)
  checkHandlers('queries', queries)
  const both = Object.keys(queries).find((each) => Object.hasOwn(handlers, each))
  if (both !== undefined) throw badArgument('queries', 'names that `handlers` does not have', both)
  const retry = timerRetry === undefined ? {} : { retry: timerRetry }
  const placed = placement ?? `troupe/entity/${name}`
  const maxAttempts = timerAttempts < 2 ** 31 ? timerAttempts + SPARE_DELIVERIES : timerAttempts
  const timers = { placement: placed, order: 'none', maxAttempts, ...retry } as const
  return {
    kind: 'entity',
    name,
    map: placedName(`troupe/entity/${name}`, placement),
    timers: defineQueue<TimerMessage>(`troupe/timer/${name}`, timers),
    state,
    handlers,
    queries,
    ...checkedVersion<State>(options),
    apply,
    timerAttempts,
    onTimerFailed,
    idle: idleMs,
    ...checkedValues(options),
    // An engine cannot apply events, so an earlier feed would send what no consumer can read.
    ...checkedFeed(apply === undefined ? options : { feed: false }, true),
  }
}

function checkedVersion<State>({
  version = 1,
  upgrade,
  downgrade,
}: Pick<EntityOptions<State, unknown, unknown>, Versioning>): Pick<EntityDefinition, Versioning> {
  checkInteger('version', version, 1, 2 ** 32 - 1)
  if (upgrade !== undefined) checkFunction('upgrade', upgrade)
  if (downgrade !== undefined) checkFunction('downgrade', downgrade)
  if (downgrade !== undefined && (version === 1 || upgrade === undefined))
    throw invalidArgument('`downgrade` needs an `upgrade` and a `version` of at least 2: add them, or leave it out')
  return { version, upgrade, downgrade }
}

function checkHandlers(what: string, handlers: EntityHandlers<never>): void {
  if (Object.prototype.toString.call(handlers) !== '[object Object]')
    throw badArgument(what, 'a plain object of functions', handlers)
  for (const [name, handler] of Object.entries(handlers)) {
    checkFunction(`${what}.${name}`, handler)
    if (RESERVED.includes(name)) throw badArgument(`a name in \`${what}\``, `none of ${RESERVED.join(', ')}`, name)
  }
}
