/** Measures Troupe with a secret, which encrypts all connections. */

import { PACKAGE } from '../harness/built.mjs'
import { connectFrom, serveFrom } from './troupe.mjs'

export const name = 'secret'
export { missing, workloads } from './troupe.mjs'

const SECRET = 'the secret of a cluster that is measured'

/** @param {import('../harness/site.mjs').Site} site */
export function serve(site) {
  return serveFrom(PACKAGE, name, site, { profileDirectory: undefined, environment: { TROUPE_SECRET: SECRET } })
}

/** @param {string[]} addresses */
export function connect(addresses) {
  return connectFrom(PACKAGE, addresses, { secret: SECRET })
}
