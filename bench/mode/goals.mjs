/** Measures everything for which Troupe has a goal of speed, and prints which goals it meets. */

import { spawnSync } from 'node:child_process'
import { find } from '../harness/built.mjs'
import { measureAll, measureCell } from '../harness/cells.mjs'
import { idle } from '../harness/cpu.mjs'
import { CLIENT, startAll } from '../harness/systems.mjs'

/** @typedef {import('../harness/cells.mjs').Row} Row */
/**
 * `floor` is the same figure for the baseline, which shows what this machine allows. Only goals without a peer have it.
 * @typedef {{ what: string, value: number, least?: number, most?: number, floor?: number }} Goal
 */

const MANY = 256
const COLD = { workload: 'map.set', inflight: MANY, seconds: 2, isCold: true }
const PEERS = ['etcd', 'nats', 'rabbitmq']
/** For each workload, how many times as fast as each other system Troupe should be. */
const RATES = {
  'map.set': { etcd: 16, nats: 4, floor: 0.7 },
  'queue.send': { nats: 4, rabbitmq: 4 },
  'queue.receive+ack': { nats: 1.5 },
  'queue.roundtrip': { nats: 3, rabbitmq: 3 },
  'topic.publish': {},
  'topic.consume': { nats: 1.5 },
}
/** The same for a node in the application's process. */
const EMBEDDED_RATES = { 'queue.send': { bullmq: 4 }, 'queue.receive+ack': { bullmq: 6 } }

/**
 * Sets the exit code to 1 unless all goals are met.
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ seconds: number, rounds: number, json: boolean }} given
 */
export async function printGoals(site, { seconds, rounds, json }) {
  const options = { seconds, rounds, json, cpu: true, pids: () => site.pids, inflights: [MANY] }
  if (!json) for (const server of ['etcd', 'nats-server', 'redis-server']) console.log(versionOf(server))
  /** @type {import('../harness/systems.mjs').Measured[]} */
  const clusters = []
  /** @type {Record<string, number>} */
  const cold = {}
  for (const name of ['troupe', 'floor']) {
    await idle(site.pids)
    const [started] = await startAll(site, CLIENT, { systems: [name] })
    if (started === undefined) continue
    clusters.push(started)
    cold[name] = (await measureCell(started, COLD)).opsPerSecond
  }
  clusters.push(...(await startAll(site, CLIENT, { systems: PEERS })))
  const rows = [
    ...(await measureAll(clusters, { ...options, workloads: ['map.set'], inflights: [MANY, 1] })),
    ...(await measureAll(clusters, { ...options, workloads: Object.keys(RATES).slice(1) })),
  ]
  const queues = await startAll(site, CLIENT, { systems: ['embedded', 'bullmq', 'postgres'] })
  rows.push(...(await measureAll(queues, { ...options, workloads: Object.keys(EMBEDDED_RATES) })))
  const judged = goalsOf(rows, cold).map(judge)
  if (json) for (const goal of judged) console.log(JSON.stringify(goal))
  else console.table(judged)
  if (judged.some(({ result }) => result !== 'met')) process.exitCode = 1
}

/**
 * @param {Row[]} rows
 * @param {Record<string, number>} cold for each system, its writes a second in the first seconds after its start
 * @returns {Goal[]} with the value NaN where a system is missing
 */
export function goalsOf(rows, cold) {
  /** @type {(figure: 'opsPerSecond' | 'p50Ms' | 'p99Ms' | 'serverCpuMicros', system: string, workload: string, inflight?: number) => number} */
  const of = (figure, system, workload, inflight = MANY) =>
    rows.find((row) => row.system === system && row.workload === workload && row.inflight === inflight)?.[figure] ??
    Number.NaN
  const rates = (/** @type {string} */ ours, /** @type {Record<string, Record<string, number>>} */ goals) =>
    Object.entries(goals).flatMap(([workload, others]) =>
      Object.entries(others).map(([other, least]) => ({
        what: `${workload}, ${ours} to ${other}`,
        value: of('opsPerSecond', ours, workload) / of('opsPerSecond', other, workload),
        least,
      })),
    )
  const tails = Object.keys(RATES).map((workload) => {
    const others = PEERS.map((peer) => of('p99Ms', peer, workload)).filter(Number.isFinite)
    const best = others.length === 0 ? Number.NaN : Math.min(...others)
    return { what: `${workload}, p99 to the best peer's`, value: of('p99Ms', 'troupe', workload) / best, most: 1 }
  })
  /** @type {(figure: (system: string) => number) => Pick<Goal, 'value' | 'floor'>} */
  const besideFloor = (figure) => ({ value: figure('troupe'), floor: figure('floor') })
  const cpu = besideFloor((system) => of('serverCpuMicros', system, 'map.set'))
  const start = besideFloor((system) => (cold[system] ?? Number.NaN) / of('opsPerSecond', system, 'map.set'))
  const alone = besideFloor((system) => of('p50Ms', system, 'map.set', 1))
  return [
    ...rates('troupe', RATES),
    ...tails,
    { what: 'map.set, µs of all servers', ...cpu, most: 30 },
    { what: 'map.set, first two seconds to warm', ...start, least: 0.6 },
    { what: 'map.set, one at a time, p50 ms', ...alone, most: 0.55 },
    ...rates('embedded', EMBEDDED_RATES),
  ]
}

/** @param {Goal} goal */
export function judge({ what, value, least, most, floor }) {
  const isMet = least === undefined ? value <= Number(most) : value >= least
  const result = Number.isNaN(value) ? 'not measured' : isMet ? 'met' : 'missed'
  const goal = least === undefined ? `≤ ${most}` : `≥ ${least}`
  return { what, measured: Number(value.toFixed(2)), goal, result, ...(floor && { floor: Number(floor.toFixed(2)) }) }
}

/** @param {string} server */
function versionOf(server) {
  const { stdout } = spawnSync(find(server) ?? server, ['--version'], { encoding: 'utf8' })
  return stdout?.split('\n')[0] ?? `${server} is not installed`
}
