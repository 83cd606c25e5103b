/** Runs one seed of a workload, for `npm run sim` and for the search for planted bugs. */

import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

/** @typedef {{ seed: number, workload: string }} Task */

/** Calls in a program of the workload `differing`. */
const CALLS = 60

/**
 * @param {string} dist
 * @param {string} module
 */
function load(dist, module) {
  return import(pathToFileURL(join(resolve(dist), module)).href)
}

/**
 * The names of all workloads.
 * @param {string} dist
 * @returns {Promise<string[]>}
 */
export async function workloadsOf(dist) {
  const { WORKLOADS } = await load(dist, 'workload/runner/simulate-workload.js')
  return ['map', 'differing', ...WORKLOADS, 'platform', 'register', 'founding', 'runs', 'gray']
}

/**
 * Whether the history of a workload has calls of single keys, in the format that other checkers can read.
 * @param {string} workload
 */
export function hasRegisters(workload) {
  return workload === 'map' || workload === 'register'
}

/**
 * Writes the history of a run with one line of JSON for each call or event.
 * @param {string} dist
 * @param {string} workload
 * @param {any} history
 * @returns {Promise<string>}
 */
export async function historyText(dist, workload, history) {
  if (hasRegisters(workload)) return history.toJsonLines()
  if (workload === 'accounts') {
    const { transactionsOf } = await load(dist, 'workload/check/accounts.js')
    return (await load(dist, 'workload/check/serializability.js')).toJsonLines(transactionsOf(history))
  }
  /** @type {(_: string, value: unknown) => unknown} */
  const plain = (_, value) => (typeof value === 'bigint' ? String(value) : value)
  return history.map((/** @type {object} */ event) => `${JSON.stringify(event, plain)}\n`).join('')
}

/**
 * The workload of a seed when none is chosen. Every second seed compares the drivers, which costs least and executes
 * most; the other workloads take turns, except `gray`, which has a campaign.
 * @param {readonly string[]} workloads
 * @param {number} seed
 */
export function workloadInTurn(workloads, seed) {
  const others = workloads.filter((name) => name !== 'differing' && name !== 'gray')
  return seed % 2 === 0 ? 'differing' : (others[((seed - 1) / 2) % others.length] ?? 'map')
}

/**
 * @param {string} dist
 * @param {Task} task
 * @param {{ print?: (line: string) => void }} [choice] what the seed does not decide
 */
export async function runSeed(dist, { seed, workload }, choice = {}) {
  // Leave the folders out of stacks, because dead letters contain stacks: then a seed gives the same trace in each
  // checkout.
  Error.prepareStackTrace = (error, calls) =>
    [error, ...calls]
      .map(String)
      .join('\n    at ')
      .replace(/file:\S+\//g, '')
  if (workload === 'differing') return runProgram(dist, seed)
  if (workload === 'founding')
    return (await load(dist, 'workload/runner/founding.js')).simulateFounding(seed, choice.print)
  if (workload === 'gray') return (await load(dist, 'workload/gray.js')).simulateGray(seed, choice.print)
  if (workload === 'platform') return (await load(dist, 'workload/platform.js')).simulatePlatform({ ...choice, seed })
  if (workload === 'runs') return (await load(dist, 'workload/runs/simulate.js')).simulateRuns(seed, choice)
  const { simulate } = await load(dist, 'workload/runner/simulate.js')
  const { simulateWorkload } = await load(dist, 'workload/runner/simulate-workload.js')
  // An emptied cluster is idle for more than an hour, which one node simulates twenty times as fast as three.
  const options = { ...(workload === 'emptied' ? { nodes: 1 } : {}), ...choice, seed }
  if (!hasRegisters(workload)) return simulateWorkload({ ...options, workload })
  return simulate({ ...options, consensus: workload === 'register' ? 'paxos' : 'raft' })
}

/**
 * Makes the same calls on the memory driver and on the engine.
 * @param {string} dist
 * @param {number} seed
 */
async function runProgram(dist, seed) {
  const { compare, describeDifference, drawProgram } = await load(dist, 'workload/runner/differing.js')
  /** @type {any} */
  let cluster
  const program = drawProgram(seed, CALLS)
  const found = await compare(program, (/** @type {any} */ used) => (cluster = used))
  const { scenario, trace, queue, coverage } = cluster
  const run = { scenario, traceHash: trace.hash, virtualMs: queue.now(), events: queue.steps, faults: 0 }
  const failure = found === undefined ? undefined : `the drivers differ:\n${describeDifference(found)}`
  return { ok: found === undefined, failure, ...run, coverage: coverage.counts(), history: program.calls }
}
