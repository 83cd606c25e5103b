/**
 * Compares two versions of Troupe. The speed of a shared machine changes within seconds, so the versions take many
 * short turns with the same number of calls, and each pair of turns gives one ratio.
 */

import { cpuSeconds, idle } from './cpu.mjs'
import { line } from './line.mjs'

/** V8 optimizes a function after thousands of calls. The warm-up makes at least this many per measured second. */
const WARMING_CALLS = 3000
/**
 * Each workload begins with this many calls, with many in flight: a node optimizes its code for about so long, and is
 * meanwhile much slower. A measurement of less than `FULL_SECONDS` begins with fewer.
 */
const FIRST_CALLS = 200_000
const FULL_SECONDS = 5
export const FIRST_INFLIGHT = 256
/** A turn makes at least this many calls per call in flight, so that its start and end hardly affect the result. */
const LEAST_ROUND_TRIPS = 8
/** The normal distribution has 95 % of its values within this many standard deviations. */
const DEVIATIONS = 1.96

/** @typedef {{ system: { name: string }, client: import('./conversation.mjs').Conversation, servers: number[] }} Version */
/** @typedef {{ workloads: string[], inflights: number[], seconds: number, rounds: number, json: boolean }} Options */
/** @typedef {{ workload: string, inflight: number }} Cell */

/** The number of calls with which a workload begins. @param {number} seconds the length of a measurement */
export function firstCalls(seconds) {
  return Math.round(FIRST_CALLS * Math.min(1, seconds / FULL_SECONDS))
}

/**
 * @param {Version[]} versions this version, then the other one
 * @param {Options} options
 */
export async function compareVersions(versions, options) {
  const { workloads, inflights, json } = options
  if (!json) console.log(line(['system', 'workload', 'in flight', 'ops/s', 'cpu µs/op', 'client µs']))
  const calls = firstCalls(options.seconds)
  for (const workload of workloads) {
    await orderAll(versions, { cell: { workload, inflight: FIRST_INFLIGHT } })
    await orderAll(versions, { fill: calls, calls })
    for (const inflight of inflights) await compareCell(versions, { workload, inflight }, options)
  }
}

/**
 * @param {Version[]} versions
 * @param {Cell} cell
 * @param {Options} options
 */
async function compareCell(versions, cell, options) {
  await orderAll(versions, { cell })
  const calls = await warmUp(versions, cell, options)
  const total = calls * options.rounds
  await orderAll(versions, { fill: total })
  await idle(versions.flatMap(({ servers }) => servers))
  const before = versions.map(cpuOf)
  /** @type {number[][]} */
  const rounds = []
  for (let round = 0; round < options.rounds; round++) rounds.push(await orderAll(versions, { calls }, round % 2 === 1))
  for (const [at, version] of versions.entries()) {
    const opsPerSecond = Math.round((1000 * total) / sum(rounds.map((times) => times[at] ?? 0)))
    const [serverCpuMicros = 0, clientCpuMicros = 0] = cpuOf(version).map((seconds, part) =>
      Number(((1e6 * (seconds - (before[at]?.[part] ?? 0))) / total).toFixed(1)),
    )
    const row = { system: version.system.name, ...cell, opsPerSecond, serverCpuMicros, clientCpuMicros }
    console.log(options.json ? JSON.stringify(row) : line(Object.values(row)))
  }
  printRatio(cell, rounds, options.json)
}

/**
 * Lets both versions work for at least as long as the measurement takes.
 * @param {Version[]} versions
 * @param {Cell} cell
 * @param {Options} options
 * @returns {Promise<number>} the number of calls of a turn
 */
async function warmUp(versions, { inflight }, { seconds, rounds }) {
  const fewest = LEAST_ROUND_TRIPS * inflight
  // Consumers must never run out of messages.
  await orderAll(versions, { fill: fewest + 1000 })
  let [calls, made, spentMs] = [fewest, 0, 0]
  while (made < WARMING_CALLS * seconds || spentMs < 1000 * seconds) {
    await orderAll(versions, { fill: calls })
    const ms = Math.max(...(await orderAll(versions, { calls })))
    made += calls
    spentMs += ms
    calls = Math.max(fewest, Math.round(calls * Math.min(2, Math.sqrt((1000 * seconds) / rounds / ms))))
  }
  return calls
}

/**
 * Gives an order to the clients, one after the other.
 * @param {Version[]} versions
 * @param {object} order
 * @returns {Promise<number[]>} the milliseconds that each version took
 */
async function orderAll(versions, order, isReversed = false) {
  const times = []
  for (const { client } of isReversed ? versions.toReversed() : versions) {
    client.say(order)
    times.push((await client.heard()).ms)
  }
  return isReversed ? times.toReversed() : times
}

/**
 * Prints the geometric mean of the rounds' ratios, with its confidence interval.
 * @param {Cell} cell
 * @param {number[][]} rounds
 * @param {boolean} json
 */
function printRatio(cell, rounds, json) {
  const { least, mean: opsPerSecond, most, verdict } = meanRatio(rounds.map(([own = 1, other = 1]) => other / own))
  const text = `${line(['ratio', cell.workload, cell.inflight, `${opsPerSecond}×`])}  ${least} to ${most}: ${verdict}`
  console.log(json ? JSON.stringify({ ratio: 'troupe/before', ...cell, opsPerSecond, least, most, verdict }) : text)
}

/**
 * Returns the geometric mean of ratios of speeds, its confidence interval, and whether the interval excludes 1.
 * @param {number[]} ratios
 */
export function meanRatio(ratios) {
  const logs = ratios.map(Math.log)
  const middle = sum(logs) / logs.length
  const variance = sum(logs.map((log) => (log - middle) ** 2)) / Math.max(1, logs.length - 1)
  const error = DEVIATIONS * Math.sqrt(variance / logs.length)
  const [least, mean, most] = [middle - error, middle, middle + error].map((log) => Number(Math.exp(log).toFixed(2)))
  return { least, mean, most, verdict: Math.abs(middle) <= error ? 'no difference' : middle > 0 ? 'faster' : 'slower' }
}

/** @param {Version} version */
function cpuOf({ servers, client }) {
  return [cpuSeconds(servers), cpuSeconds([client.pid])]
}

/** @param {number[]} numbers */
function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0)
}
