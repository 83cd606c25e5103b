/** Measures graphile-worker with the batching of https://worker.graphile.org/docs/performance. */

import { client } from '../../harness/built.mjs'
import { clientOf, JOB, MOST_CONNECTIONS } from './jobs.mjs'

export const name = 'graphile'
export const settings =
  'concurrentJobs N, maxPoolSize N + 1, localQueue.size AHEAD + 1, completeJobBatchDelay 0; sends with a prepared `add_job`'
export { missing } from '../postgres.mjs'
export { serve, workloads } from './jobs.mjs'

const ADD_JOB = { name: 'add_job', text: "SELECT id FROM graphile_worker.add_job('bench', $1::json)" }

/** @param {string} connectionString */
export async function connect(connectionString) {
  const { Logger, makeWorkerUtils, run } = await client('graphile-worker')
  // The default logger prints a line for each job.
  const logger = new Logger(() => (/** @type {string} */ level, /** @type {string} */ message) => {
    if (level === 'error') console.error(message)
  })
  const utils = await makeWorkerUtils({ connectionString, logger })
  return clientOf(connectionString, {
    send: (connection) => connection.query({ ...ADD_JOB, values: [JOB] }),
    sendAll: (jobs) => utils.addJobs(jobs.map((payload) => ({ identifier: 'bench', payload }))),
    work: async (handle, concurrentJobs, ahead) => {
      const batching = { localQueue: { size: ahead + 1 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
      const maxPoolSize = Math.min(concurrentJobs + 1, MOST_CONNECTIONS)
      const preset = { worker: { connectionString, concurrentJobs, maxPoolSize, ...batching } }
      const runner = await run({ preset, logger, noHandleSignals: true, taskList: { bench: () => handle(1) } })
      return () => runner.stop()
    },
    clear: () =>
      utils.withPgClient((/** @type {import('pg').PoolClient} */ connection) =>
        connection.query('DELETE FROM graphile_worker._private_jobs'),
      ),
  })
}
