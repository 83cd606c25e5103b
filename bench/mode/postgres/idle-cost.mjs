/** Prints what an idle program costs its PostgreSQL, with direct connections and behind PgBouncer. */

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { find } from '../../harness/built.mjs'
import { Conversation } from '../../harness/conversation.mjs'
import { freePorts } from '../../harness/site.mjs'
import { connectionTo, programOf, serveAs, withoutRoot } from '../../system/postgres.mjs'

const PROGRAM = fileURLToPath(new URL('./idle-program.mjs', import.meta.url))
const PGBOUNCER = find('pgbouncer')
const DAY_SECONDS = 86_400
/** By default, PostgreSQL makes a checkpoint every five minutes. */
const CHECKPOINTS_A_DAY = DAY_SECONDS / 300
/** The program settles for one period, and is measured for two. A period takes so many times `--seconds`. */
const PERIOD = 6
const COUNTERS = `SELECT extract(epoch FROM now())::float8 AS at, pg_current_wal_insert_lsn() AS lsn,
  (pg_current_wal_insert_lsn() - '0/0')::float8 AS wal,
  (SELECT sum(calls)::float8 FROM pg_stat_statements WHERE userid = 'app'::regrole) AS statements`

/** @typedef {import('../../harness/site.mjs').Site} Site */

/**
 * @param {Site} site
 * @param {{ seconds: number, json: boolean }} options
 */
export async function printIdleCost(site, { seconds, json }) {
  if (PGBOUNCER === undefined)
    console.error('pgbouncer is left out: it is not installed (Debian: apt-get install pgbouncer)')
  const ways = PGBOUNCER === undefined ? ['direct'] : ['direct', 'pgbouncer']
  const rows = await Promise.all(ways.map((way) => measure(site, way, 1000 * PERIOD * seconds)))
  const lines = rows.map(
    (row) =>
      `  ${row.idle}: ${row.statementsPerSecond} statements/s, ${row.walMbPerDay} MB of WAL a day, ${row.connections} connections`,
  )
  if (json) for (const row of rows) console.log(JSON.stringify(row))
  else console.log(`\nAn idle program on PostgreSQL, with 20 queues, 5 workflows and 5 entities\n${lines.join('\n')}\n`)
}

/**
 * Each way has its own server, because all databases of a server share the WAL.
 * @param {Site} site
 * @param {string} way
 * @param {number} periodMs
 */
async function measure(site, way, periodMs) {
  const server = await serveAs(site, `idle-${way}`, ['-c', 'shared_preload_libraries=pg_stat_statements'])
  const admin = await connectionTo(server)
  await admin.query('CREATE EXTENSION pg_stat_statements; CREATE USER app; GRANT CREATE ON DATABASE postgres TO app')
  const { port } = new URL(server)
  const entrance = way === 'direct' ? port : await startPgbouncer(site, port)
  const pooler = way === 'direct' ? undefined : await connectionTo(`postgres://bench@127.0.0.1:${entrance}/pgbouncer`)
  const program = site.fork(PROGRAM, [`postgres://app@127.0.0.1:${entrance}/postgres`])
  await new Conversation('the idle program', program).heard()
  // Autovacuum would otherwise tidy the catalogues of the new server during the measurement.
  const vacuum = (/** @type {string[]} */ ...words) =>
    site.run(programOf('vacuumdb'), ['--all', '-h', '127.0.0.1', '-p', port, '-U', 'bench', ...words])
  await sleep(periodMs)
  await vacuum('--analyze')
  await vacuum()
  await admin.query('CHECKPOINT')
  const countAfter = async (/** @type {number} */ ms) => (await sleep(ms).then(() => admin.query(COUNTERS))).rows[0]
  const [first, last] = [await countAfter(0), await countAfter(2 * periodMs)]
  const clients = await (pooler?.query('SHOW CLIENTS') ?? admin.query('SELECT usename AS user FROM pg_stat_activity'))
  program.kill('SIGKILL')
  await admin.query('CHECKPOINT')
  await Promise.all([admin.end(), pooler?.end()])
  const wholePages = bytesOfPages(site.folder(`idle-${way}`), first.lsn, last.lsn)
  const steady = last.wal - first.wal - wholePages
  return {
    idle: way,
    statementsPerSecond: Number(((last.statements - first.statements) / (last.at - first.at)).toFixed(1)),
    walMbPerDay: Math.round(((steady * DAY_SECONDS) / (last.at - first.at) + wholePages * CHECKPOINTS_A_DAY) / 1e6),
    connections: clients.rows.filter(({ user }) => user === 'app').length,
  }
}

/**
 * Counts the bytes of whole pages in the WAL. Only the first change of a page after a checkpoint writes all of it.
 * @param {string} data the server's folder
 * @param {string} from
 * @param {string} to
 */
function bytesOfPages(data, from, to) {
  const table = execFileSync(programOf('pg_waldump'), ['--stats', '-p', data, '-s', from, '-e', to], {
    encoding: 'utf8',
  })
  return Number(/^Total.*?\]\s+(\d+)/m.exec(table)?.[1])
}

/**
 * Resolves with the port of a new PgBouncer in transaction mode.
 * @param {Site} site
 * @param {string} target the port of PostgreSQL
 */
async function startPgbouncer(site, target) {
  const [port] = await freePorts(1)
  const file = join(site.folder('pgbouncer'), 'pgbouncer.ini')
  const settings = `[databases]
postgres = host=127.0.0.1 port=${target} user=app
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction`
  writeFileSync(file, settings)
  site.start('pgbouncer', ...withoutRoot(String(PGBOUNCER), file))
  return port
}
