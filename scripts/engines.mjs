/**
 * Installs the engines for which Troupe has drivers, and runs the tests of these drivers.
 *
 *   npm run engines
 *       installs what is missing, as far as this system allows, and runs the tests on every engine
 *   npm run engines -- --install
 *       only installs
 *   npm run engines -- --peers
 *       only installs, and also builds the current etcd, which the bench then uses
 *   npm run engines -- --table
 *       runs every promise of the driver contract on every engine, and writes docs/reference/engines.md
 *
 * Debian's packages are installed as root. Kafka comes from Maven, and the newest NATS server is built with Go, both
 * into node_modules/.cache/engines.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from './usage.mjs'

const values = readOptions(import.meta.url, {
  install: { type: 'boolean', default: false },
  peers: { type: 'boolean', default: false },
  table: { type: 'boolean', default: false },
})

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const cache = join(root, 'node_modules/.cache/engines')

/** For each program of an engine, Debian's package. */
const PACKAGES = {
  etcd: 'etcd-server',
  etcdctl: 'etcd-client',
  '/usr/lib/postgresql': 'postgresql',
  pgbouncer: 'pgbouncer',
  'rabbitmq-server': 'rabbitmq-server',
  'redis-server': 'redis-server',
  'nats-server': 'nats-server',
}

const missing = Object.entries(PACKAGES).flatMap(([program, name]) => (has(program) ? [] : [name]))
if (missing.length > 0 && has('apt-get') && process.getuid?.() === 0) {
  attempt('apt-get', ['update', '-qq'])
  // Run level 1 keeps Debian from starting the services: each test starts its own.
  attempt('apt-get', ['install', '-qq', '--no-install-recommends', ...missing], { RUNLEVEL: '1' })
}
const jars = join(cache, 'kafka/lib')
if (!existsSync(jars) && has('mvn')) {
  const words = ['-q', '-B', '-f', join(root, 'test/adapter/kafka.pom.xml')]
  attempt('mvn', [...words, 'dependency:copy-dependencies', `-DoutputDirectory=${jars}`])
}
buildWithGo('nats-server', 'github.com/nats-io/nats-server/v2', 'v2.15.3')
if (values.peers) buildWithGo('etcd', 'go.etcd.io/etcd/server/v3', 'v3.7.4')

if (!values.install && !values.peers) {
  const words = values.table ? ['scripts/campaign.mjs', 'engine-table'] : ['scripts/test.mjs', 'test/adapter']
  process.exitCode = run(process.execPath, words, {}, root)
}

/**
 * @param {string} program
 * @param {string} module
 * @param {string} version
 */
function buildWithGo(program, module, version) {
  const built = join(cache, 'bin', program)
  if (existsSync(built) || !has('go')) return
  const folder = join(cache, program)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'go.mod'), 'module engines\n\ngo 1.24\n')
  attempt('go', ['get', '-tool', `${module}@${version}`], {}, folder)
  attempt('go', ['build', '-o', built, module], {}, folder)
}

/** @param {string} program */
function has(program) {
  if (program.startsWith('/')) return existsSync(program)
  const folders = [...(process.env.PATH ?? '').split(':'), '/usr/sbin', '/usr/lib/rabbitmq/bin']
  return folders.some((folder) => existsSync(join(folder, program)))
}

/**
 * Installs something. The tests of an engine that cannot be had are skipped.
 *
 * @param {string} command
 * @param {readonly string[]} words
 * @param {Record<string, string>} [environment]
 * @param {string} [folder]
 */
function attempt(command, words, environment = {}, folder = root) {
  const code = run(command, words, { DEBIAN_FRONTEND: 'noninteractive', ...environment }, folder)
  if (code !== 0) console.error(`\`${command} ${words.join(' ')}\` ended with code ${code}: an engine may be missing`)
}

/**
 * @param {string} command
 * @param {readonly string[]} words
 * @param {Record<string, string>} environment
 * @param {string} folder
 */
function run(command, words, environment, folder) {
  const env = { ...process.env, ...environment }
  return spawnSync(command, words, { cwd: folder, env, stdio: ['ignore', 'inherit', 'inherit'] }).status ?? 1
}
