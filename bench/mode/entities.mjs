/** Compares calls of entities that change them with writes of a map, from the same program and in turns. */

import { FIRST_INFLIGHT, firstCalls } from '../harness/compare.mjs'
import { Conversation } from '../harness/conversation.mjs'
import { serve } from '../system/programs.mjs'

const WORKLOADS = ['map.set', 'entity.call']

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {string} client the program that measures
 * @param {{ inflights: number[], seconds: number, rounds: number, json: boolean }} options
 */
export async function benchEntities(site, client, { inflights, seconds, rounds, json }) {
  const place = await serve(site)
  const conversation = new Conversation('programs', site.fork(client, ['programs', JSON.stringify(place)]))
  await conversation.heard()
  /** @param {string} workload @param {number} inflight @returns {Promise<number>} operations per second */
  const measure = async (workload, inflight) => {
    conversation.say({ workload, inflight, seconds })
    await conversation.heard()
    const { opsPerSecond } = await conversation.heard()
    await conversation.heard()
    return opsPerSecond
  }
  for (const workload of WORKLOADS)
    for (let made = 0; made < firstCalls(seconds);) made += seconds * (await measure(workload, FIRST_INFLIGHT))
  if (!json) console.log('in flight'.padStart(9), ...WORKLOADS.map((name) => name.padStart(13)), 'ratio'.padStart(7))
  for (const inflight of inflights) {
    /** @type {number[][]} operations per second, by workload */
    const found = WORKLOADS.map(() => [])
    // The first round warms up.
    for (let round = 0; round <= rounds; round++) {
      for (const [at, workload] of WORKLOADS.entries()) {
        const opsPerSecond = await measure(workload, inflight)
        if (round > 0) found[at]?.push(opsPerSecond)
      }
    }
    const [writes = 0, calls = 0] = found.map((each) => each.sort((a, b) => a - b)[Math.floor(each.length / 2)] ?? 0)
    const ratio = Number((calls / writes).toFixed(2))
    if (json) console.log(JSON.stringify({ inflight, 'map.set': writes, 'entity.call': calls, ratio }))
    else
      console.log(
        String(inflight).padStart(9),
        ...[writes, calls].map((rate) => `${rate}/s`.padStart(13)),
        `${ratio} ×`.padStart(7),
      )
  }
}
