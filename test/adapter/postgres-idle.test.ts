/** The cost of idle programs, as the server sees it. A busy machine adds statements, so each test waits for a calm time. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { IS_CAMPAIGN, sizeOf } from '../campaign.ts'
import { endAll, OsProcess, root } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { Pgbouncer } from './pgbouncer.ts'

const PROGRAMS = sizeOf('postgres-idle', 2)
const PER_PROCESS = 10
const WINDOW_MS = IS_CAMPAIGN ? 30_000 : 3000
const COUNTS = `SELECT pg_current_wal_insert_lsn() - '0/0', count(*) - 1 FROM pg_stat_activity WHERE backend_type = 'client backend'`

let server: Postgres

async function start(address: string, programs: number): Promise<void> {
  const file = join(root, 'test/adapter/postgres-idler.mjs')
  const all: OsProcess[] = []
  for (let left = programs; left > 0; left -= PER_PROCESS)
    all.push(new OsProcess(process.execPath, [file, address, `${Math.min(left, PER_PROCESS)}`]))
  await Promise.all(all.map((each) => each.says('ready')))
}

async function count(): Promise<Record<'at' | 'wal' | 'connections' | 'statements', number>> {
  const [wal = 0, connections = 0] = (await server.run(COUNTS)).split('|').map(Number)
  const log = readFileSync(join(server.directory, 'data/log/all'), 'latin1')
  return { at: performance.now(), wal, connections, statements: log.match(/LOG: {2}(statement|execute)/g)?.length ?? 0 }
}

type Cost = Record<'statements' | 'walMbPerDay' | 'connections' | 'shards', number>

async function measure(programs: number): Promise<Cost> {
  const first = await count()
  await sleep(WINDOW_MS)
  const last = await count()
  const seconds = (programs * (last.at - first.at)) / 1000
  const cost = {
    statements: (last.statements - first.statements - 1) / seconds,
    walMbPerDay: ((last.wal - first.wal) / seconds) * 0.0864,
    connections: last.connections / programs,
    shards: Number(await server.run('SELECT count(token) FROM troupe.holds WHERE expires_at > troupe.clock()')),
  }
  if (IS_CAMPAIGN) console.log(JSON.stringify({ programs, ...cost }))
  return cost
}

function isLow({ statements, walMbPerDay, connections, shards }: Cost, mostStatements: number): boolean {
  return statements <= mostStatements && walMbPerDay <= 100 && connections <= 3 && shards === 160
}

describe.skipIf(Postgres.programs() === undefined)('idle programs on PostgreSQL (skipped without it)', () => {
  beforeEach(async () => {
    const logging = ['logging_collector=on', 'log_filename=all', 'log_statement=all', 'log_parameter_max_length=0']
    server = await Postgres.start('max_connections=100', 'lc_messages=C', ...logging)
  })
  afterEach(async () => {
    await server.end()
    await endAll()
  })

  test('each makes at most 3 statements a second and 100 MB of WAL a day, on 3 connections', async () => {
    const programs = Math.max(2, Math.ceil(PROGRAMS * 0.4))
    await start(server.address, programs)
    await expect.poll(() => measure(programs)).toSatisfy((cost: Cost) => isLow(cost, 3))
  })

  test.skipIf(!Pgbouncer.isHere)('behind a pooler, each makes at most 10 statements a second', async () => {
    await start((await Pgbouncer.before(server, server.port, Math.min(PROGRAMS, 20))).address, PROGRAMS)
    await expect.poll(() => measure(PROGRAMS)).toSatisfy((cost: Cost) => isLow(cost, 10))
  })
})
