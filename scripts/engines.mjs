/**
 * Installs the engines for which Troupe has drivers, and runs the tests of these drivers.
 *
 *   npm run engines
 *       installs what is missing, as far as this system allows, and runs the tests on every engine
 *   npm run engines -- --install
 *       only installs
 *   npm run engines -- --peers
 *       only installs, and also builds the current etcd, which the bench then uses
 *   npm run engines -- --newer [--install]
 *       installs Valkey, RabbitMQ 4 and the current etcd, and runs the tests of their drivers on them
 *   npm run engines -- --table
 *       runs every promise of the driver contract on every engine, and writes docs/reference/engines.md
 *
 * Debian's packages are installed as root. Kafka comes from Maven, and the newest NATS server is built with Go, both
 * into node_modules/.cache/engines. `--newer` needs Go, and micromamba for the packages of conda-forge.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from './usage.mjs'

const values = readOptions(import.meta.url, {
  install: { type: 'boolean', default: false },
  newer: { type: 'boolean', default: false },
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

/** The packages of conda-forge for `--newer`. Valkey also installs its programs under the names of Redis. */
const NEWER = ['valkey-server=9.1.0', 'rabbitmq-server=4.2.5']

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
if (values.peers || values.newer) buildWithGo('etcd', 'go.etcd.io/etcd/server/v3', 'v3.7.4')

if (values.newer) process.exitCode = testNewer()
else if (!values.install && !values.peers) {
  const words = values.table ? ['scripts/campaign.mjs', 'engine-table'] : ['scripts/test.mjs', 'test/adapter']
  process.exitCode = run(process.execPath, words, {}, root)
}

/** The tests find the newer servers first on the `PATH`. Fails if one is missing, because they would take an older one. */
function testNewer() {
  const conda = join(cache, 'newer')
  if (!existsSync(join(conda, 'bin')) && has('micromamba')) {
    attempt('micromamba', ['create', '-q', '-y', '-p', conda, '-c', 'conda-forge', ...NEWER])
  }
  const programs = [join(cache, 'bin/etcd'), join(conda, 'bin/redis-server'), join(conda, 'bin/rabbitmq-server')]
  const absent = programs.filter((program) => !has(program))
  if (absent.length > 0) {
    console.error(`${absent.join(', ')} could not be installed: install Go and micromamba, and try again`)
    return 1
  }
  if (values.install) return 0
  const PATH = [...programs.map(dirname), process.env.PATH].join(delimiter)
  const tests = ['etcd', 'redis', 'rabbitmq'].map((engine) => `test/adapter/${engine}`)
  return run(process.execPath, ['scripts/test.mjs', ...tests], { PATH }, root)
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
  writeFileSync(join(folder, 'go.mod'), 'module engines\n\ngo 1.27\n')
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
