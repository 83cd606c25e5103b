/** Measures DBOS with its defaults. It runs in the caller's process, and one PostgreSQL syncs each step. */

import pg from 'pg'
import { eventually } from '../../harness/site.mjs'
import { missing as missingPostgres } from '../postgres.mjs'
import { installPeers, peer } from './peers.mjs'
import { clientOf, STEPS } from './three-steps.mjs'

export const name = 'dbos'
export { serve } from '../postgres.mjs'
export { workloads } from './three-steps.mjs'

export function missing() {
  return missingPostgres() ?? installPeers()
}

/** @param {string} systemDatabaseUrl */
export async function connect(systemDatabaseUrl) {
  const probe = new pg.Pool({ connectionString: systemDatabaseUrl })
  await eventually(() => probe.query('select 1'), 30_000)
  await probe.end()
  // DBOS exports telemetry and connects to its cloud only if it gets options, or these variables.
  for (const variable of Object.keys(process.env)) if (variable.startsWith('DBOS')) delete process.env[variable]
  const { DBOS } = peer('@dbos-inc/dbos-sdk')
  const count = async (/** @type {number} */ input) => {
    let sum = input
    for (const step of STEPS) sum = await DBOS.runStep(async () => sum + 1, { name: step })
    return sum
  }
  const counting = DBOS.registerWorkflow(count, { name: 'counting' })
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, logLevel: 'error' })
  await DBOS.launch()
  return clientOf(async (workflowID) => (await DBOS.startWorkflow(counting, { workflowID })(0)).getResult())
}
