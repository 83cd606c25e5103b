/** The workloads of job queues in PostgreSQL. All systems share one server, in which each has a database. */

import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { VALUE_BYTES } from '../../harness/built.mjs'
import { Inbox, repeat } from '../../harness/inbox.mjs'
import { connectionTo, serveAs } from '../postgres.mjs'

export const workloads = ['send in transaction', 'work', 'work prefetched']
export const JOB = { text: 'x'.repeat(VALUE_BYTES) }
/** How many jobs `work prefetched` fetches ahead. graphile-worker's page on performance uses this number. */
export const PREFETCHED = 500
/** Keeps the warm-up within the server's 100 connections. */
export const MOST_CONNECTIONS = 32
const CALM_MS = 500
const FILLED_AT_ONCE = 1000

/**
 * @typedef {object} JobQueue
 * @property {(connection: pg.PoolClient) => Promise<unknown>} send sends a job in the connection's transaction
 * @property {(jobs: (typeof JOB)[]) => Promise<unknown>} sendAll
 * @property {(handle: (jobs: number) => unknown, concurrency: number, ahead: number) => Promise<() => Promise<unknown>>} work
 *   starts a worker, and resolves with the function that stops it
 * @property {() => Promise<unknown>} clear
 */

/** @type {Promise<string> | undefined} */
let server
let databases = 0

/** @param {import('../../harness/site.mjs').Site} site */
export async function serve(site) {
  server ??= serveAs(site, 'jobs')
  const admin = await connectionTo(await server)
  const database = `jobs_${++databases}`
  await admin.query(`CREATE DATABASE ${database}`)
  await admin.end()
  return new URL(database, await server).href
}

/**
 * @param {string} address
 * @param {JobQueue} queue
 * @returns {Promise<import('../../harness/system.d.ts').SystemClient>}
 */
export async function clientOf(address, queue) {
  const admin = await connectionTo(address)
  await admin.query('CREATE TABLE orders (id bigserial PRIMARY KEY, amount int)')
  // Leave the server no work for the turn of the next system.
  const clear = async () => {
    await queue.clear()
    for (const statement of ['TRUNCATE orders', 'VACUUM', 'CHECKPOINT']) await admin.query(statement)
  }
  return {
    begin: async (/** @type {{ workload: string, inflight: number }} */ { workload, inflight }) => {
      const run =
        workload === 'send in transaction'
          ? sending(queue, new pg.Pool({ connectionString: address, max: Math.min(inflight, MOST_CONNECTIONS) }))
          : await working(queue, admin, inflight, workload === 'work' ? inflight : PREFETCHED)
      return { ...run, end: () => run.end().then(clear) }
    },
  }
}

/**
 * @param {JobQueue} queue
 * @param {pg.Pool} pool
 */
function sending(queue, pool) {
  const operation = async () => {
    const connection = await pool.connect()
    try {
      await connection.query('BEGIN')
      await connection.query('INSERT INTO orders (amount) VALUES ($1)', [7])
      await queue.send(connection)
      await connection.query('COMMIT')
    } finally {
      connection.release()
    }
  }
  return { operation, end: () => pool.end() }
}

/**
 * An operation lets one handler return. Each system then completes the job in its own way.
 * @param {JobQueue} queue
 * @param {pg.Client} admin
 * @param {number} concurrency
 * @param {number} ahead
 */
async function working(queue, admin, concurrency, ahead) {
  const inbox = new Inbox()
  const stop = await queue.work((jobs) => inbox.pushAll(jobs, async () => undefined), concurrency, ahead)
  let left = 0
  const operation = () => {
    left--
    return inbox.operation()
  }
  const fill = async (/** @type {number} */ count) => {
    const batches = Math.ceil(count / FILLED_AT_ONCE)
    left += batches * FILLED_AT_ONCE
    await repeat(batches, () => queue.sendAll(Array(FILLED_AT_ONCE).fill(JOB)), 2)
    await admin.query('ANALYZE')
  }
  // graphile-worker stops cleanly only without fetched jobs.
  const end = async () => {
    await repeat(left, operation, concurrency)
    await sleep(CALM_MS)
    await inbox.end(stop)
  }
  return { operation, fill, end }
}
