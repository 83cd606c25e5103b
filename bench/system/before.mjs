/** Measures another version of Troupe, from the built checkout that `--against` names. */

import { pathToFileURL } from 'node:url'
import { packageIn } from '../harness/built.mjs'
import { connectFrom, serveFrom } from './troupe.mjs'

export const name = 'before'
export { missing, workloads } from './troupe.mjs'

const dist = packageIn(new URL(`${pathToFileURL(String(process.env.BENCH_AGAINST)).href}/`))

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {string | undefined} profileDirectory
 */
export function serve(site, profileDirectory) {
  return serveFrom(dist, name, site, { profileDirectory })
}

/** @param {string[]} addresses */
export function connect(addresses) {
  return connectFrom(dist, addresses)
}
