/** Measures what groups cost while nothing happens, and how long the first write takes afterwards. */

import { setTimeout as sleep } from 'node:timers/promises'
import { PACKAGE } from '../harness/built.mjs'
import { cpuSeconds } from '../harness/cpu.mjs'
import { connect, name, serveFrom } from '../system/troupe.mjs'

/** After a start, nodes spread their leaders, and V8 compiles code and frees memory for about so long. */
const SETTLE_MS = 120_000

/**
 * @param {import('../harness/site.mjs').Site} site
 * @param {{ idle: number, seconds: number, json: boolean }} options `idle`: the number of groups
 */
export async function printIdle(site, { idle: groups, seconds, json }) {
  const environment = { TROUPE_SHARDS: `${groups}` }
  const client = await connect(await serveFrom(PACKAGE, name, site, { profileDirectory: undefined, environment }))
  const run = await client.begin({ workload: 'map.set', inflight: 1, seconds: 0 })
  await sleep(SETTLE_MS)
  const before = site.pids.map((pid) => cpuSeconds([pid]))
  await sleep(1000 * seconds)
  const used = site.pids.map((pid, at) => cpuSeconds([pid]) - (before[at] ?? 0))
  const percents = used.map((each) => Number(((100 * each) / seconds).toFixed(2)))
  const begun = performance.now()
  await run.operation(0, 0)
  const firstWriteMs = Math.round(performance.now() - begun)
  const text = `With ${groups} idle groups, the nodes use ${percents.join(', ')} % of a core.`
  console.log(
    json ? JSON.stringify({ groups, percents, firstWriteMs }) : `${text} The first write takes ${firstWriteMs} ms.`,
  )
  await client.close?.()
}
