/**
 * Measures the Redis that comes closest to Troupe's promise. It has two replicas, and all three sync each write. A write
 * also waits until one replica has it.
 */

import { setImmediate as turnEnd } from 'node:timers/promises'
import { VALUE_BYTES } from '../harness/built.mjs'
import { eventually } from '../harness/site.mjs'
import { connect as connectReader, keyOf, openRedis, serveFor } from './redis.mjs'

export const name = 'redis-3'
export { missing, workloads } from './redis.mjs'

/** @param {import('../harness/site.mjs').Site} site */
export async function serve(site) {
  const durable = ['--appendfsync', 'always', '--repl-diskless-sync-delay', '0']
  const port = await serveFor(name, site, durable)
  for (const replica of ['a', 'b'])
    await serveFor(name + replica, site, [...durable, '--replicaof', '127.0.0.1', `${port}`])
  return port
}

/**
 * @param {number} port
 * @returns {Promise<import('../harness/system.d.ts').SystemClient>}
 */
export async function connect(port) {
  const [reader, redis] = await Promise.all([connectReader(port), openRedis(port)])
  await eventually(async () => {
    if ((await redis.wait(2, 1000)) < 2) throw new Error('the replicas of Redis have not connected')
  }, 30_000)
  const value = 'x'.repeat(VALUE_BYTES)
  /** @type {string[][]} */
  const writes = []
  // `WAIT` blocks its connection, so the writes of a turn share one.
  const send = async () => {
    await turnEnd()
    for (const [error] of await redis.pipeline([...writes.splice(0), ['wait', '1', '0']]).exec()) if (error) throw error
  }
  let sent = Promise.resolve()
  /** @type {import('../harness/system.d.ts').Operation} */
  const operation = (worker, sequence) => {
    if (writes.push(['set', keyOf(worker, sequence), value]) === 1) sent = send()
    return sent
  }
  return { begin: (cell) => (cell.workload === 'map.set' ? { operation } : reader.begin(cell)) }
}
