/** Measures one Redis, which syncs its log once a second, as most installations do. Its client pipelines by itself. */

import { client, find, VALUE_BYTES } from '../harness/built.mjs'
import { freePorts } from '../harness/site.mjs'

export const name = 'redis'
export const workloads = ['map.set', 'map.get linearizable']

export function missing() {
  return find('redis-server') ? undefined : "'redis-server' is not installed (Debian: apt-get install redis-server)"
}

/** @param {import('../harness/site.mjs').Site} site */
export function serve(site) {
  return serveFor(name, site)
}

/**
 * @param {string} system begins the names of its log and its directory
 * @param {import('../harness/site.mjs').Site} site
 * @param {string[]} [further] settings that replace the usual ones
 * @returns {Promise<number>} the port
 */
export async function serveFor(system, site, further = []) {
  const [port = 0] = await freePorts(1)
  const settings = { bind: '127.0.0.1', port, dir: site.folder(system), appendonly: 'yes', appendfsync: 'everysec' }
  const words = Object.entries(settings).flatMap(([setting, given]) => [`--${setting}`, `${given}`])
  site.start(`${system}-n0`, find('redis-server') ?? 'redis-server', [...words, '--save', '', ...further])
  return port
}

/** @param {number} port */
export async function openRedis(port) {
  const { Redis } = await client('ioredis')
  const redis = new Redis({ host: '127.0.0.1', port, enableAutoPipelining: true })
  // The client connects again by itself until Redis listens.
  redis.on('error', () => undefined)
  await redis.ping()
  return redis
}

/**
 * @param {number} worker
 * @param {number} sequence
 */
export function keyOf(worker, sequence) {
  return `k${worker}:${sequence % 1000}`
}

/** @param {number} port */
export async function connect(port) {
  const redis = await openRedis(port)
  const value = 'x'.repeat(VALUE_BYTES)
  /** @type {import('../harness/system.d.ts').Operation} */
  const set = (worker, sequence) => redis.set(keyOf(worker, sequence), value)
  /** @type {import('../harness/system.d.ts').Operation} */
  const get = (worker, sequence) => redis.get(keyOf(worker, sequence))
  /** @type {import('../harness/system.d.ts').SystemClient} */
  const measured = { begin: ({ workload }) => ({ operation: workload === 'map.set' ? set : get }) }
  return measured
}
