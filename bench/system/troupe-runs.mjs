/** The workloads for Troupe, as an application would call it. They run on a cluster and on an embedded node. */

import { VALUE_BYTES } from '../harness/built.mjs'
import { Inbox, Roundtrips, repeat } from '../harness/inbox.mjs'

/** @typedef {import('../../src/entry/index.ts').Troupe} Troupe */
/** @typedef {import('../harness/system.d.ts').Run} Run */
/** @typedef {Awaited<ReturnType<typeof import('./programs.mjs').start>>['entity']} BenchEntity */

const ROUNDTRIP_CONCURRENCY = 256
const HOT_KEYS = 1000
const value = new Uint8Array(VALUE_BYTES)

/** @type {Record<import('../harness/system.d.ts').WorkloadName, (parts: Parts, inflight: number) => Run | Promise<Run>>} */
const runs = {
  'map.set': ({ map }) => ({ operation: (worker, sequence) => map.set(keyOf(worker, sequence), value) }),
  'map.set feed': ({ troupe, fed }) => {
    const map = troupe.map(fed())
    return { operation: (worker, sequence) => map.set(keyOf(worker, sequence), value) }
  },
  'map.set eventual': ({ eventual }) => {
    const map = eventual()
    return { operation: (worker, sequence) => map.set(keyOf(worker, sequence), value) }
  },
  'map.get linearizable': ({ map }) => ({ operation: (worker, sequence) => map.get(keyOf(worker, sequence)) }),
  'map.get cached': readCached,
  'map.increment': ({ troupe, defineMap }) => {
    const counters = troupe.map(defineMap('bench-counters'))
    return { operation: () => counters.increment('all') }
  },
  transaction: transfer,
  'queue.send': ({ queue }) => {
    const sent = queue('bench-send')
    return {
      operation: () => sent.send(value),
      end: async () => {
        await sent.purge('all')
      },
    }
  },
  'queue.send keyed': ({ queue }) => {
    const sent = queue('bench-send')
    return {
      operation: (_, sequence) => sent.send(value, { key: keyOf(0, sequence) }),
      end: async () => {
        await sent.purge('all')
      },
    }
  },
  'queue.sendAll': ({ queue }, inflight) => {
    const sent = queue('bench-send')
    const values = Array.from({ length: inflight }, () => value)
    return {
      operation: () => sent.sendAll(values),
      batch: inflight,
      end: async () => {
        await sent.purge('all')
      },
    }
  },
  'queue.receive+ack': receive,
  'queue.roundtrip': roundtrip,
  'topic.publish': ({ topic }) => {
    const published = topic('bench-publish')
    return { operation: () => published.publish(value) }
  },
  'topic.consume': consume,
  'entity.call': ({ troupe, entity }) => {
    if (entity === undefined) throw new Error('only --entities measures entities')
    return { operation: (worker, sequence) => troupe.entity(entity, `k${worker}:${sequence % 2}`).set(value) }
  },
  lock: ({ troupe }) => ({
    operation: async (worker, sequence) => (await troupe.lock(keyOf(worker, sequence))).release(),
  }),
}

export const workloads = /** @type {import('../harness/system.d.ts').WorkloadName[]} */ (Object.keys(runs))

/**
 * @typedef {object} Parts
 * @property {Troupe} troupe
 * @property {typeof import('../../src/entry/index.ts').defineMap} defineMap
 * @property {import('../../src/entry/index.ts').TroupeMap<Uint8Array>} map
 * @property {() => { set(key: string, value: Uint8Array): Promise<unknown> }} eventual opens an eventually consistent map
 * @property {() => import('../../src/entry/index.ts').MapDefinition<unknown>} fed defines a map that feeds a topic
 * @property {(name: string) => import('../../src/entry/index.ts').TroupeQueue<unknown>} queue
 * @property {(name: string) => import('../../src/entry/index.ts').TroupeTopic<unknown>} topic
 * @property {BenchEntity | undefined} entity
 * @property {{ published: number, groups: number }} consumed counts the records of the topic to consume, and its groups
 */

/**
 * @param {Troupe} troupe
 * @param {typeof import('../../src/entry/index.ts')} api of the version that opened it
 * @param {BenchEntity} [entity]
 * @returns {import('../harness/system.d.ts').SystemClient}
 */
export function runsOf(troupe, { defineMap, defineQueue, defineTopic }, entity) {
  /** @type {import('../../src/entry/index.ts').MapDefinition<Uint8Array>} */
  const definition = defineMap('bench')
  const parts = {
    troupe,
    defineMap,
    map: troupe.map(definition),
    eventual: () => troupe.map(defineMap('bench-eventual', { consistency: 'eventual', merge: 'last-writer-wins' })),
    fed: () => defineMap('bench-fed', { feed: defineTopic('bench-changes', { maxRecords: 100_000 }) }),
    queue: (/** @type {string} */ name) => troupe.queue(defineQueue(name)),
    topic: (/** @type {string} */ name) => troupe.topic(defineTopic(name)),
    entity,
    consumed: { published: 0, groups: 0 },
  }
  return { begin: ({ workload, inflight }) => runs[workload](parts, inflight), close: () => troupe.close() }
}

/**
 * Reads hot keys, which nobody changes.
 * @param {Parts} parts
 * @returns {Promise<Run>}
 */
async function readCached({ troupe, defineMap }) {
  const map = troupe.map(defineMap('bench-cached', { cache: true }))
  await map.setMany(Array.from({ length: HOT_KEYS }, (_, at) => [keyOf(0, at), value]))
  return { operation: (worker, sequence) => map.get(keyOf(0, (worker + sequence) % HOT_KEYS)) }
}

/**
 * Moves an amount between two accounts in different shards. No two workers share an account.
 * @param {Parts} parts
 * @param {number} inflight
 * @returns {Promise<Run>}
 */
async function transfer({ troupe, defineMap }, inflight) {
  /** @type {import('../../src/entry/index.ts').MapDefinition<number>} */
  const accounts = defineMap('bench-accounts')
  /** @param {string} key */
  const shardOf = async (key) => (await troupe.map(accounts).set(key, 0)).receipt.shard
  /** @param {number} worker */
  const partnerOf = async (worker) => {
    const own = await shardOf(keyOf(worker, 0))
    for (let at = 1; at < 1000; at++) if ((await shardOf(keyOf(worker, at))) !== own) return keyOf(worker, at)
    throw new Error('the workload transaction needs two shards')
  }
  const partners = await Promise.all(Array.from({ length: inflight }, (_, worker) => partnerOf(worker)))
  return {
    operation: (worker) =>
      troupe.transaction(async ({ get, set }) => {
        const [from, to] = [keyOf(worker, 0), partners[worker] ?? '']
        const [paid = 0, received = 0] = await Promise.all([get(accounts, from), get(accounts, to)])
        set(accounts, from, paid - 1)
        set(accounts, to, received + 1)
      }),
  }
}

/**
 * Starts a worker. Its handlers pass their messages to the closed loop, and end when these are acknowledged.
 * @param {Parts} parts
 * @param {number} inflight
 * @returns {Run}
 */
function receive({ queue: queueOf }, inflight) {
  const queue = queueOf('bench-receive')
  const inbox = new Inbox()
  const worker = queue.work((_, context) => inbox.pushAll(1, () => context.commit()), {
    concurrency: inflight,
    prefetch: 0,
  })
  const fill = (/** @type {number} */ count) => repeat(count, () => queue.send(value))
  const end = async () => {
    await worker.close()
    await queue.purge('all')
  }
  return { operation: inbox.operation, fill, end: () => inbox.end(end) }
}

/**
 * @param {Parts} parts
 * @returns {Run}
 */
function roundtrip({ queue: queueOf }) {
  const queue = queueOf('bench-roundtrip')
  const trips = new Roundtrips((payload) => queue.send(payload))
  const worker = queue.work(
    async (message, context) => {
      await context.commit()
      trips.arrived(/** @type {Uint8Array} */ (message.value))
    },
    { concurrency: ROUNDTRIP_CONCURRENCY, prefetch: 0 },
  )
  return { operation: trips.operation, end: () => worker.close() }
}

/**
 * Reads the topic from the beginning, with a new group for each measurement.
 * @param {Parts} parts
 * @param {number} inflight
 * @returns {Run}
 */
function consume({ topic: topicOf, consumed }, inflight) {
  const topic = topicOf('bench-consume')
  const inbox = new Inbox()
  const ending = new AbortController()
  const subscription = topic.subscribe({ group: `group-${++consumed.groups}`, batch: inflight, signal: ending.signal })
  const read = async () => {
    /** @type {Promise<unknown>} */
    let committed = Promise.resolve()
    for await (const batch of subscription) {
      const settled = inbox.pushAll(batch.records.length, () => batch.commit())
      await committed
      committed = settled
    }
  }
  read().catch((error) => {
    if (!ending.signal.aborted) inbox.fail(error)
  })
  let wanted = 0
  const fill = async (/** @type {number} */ count) => {
    wanted += count
    const missing = Math.max(0, wanted - consumed.published)
    consumed.published += missing
    await repeat(missing, () => topic.publish(value))
  }
  return { operation: inbox.operation, fill, end: () => inbox.end(async () => ending.abort()) }
}

/**
 * @param {number} worker
 * @param {number} sequence
 */
function keyOf(worker, sequence) {
  return `k${worker}:${sequence % 1000}`
}
