/** Measures Troupe's workflows on one PostgreSQL, which has the same settings as that of DBOS and syncs each step. */

import { built } from '../../harness/built.mjs'
import { serveAs } from '../postgres.mjs'
import { countOn } from './one-node.mjs'

export const name = 'on-postgres'
export { missing } from '../postgres.mjs'
export { workloads } from './three-steps.mjs'

/** @param {import('../../harness/site.mjs').Site} site */
export function serve(site) {
  return serveAs(site, name)
}

/** @param {string} address */
export async function connect(address) {
  /** @type {typeof import('../../../src/entry/postgres.ts')} */
  const { postgres } = await built('postgres')
  const driver = postgres(address)
  // Wait for the server, which has only just been started.
  await driver.connect?.({ timeout: 30_000 })
  return countOn(({ open }, workflows) => open({ driver, workflows }))
}
