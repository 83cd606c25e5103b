/**
 * Gives an application a namespace of its own on any driver. The engine knows everything under its full name, such as
 * `shop~orders`, and so do metrics and the errors of the cluster.
 */

import { mapStream } from '../../call/map-stream.ts'
import type { Effect, Place, QueuedMessage, RecordBatch, TransactionEffect } from '../contract.ts'
import { ALL_NAMESPACES, Namespace } from '../convention/namespace.ts'
import type { Arguments, Operation, Results } from '../operations.ts'
import type { CompleteDriver } from './complete.ts'
import { failWith, type Method, methodOf, withEffects, wrapDriver } from './wrap.ts'

type Translation<Value, More extends unknown[] = []> = (value: Value, names: Namespace, ...more: More) => Value

/** Adds the namespace to the names in an argument. Undefined for roles without names. */
const INWARD: { readonly [Role in keyof Arguments]: Translation<Arguments[Role]> | undefined } = {
  plain: undefined,
  rule: undefined,
  message: undefined,
  record: undefined,
  convert: undefined,
  name: (name, names) => names.full(name),
  lock: (name, names) => names.fullLock(name),
  queue: fullyNamed,
  topic: ({ name, rules }, names) => ({ name: names.full(name), rules }),
  place: placeIn,
  places: (places, names) => places.map((place) => placeIn(place, names)),
  schedule: ({ queue, id }, names) => ({ queue: names.full(queue), id }),
  flow: (flow, names) => ({ ...sentIn(flow, names), children: flow.children.map((child) => sentIn(child, names)) }),
  effects: effectsIn,
  feed: (feed, names) => feed && { ...feed, to: fullyNamed(feed.to, names) },
  change: (change, names) =>
    'map' in change && change.map !== undefined ? { ...change, map: names.full(change.map) } : change,
  options: (options, names) => {
    const { fence } = options
    return fence === undefined
      ? options
      : { ...options, fence: { name: names.fullLock(fence.name), token: fence.token } }
  },
  target: (options, names) => (options.to === undefined ? options : { ...options, to: fullyNamed(options.to, names) }),
  subscription: (options, names) => ({
    ...options,
    onSkipped: (skipped) => options.onSkipped?.({ ...skipped, topic: names.own(skipped.topic) ?? skipped.topic }),
  }),
}

/**
 * Removes the namespace from the names in a result, and from lists the items of other namespaces. `subject` is the first
 * argument of the call, as the application gave it.
 */
const OUTWARD: { readonly [Role in keyof Results]: Translation<Results[Role], [subject: string]> } = {
  list: (items, names) => ownItems(items, 'name', (name) => names.own(name)),
  feedList: (feeds, names) =>
    ownItems(feeds, 'name', (name) => names.own(name)).map((feed) => ({
      ...feed,
      target: names.own(feed.target) ?? feed.target,
    })),
  lockList: (locks, names) => ownItems(locks, 'name', (name) => names.ownLock(name)),
  scheduleList: (schedules, names) => ownItems(schedules, 'queue', (queue) => names.own(queue)),
  outcomes: (ends, names) =>
    ends.map((end) =>
      end !== undefined && 'queue' in end ? { ...end, queue: names.own(end.queue) ?? end.queue } : end,
    ),
  records: (records, _names, topic) => records.map((record) => ({ ...record, topic })),
  hold: (hold, _names, name) => ({
    name,
    token: hold.token,
    get lost() {
      return hold.lost
    },
    release: (options) => hold.release(options),
  }),
  lease: (lease, names) => ({
    get lost() {
      return lease.lost
    },
    set: (map, key, value, call) => lease.set(names.full(map), key, value, call),
    end: (call) => lease.end(call),
  }),
  deliveries: (deliveries, names) => withEffects(deliveries, (effects) => effectsIn(effects, names)),
  batches: (batches, names) =>
    mapStream(
      () => batches,
      (batch) => batchIn(batch, names),
    ),
  holders: (statuses, _names, name) =>
    mapStream(
      () => statuses,
      (status) => ({ ...status, name }),
    ),
}

const LISTS: ReadonlySet<Operation['result']> = new Set(['list', 'feedList', 'lockList', 'scheduleList'] as const)

/**
 * Wraps a driver for one application.
 *
 * @param namespace `''`: data without a namespace, so only lists change. `'*'`: the same, but lists show all namespaces.
 */
export function namespacedDriver(driver: CompleteDriver, namespace: string): CompleteDriver {
  if (namespace === ALL_NAMESPACES) return driver
  const names = new Namespace(namespace)
  return wrapDriver(
    driver,
    ({ result }) => namespace !== '' || LISTS.has(result),
    (operation, facet) => translated(operation, methodOf(operation, facet), names),
  )
}

/** Names each argument, because an array of them would triple the cost of a call. No operation has more than four. */
function translated(operation: Operation, call: Method, names: Namespace): Method {
  const { length } = operation.args
  const [first = same, second = same, third = same, fourth = same] = operation.args.map(
    (role) => INWARD[role] as Translation<unknown> | undefined,
  )
  const outward = operation.result && (OUTWARD[operation.result] as Translation<unknown, [subject: unknown]>)
  const inward: Method = (a, b, c, d) => {
    if (length === 4) return call(first(a, names), second(b, names), third(c, names), fourth(d, names))
    if (length === 3) return call(first(a, names), second(b, names), third(c, names))
    return length === 2 ? call(first(a, names), second(b, names)) : call(first(a, names))
  }
  return (a, b, c, d) => {
    try {
      const result = inward(a, b, c, d)
      if (outward === undefined) return result
      if (operation.isSync) return outward(result, names, a)
      return Promise.resolve(result).then((value) => outward(value, names, a))
    } catch (error) {
      return failWith(operation, error)
    }
  }
}

function same(value: unknown): unknown {
  return value
}

function batchIn(batch: RecordBatch, names: Namespace): RecordBatch {
  const topic = names.own(batch.topic) ?? batch.topic
  return {
    topic,
    partition: batch.partition,
    records: OUTWARD.records(batch.records, names, topic),
    get lag() {
      return batch.lag
    },
    get lost() {
      return batch.lost
    },
    commit: (options) => batch.commit(options),
    commitBefore: async (offset, options) => batch.commitBefore?.(offset, options),
  }
}

/** An empty name stands for no map, and stays empty. */
function placeIn(place: Place, names: Namespace): Place {
  return place.map === '' ? place : { ...place, map: names.full(place.map) }
}

function fullyNamed<Named extends { readonly name: string }>(named: Named, names: Namespace): Named {
  return { ...named, name: names.full(named.name) }
}

function sentIn<Sent extends QueuedMessage>(sent: Sent, names: Namespace): Sent {
  return { ...sent, queue: fullyNamed(sent.queue, names) }
}

function effectsIn<Given extends Effect | TransactionEffect>(effects: readonly Given[], names: Namespace): Given[] {
  return effects.map((effect) => {
    if ('map' in effect) return { ...effect, map: names.full(effect.map) }
    if ('queue' in effect) return { ...effect, queue: fullyNamed(effect.queue, names) }
    return 'topic' in effect ? { ...effect, topic: fullyNamed(effect.topic, names) } : effect
  })
}

/** Selects the items of a list for which `own` returns a name, and gives them this name. */
function ownItems<Field extends string, Item extends Readonly<Record<Field, string>>>(
  items: readonly Item[],
  field: Field,
  own: (full: string) => string | undefined,
): readonly Item[] {
  return items.flatMap((item) => {
    const name = own(item[field])
    return name === undefined ? [] : name === item[field] ? item : { ...item, [field]: name }
  })
}
