/** Measures workflows in three programs, each with a node. All execute runs, and one of them starts the runs. */

import { freePorts } from '../../harness/site.mjs'
import { CLIENT } from '../../harness/systems.mjs'

export const name = 'three-nodes'
export { connect, missing, workloads } from './one-node.mjs'

/**
 * Starts two of the programs, as clients that get nothing to measure. The result is the place of the third.
 * @param {import('../../harness/site.mjs').Site} site
 */
export async function serve(site) {
  const join = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const [own, ...others] = join.map((listen, at) => {
    const node = `n${at + 1}`
    return { node, dataDir: site.folder(`${name}-${node}`), listen, join }
  })
  for (const place of others) site.fork(CLIENT, [`workflow/${name}`, JSON.stringify(place)])
  return own
}
