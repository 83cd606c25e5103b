/** One of the programs of `programs.mjs`. It keeps as many calls in flight as its parent says, and counts the finished ones. */

import { randomInt } from 'node:crypto'
import pg from 'pg'
import { built, client } from '../../harness/built.mjs'
import { JOB } from '../../system/job/jobs.mjs'

const [system = '', workload = '', address = ''] = process.argv.slice(2)
const KEYS = 1000
const HANDLERS = 16
const PATIENT = { timeout: 60_000 }
let done = 0
let wanted = 0
let running = 0

const key = () => `key-${randomInt(KEYS)}`
const count = () => {
  done++
}

/** @returns {Promise<() => Promise<unknown>>} */
async function onTroupe() {
  /** @type {[typeof import('../../../src/entry/index.ts'), typeof import('../../../src/entry/postgres.ts')]} */
  const [{ defineEntity, defineMap, defineQueue, open }, { postgres }] = await Promise.all([
    built('index'),
    built('postgres'),
  ])
  const counter = defineEntity('counter', { state: () => ({ n: 0 }), handlers: { add: (self) => ++self.state.n } })
  const troupe = await open({
    driver: postgres(address),
    entities: workload === 'entity' ? [counter] : [],
    logLevel: 'error',
  })
  if (workload === 'entity') return () => troupe.entity(counter, key()).with(PATIENT).add()
  const [map, queue] = [troupe.map(defineMap('bench')), troupe.queue(defineQueue('bench'))]
  if (workload === 'write') return () => map.set(key(), JOB, PATIENT)
  queue.work(count, { concurrency: HANDLERS })
  return () => queue.send(JOB, PATIENT)
}

async function onSql() {
  const pool = new pg.Pool({ connectionString: address, max: HANDLERS })
  await pool.query(
    'SELECT pg_advisory_xact_lock(1); CREATE TABLE IF NOT EXISTS bench (key text PRIMARY KEY, value json)',
  )
  const text = 'INSERT INTO bench VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value'
  return () => pool.query({ name: 'write', text, values: [key(), JOB] })
}

async function onGraphile() {
  const { Logger, run } = await client('graphile-worker')
  const batching = { localQueue: { size: HANDLERS + 1 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 }
  const worker = { connectionString: address, concurrentJobs: HANDLERS, maxPoolSize: HANDLERS + 1, ...batching }
  const runner = await run({ preset: { worker }, logger: new Logger(() => () => {}), taskList: { bench: count } })
  return () => runner.addJob('bench', JOB)
}

async function ofWorkflows() {
  const { connect } = await import(`../../system/workflow/${system === 'dbos' ? 'dbos' : 'on-postgres'}.mjs`)
  return (await connect(address)).begin().operation
}

const connect =
  workload === 'workflow' ? ofWorkflows : system === 'sql' ? onSql : system === 'graphile' ? onGraphile : onTroupe
const operation = await connect()

/** A job counts when its handler runs. */
async function keepCalling() {
  for (running++; running <= wanted;) {
    await operation()
    if (workload !== 'job') count()
  }
  running--
}

process.on('message', (/** @type {{ inflight: number }} */ { inflight }) => {
  wanted = inflight
  for (let more = wanted - running; more > 0; more--) void keepCalling()
  process.send?.({ done })
})
process.on('disconnect', () => process.exit())
process.send?.({})
