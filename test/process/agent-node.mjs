/**
 * A single node that executes an agent, whose context grows by 2 kB in each turn: `agent-node.mjs DIRECTORY TURNS`.
 * The contexts share nothing. It prints its turn and its peak memory, also in a replay.
 */

import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { defineWorkflow, open } from 'troupe'

const [dataDir = '', turns = ''] = process.argv.slice(2)
/** On Linux, `maxRSS` begins with the peak of the parent process. */
const peak = () =>
  process.platform === 'linux'
    ? Number(/VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1])
    : process.resourceUsage().maxRSS
const megabytes = () => Math.round(peak() * 0.001024)
/** @param {number} turn */
const contextOf = (turn) =>
  createHash('shake128', { outputLength: 1000 * turn })
    .update(`${turn}`)
    .digest('hex')
let executed = 0

const agent = defineWorkflow('agent', async (run) => {
  let bytes = 0
  for (let turn = 1; turn <= Number(turns); turn++) {
    const context = await run.step('think', () => {
      executed++
      console.log(`turn ${turn} begins with ${megabytes()} MB`)
      return contextOf(turn)
    })
    if (context !== contextOf(turn)) throw new Error(`turn ${turn} has got another context`)
    bytes += context.length
  }
  return bytes
})

const troupe = await open({ dataDir, workflows: [agent] })
const run = await troupe.workflow(agent).start(undefined, { id: 'a', timeout: 180_000 })
const bytes = await run.result()
const events = (await run.history()).length
console.log(JSON.stringify({ bytes, executed, events, megabytes: megabytes() }))
await troupe.close()
