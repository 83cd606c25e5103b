/** Measures one node in the application's process, with the engine on the application's event loop. */

import { built } from '../harness/built.mjs'
import { runsOf } from './troupe-runs.mjs'

export const name = 'inline'
export { missing, workloads } from './embedded.mjs'

/** @param {import('../harness/site.mjs').Site} site */
export async function serve(site) {
  return site.folder('inline')
}

/** @param {string} dataDir */
export async function connect(dataDir) {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const api = await built('index')
  return runsOf(await api.open({ dataDir, engine: 'inline' }), api)
}
