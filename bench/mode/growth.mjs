/** Measures what a call costs when the cluster has ten times as much of something, and then a hundred times as much. */

import { PACKAGE, VALUE_BYTES } from '../harness/built.mjs'
import { cpuSeconds, idle } from '../harness/cpu.mjs'
import { repeat } from '../harness/inbox.mjs'
import { rate } from '../harness/rate.mjs'
import { eventually } from '../harness/site.mjs'
import { serveFrom } from '../system/troupe.mjs'

/** @typedef {import('../../src/entry/index.ts').Troupe} Troupe */
/** @typedef {{ call: () => Promise<unknown>, end?: () => Promise<unknown> }} Load */
/** @typedef {{ troupe: Troupe, addresses: string[] }} Cluster */

/** @type {typeof import('../../src/entry/index.ts')} */
const { defineMap, defineQueue, open } = await import(new URL('index.js', PACKAGE).href)
const FACTORS = [1, 10, 100]
const ROUNDS = 3
const FEW_KEYS = 10_000
const value = new Uint8Array(VALUE_BYTES)
const MAP = defineMap('growth')

/**
 * For each quantity, its smallest size, and how to prepare a load of a size.
 * @type {Record<string, { least: number, begin: (size: number, cluster: Cluster) => Promise<Load> | Load }>}
 */
const QUANTITIES = {
  connections: { least: 10, begin: withConnections },
  watchers: { least: 100, begin: withWatchers },
  queues: { least: 10, begin: withQueues },
  'bytes of a message': { least: VALUE_BYTES, begin: withMessageBytes },
  keys: { least: FEW_KEYS, begin: withKeys },
}

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ seconds: number, json: boolean }} options
 */
export async function printGrowth(site, { seconds, json }) {
  const addresses = await serveFrom(PACKAGE, 'growth', site, { profileDirectory: undefined })
  const troupe = await eventually(() => open({ connect: addresses }), 20_000)
  const rows = []
  for (const [quantity, { least, begin }] of Object.entries(QUANTITIES)) {
    for (const factor of FACTORS) {
      const size = least * factor
      const load = await begin(size, { troupe, addresses })
      // The first size also warms the nodes up.
      await rate(factor === 1 ? ROUNDS * seconds : seconds, load.call)
      const row = { quantity, size, ...(await cheapestRound(site.pids, load, seconds)) }
      rows.push(row)
      if (json) console.log(JSON.stringify(row))
      await load.end?.()
    }
  }
  if (!json) console.table(rows)
  await troupe.close()
}

/**
 * Returns the round with the least processor time, because a snapshot may fall into any round.
 * @param {number[]} pids
 * @param {Load} load
 * @param {number} seconds
 */
async function cheapestRound(pids, { call }, seconds) {
  const used = () => [cpuSeconds(pids), cpuSeconds([process.pid])]
  const rounds = []
  for (let round = 0; round < ROUNDS; round++) {
    await idle(pids)
    const before = used()
    const opsPerSecond = Math.round(await rate(seconds, call))
    const [serverCpuMicros = 0, clientCpuMicros = 0] = used().map((after, at) =>
      Math.round((1e6 * (after - (before[at] ?? 0))) / (opsPerSecond * seconds)),
    )
    rounds.push({ opsPerSecond, serverCpuMicros, clientCpuMicros })
  }
  return rounds.reduce((best, round) => (round.serverCpuMicros < best.serverCpuMicros ? round : best))
}

/**
 * Writes any one of so many keys.
 * @param {number} size
 * @param {Cluster} cluster
 * @returns {Promise<Load>}
 */
async function withKeys(size, { troupe }) {
  const map = troupe.map(MAP)
  let written = 0
  await repeat(size, () => map.set(`${written++}/`, value))
  return { call: () => map.set(`${below(size)}/`, value) }
}

/**
 * Writes keys, while so many further programs are connected and do nothing.
 * @param {number} size
 * @param {Cluster} cluster
 * @returns {Promise<Load>}
 */
async function withConnections(size, cluster) {
  /** @type {Troupe[]} */
  const programs = []
  for (let at = 0; at < size; at++) {
    const program = await open({ connect: cluster.addresses })
    programs.push(program)
    await program.map(MAP).set('0/', value)
  }
  const { call } = await withKeys(FEW_KEYS, cluster)
  return { call, end: () => Promise.all(programs.map((program) => program.close())) }
}

/**
 * Writes keys, each of which one of so many watches follows.
 * @param {number} size
 * @param {Cluster} cluster
 * @returns {Promise<Load>}
 */
async function withWatchers(size, { addresses }) {
  const troupe = await open({ connect: addresses })
  const map = troupe.map(MAP)
  const watch = (/** @type {string} */ prefix) =>
    new Promise((onStanding, reject) => {
      const follow = async () => {
        for await (const _ of map.watch({ prefix, onStanding: () => onStanding(undefined) }));
      }
      follow().catch(reject)
    })
  let begun = 0
  await repeat(size, () => watch(`${begun++}/`))
  return { call: () => map.set(`${below(size)}/`, value), end: () => troupe.close() }
}

/**
 * Sends to any one of so many queues.
 * @param {number} size
 * @param {Cluster} cluster
 * @returns {Load}
 */
function withQueues(size, { troupe }, message = value) {
  const queues = Array.from({ length: size }, (_, at) => troupe.queue(defineQueue(`growth-${at}`)))
  return {
    call: async () => queues[below(size)]?.send(message),
    end: () => Promise.all(queues.map((queue) => queue.purge('all'))),
  }
}

/**
 * @param {number} size
 * @param {Cluster} cluster
 */
function withMessageBytes(size, cluster) {
  return withQueues(1, cluster, new Uint8Array(size))
}

/** @param {number} limit */
function below(limit) {
  return Math.floor(Math.random() * limit)
}
