/**
 * Times each feature through each interface, at two sizes, beside a plain program that does the same work. `row/` has
 * the rows. Choose the plain program of a new row before you see its ratio.
 */

import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Conversation } from '../../harness/conversation.mjs'
import { selectRows } from './rows.mjs'
import { judge, tableOf } from './table.mjs'

const ROW_PROCESS = fileURLToPath(new URL('./row-process.mjs', import.meta.url))

/** @typedef {{ workloads: string[], seconds: number, rounds: number, json: boolean, profile: string | undefined }} Options */

/**
 * @param {import('../../harness/site.mjs').Site} site
 * @param {Options} options
 */
export async function printBreadth(site, options) {
  const results = []
  for (const row of selectRows(options.workloads)) {
    const { costs, problem } = await measure(site, row.name, options)
    const result = costs === undefined ? { row: row.name, problem } : judge(row, costs)
    if (options.json) console.log(JSON.stringify(result))
    else console.error(`${row.name}: ${problem ?? 'measured'}`)
    if (costs === undefined) process.exitCode = 1
    results.push(result)
  }
  if (!options.json) console.log(tableOf(results))
}

/**
 * Each row has processes of its own, so that it does not pay for the data of earlier rows.
 * @param {import('../../harness/site.mjs').Site} site
 * @param {string} name
 * @param {Options} options
 * @returns {Promise<{ costs?: import('./row.d.ts').Costs, problem?: string }>}
 */
async function measure(site, name, { seconds, rounds, profile }) {
  const profiling = profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${join(profile, name)}`]
  const child = site.fork(ROW_PROCESS, [name, `${seconds}`, `${rounds}`], profiling)
  const ended = once(child, 'exit')
  try {
    return await new Conversation(name, child).heard()
  } catch (error) {
    return { problem: error instanceof Error ? error.message : String(error) }
  } finally {
    child.kill('SIGTERM')
    await ended
  }
}
