/**
 * Describes each operation of the driver contract once. The checks of a driver and of its features, the metrics, the
 * spans and the namespaces follow from this table. A method without a row does not compile.
 */

import type { Measured } from '../telemetry/metric/call-meters.ts'
import type * as Contract from './contract.ts'
import type { FacetName, Facets, Feature } from './contract.ts'

/** The roles that an argument can have, with their types. */
export interface Arguments {
  /** Contains no name, and no wrapper reads it. */
  readonly plain: unknown
  /** The name of a map, queue, topic or room. */
  readonly name: string
  /** The name of a lock or an election. */
  readonly lock: string
  readonly queue: Contract.NamedQueue
  readonly topic: Contract.NamedTopic
  readonly place: Contract.Place
  readonly places: readonly Contract.Place[]
  readonly schedule: { readonly queue: string; readonly id: string }
  readonly rule: Contract.ScheduleRule
  readonly message: Contract.OutgoingMessage
  readonly record: Contract.OutgoingRecord
  readonly flow: Contract.OutgoingFlow
  readonly effects: readonly Contract.TransactionEffect[]
  readonly feed: Contract.MapFeed | undefined
  readonly change: Contract.MemberChange
  readonly options: Contract.ReadOptions & { readonly fence?: Contract.Fence }
  /** Options that may name another queue. */
  readonly target: Contract.CallOptions & { readonly to?: Contract.NamedQueue }
  readonly subscription: Contract.SubscribeOptions
  /** The last argument: a function that the driver applies to the result of each key. Spans and metrics do not include it. */
  readonly convert: (result: never, key: never) => unknown
}

/** The results that contain names or accept them, with their types. */
export interface Results {
  readonly list: readonly { readonly name: string }[]
  readonly feedList: readonly Contract.FedMap[]
  readonly lockList: readonly Contract.LockStatus[]
  readonly scheduleList: readonly Contract.ScheduleStatus[]
  readonly outcomes: readonly (Contract.EndOfChild | undefined)[]
  readonly records: readonly Contract.ReadRecord[]
  readonly hold: Contract.Hold
  readonly lease: Contract.LeaseHold
  readonly deliveries: AsyncIterable<Contract.Delivery>
  readonly batches: AsyncIterable<Contract.RecordBatch>
  readonly holders: AsyncIterable<Contract.LockStatus>
}

/** The kind of the first argument, and the name of the operation in metrics and spans. */
export type Label = `${Measured['kind']}.${string}`

interface Row<Args extends readonly unknown[], Roles, Result> {
  /** The role of each argument. */
  readonly args: Roles
  readonly result?: Result
  /** Gives calls a span and a metric. */
  readonly label?: Label | ((...args: Args) => Label)
  /** Calls have a span, but no metric. */
  readonly isUncounted?: true
  /** The features that a call may need, depending on its arguments. */
  readonly needs?: readonly Feature[]
  /**
   * In a transaction of the application, a call `'joins'` that transaction, or `'reads'` what is committed. Without this
   * column, the call is refused there.
   */
  readonly within?: 'joins' | 'reads'
  /** A driver may omit the method. */
  readonly isOptional?: true
  /** The method returns no promise, so it throws instead of rejecting. */
  readonly isSync?: true
}

type RoleIn<Roles, Value> = { [Role in keyof Roles]: [Value] extends [Roles[Role]] ? Role : never }[keyof Roles]

type RowOf<Method> =
  NonNullable<Method> extends (...args: infer Args) => infer Result
    ? Row<Args, { readonly [At in keyof Args]: RoleIn<Arguments, Args[At]> }, RoleIn<Results, Awaited<Result>>> &
        (undefined extends Method ? { readonly isOptional: true } : unknown) &
        (Result extends Promise<unknown> ? unknown : { readonly isSync: true })
    : never

interface FacetRow<Facet> {
  /** The purpose of the facet, for error messages. */
  readonly use: string
  /** The option of `drivers` that names the engine of this facet. */
  readonly data?: 'maps' | 'queues' | 'topics' | 'locks'
  readonly methods: { readonly [Method in keyof Facet]-?: RowOf<Facet[Method]> }
}

const QUEUE_RULES = ['queues.limit', 'queues.concurrency', 'queues.perKey'] as const
const MESSAGE = [
  'queues.order',
  'queues.delay',
  'queues.priority',
  'queues.ttl',
  'queues.deduplication',
  'queues.maxAttempts',
] as const
const TOPIC_RULES = ['topics.compact', 'topics.count'] as const
const READ = { label: 'map.get', needs: ['maps.linearizable'], within: 'reads' } as const
const LIST = { args: ['options'], result: 'list', within: 'reads' } as const

export const FACETS: { readonly [Name in FacetName]: FacetRow<Facets[Name]> } = {
  maps: {
    use: 'maps',
    data: 'maps',
    methods: {
      get: { ...READ, args: ['name', 'plain', 'options'] },
      getAs: { ...READ, args: ['name', 'plain', 'options', 'convert'], isOptional: true },
      getAllAs: { ...READ, args: ['name', 'plain', 'options', 'convert'], isOptional: true },
      set: { args: ['name', 'plain', 'plain', 'options'], label: 'map.set', needs: ['maps.fence'] },
      delete: { args: ['name', 'plain', 'options'], label: 'map.delete', needs: ['maps.fence'] },
      writeWithAck: {
        args: ['name', 'plain', 'plain', 'options'],
        label: (_map, _key, value) => (value === undefined ? 'map.delete' : 'map.set'),
        needs: ['maps.fence'],
        isOptional: true,
      },
      clear: { args: ['name', 'options'], isOptional: true },
      scan: { args: ['name', 'plain', 'options'], within: 'reads', needs: ['maps.linearizable'], isSync: true },
      list: { ...LIST, isOptional: true },
      time: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      mark: { args: ['name', 'plain', 'options'], isOptional: true },
      convey: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
      peek: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      changedKeys: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      getWithin: { args: ['name', 'plain', 'options'], within: 'joins', isOptional: true },
      setFeed: { args: ['name', 'feed', 'options'], isOptional: true },
      feeds: { ...LIST, result: 'feedList', isOptional: true },
      claim: { args: ['name', 'plain', 'plain', 'options'], within: 'joins', isOptional: true },
    },
  },
  watches: {
    use: 'watches of maps',
    data: 'maps',
    methods: { watch: { args: ['name', 'plain', 'plain'], within: 'reads', isSync: true } },
  },
  expiry: {
    use: 'keys that expire',
    data: 'maps',
    methods: {
      touch: { args: ['name', 'plain', 'plain', 'options'], label: 'map.touch', needs: ['maps.fence'] },
      trim: { args: ['name', 'plain', 'options'], isOptional: true },
      use: { args: ['name', 'plain', 'options'], isOptional: true },
      guard: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
      fill: { args: ['name', 'plain', 'plain', 'options'], label: 'map.set', isOptional: true },
    },
  },
  atomics: {
    use: 'counters, swaps and rate limits',
    data: 'maps',
    methods: {
      increment: { args: ['name', 'plain', 'plain', 'options'], label: 'map.increment', needs: ['maps.fence'] },
      swap: { args: ['name', 'plain', 'plain', 'options'], label: 'map.swap', needs: ['maps.fence'] },
      throttle: { args: ['name', 'plain', 'plain', 'options'], label: 'map.throttle' },
    },
  },
  eventualMaps: {
    use: 'eventually consistent maps',
    methods: {
      read: { args: ['name', 'plain', 'options'], within: 'reads' },
      write: { args: ['name', 'plain', 'plain', 'options'] },
      writeTimed: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
      watch: { args: ['name', 'plain', 'plain'], within: 'reads', isOptional: true, isSync: true },
      scan: { args: ['name', 'plain', 'options'], within: 'reads', isSync: true },
      list: LIST,
      warrant: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      release: { args: ['plain', 'options'], within: 'reads', isOptional: true },
    },
  },
  registers: {
    use: "maps with `consensus: 'paxos'`",
    methods: {
      get: { args: ['name', 'plain', 'options'], within: 'reads' },
      set: { args: ['name', 'plain', 'plain', 'options'] },
      delete: { args: ['name', 'plain', 'options'] },
      scan: { args: ['name', 'plain', 'options'], within: 'reads', isSync: true },
      list: LIST,
    },
  },
  queues: {
    use: 'queues',
    data: 'queues',
    methods: {
      send: {
        args: ['queue', 'message', 'options'],
        within: 'joins',
        label: 'queue.send',
        needs: [...QUEUE_RULES, ...MESSAGE, 'queues.fence', 'queues.large'],
      },
      consume: { args: ['queue', 'plain'], within: 'reads', result: 'deliveries', needs: QUEUE_RULES, isSync: true },
    },
  },
  queueAdmin: {
    use: 'administration of queues',
    data: 'queues',
    methods: {
      queues: LIST,
      stats: { args: ['name', 'options'], within: 'reads' },
      pause: { args: ['name', 'plain', 'options'], needs: ['queues.pause'] },
      purge: { args: ['name', 'plain', 'options'] },
      delete: { args: ['name', 'options'] },
      overview: { ...LIST, isOptional: true },
      keyStats: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      hasRate: { args: ['name', 'options'], within: 'reads', isOptional: true },
      pauseKey: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
      purgeKey: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
    },
  },
  messages: {
    use: 'access to single messages',
    data: 'queues',
    methods: {
      peek: { args: ['name', 'plain', 'options'], within: 'reads', isSync: true },
      held: { args: ['name', 'options'], within: 'reads', isOptional: true, isSync: true },
      find: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      time: { args: ['name', 'options'], within: 'reads', isOptional: true },
      era: { args: ['name', 'options'], within: 'reads', isOptional: true },
      findLast: { args: ['name', 'plain', 'plain', 'options'], within: 'reads', isOptional: true },
      inspect: { args: ['name', 'plain', 'options'], within: 'reads' },
      payload: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true },
      move: { args: ['name', 'plain', 'plain', 'options'] },
      remove: { args: ['name', 'plain', 'options'] },
      redrive: { args: ['name', 'plain', 'options'] },
      forget: { args: ['name', 'plain', 'target'], isOptional: true },
      reportDeaths: { args: ['queue', 'options'], isOptional: true },
    },
  },
  flows: {
    use: 'flows and results',
    data: 'queues',
    methods: {
      sendFlow: { args: ['flow', 'options'], label: 'queue.sendFlow', isUncounted: true },
      children: { args: ['name', 'plain', 'options'], within: 'reads' },
      outcomes: { args: ['name', 'plain', 'options'], within: 'reads', result: 'outcomes', isOptional: true },
      result: { args: ['name', 'plain', 'options'], within: 'reads' },
    },
  },
  schedules: {
    use: 'schedules',
    data: 'queues',
    methods: {
      schedule: { args: ['queue', 'plain', 'rule', 'options'], label: 'queue.schedule', isUncounted: true },
      unschedule: { args: ['name', 'plain', 'options'] },
      pauseSchedule: { args: ['schedule', 'plain', 'options'] },
      schedules: { args: ['options'], within: 'reads', result: 'scheduleList' },
    },
  },
  topics: {
    use: 'topics',
    data: 'topics',
    methods: {
      publish: {
        args: ['topic', 'record', 'options'],
        within: 'joins',
        label: 'topic.publish',
        needs: [...TOPIC_RULES, 'topics.fence'],
      },
      subscribe: {
        args: ['topic', 'subscription'],
        within: 'reads',
        result: 'batches',
        needs: [...TOPIC_RULES, 'topics.groups', 'topics.patterns'],
        isSync: true,
      },
    },
  },
  topicAdmin: {
    use: 'administration of topics',
    data: 'topics',
    methods: {
      topics: LIST,
      partitions: { args: ['topic', 'options'], within: 'reads' },
      groups: { args: ['name', 'options'], within: 'reads' },
      reset: { args: ['topic', 'plain', 'plain', 'options'] },
      deleteGroup: { args: ['name', 'plain', 'options'], isOptional: true },
      delete: { args: ['name', 'options'] },
      read: { args: ['name', 'plain', 'options'], within: 'reads', result: 'records', isOptional: true },
      remove: { args: ['name', 'plain', 'plain', 'options'], isOptional: true },
    },
  },
  locks: {
    use: 'locks',
    data: 'locks',
    methods: {
      acquire: { args: ['lock', 'options'], result: 'hold', label: 'lock.acquire' },
      verify: { args: ['lock', 'plain', 'options'], within: 'reads' },
      locks: { args: ['options'], within: 'reads', result: 'lockList' },
    },
  },
  elections: {
    use: 'elections',
    data: 'locks',
    methods: {
      acquire: { args: ['lock', 'options'], result: 'hold' },
      observe: { args: ['lock', 'plain'], within: 'reads', result: 'holders', isSync: true },
    },
  },
  leases: { use: 'leases', data: 'locks', methods: { lease: { args: ['options'], result: 'lease' } } },
  peers: {
    use: 'messages between programs',
    methods: { join: { args: ['name', 'plain', 'plain'], within: 'reads', isSync: true } },
  },
  transactions: {
    use: 'transactions and entities',
    methods: {
      shards: { args: ['name', 'options'], within: 'reads' },
      commit: { args: ['place', 'effects', 'options'], label: 'map.commit', isUncounted: true, needs: ['maps.fence'] },
      read: { args: ['places', 'options'], within: 'reads', isOptional: true },
      reserve: { args: ['places', 'plain', 'options'], isOptional: true },
      scan: { args: ['name', 'plain', 'options'], within: 'reads', isOptional: true, isSync: true },
    },
  },
  nodes: {
    use: 'questions to single nodes',
    methods: {
      ask: { args: ['plain', 'plain', 'options'], within: 'reads' },
      change: { args: ['change', 'options'], isOptional: true },
    },
  },
}

export const FACET_NAMES = Object.keys(FACETS) as readonly FacetName[]

/** A row of the table with the name of its method, for code that treats all operations alike. */
export interface Operation extends Row<readonly unknown[], readonly (keyof Arguments)[], keyof Results> {
  readonly facet: FacetName
  readonly method: string
}

export function operationsOf(facet: FacetName): readonly Operation[] {
  return Object.entries(FACETS[facet].methods).map(([method, row]) => ({ ...row, facet, method }))
}
