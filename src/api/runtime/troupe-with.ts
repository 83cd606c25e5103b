/** Derives from the type of a driver which calls of `Troupe` it supports. */

import type { Duration } from '../../base/duration.ts'
import type { ExpiryOptions, FacetDriver, FacetName, Feature } from '../../contract/contract.ts'
import type { MapDefinition, TroupeMap } from '../data/map/map.ts'
import type { ReceivedMessage, ReceiveOptions, TroupeQueue } from '../message/queue/troupe-queue.ts'
import type { QueueDefinition } from '../message/queue.ts'
import type { TopicDefinition, TroupeTopic } from '../message/topic.ts'
import type {
  BatchHandler,
  BatchWorkOptions,
  Handler,
  HandlerContext,
  Worker,
  WorkOptions,
} from '../message/worker/handler.ts'
import type { TroupeActors } from './actors.ts'
import type { TroupeCluster } from './cluster.ts'
import type { Troupe } from './troupe.ts'

/** The facets and features that methods need: of `Troupe`, of its groups of calls and handles, and of handlers. */
export interface FacetNeeds {
  readonly troupe: {
    readonly map: 'maps'
    readonly entity: 'maps' | 'queues' | 'locks' | 'transactions' | 'maps.entities'
    readonly entities: 'maps' | 'queues' | 'locks' | 'transactions' | 'maps.entities'
    readonly workflow: 'maps' | 'queues' | 'locks' | 'transactions' | 'expiry' | 'maps.entities'
    readonly workflows: 'maps' | 'queues' | 'locks' | 'transactions' | 'expiry' | 'maps.entities'
    readonly transaction: 'maps' | 'transactions'
    readonly tenantTransaction: 'maps' | 'transactions'
    readonly latch: 'maps' | 'watches'
    readonly barrier: 'maps' | 'watches'
    readonly once: 'maps' | 'locks'
    readonly rateLimit: 'maps' | 'atomics'
    readonly queue: 'queues'
    readonly idle: 'queueAdmin'
    readonly actors: 'peers'
    readonly schedules: 'schedules'
    readonly schedule: 'schedules'
    readonly topic: 'topics'
    readonly subscribe: 'topics'
    readonly lock: 'locks'
    readonly withLock: 'locks'
    readonly semaphore: 'locks'
    readonly verify: 'locks'
    readonly campaign: 'elections'
    readonly singleton: 'elections'
    readonly observe: 'elections'
    readonly lease: 'leases'
  }
  readonly cluster: {
    readonly nodes: 'nodes'
    readonly events: 'nodes'
    readonly setLogLevel: 'nodes' | 'peers'
    readonly removeNode: 'nodes'
    readonly replaceNode: 'nodes'
    readonly activateVersion: 'nodes'
    readonly transferLeadership: 'nodes'
    readonly moves: 'nodes'
    readonly changeMoves: 'nodes'
    readonly vacuum: 'nodes'
    readonly placeTenant: 'nodes'
    readonly placements: 'nodes'
    readonly split: 'nodes'
    readonly merge: 'nodes'
    readonly resize: 'nodes'
    readonly convert: 'maps' | 'nodes'
    readonly maps: 'maps'
    readonly queues: 'queueAdmin'
    readonly queueStats: 'queueAdmin'
    readonly topics: 'topicAdmin'
    readonly locks: 'locks'
  }
  readonly actors: {
    readonly list: 'peers'
    readonly find: 'peers' | 'locks' | 'elections'
    readonly offer: 'peers'
    readonly programs: 'peers'
    readonly spawnOn: 'peers'
    readonly register: 'peers' | 'locks' | 'elections'
    readonly lookup: 'peers' | 'locks' | 'elections'
    readonly group: 'peers'
  }
  readonly schedules: {
    readonly list: 'schedules'
    readonly remove: 'schedules'
    readonly pause: 'schedules'
    readonly resume: 'schedules'
    readonly nextFirings: 'schedules'
  }
  readonly map: {
    readonly watch: 'watches'
    readonly touch: 'expiry'
    readonly remember: 'expiry'
    readonly increment: 'atomics'
    readonly getAndSet: 'atomics'
    readonly getAndDelete: 'atomics'
  }
  readonly queue: {
    readonly sendFlow: 'flows'
    readonly request: 'flows'
    readonly result: 'flows'
    readonly stats: 'queueAdmin'
    readonly pause: 'queueAdmin'
    readonly resume: 'queueAdmin'
    readonly purge: 'queueAdmin'
    readonly delete: 'queueAdmin'
    readonly peek: 'messages'
    readonly inspect: 'messages'
    readonly move: 'messages'
    readonly remove: 'messages'
    readonly deadLetters: 'messages'
    readonly redrive: 'messages'
    readonly onDeadLetter: 'messages'
    readonly history: 'messages' | 'maps' | 'topicAdmin'
    readonly events: 'messages' | 'maps' | 'topicAdmin'
  }
  readonly handler: {
    readonly emit: 'queues.effects'
    readonly set: 'queues.effects' | 'maps'
    readonly delete: 'queues.effects' | 'maps'
    readonly publish: 'queues.effects' | 'topics'
    readonly signalRun: 'queues.effects' | 'transactions'
    readonly result: 'flows'
    readonly children: 'flows'
    readonly childOutcomes: 'flows'
    readonly progress: 'queues.progress'
  }
  readonly topic: {
    readonly peek: 'topicAdmin'
    readonly table: 'topicAdmin'
    readonly groups: 'topicAdmin'
    readonly partitions: 'topicAdmin'
    readonly reset: 'topicAdmin'
    readonly purge: 'topicAdmin'
    readonly delete: 'topicAdmin'
  }
}

/** The type `Whole` without the methods that need a facet outside `Has`. */
export type Carried<Whole, Needs, Has> = Omit<
  Whole,
  { [Method in keyof Needs]: [Needs[Method]] extends [Has] ? never : Method }[keyof Needs]
>

/** The methods of a queue that give messages to your code. It can use only the facets and features in `Has`. */
export interface Consuming<Value, Has, Context = Carried<HandlerContext, FacetNeeds['handler'], Has>> {
  /** See {@link TroupeQueue.work}. */
  work(handler: Handler<Value, Context>, options?: WorkOptions<Value>): Worker
  /** See {@link TroupeQueue.workBatches}. */
  workBatches(handler: BatchHandler<Value, Context>, options: BatchWorkOptions<Value>): Worker
  /** See {@link TroupeQueue.receive}. */
  receive(options?: ReceiveOptions): AsyncIterable<Carried<ReceivedMessage<Value>, FacetNeeds['handler'], Has>>
}

/** The option with which a call uses a feature. */
export interface FeatureOptions {
  readonly 'queues.delay': 'delay' | 'at'
  readonly 'queues.priority': 'priority'
  readonly 'queues.ttl': 'ttl'
  readonly 'queues.deduplication': 'deduplicate'
  readonly 'queues.maxAttempts': 'maxAttempts'
  readonly 'queues.fence': 'fence'
  readonly 'topics.fence': 'fence'
  readonly 'maps.fence': 'fence'
}

/** The options of a facet's calls that need a feature which the driver lacks. */
export type LackedOptions<Facet extends string, Lacks> = {
  [Name in keyof FeatureOptions]: Name extends Lacks & `${Facet}.${string}` ? FeatureOptions[Name] : never
}[keyof FeatureOptions]

/** The type `Handle`, whose `Methods` lack these options. */
export type WithoutOptions<Handle, Methods extends keyof Handle, Options extends string> = [Options] extends [never]
  ? Handle
  : Omit<Handle, Methods> & {
      [Method in Methods]: Handle[Method] extends (value: infer Value, options?: infer All) => infer Result
        ? (value: Value, options?: Omit<NonNullable<All>, Options>) => Result
        : Handle[Method] extends (key: infer Key, value: infer Value, options?: infer All) => infer Result
          ? (key: Key, value: Value, options?: Omit<NonNullable<All>, Options>) => Result
          : Handle[Method]
    }

/**
 * A {@link Troupe} on a driver that has some of the facets and features. Methods and options that need another facet
 * or feature do not exist, also on its maps, queues and topics. `Has` and `Lacks` follow from the type of the driver.
 * A driver that lacks only nodes and their kinds of maps, such as that for PostgreSQL, gives a whole `Troupe`.
 *
 * @example
 * function start(troupe: TroupeWith<typeof driver>) {}
 */
export type TroupeWith<
  Given extends FacetDriver,
  Has = {
    [Name in FacetName]: Name extends keyof Given ? ([Given[Name]] extends [undefined] ? never : Name) : never
  }[FacetName],
  Lacks = Given extends { readonly lacks: readonly (infer Name)[] } ? (Feature extends Name ? never : Name) : never,
> = [Exclude<FacetName, 'eventualMaps' | 'registers' | 'nodes' | 'expiry' | 'atomics'>, Lacks] extends [Has, never]
  ? Troupe
  : Carried<
      Omit<Troupe, 'map' | 'queue' | 'topic' | 'cluster' | 'actors'> & {
        readonly cluster: Carried<TroupeCluster, FacetNeeds['cluster'], Has>
        readonly actors: Carried<TroupeActors, FacetNeeds['actors'], Has>
        map<Value, Input>(
          definition: MapDefinition<Value, Input>,
        ): Carried<
          WithoutOptions<
            TroupeMap<Value, Input>,
            'set' | 'delete',
            LackedOptions<'maps', Lacks> | ('expiry' extends Has ? never : keyof ExpiryOptions<Duration>)
          >,
          FacetNeeds['map'],
          Has
        >
        queue<Value, Input, Result = unknown>(
          definition: QueueDefinition<Value, Input, Result>,
        ): Carried<
          Omit<
            WithoutOptions<TroupeQueue<Value, Input, Result>, 'send' | 'sendAll', LackedOptions<'queues', Lacks>>,
            keyof Consuming<Value, Has>
          > &
            Consuming<
              Value,
              Has | Exclude<Feature, Lacks>,
              Carried<HandlerContext<Result>, FacetNeeds['handler'], Has | Exclude<Feature, Lacks>>
            >,
          FacetNeeds['queue'],
          Has
        >
        topic<Value, Input>(
          definition: TopicDefinition<Value, Input>,
        ): Carried<
          WithoutOptions<TroupeTopic<Value, Input>, 'publish' | 'publishAll', LackedOptions<'topics', Lacks>>,
          FacetNeeds['topic'],
          Has
        >
      },
      FacetNeeds['troupe'],
      Has | Exclude<Feature, Lacks>
    >
