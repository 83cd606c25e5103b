/** Combines several engines into one driver: each kind of data goes to the engine that is named for it. */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import type {
  CallOptions,
  Effect,
  Emulation,
  FacetDriver,
  FacetName,
  Facets,
  Feature,
  OutgoingEffect,
  TransactionEffect,
  Transactions,
} from '../contract.ts'
import { sourceOf } from '../convention/death-notice.ts'
import { NAMESPACE_MARK } from '../convention/namespace.ts'
import { isOwnQueue } from '../convention/outbox.ts'
import { FACET_NAMES, FACETS, type Operation } from '../operations.ts'
import { facetsOf } from './complete.ts'
import { type AcceptedDrivers, KINDS, type Kind } from './drivers.ts'
import { canHost, type Host, Outboxes } from './outboxes.ts'
import { type Committing, type QueueRoutes, RoutedQueues } from './routed-queues.ts'
import { RoutedSchedules } from './routed-schedules.ts'
import { withEffects } from './wrap.ts'

/** A driver with facets for each kind of data. */
export type FacetDrivers = Pick<AcceptedDrivers, Kind>

/** A driver of several engines. Its outboxes need a relay. */
export type Combination = FacetDriver & {
  readonly outboxes?: Outboxes | undefined
  /** Like `ping`, without the engines that are only behind an outbox. Undefined if there are none. */
  readonly pingNeeded?: ((options: CallOptions) => Promise<void>) | undefined
  /** Whether `status` asks such an engine, because no other one has a status. */
  readonly hasStatusOfBroker?: boolean
  /** Whether an operation on this map, queue or topic can be a part of the application's present transaction. */
  readonly joins?: ((operation: Operation, name: string) => boolean) | undefined
  /** Describes the engine of a queue; undefined if none is named for it. */
  readonly engineOfQueue?: (queue: string) => QueueEngine | undefined
  /** The engine that keeps the topics. */
  readonly engineOfTopics?: FacetDriver | undefined
}

/** The abilities that differ between the engines of queues. */
export interface QueueEngine {
  readonly name: string
  readonly reportsDeaths: boolean
  /** Whether an acknowledgement can include a record for a topic. */
  readonly canPublish: boolean
}

/** Checks the effects of a commit, and returns those that its engine gets. */
type Divert = <Given extends Effect | TransactionEffect>(
  effects: readonly Given[],
) => readonly (Given | OutgoingEffect)[]

/**
 * Combines the given drivers into one.
 *
 * @param own the driver of Troupe's own engine, for everything that `drivers` does not name
 */
export function combineDrivers(drivers: AcceptedDrivers, own?: FacetDriver): Combination {
  const layout = new Layout(drivers, own)
  const { maps, locks, topics, outboxes, isRouted } = layout
  const facets: Partial<Record<FacetName, unknown>> = {}
  for (const name of FACET_NAMES) {
    const { data } = FACETS[name]
    facets[name] = (data === undefined ? own : layout[data])?.[name]
  }
  facets.peers ??= maps?.peers
  facets.transactions = transactionsOf(maps?.transactions, maps && layout.divertOf(maps))
  if (topics?.topics !== undefined && topics !== outboxes?.host)
    facets.topics = outboxes?.topicsOf(topics.topics) ?? topics.topics
  // Where queues are in several engines, each of these refuses what it lacks.
  const lacks = new Set(KINDS.flatMap((kind) => (kind === 'queues' && isRouted ? [] : lackedIn(kind, layout[kind]))))
  // Only the engine of a lock can tell that it is still held.
  for (const kind of ['maps', 'queues', 'topics'] as const)
    if (layout[kind] !== locks && !(kind === 'queues' && isRouted)) lacks.add(`${kind}.fence`)
  // An entity commits its state, its timers and its lock's token together.
  const hasTimers = layout.find(TIMERS) === maps
  if (maps === undefined || locks !== maps || !hasTimers) lacks.add('maps.entities')
  const emulated = [...KINDS.map((kind) => [kind, drivers[kind]] as const), ...layout.moved.map(ofQueues)]
  const needed = outboxes && distinct([own, maps, locks, outboxes.host])
  const told = layout.all.find((engine) => engine.status !== undefined)
  return {
    ...connectionOf(layout.all, own),
    ...facetsOf({ ...facets, ...queueFacets(layout) } as Partial<Facets>),
    ...(maps?.migration && { migration: maps.migration }),
    lacks: [...lacks],
    emulates: emulated.flatMap(([kind, driver]) => emulatedIn(kind, driver)),
    pingNeeded: needed && pingOf(needed, layout.all),
    hasStatusOfBroker: told !== undefined && needed?.includes(told) === false,
    outboxes,
    engineOfTopics: topics,
    joins: (operation, name) => layout.joins(operation, name),
    engineOfQueue: (queue) => {
      const engine = layout.find(queue)
      const canPublish = engine === topics || engine === outboxes?.host
      return engine && { name: engine.name, reportsDeaths: engine.messages?.reportDeaths !== undefined, canPublish }
    },
  }
}

/** Tells which of these engines has which queue. */
export function queueRoutesOf(drivers: AcceptedDrivers): QueueRoutes {
  return new Layout(drivers, undefined)
}

/** Replaces each engine that commits reach only through an outbox, unless this program does not relay to it. */
export function withBrokers(drivers: AcceptedDrivers, replace: (broker: FacetDriver) => FacetDriver): AcceptedDrivers {
  const { maps, locks, queues, topics, movedQueues } = drivers
  const { targets = [] } = new Layout(drivers, undefined).outboxes ?? {}
  const brokers = targets.filter((engine) => engine !== maps && engine !== locks && engine.getsRelayed !== false)
  const replaced = new Map(brokers.map((broker) => [broker, replace(broker)]))
  const of = (engine: FacetDriver): FacetDriver => replaced.get(engine) ?? engine
  return {
    ...drivers,
    ...(queues && { queues: of(queues) }),
    ...(topics && { topics: of(topics) }),
    ...(movedQueues && { movedQueues: new Map(Array.from(movedQueues, ([queue, engine]) => [queue, of(engine)])) }),
  }
}

/** The queues with the timers of entities begin with this. In a layout, it stands for all queues that Troupe itself uses. */
export const TIMERS = 'troupe/timer/'

/** Tells which engine has which data. */
class Layout implements QueueRoutes {
  readonly maps: FacetDriver | undefined
  /** The engine of the application's queues that are not named singly. */
  readonly queues: FacetDriver | undefined
  readonly topics: FacetDriver | undefined
  readonly locks: FacetDriver | undefined
  /** The engines of single queues. */
  readonly moved: readonly FacetDriver[]
  readonly all: readonly FacetDriver[]
  readonly engines: readonly FacetDriver[]
  /** Whether queues are in several engines, or only those with certain names exist. */
  readonly isRouted: boolean
  /** Undefined if all queues and topics are in the engine that could keep outboxes, or if no engine could. */
  readonly outboxes: Outboxes | undefined
  /** The engine of the queues that Troupe itself uses. */
  readonly #host: Host | undefined
  readonly #movedQueues: ReadonlyMap<string, FacetDriver> | undefined

  constructor({ maps, queues, topics, locks, movedQueues }: AcceptedDrivers, own: FacetDriver | undefined) {
    this.maps = maps ?? own
    this.queues = queues ?? own ?? (movedQueues && maps?.queues && maps)
    this.topics = topics ?? own
    this.locks = locks ?? own
    this.moved = distinct([...(movedQueues?.values() ?? [])])
    this.#movedQueues = movedQueues
    this.all = distinct([own, this.maps, this.queues, ...this.moved, this.topics, this.locks])
    const others = distinct([this.queues, ...this.moved, this.topics])
    const host = others.length === 0 ? undefined : [this.maps, this.queues].find(canHost)
    this.#host = host
    this.engines = distinct([host, this.queues, ...this.moved])
    this.isRouted = this.engines.some((engine) => engine !== this.queues)
    const destinations = { engines: others, engineOf: (effect: OutgoingEffect) => this.#destinationOf(effect) }
    this.outboxes = host && others.some((engine) => engine !== host) ? new Outboxes(host, destinations) : undefined
  }

  find(queue: string): FacetDriver | undefined {
    if (!this.isRouted) return this.queues
    if (isOwnQueue(queue)) return this.#host ?? this.queues
    if (this.#movedQueues === undefined) return this.queues
    const placed = sourceOf(queue).slice(queue.indexOf(NAMESPACE_MARK) + 1)
    const at = placed.indexOf('@')
    return (
      this.#movedQueues.get(placed) ?? (at < 0 ? undefined : this.#movedQueues.get(placed.slice(0, at))) ?? this.queues
    )
  }

  engineOf(queue: string): FacetDriver {
    return this.find(queue) ?? unnamed(`the queue '${queue}'`, 'queues')
  }

  joins({ facet, method }: Operation, name: string): boolean {
    const engine = facet === 'queues' ? this.find(name) : facet === 'topics' ? this.topics : this.maps
    const host = method === 'send' || method === 'publish' ? this.outboxes?.host : undefined
    return engine?.isWithin?.() === true || host?.isWithin?.() === true
  }

  /** Returns how the commits of an engine treat their effects; undefined if it has all data. */
  divertOf(engine: FacetDriver): Divert | undefined {
    const outboxes = engine === this.outboxes?.host ? this.outboxes : undefined
    if (!this.isRouted && [this.maps, this.queues, this.topics].every((each) => each === engine)) return undefined
    return (effects) => {
      for (const effect of effects) {
        if (effect.type === 'send' || effect.type === 'publish') {
          if (outboxes === undefined && this.#destinationOf(effect) !== engine) throw separate(engine, effect.type)
        } else if ('map' in effect && engine !== this.maps) throw separate(engine, effect.type)
      }
      return outboxes?.divert(effects) ?? effects
    }
  }

  #destinationOf(effect: OutgoingEffect): FacetDriver {
    if (effect.type === 'send') return this.engineOf(effect.queue.name)
    return this.topics ?? unnamed(`the topic '${effect.topic.name}'`, 'topics')
  }
}

function queueFacets(layout: Layout): Partial<Facets> {
  const { queues: engine, engines, outboxes } = layout
  const committing: Committing = (from, deliveries) => {
    const divert = from.lacks?.includes('queues.effects') === true ? undefined : layout.divertOf(from)
    return divert === undefined ? deliveries : withEffects(deliveries, divert)
  }
  if (layout.isRouted) {
    const hasSchedules = engines.some(({ schedules }) => schedules !== undefined)
    const routed = new RoutedQueues(layout, outboxes).facets(committing)
    return { ...routed, ...(hasSchedules && { schedules: new RoutedSchedules(layout, outboxes) }) }
  }
  const queues = engine?.queues
  if (engine === undefined || queues === undefined || layout.divertOf(engine) === undefined) return {}
  return {
    queues: {
      send: (queue, message, options) => queues.send(queue, message, options),
      consume: (queue, options) => committing(engine, queues.consume(queue, options)),
    },
  }
}

function transactionsOf(transactions: Transactions | undefined, divert: Divert | undefined): Transactions | undefined {
  if (transactions === undefined || divert === undefined) return transactions
  return {
    ...(transactions.read && { read: transactions.read.bind(transactions) }),
    ...(transactions.scan && { scan: transactions.scan.bind(transactions) }),
    ...(transactions.reserve && { reserve: transactions.reserve.bind(transactions) }),
    shards: (map, options) => transactions.shards(map, options),
    commit: async (place, effects, options) => transactions.commit(place, divert(effects), options),
  }
}

function connectionOf(engines: readonly FacetDriver[], own: FacetDriver | undefined): FacetDriver {
  const status = engines.find((engine) => engine.status !== undefined)
  const measures = own?.measures?.bind(own)
  return {
    name: engines.map(({ name }) => name).join(' and '),
    ...(own?.spans && { spans: own.spans }),
    ...(measures && { measures }),
    ...(engines.some((engine) => 'isWithin' in engine) && {
      isWithin: () => engines.some((engine) => engine.isWithin?.() === true),
    }),
    ...(status?.status && { status: status.status.bind(status) }),
    connect: async (options) => {
      await Promise.all(engines.map(async (engine) => engine.connect?.(options)))
    },
    ping: pingOf(engines, engines),
    outcome: async (operationId, options) => {
      const answers = await Promise.allSettled(engines.map(async (engine) => engine.outcome?.(operationId, options)))
      let refusal: unknown
      for (const answer of answers) {
        // Ignore that an engine refuses the operation id, because the id may belong to another engine.
        if (answer.status === 'rejected')
          refusal = isTroupeError(answer.reason, 'INVALID_ARGUMENT') ? refusal : answer.reason
        else if (answer.value !== undefined && answer.value !== 'unknown') return answer.value
      }
      if (refusal !== undefined) throw refusal
      return 'unknown'
    },
    catchUp: async (options) => {
      await Promise.all(engines.map(async (engine) => engine.catchUp?.(options)))
    },
    settled: async () => {
      await Promise.all(engines.map(async (engine) => engine.settled?.()))
    },
    close: async () => {
      // Wait for all engines, even if one of them cannot close.
      const ends = await Promise.allSettled(engines.map(async (engine) => engine.close()))
      for (const end of ends) if (end.status === 'rejected') throw end.reason
    },
  }
}

/** The first of all engines that has a status gives that of the driver, and need not be asked for it twice. */
function pingOf(asked: readonly FacetDriver[], all: readonly FacetDriver[]): (options: CallOptions) => Promise<void> {
  const status = all.find((engine) => engine.status !== undefined)
  return async (options) => {
    const ask = async (engine: FacetDriver): Promise<unknown> =>
      engine.ping?.(options) ?? (engine === status ? undefined : engine.status?.(options))
    await Promise.all(asked.map(ask))
  }
}

function lackedIn(kind: Kind, driver: FacetDriver | undefined): readonly Feature[] {
  return (driver?.lacks ?? []).filter((feature) => feature.startsWith(`${kind}.`))
}

function emulatedIn(kind: Kind, driver: FacetDriver | undefined): readonly Emulation[] {
  return (driver?.emulates ?? []).filter(({ name }) => name.split('.')[0] === kind)
}

function ofQueues(driver: FacetDriver): readonly [Kind, FacetDriver] {
  return ['queues', driver]
}

function distinct(engines: readonly (FacetDriver | undefined)[]): readonly FacetDriver[] {
  return [...new Set(engines)].filter((engine) => engine !== undefined)
}

function unnamed(what: string, kind: Kind): never {
  throw new TroupeError('UNSUPPORTED', `no engine is named for ${what}: set \`drivers.${kind}\`, or \`driver\``)
}

/** The refusal of an effect on data in another engine, which no outbox can reach. */
function separate(engine: FacetDriver, effect: string): TroupeError {
  const data =
    effect === 'send' ? 'a message for a queue' : effect === 'publish' ? 'a record for a topic' : 'a change of a map'
  return new TroupeError(
    'UNSUPPORTED',
    `a commit in '${engine.name}' cannot include ${data} in another engine: name the same engine for both in \`drivers\`, or make a separate call of \`troupe\``,
    { details: { effect } },
  )
}
