/** Measures Troupe with its defaults: three nodes, and a majority syncs every write before it is acknowledged. */

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PACKAGE } from '../harness/built.mjs'
import { startCollector } from '../harness/collector.mjs'
import { eventually, freePorts } from '../harness/site.mjs'
import { runsOf } from './troupe-runs.mjs'

export const name = 'troupe'
export { workloads } from './troupe-runs.mjs'

export function missing() {
  return undefined
}

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {string | undefined} profileDirectory
 */
export async function serve(site, profileDirectory) {
  const { BENCH_EXPORTED: exported } = process.env
  const environment = exported === undefined ? {} : await startCollector(exported)
  return serveFrom(PACKAGE, name, site, { profileDirectory, environment })
}

/** @param {string[]} addresses */
export function connect(addresses) {
  return connectFrom(PACKAGE, addresses)
}

/**
 * Starts three nodes of the version that lies in `dist`.
 * @param {URL} dist
 * @param {string} system begins the names of its logs and directories
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ profileDirectory: string | undefined, environment?: Record<string, string> }} options
 * @returns {Promise<string[]>}
 */
export async function serveFrom(dist, system, site, { profileDirectory, environment }) {
  const main = fileURLToPath(new URL('cli/main.js', dist))
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  for (const [at, address] of addresses.entries()) {
    const node = `n${at + 1}`
    // Each thread of a node writes a profile, so each node has a directory.
    const profile =
      profileDirectory === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${join(profileDirectory, node)}`]
    const place = [
      '--node',
      node,
      '--cluster',
      'bench',
      '--listen',
      address,
      '--data-dir',
      site.folder(`${system}-${node}`),
    ]
    const words = [...profile, main, 'start', ...place, '--join', addresses.join(',')]
    site.start(`${system}-${node}`, process.execPath, words, environment)
  }
  return addresses
}

/**
 * @param {URL} dist
 * @param {string[]} addresses
 * @param {{ secret?: string }} [options]
 */
export async function connectFrom(dist, addresses, options) {
  /** @type {typeof import('../../src/entry/index.ts')} */
  const api = await import(new URL('index.js', dist).href)
  const troupe = await eventually(() => api.open({ ...options, connect: addresses }), 20_000)
  await eventually(() => troupe.map(api.defineMap('ready')).set('ready', true), 20_000)
  return runsOf(troupe, api)
}
