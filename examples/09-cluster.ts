/**
 * Runs as a single process, or as one of three nodes, depending on environment variables
 * (docs/guide/start/first-cluster.md). Each tenant has a queue of its own, so that a tenant with a million jobs does
 * not delay the others.
 *
 *   export TROUPE_JOIN=127.0.0.1:7501,127.0.0.1:7502,127.0.0.1:7503
 *   TROUPE_NODE=n1 TROUPE_LISTEN=127.0.0.1:7501 TROUPE_DATA_DIR=./n1 npx tsx 09-cluster.ts
 *   TROUPE_NODE=n2 TROUPE_LISTEN=127.0.0.1:7502 TROUPE_DATA_DIR=./n2 npx tsx 09-cluster.ts
 *   TROUPE_NODE=n3 TROUPE_LISTEN=127.0.0.1:7503 TROUPE_DATA_DIR=./n3 npx tsx 09-cluster.ts
 */

import { defineQueue, handleSignals, open } from 'troupe'

const TENANTS = ['acme', 'globex', 'initech']

const me = process.env.TROUPE_NODE ?? 'alone'
const queueOf = (tenant: string) => defineQueue<{ readonly job: number }>(`jobs/${tenant}`, { concurrency: 2 })

const troupe = await open()

// On SIGTERM and Ctrl-C, handlers finish and leaderships move to other nodes before the process ends.
handleSignals(troupe)

// Every process works for every tenant. In the whole cluster, at most two jobs of a tenant run at once.
for (const tenant of TENANTS) {
  troupe.queue(queueOf(tenant)).work(({ value }) => console.log(`${me} did job ${value.job} of ${tenant}`), {
    consumer: me,
    concurrency: 2,
  })
}

// Every process calls `once`, but the function completes only once in the whole cluster.
await troupe.once('the first jobs', async () => {
  for (const tenant of TENANTS) await troupe.queue(queueOf(tenant)).sendAll([{ job: 1 }, { job: 2 }, { job: 3 }])
})
console.log(`${me} is ready`)
