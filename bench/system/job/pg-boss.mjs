/** Measures pg-boss. Its workers fetch batches without a pause: one is handled while the next is fetched. */

import { client } from '../../harness/built.mjs'
import { clientOf, JOB } from './jobs.mjs'

export const name = 'pg-boss'
export const settings =
  'localConcurrency 2, batchSize AHEAD, burstWhenBatchFull, pollingIntervalSeconds 0.5, no NOTIFY; sends with `db`'
export { missing } from '../postgres.mjs'
export { serve, workloads } from './jobs.mjs'

/** @param {string} address */
export async function connect(address) {
  const { PgBoss } = await client('pg-boss')
  const boss = new PgBoss(address).on('error', console.error)
  await boss.start()
  await boss.createQueue('bench')
  return clientOf(address, {
    send: (connection) => boss.send('bench', JOB, { db: { executeSql: connection.query.bind(connection) } }),
    sendAll: (jobs) =>
      boss.insert(
        'bench',
        jobs.map((data) => ({ data })),
      ),
    work: async (handle, _concurrency, ahead) => {
      // With batches of one job, pg-boss always pauses.
      const batchSize = Math.max(2, ahead)
      const options = { localConcurrency: 2, batchSize, burstWhenBatchFull: true, pollingIntervalSeconds: 0.5 }
      await boss.work('bench', options, (/** @type {unknown[]} */ jobs) => handle(jobs.length))
      return () => boss.offWork('bench', { wait: true })
    },
    clear: () => boss.deleteAllJobs('bench'),
  })
}
