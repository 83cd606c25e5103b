/** Measures three programs, each with a node of its own and with entities. One of them makes the calls. */

import { fileURLToPath } from 'node:url'
import { PACKAGE } from '../harness/built.mjs'
import { eventually, freePorts } from '../harness/site.mjs'
import { runsOf } from './troupe-runs.mjs'

export const name = 'programs'
export { missing } from './embedded.mjs'
export { workloads } from './troupe-runs.mjs'

const PROGRAM = fileURLToPath(new URL('./program.mjs', import.meta.url))
const TIMEOUT_MS = 60_000

/** @typedef {{ node: string, dataDir: string, join: string[] }} Place */

/**
 * Starts two of the programs. The third one is the client, whose place is the result.
 * @param {import('../harness/site.mjs').Site} site
 * @returns {Promise<Place>}
 */
export async function serve(site) {
  const join = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const place = (/** @type {number} */ at) => ({ node: `n${at}`, dataDir: site.folder(`programs-n${at}`), join })
  for (const at of [2, 3]) site.fork(PROGRAM, [JSON.stringify(place(at))])
  return place(1)
}

/** @param {Place} place */
export async function connect(place) {
  const { troupe, api, entity } = await start(place)
  await eventually(() => troupe.map(api.defineMap('ready')).set('ready', true), TIMEOUT_MS)
  return runsOf(troupe, api, entity)
}

/**
 * Opens a program with a node and entities.
 * @param {Place} place
 */
export async function start({ node, dataDir, join }) {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const api = await import(new URL('index.js', PACKAGE).href)
  const entity = api.defineEntity('bench', {
    state: () => ({ value: /** @type {Uint8Array} */ (new Uint8Array(0)), writes: 0 }),
    handlers: {
      set: (self, /** @type {Uint8Array} */ value) => {
        self.state.value = value
        self.state.writes++
      },
    },
  })
  const listen = join[Number(node.slice(1)) - 1] ?? ''
  return { troupe: await api.open({ node, dataDir, listen, join, entities: [entity] }), api, entity }
}
