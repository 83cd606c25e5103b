/**
 * Makes the same random calls on the memory driver and on the engine, and prints each difference as a short program.
 *
 *   npm run campaign -- differ --seeds 500                 seeds 1 to 500
 *   npm run campaign -- differ --seed 7                    one seed
 *   npm run campaign -- differ --seed 7 --only 12,99,4     only these calls of the seed; a printed difference lists them
 *
 * More options: --from N (first seed), --calls N (calls in each program), --seconds N (starts no seed after that time),
 * --quick (does not shorten programs), --first-failure (stops at the first difference), --dist FOLDER (runs this build
 * instead of dist). The exit code is 1 if there was a difference.
 */

import { dirname, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { readOptions } from './usage.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const values = readOptions(import.meta.url, {
  seeds: { type: 'string', default: '20' },
  seed: { type: 'string' },
  from: { type: 'string', default: '1' },
  calls: { type: 'string', default: '60' },
  only: { type: 'string' },
  seconds: { type: 'string', default: 'Infinity' },
  quick: { type: 'boolean', default: false },
  'first-failure': { type: 'boolean', default: false },
  dist: { type: 'string', default: join(root, 'dist') },
})
const { compare, describeDifference, drawProgram, shrink } = await import(
  pathToFileURL(join(resolve(values.dist), 'workload/runner/differing.js')).href
)
const first = Number(values.seed ?? values.from)
let last = values.seed === undefined ? first + Number(values.seeds) : first + 1
const until = performance.now() + Number(values.seconds) * 1000
let differences = 0
let seed = first
for (; seed < last && performance.now() < until; seed++) {
  const drawn = drawProgram(seed, Number(values.calls))
  const calls = values.only?.split(',').map(Number)
  const found = await compare(calls === undefined ? drawn : { seed, calls })
  if (found === undefined) continue
  differences++
  console.log(`${describeDifference(values.quick ? found : await shrink(found))}\n`)
  if (values['first-failure']) last = seed
}
console.log(`${seed - first} programs, ${differences} with a difference`)
process.exitCode = differences === 0 ? 0 : 1
