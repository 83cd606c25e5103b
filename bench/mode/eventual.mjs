/**
 * Compares the writes of an eventually consistent map with those of a strong one, in turns. Each map has its own three
 * nodes. Shared nodes would write most snapshots of the strong map during the turns of the other one.
 */

import { measureCell, medianOf, printHead, printRow } from '../harness/cells.mjs'
import { FIRST_INFLIGHT, meanRatio } from '../harness/compare.mjs'
import { idle } from '../harness/cpu.mjs'
import { CLIENT, startAll } from '../harness/systems.mjs'

/** The first rounds do not count: they add the keys, and V8 still optimizes the code. */
const WARMING_ROUNDS = 3

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ seconds: number, rounds: number, json: boolean, cpu: boolean }} options
 */
export async function printEventual(site, options) {
  const [first, second] = await startAll(site, CLIENT, { systems: ['troupe', 'second'] })
  if (first === undefined || second === undefined) throw new Error('the second cluster did not start')
  const measure = async (/** @type {typeof first} */ cluster, /** @type {string} */ workload) => {
    await idle(site.pids)
    return measureCell(cluster, { workload, inflight: FIRST_INFLIGHT, seconds: options.seconds })
  }
  const rounds = []
  for (let round = -WARMING_ROUNDS; round < options.rounds; round++) {
    const pair = { strong: await measure(first, 'map.set'), eventual: await measure(second, 'map.set eventual') }
    if (round >= 0) rounds.push(pair)
  }
  printHead(options)
  printRow(medianOf(rounds.map(({ strong }) => strong)), options)
  printRow(medianOf(rounds.map(({ eventual }) => eventual)), options)
  const { least, mean, most } = meanRatio(
    rounds.map(({ strong, eventual }) => eventual.opsPerSecond / strong.opsPerSecond),
  )
  const text = `\nEventual writes reach ${mean} × the rate of strong ones (95 % confidence: ${least} to ${most}).`
  console.log(options.json ? JSON.stringify({ ratio: 'eventual/strong', opsPerSecond: mean, least, most }) : text)
}
