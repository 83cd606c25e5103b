/** Measures one node in the application's process, with the engine in a thread of its own. */

import { built } from '../harness/built.mjs'
import { runsOf } from './troupe-runs.mjs'

export const name = 'embedded'
export { workloads } from './troupe-runs.mjs'

export function missing() {
  return undefined
}

/** @param {import('../harness/site.mjs').Site} site */
export async function serve(site) {
  return site.folder('embedded')
}

/** @param {string} dataDir */
export async function connect(dataDir) {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const api = await built('index')
  return runsOf(await api.open({ dataDir }), api)
}
