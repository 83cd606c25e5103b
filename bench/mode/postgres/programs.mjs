/** Measures what more programs gain on one PostgreSQL with a slow sync, beside plain SQL, DBOS and graphile-worker. */

import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { installClients } from '../../harness/built.mjs'
import { Conversation } from '../../harness/conversation.mjs'
import { slowDownSyncs } from '../../harness/slow-disk.mjs'
import { connectionTo, missing, serveAs } from '../../system/postgres.mjs'
import { installPeers } from '../../system/workflow/peers.mjs'

export const PROGRAMS = {
  systems: ['sql', 'troupe', 'graphile', 'dbos'],
  workloads: ['write', 'entity', 'job', 'workflow'],
  inflight: '1,16',
}
/** The workload of each system but Troupe, which has all. */
const OFFERS = { sql: 'write', graphile: 'job', dbos: 'workflow' }
const PROGRAM = fileURLToPath(new URL('./busy-program.mjs', import.meta.url))
const SYNC_MS = 5
/** How long programs work before they are measured, so that a new one has got its shards. */
const WARM_UP_MS = 4000

/** @typedef {import('../../harness/site.mjs').Site} Site */
/** @typedef {{ systems: string[], workloads: string[], inflights: number[], programs: string, seconds: number, syncMs: number, json: boolean }} Options */

/**
 * @param {Site} site
 * @param {Options} options
 */
export async function benchPrograms(site, options) {
  const { systems, workloads, syncMs, json } = options
  const lack =
    missing() ??
    (systems.includes('graphile') ? installClients() : undefined) ??
    (systems.includes('dbos') ? installPeers() : undefined)
  if (lack !== undefined) throw new Error(lack)
  if (syncMs === 0) slowDownSyncs(site, SYNC_MS)
  const server = await serveAs(site, 'programs', ['-c', 'max_connections=400'])
  const admin = await connectionTo(server)
  for (const workload of workloads) {
    for (const system of systems.filter((name) => (Reflect.get(OFFERS, name) ?? workload) === workload)) {
      await admin.query(`CREATE DATABASE ${system}_${workload}`)
      const rows = await measure(site, [system, workload, new URL(`${system}_${workload}`, server).href], options)
      for (const [inflight, rates] of rows) {
        const gain = Number((Number(rates.at(-1)) / Number(rates[0])).toFixed(2))
        const text = `${workload} ${system}, ${inflight} in flight, ${options.programs} programs: ${rates.join(', ')} a second, a gain of ${gain}`
        console.log(json ? JSON.stringify({ workload, system, inflight, rates, gain }) : text)
      }
    }
  }
  await admin.end()
}

/**
 * Returns the rates of each number of programs, for each number of calls in flight.
 * @param {Site} site
 * @param {string[]} words
 * @param {Options} options
 */
async function measure(site, words, { programs: counts, inflights, seconds }) {
  /** @type {Conversation[]} */
  const programs = []
  /** Sets the calls in flight of all programs, and resolves with what they have done so far. */
  const tell = async (/** @type {number} */ inflight) => {
    for (const program of programs) program.say({ inflight })
    return (await Promise.all(programs.map((program) => program.heard()))).reduce((sum, { done }) => sum + done, 0)
  }
  const rows = new Map(inflights.map((inflight) => [inflight, /** @type {number[]} */ ([])]))
  for (const count of counts.split(',').map(Number)) {
    await tell(0)
    // One after the other, because DBOS fails if two programs create its tables at once.
    while (programs.length < count) {
      const program = new Conversation(words.join(' '), site.fork(PROGRAM, words))
      await program.heard()
      programs.push(program)
    }
    for (const [inflight, rates] of rows) {
      await tell(inflight)
      await sleep(WARM_UP_MS)
      const [before, began] = [await tell(inflight), performance.now()]
      await sleep(1000 * seconds)
      rates.push(Math.round((1000 * ((await tell(inflight)) - before)) / (performance.now() - began)))
    }
  }
  await tell(0)
  for (const { pid } of programs) process.kill(pid, 'SIGKILL')
  return rows
}
