/** The command line, beside a script with the same calls. Both connect to a node in another process. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { calling, check, order, orders, PATIENT, times } from '../load.mjs'
import { api, MAIN, runNode } from '../stage.mjs'

/** @typedef {import('../stage.mjs').Stage} Stage */
/** @typedef {(argument?: string) => Promise<string[]>} Run runs the program, and resolves with the lines of its output */

const SCRIPT = fileURLToPath(new URL('../script.mjs', import.meta.url))

export const COMMAND_LINE = [
  row({
    name: 'map.get',
    unit: 'call',
    size: [1000, 'keys'],
    words: (name, key) => ['map', 'get', name, key],
    async load(stage, name, n, run) {
      await fill(stage, name, n)
      return calling(1, async () => check(JSON.parse((await run('k7')).join('')).id, 7))
    },
  }),
  row({
    name: 'map.export',
    unit: 'key',
    size: [3000, 'keys'],
    words: (name) => ['export', 'map', name],
    async load(stage, name, n, run) {
      await fill(stage, name, n)
      return calling(1, async () => check((await run()).length, n), n)
    },
  }),
  row({
    name: 'map.import',
    unit: 'key',
    size: [2000, 'keys'],
    words: (name, file) => ['import', 'map', name, file],
    async load(stage, name, n, run) {
      const [file, map] = [join(stage.site.directory, name), (await stage.client()).map(api.defineMap(name))]
      writeFileSync(
        file,
        orders(n).reduce((all, [key, value]) => `${all}${JSON.stringify({ key, value })}\n`, ''),
      )
      const importAll = async () => {
        await run(file)
        check((await map.delete(`k${n - 1}`)).existed, true)
      }
      return calling(1, importAll, n)
    },
  }),
  row({
    name: 'queue.work',
    unit: 'job',
    size: [200, 'jobs'],
    words: (name, count) => ['queue', 'work', name, '--limit', count, '--concurrency', '32', '--json'],
    async load(stage, name, n, run) {
      const queue = (await stage.client()).queue(api.defineQueue(name))
      const work = async () => {
        await queue.sendAll(times(n, order))
        check((await run(`${n}`)).filter((line) => line.includes('customer')).length, n)
      }
      return calling(1, work, n)
    },
  }),
  row({
    name: 'topic.tail',
    unit: 'record',
    size: [2000, 'records'],
    words: (name, count) => ['topic', 'tail', name, '--from', 'earliest', '--limit', count, '--json'],
    async load(stage, name, n, run) {
      const topic = (await stage.client()).topic(api.defineTopic(name))
      for (let sent = 0; sent < n; sent += 1000) await Promise.all(times(1000, (at) => topic.publish(order(at))))
      return calling(1, async () => check((await run(`${n}`)).length, n), n)
    },
  }),
]

/**
 * The last part of the name is the task of the script.
 * @param {Pick<import('../row.d.ts').Row, 'name' | 'unit' | 'size'> & {
 *   words: (name: string, argument: string) => string[],
 *   load: (stage: Stage, name: string, n: number, run: Run) => Promise<import('../row.d.ts').Turn>,
 * }} row
 * @returns {import('../row.d.ts').Row}
 */
function row({ name, unit, size, words, load }) {
  /** @type {(side: string, wordsOf: (address: string, dataset: string, argument: string) => string[]) => import('../row.d.ts').Side} */
  const sideOf = (side, wordsOf) => async (stage, n) => {
    const [address, dataset] = [await stage.node(), `${side}${n}`]
    const run = async (argument = '') => (await runNode(wordsOf(address, dataset, argument))).trimEnd().split('\n')
    return load(stage, dataset, n, run)
  }
  return {
    name: `cli.${name}`,
    unit,
    size,
    beside: 'a script',
    ours: sideOf('ours', (address, dataset, argument) => [MAIN, ...words(dataset, argument), '--connect', address]),
    plain: sideOf('plain', (...rest) => [SCRIPT, name.split('.').at(-1) ?? '', ...rest]),
  }
}

/**
 * @param {Stage} stage
 * @param {string} name
 * @param {number} n
 */
async function fill(stage, name, n) {
  const map = (await stage.client()).map(api.defineMap(name))
  for (const entries = orders(n); entries.length > 0;) await map.setMany(entries.splice(0, 5000), PATIENT)
}
