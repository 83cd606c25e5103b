/** Compares Troupe's queues with pg-boss and graphile-worker on one PostgreSQL, and prints what an idle program costs. */

import { measureAll, printRatios } from '../../harness/cells.mjs'
import { CLIENT, startAll } from '../../harness/systems.mjs'
import { PREFETCHED, workloads } from '../../system/job/jobs.mjs'
import { missing } from '../../system/postgres.mjs'
import { printIdleCost } from './idle-cost.mjs'

export const ON_POSTGRES = {
  systems: ['troupe', 'pg-boss', 'graphile'],
  workloads: ['idle', ...workloads],
  inflight: '16',
}

/**
 * @param {import('../../harness/site.mjs').Site} site
 * @param {{ systems: string[], workloads: string[], inflights: number[], seconds: number, rounds: number, json: boolean }} given
 */
export async function benchPostgres(site, given) {
  if (missing() !== undefined) return console.error(`PostgreSQL is left out: ${missing()}`)
  if (given.workloads.includes('idle')) await printIdleCost(site, given)
  if (given.workloads.every((workload) => workload === 'idle')) return
  // The processor time of PostgreSQL is in processes that the bench does not know.
  const options = { ...given, cpu: false, pids: () => site.pids }
  const measured = await startAll(site, CLIENT, options, 'job/')
  printRatios(await measureAll(measured, options), 'troupe', options)
  if (options.json) return
  console.log(`\nN handlers run at once (in flight). AHEAD is N for 'work', and ${PREFETCHED} for 'work prefetched'.`)
  for (const { system } of measured) console.log(`${system.name}: ${system.settings}`)
}
