/** A second cluster of this version, so that one workload does not write the snapshots of another. */

import { PACKAGE } from '../harness/built.mjs'
import { serveFrom } from './troupe.mjs'

export const name = 'second'
export { connect, missing, workloads } from './troupe.mjs'

/** @param {import('../harness/site.mjs').Site} site */
export function serve(site) {
  return serveFrom(PACKAGE, name, site, { profileDirectory: undefined })
}
