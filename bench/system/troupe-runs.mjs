/** The workloads for Troupe, as an application would call it. They run on a cluster and on an embedded node. */

import { VALUE_BYTES } from '../harness/built.mjs'
import { Inbox, Roundtrips, repeat } from '../harness/inbox.mjs'

/** @typedef {import('../../src/index.ts').Troupe} Troupe */
/** @typedef {import('../harness/system.d.ts').Run} Run */
/** @typedef {Awaited<ReturnType<typeof import('./programs.mjs').start>>['entity']} BenchEntity */

const ROUNDTRIP_CONCURRENCY = 256
const value = new Uint8Array(VALUE_BYTES)

/** @type {Record<import('../harness/system.d.ts').WorkloadName, (parts: Parts, inflight: number) => Run>} */
const runs = {
  'map.set': ({ map }) => ({ operation: (worker, sequence) => map.set(keyOf(worker, sequence), value) }),
  'map.set eventual': ({ eventual }) => {
    const map = eventual()
    return { operation: (worker, sequence) => map.set(keyOf(worker, sequence), value) }
  },
  'map.get linearizable': ({ map }) => ({ operation: (worker, sequence) => map.get(keyOf(worker, sequence)) }),
  'queue.send': ({ queue }) => {
    const sent = queue('bench-send')
    return { operation: () => sent.send(value), end: async () => void (await sent.purge('all')) }
  },
  'queue.sendAll': ({ queue }, inflight) => {
    const sent = queue('bench-send')
    const values = Array.from({ length: inflight }, () => value)
    return { operation: () => sent.sendAll(values), batch: inflight, end: async () => void (await sent.purge('all')) }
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
 * @property {import('../../src/index.ts').TroupeMap<Uint8Array>} map
 * @property {() => { set(key: string, value: Uint8Array): Promise<unknown> }} eventual opens an eventually consistent map
 * @property {(name: string) => import('../../src/index.ts').TroupeQueue<unknown>} queue
 * @property {(name: string) => import('../../src/index.ts').TroupeTopic<unknown>} topic
 * @property {BenchEntity | undefined} entity
 * @property {{ published: number, groups: number }} consumed counts the records of the topic to consume, and its groups
 */

/**
 * @param {Troupe} troupe
 * @param {typeof import('../../src/index.ts')} api of the version that opened it
 * @param {BenchEntity} [entity]
 * @returns {import('../harness/system.d.ts').SystemClient}
 */
export function runsOf(troupe, { defineMap, defineQueue, defineTopic }, entity) {
  /** @type {import('../../src/index.ts').MapDefinition<Uint8Array>} */
  const definition = defineMap('bench')
  const parts = {
    troupe,
    map: troupe.map(definition),
    eventual: () => troupe.map(defineMap('bench-eventual', { consistency: 'eventual', merge: 'last-writer-wins' })),
    queue: (/** @type {string} */ name) => troupe.queue(defineQueue(name)),
    topic: (/** @type {string} */ name) => troupe.topic(defineTopic(name)),
    entity,
    consumed: { published: 0, groups: 0 },
  }
  return { begin: ({ workload, inflight }) => runs[workload](parts, inflight), close: () => troupe.close() }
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
