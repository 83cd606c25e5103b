/** Measures Troupe's queues on PostgreSQL. */

import { built } from '../../harness/built.mjs'
import { clientOf, JOB } from './jobs.mjs'

export const name = 'troupe'
export const settings = 'concurrency N, prefetch AHEAD; sends in `within`'
export { missing } from '../postgres.mjs'
export { serve, workloads } from './jobs.mjs'

const LONG_TIMEOUT = { timeout: 60_000 }

/** @param {string} address */
export async function connect(address) {
  /** @type {[typeof import('../../../src/entry/index.ts'), typeof import('../../../src/entry/postgres.ts')]} */
  const [{ open, defineQueue }, { postgres }] = await Promise.all([built('index'), built('postgres')])
  const driver = postgres(address)
  await driver.connect?.({ timeout: 30_000 })
  const queue = (await open({ driver })).queue(defineQueue('bench'))
  return clientOf(address, {
    send: (connection) => driver.within(connection, () => queue.send(JOB)),
    sendAll: (jobs) => Promise.all(jobs.map((job) => queue.send(job, LONG_TIMEOUT))),
    work: async (handle, concurrency, prefetch) => {
      const worker = queue.work(() => handle(1), { concurrency, prefetch })
      return () => worker.close()
    },
    clear: () => queue.purge('all', LONG_TIMEOUT),
  })
}
