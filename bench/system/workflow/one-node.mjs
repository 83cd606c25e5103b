/** Measures workflows in a program that has the only node. The node syncs each step to its disk. */

import { built } from '../../harness/built.mjs'
import { clientOf, STEPS } from './three-steps.mjs'

export const name = 'one-node'
export { missing } from '../embedded.mjs'
export { workloads } from './three-steps.mjs'

/** On a busy machine, the first runs wait long for their cluster. */
const TIMEOUT_MS = 120_000

/** @typedef {{ dataDir: string, node?: string, listen?: string, join?: string[] }} Place */

/**
 * @param {import('../../harness/site.mjs').Site} site
 * @returns {Promise<Place>}
 */
export async function serve(site) {
  return { dataDir: site.folder(name) }
}

/** @typedef {typeof import('../../../src/entry/index.ts')} Api */
/** @typedef {import('../../../src/entry/index.ts').WorkflowDefinition<number, number>} Counting */

/** @param {Place} place */
export function connect(place) {
  return countOn(({ open }, workflows) => open({ ...place, workflows }))
}

/** @param {(api: Api, workflows: Counting[]) => Promise<Pick<import('../../../src/entry/index.ts').Troupe, 'workflow'>>} open */
export async function countOn(open) {
  /** @type {Api} */
  const api = await built('index')
  const counting = api.defineWorkflow('counting', async (run, /** @type {number} */ input) => {
    let count = input
    for (const step of STEPS) count = await run.step(step, () => count + 1)
    return count
  })
  const workflow = (await open(api, [counting])).workflow(counting)
  return clientOf(async (id) => (await workflow.start(0, { id, timeout: TIMEOUT_MS })).result())
}
