/** Measures a job queue in one PostgreSQL: a table whose workers lock rows with `SKIP LOCKED`. Each commit is synced. */

import { chmodSync, chownSync, existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import pg from 'pg'
import { find, VALUE_BYTES } from '../harness/built.mjs'
import { eventually, freePorts } from '../harness/site.mjs'

export const name = 'postgres'
export const workloads = ['queue.send', 'queue.receive+ack']
const DEBIAN = '/usr/lib/postgresql'
/** PostgreSQL refuses to run as root, so root starts it as the user `nobody`. */
const NOBODY = 65_534
const isRoot = process.getuid?.() === 0
const CONNECTIONS = 16
const value = Buffer.alloc(VALUE_BYTES)
const initdb = find('initdb', existsSync(DEBIAN) ? readdirSync(DEBIAN).map((each) => join(DEBIAN, each, 'bin')) : [])

/** @param {string} program one that comes with the server */
export function programOf(program) {
  return join(dirname(String(initdb)), program)
}

export function missing() {
  return initdb ? undefined : 'PostgreSQL is not installed (Debian: apt-get install postgresql)'
}

/** @param {import('../harness/site.mjs').Site} site */
export function serve(site) {
  return serveAs(site, name)
}

/**
 * Starts a server, whose folder and log are named after the system that uses it.
 * @param {import('../harness/site.mjs').Site} site
 * @param {string} system
 * @param {string[]} [settings] further arguments of the server
 */
export async function serveAs(site, system, settings = []) {
  const [port = 0] = await freePorts(1)
  const data = site.folder(system)
  if (isRoot) {
    chmodSync(site.directory, 0o711)
    chownSync(data, NOBODY, NOBODY)
  }
  await site.run(...withoutRoot(String(initdb), '-D', data, '-U', 'bench', '-A', 'trust', '-N'))
  const server = [programOf('postgres'), '-D', data, '-h', '127.0.0.1', '-p', `${port}`, '-k', '']
  site.start(`${system}-n0`, ...withoutRoot(...server, ...settings))
  return `postgres://bench@127.0.0.1:${port}/postgres`
}

/**
 * @param {string[]} command
 * @returns {[program: string, words: string[]]}
 */
export function withoutRoot(...command) {
  return isRoot
    ? ['setpriv', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', ...command]]
    : ['env', command]
}

/**
 * Connects as soon as the server has started.
 * @param {string} address
 */
export function connectionTo(address) {
  return eventually(async () => {
    const connection = new pg.Client(address).on('error', () => undefined)
    await connection.connect()
    return connection
  }, 30_000)
}

/** @param {string} connectionString */
export async function connect(connectionString) {
  const pool = new pg.Pool({ connectionString, max: CONNECTIONS })
  pool.on('error', () => undefined)
  await eventually(() => pool.query('create table jobs (id bigserial primary key, value bytea)'), 30_000)
  const send = () => pool.query({ name: 'send', text: 'insert into jobs (value) values ($1)', values: [value] })
  const fill = async (/** @type {number} */ count) => {
    await pool.query('insert into jobs (value) select $1 from generate_series(1, $2)', [value, count])
  }
  const end = async () => {
    await pool.query('truncate jobs')
  }
  /** @type {import('../harness/system.d.ts').SystemClient} */
  const measured = {
    begin: ({ workload }) =>
      workload === 'queue.send' ? { operation: send, end } : { operation: () => work(pool), fill, end },
  }
  return measured
}

/**
 * Takes a job in a transaction, so that it returns if its worker dies.
 * @param {pg.Pool} pool
 */
async function work(pool) {
  const connection = await pool.connect()
  try {
    await connection.query('begin')
    const next = 'select id from jobs order by id limit 1 for update skip locked'
    const { rowCount } = await connection.query({
      name: 'take',
      text: `delete from jobs where id = (${next}) returning value`,
    })
    if (rowCount === 0) throw new Error('the table has no more jobs')
    await connection.query('commit')
  } finally {
    connection.release()
  }
}
