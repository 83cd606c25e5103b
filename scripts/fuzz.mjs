/**
 * Runs the fuzzers of test/fuzz in rounds, each with the next seed. A round fails if it has a finding, needs more than
 * 700 MB of heap, or takes more than ten minutes.
 *
 *   npm run campaign -- fuzz                          twenty minutes, from seed 1 on
 *   npm run campaign -- fuzz --minutes 0 --seed 7     only the round of seed 7
 *   npm run campaign -- fuzz --case kafka             only the files with this text in their names
 *   npm run campaign -- fuzz --size 100               100 times the inputs of `npm test` in each round; default 10
 */

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from './usage.mjs'

const HEAP_MB = 700
const ROUND_MS = 600_000

const root = fileURLToPath(new URL('../', import.meta.url))
const options = readOptions(import.meta.url, {
  case: { type: 'string', default: '' },
  minutes: { type: 'string', default: '20' },
  seed: { type: 'string', default: '1' },
  size: { type: 'string', default: '10' },
})
const wrong = /** @type {const} */ (['minutes', 'seed', 'size']).find((name) => !/^\d{1,6}$/.test(options[name]))
if (wrong !== undefined) {
  console.error(`--${wrong} must be an integer from 0 to 999999, got '${options[wrong]}'`)
  process.exit(2)
}
const end = Date.now() + Number(options.minutes) * 60_000
let seed = Number(options.seed)
do {
  if (!passes(seed)) {
    const only = options.case === '' ? '' : ` --case ${options.case}`
    console.error(`To repeat it: npm run campaign -- fuzz --minutes 0 --seed ${seed} --size ${options.size}${only}`)
    process.exit(1)
  }
  seed++
} while (Date.now() < end)
console.log(`The seeds ${options.seed} to ${seed - 1} have no finding.`)

/**
 * One thread runs all files, so that the time of the process is that of a parser, and its end leaves nothing behind.
 * @param {number} round
 */
function passes(round) {
  const vitest = [join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--mode', 'built', '--project', 'core']
  const words = [...vitest, '--pool=threads', '--no-file-parallelism', `test/fuzz/${options.case}`]
  const CAMPAIGN = JSON.stringify({ name: 'fuzz', size: Number(options.size), options: { seed: `${round}` } })
  const { status, error } = spawnSync(process.execPath, [`--max-old-space-size=${HEAP_MB}`, ...words], {
    cwd: root,
    env: { ...process.env, CAMPAIGN },
    stdio: 'inherit',
    timeout: ROUND_MS,
    killSignal: 'SIGKILL',
  })
  if (error !== undefined) console.error(`The round has not ended: ${error.message}`)
  return status === 0
}
