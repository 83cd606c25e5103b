/**
 * Loads the built package and the clients of other systems by computed names, because they may not be installed yet.
 */

import { spawnSync } from 'node:child_process'
import { accessSync, constants, existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const BENCH = fileURLToPath(new URL('../', import.meta.url))
const require = createRequire(import.meta.url)

export const VALUE_BYTES = 256
export const PACKAGE = packageIn(new URL('../../', import.meta.url))

const CLIENTS = [
  'etcd3',
  '@nats-io/kv',
  '@nats-io/jetstream',
  '@nats-io/transport-node',
  'amqplib',
  'bullmq',
  'pg-boss',
  'graphile-worker',
]
/** The folder into which `npm run engines -- --peers` builds current servers. */
const BUILT_SERVERS = fileURLToPath(new URL('../../node_modules/.cache/engines/bin', import.meta.url))

/**
 * The folder from which applications load the package of a built checkout. Versions before 0.2 have no bundle.
 * @param {URL} checkout
 */
export function packageIn(checkout) {
  const bundle = new URL('bundle/', checkout)
  return existsSync(bundle) ? bundle : new URL('dist/', checkout)
}

/**
 * An entry of the package.
 * @param {string} entry such as `index`
 */
export function built(entry) {
  return import(new URL(`${entry}.js`, PACKAGE).href)
}

/**
 * A package of `bench/node_modules`, which {@link installClients} fills.
 * @param {string} name
 */
export function client(name) {
  return import(pathToFileURL(require.resolve(name)).href)
}

/**
 * A framework or library with which the tests use Troupe's plug-ins.
 * @param {string} name
 */
export function library(name) {
  return import(name)
}

/**
 * Installs the clients of other systems from the lockfile of `bench/` if they are missing. Returns an error message, or
 * undefined.
 */
export function installClients() {
  try {
    for (const name of CLIENTS) require.resolve(name)
    return undefined
  } catch {
    console.error('Installing the clients of other systems (npm ci in bench/) …')
    return installIn(BENCH) ? undefined : 'its client could not be installed (npm ci in bench/ failed)'
  }
}

/**
 * Installs the packages of a folder's lockfile, without their scripts. Returns whether that has succeeded.
 * @param {string} cwd
 */
export function installIn(cwd) {
  const npm = process.env.npm_execpath
  const [command, words] = npm?.endsWith('.js') ? [process.execPath, [npm]] : ['npm', []]
  const shell = process.platform === 'win32'
  return spawnSync(command, [...words, 'ci', '--ignore-scripts'], { cwd, stdio: ['ignore', 2, 2], shell }).status === 0
}

/**
 * Finds a program as a shell does, and also in /usr/sbin, where many servers are. Prefers a server that was built here.
 * @param {string} program
 * @param {string[]} [first] folders to search before the others
 */
export function find(program, first = []) {
  const folders = `${process.env.PATH}${delimiter}/usr/sbin`.split(delimiter)
  return [...first, BUILT_SERVERS, ...folders].map((folder) => join(folder, program)).find(isExecutable)
}

/** @param {string} path */
function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}
