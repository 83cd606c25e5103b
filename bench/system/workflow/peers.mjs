/** Installs DBOS and Restate into the cache of engines, at the versions of `peers/`, and loads them from there. */

import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { installIn } from '../../harness/built.mjs'

const PINNED = fileURLToPath(new URL('./peers/', import.meta.url))
export const CACHE = fileURLToPath(new URL('../../../node_modules/.cache/engines/workflows/', import.meta.url))

/** Loads a package of the cache. */
export const peer = createRequire(CACHE)

/** Installs the packages unless they are there. Returns an error message, or undefined. */
export function installPeers() {
  if (existsSync(join(CACHE, 'node_modules/.package-lock.json')) && lockIn(CACHE) === lockIn(PINNED)) return undefined
  console.error(`Installing DBOS and Restate (260 MB) into ${CACHE} …`)
  rmSync(CACHE, { recursive: true, force: true })
  cpSync(PINNED, CACHE, { recursive: true })
  return installIn(CACHE) ? undefined : `it could not be installed (npm ci in ${CACHE} failed)`
}

/** @param {string} folder */
function lockIn(folder) {
  return readFileSync(join(folder, 'package-lock.json'), 'utf8')
}
