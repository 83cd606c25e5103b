/**
 * Gives an application a namespace of its own on any driver. The engine knows everything under its full name, such as
 * `shop~orders`, and so do metrics and the errors of the cluster.
 */

import { required } from '../../base/assert.ts'
import type {
  Delivery,
  Effect,
  Elections,
  EventualMaps,
  FacetName,
  Facets,
  Fence,
  Flows,
  Hold,
  Leases,
  LockStatus,
  Locks,
  Maps,
  Messages,
  NamedQueue,
  NamedTopic,
  QueueAdmin,
  QueuedMessage,
  Queues,
  ReadRecord,
  RecordBatch,
  Registers,
  Schedules,
  SubscribeOptions,
  TopicAdmin,
  Topics,
  TransactionEffect,
  Transactions,
} from '../contract.ts'
import { ALL_NAMESPACES, Namespace } from '../convention/namespace.ts'
import type { CompleteDriver } from './complete.ts'
import { wrapDriver } from './wrap.ts'

/**
 * The type of the translations. It requires each method of each facet, so that a new method without a translation does
 * not compile.
 */
type Everything = {
  readonly [Name in Exclude<FacetName, 'nodes'>]: (facet: Facets[Name]) => Required<Facets[Name]>
}

/**
 * Wraps a driver for one application.
 *
 * @param namespace `''`: data without a namespace. `'*'`: the same, but lists show all namespaces.
 */
export function namespacedDriver(driver: CompleteDriver, namespace: string): CompleteDriver {
  if (namespace === ALL_NAMESPACES) return driver
  const names = new Namespace(namespace)
  if (namespace === '') return wrapDriver(driver, lists(names))
  const wrapped: Everything = {
    maps: (maps) => mapsIn(names, maps),
    watches: (watches) => ({ watch: (map, range, options) => watches.watch(names.full(map), range, options) }),
    eventualMaps: (maps) => eventualMapsIn(names, maps),
    registers: (registers) => registersIn(names, registers),
    queues: (queues) => queuesIn(names, queues),
    queueAdmin: (admin) => queueAdminIn(names, admin),
    messages: (messages) => messagesIn(names, messages),
    flows: (flows) => flowsIn(names, flows),
    schedules: (schedules) => schedulesIn(names, schedules),
    topics: (topics) => topicsIn(names, topics),
    topicAdmin: (admin) => topicAdminIn(names, admin),
    locks: (locks) => locksIn(names, locks),
    elections: (elections) => electionsIn(names, elections),
    leases: (leases) => leasesIn(names, leases),
    peers: (peers) => ({ join: (room, info, handler) => peers.join(names.full(room), info, handler) }),
    transactions: (transactions) => transactionsIn(names, transactions),
  }
  const nodes = (facet: Facets['nodes']): Pick<Facets['nodes'], 'change'> => ({
    change: (wanted, options) =>
      facet.change(
        'map' in wanted && wanted.map !== undefined ? { ...wanted, map: names.full(wanted.map) } : wanted,
        options,
      ),
  })
  return wrapDriver(driver, { ...wrapped, nodes })
}

/** Returns the changes for an application without a namespace: its lists leave out what belongs to a namespace. */
function lists(names: Namespace): Parameters<typeof wrapDriver>[1] {
  return {
    maps: (maps) => ({ list: mapsIn(names, maps).list }),
    queueAdmin: (admin) => {
      const { queues, overview } = queueAdminIn(names, admin)
      return { queues, overview }
    },
    schedules: (schedules) => ({ schedules: schedulesIn(names, schedules).schedules }),
    topicAdmin: (admin) => ({ topics: topicAdminIn(names, admin).topics }),
    locks: (locks) => ({ locks: locksIn(names, locks).locks }),
  }
}

function mapsIn(names: Namespace, maps: Maps): Required<Maps> {
  return {
    get: (map, key, options) => maps.get(names.full(map), key, options),
    getAs: (map, key, options, convert) => required(maps.getAs?.(names.full(map), key, options, convert), 'a read'),
    set: (map, key, value, options) => maps.set(names.full(map), key, value, fencedIn(names, options)),
    delete: (map, key, options) => maps.delete(names.full(map), key, fencedIn(names, options)),
    writeWithAck: (map, key, value, options) =>
      required(maps.writeWithAck?.(names.full(map), key, value, fencedIn(names, options)), 'a write with `ack`'),
    clear: async (map, options) => (await maps.clear?.(names.full(map), options)) ?? 0,
    scan: (map, range, options) => maps.scan(names.full(map), range, options),
    list: async (options) => names.ofList((await maps.list?.(options)) ?? []),
  }
}

function eventualMapsIn(names: Namespace, maps: EventualMaps): Required<EventualMaps> {
  return {
    read: (map, key, options) => maps.read(names.full(map), key, options),
    write: (map, key, write, options) => maps.write(names.full(map), key, write, options),
    scan: (map, range, options) => maps.scan(names.full(map), range, options),
    list: async (options) => names.ofList(await maps.list(options)),
  }
}

function registersIn(names: Namespace, registers: Registers): Required<Registers> {
  return {
    get: (map, key, options) => registers.get(names.full(map), key, options),
    set: (map, key, value, options) => registers.set(names.full(map), key, value, options),
    delete: (map, key, options) => registers.delete(names.full(map), key, options),
    scan: (map, range, options) => registers.scan(names.full(map), range, options),
    list: async (options) => names.ofList(await registers.list(options)),
  }
}

function queuesIn(names: Namespace, queues: Queues): Required<Queues> {
  return {
    send: (queue, message, options) => queues.send(queueIn(names, queue), message, fencedIn(names, options)),
    consume: (queue, options) =>
      mapped(queues.consume(queueIn(names, queue), options), (delivery) => committingIn(names, delivery)),
  }
}

function queueAdminIn(names: Namespace, admin: QueueAdmin): Required<QueueAdmin> {
  return {
    queues: async (options) => names.ofList(await admin.queues(options)),
    stats: (queue, options) => admin.stats(names.full(queue), options),
    overview: async (options) => names.ofList((await admin.overview?.(options)) ?? []),
    pause: (queue, isPaused, options) => admin.pause(names.full(queue), isPaused, options),
    purge: (queue, what, options) => admin.purge(names.full(queue), what, options),
    delete: (queue, options) => admin.delete(names.full(queue), options),
  }
}

async function* nothing(): AsyncGenerator<never> {}

function messagesIn(names: Namespace, messages: Messages): Required<Messages> {
  return {
    peek: (queue, state, options) => messages.peek(names.full(queue), state, options),
    held: (queue, options) => messages.held?.(names.full(queue), options) ?? nothing(),
    find: async (queue, id, options) => messages.find?.(names.full(queue), id, options),
    inspect: (queue, id, options) => messages.inspect(names.full(queue), id, options),
    move: (queue, id, to, options) => messages.move(names.full(queue), id, to, options),
    remove: (queue, id, options) => messages.remove(names.full(queue), id, options),
    redrive: (queue, filter, options) => messages.redrive(names.full(queue), filter, options),
    forget: async (queue, letters, { to, ...options }) => {
      const target = to === undefined ? options : { ...options, to: queueIn(names, to) }
      return (await messages.forget?.(names.full(queue), letters, target)) ?? 0
    },
  }
}

function flowsIn(names: Namespace, flows: Flows): Required<Flows> {
  const named = (sent: QueuedMessage): QueuedMessage => ({ ...sent, queue: queueIn(names, sent.queue) })
  return {
    sendFlow: (flow, options) =>
      flows.sendFlow({ ...flow, ...named(flow), children: flow.children.map(named) }, options),
    children: (queue, id, options) => flows.children(names.full(queue), id, options),
    outcomes: async (queue, id, options) => {
      const ends = (await flows.outcomes?.(names.full(queue), id, options)) ?? []
      return ends.map((end) =>
        end !== undefined && 'queue' in end ? { ...end, queue: names.own(end.queue) ?? end.queue } : end,
      )
    },
    result: (queue, id, options) => flows.result(names.full(queue), id, options),
  }
}

function schedulesIn(names: Namespace, schedules: Schedules): Required<Schedules> {
  return {
    schedule: (queue, id, rule, options) => schedules.schedule(queueIn(names, queue), id, rule, options),
    unschedule: (queue, id, options) => schedules.unschedule(names.full(queue), id, options),
    pauseSchedule: ({ queue, id }, isPaused, options) =>
      schedules.pauseSchedule({ queue: names.full(queue), id }, isPaused, options),
    schedules: async (options) =>
      (await schedules.schedules(options)).flatMap((schedule) => {
        const queue = names.own(schedule.queue)
        return queue === undefined ? [] : { ...schedule, queue }
      }),
  }
}

function topicsIn(names: Namespace, topics: Topics): Required<Topics> {
  return {
    publish: (topic, record, options) => topics.publish(topicIn(names, topic), record, fencedIn(names, options)),
    subscribe: (topic, options) => {
      const onSkipped: SubscribeOptions['onSkipped'] = (skipped) =>
        options.onSkipped?.({ ...skipped, topic: names.own(skipped.topic) ?? skipped.topic })
      const batches = topics.subscribe(topicIn(names, topic), { ...options, onSkipped })
      return mapped(batches, (batch) => batchIn(names, batch))
    },
  }
}

function topicAdminIn(names: Namespace, admin: TopicAdmin): Required<TopicAdmin> {
  return {
    topics: async (options) => names.ofList(await admin.topics(options)),
    partitions: (topic, options) => admin.partitions(topicIn(names, topic), options),
    groups: (topic, options) => admin.groups(names.full(topic), options),
    read: async (topic, range, options) =>
      recordsIn(topic, (await admin.read?.(names.full(topic), range, options)) ?? []),
    reset: (topic, group, to, options) => admin.reset(topicIn(names, topic), group, to, options),
    deleteGroup: async (topic, group, options) =>
      (await admin.deleteGroup?.(names.full(topic), group, options)) ?? false,
    delete: (topic, options) => admin.delete(names.full(topic), options),
  }
}

function locksIn(names: Namespace, locks: Locks): Required<Locks> {
  return {
    acquire: async (name, options) => heldAs(name, await locks.acquire(names.fullLock(name), options)),
    verify: async (name, token, options) => locks.verify(names.fullLock(name), token, options),
    locks: async (options) =>
      (await locks.locks(options)).flatMap((status) => {
        const name = names.ownLock(status.name)
        return name === undefined ? [] : { ...status, name }
      }),
  }
}

function electionsIn(names: Namespace, elections: Elections): Required<Elections> {
  return {
    acquire: async (name, options) => heldAs(name, await elections.acquire(names.fullLock(name), options)),
    observe: (name, options) =>
      mapped(elections.observe(names.fullLock(name), options), (status): LockStatus => ({ ...status, name })),
  }
}

function leasesIn(names: Namespace, leases: Leases): Required<Leases> {
  return {
    lease: async (options) => {
      const lease = await leases.lease(options)
      return {
        get lost() {
          return lease.lost
        },
        set: (map, key, value, call) => lease.set(names.full(map), key, value, call),
        end: (call) => lease.end(call),
      }
    },
  }
}

function transactionsIn(names: Namespace, transactions: Transactions): Required<Transactions> {
  return {
    shards: (map, options) => transactions.shards(names.full(map), options),
    commit: ({ map, key }, effects, options) =>
      transactions.commit(
        { map: names.full(map), key },
        effects.map((effect) => effectIn(names, effect)),
        fencedIn(names, options),
      ),
  }
}

function fencedIn<Options extends { readonly fence?: Fence }>(names: Namespace, options: Options): Options {
  const { fence } = options
  return fence === undefined ? options : { ...options, fence: { name: names.fullLock(fence.name), token: fence.token } }
}

function queueIn(names: Namespace, queue: NamedQueue): NamedQueue {
  return { ...queue, name: names.full(queue.name) }
}

function topicIn(names: Namespace, { name, rules }: NamedTopic): NamedTopic {
  return { name: names.full(name), rules }
}

function effectIn<Given extends Effect | TransactionEffect>(names: Namespace, effect: Given): Given {
  if ('map' in effect) return { ...effect, map: names.full(effect.map) }
  if ('queue' in effect) return { ...effect, queue: queueIn(names, effect.queue) }
  return 'topic' in effect ? { ...effect, topic: topicIn(names, effect.topic) } : effect
}

/**
 * Translates the names in the effects that `commit` gets. Replaces the method of the delivery itself, because a copy
 * would lose the private fields of its class.
 */
function committingIn(names: Namespace, delivery: Delivery): Delivery {
  const commit = delivery.commit?.bind(delivery)
  if (commit === undefined) return delivery
  return Object.assign(delivery, {
    commit: (effects: readonly Effect[], options: Parameters<typeof commit>[1]) =>
      commit(
        effects.map((effect) => effectIn(names, effect)),
        options,
      ),
  })
}

function batchIn(names: Namespace, batch: RecordBatch): RecordBatch {
  const topic = names.own(batch.topic) ?? batch.topic
  return {
    topic,
    partition: batch.partition,
    records: recordsIn(topic, batch.records),
    get lag() {
      return batch.lag
    },
    get lost() {
      return batch.lost
    },
    commit: (options) => batch.commit(options),
  }
}

function recordsIn(topic: string, records: readonly ReadRecord[]): readonly ReadRecord[] {
  return records.map((record) => ({ ...record, topic }))
}

function heldAs(name: string, hold: Hold): Hold {
  return {
    name,
    token: hold.token,
    get lost() {
      return hold.lost
    },
    release: (options) => hold.release(options),
  }
}

/**
 * Translates the items of a sequence. This is no generator function, because the `return` of a generator waits for a
 * pending `next`.
 */
function mapped<Item>(source: AsyncIterable<Item>, map: (item: Item) => Item): AsyncIterable<Item> {
  return {
    [Symbol.asyncIterator]: () => {
      const items = source[Symbol.asyncIterator]()
      return {
        next: async () => {
          const result = await items.next()
          return result.done === true ? result : { done: false, value: map(result.value) }
        },
        return: async () => (await items.return?.()) ?? { done: true, value: undefined },
      }
    },
  }
}
