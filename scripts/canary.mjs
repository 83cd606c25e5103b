/**
 * Measures the simulation: plants each bug of test/canary in a copy of dist, and fails if random seeds do not find it.
 * Before that, the seeds must find nothing in the unchanged copy.
 *
 *   npm run campaign -- canary                plants all bugs
 *   npm run campaign -- canary vote term      plants the bugs whose name contains one of the words
 *   npm run campaign -- canary --only vote    the same without the run of the unchanged copy
 *   npm run campaign -- canary --check        only checks that each bug fits the code; part of `npm run check`
 */

import { spawn } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { CANARIES } from '../test/canary/canaries.mjs'
import { Modules } from '../test/canary/plant.mjs'

/**
 * @typedef {import('../test/canary/canaries.mjs').Canary & { text: string }} Planted `text` is the module with the bug
 * @typedef {{ where: string | undefined, reason: string, output: string }} Finding `where` is undefined if none was found
 */

const HEALTHY_SEEDS = 60

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'boolean' }, check: { type: 'boolean' } },
})
const chosen = CANARIES.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
if (chosen.length === 0) console.error(`No planted bug has ${words.join(' or ')} in its name: see test/canary.`)
const planted = plantEach(join(root, 'dist'))
if (chosen.length === 0 || planted.length < chosen.length) process.exit(1)
if (values.check) process.exit(0)

const scratch = mkdtempSync(join(tmpdir(), 'troupe-canary-'))
const unchanged = join(scratch, 'dist')
const ending = new AbortController()
process.once('exit', () => {
  ending.abort()
  rmSync(scratch, { recursive: true, force: true })
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
symlinkSync(join(root, 'node_modules'), join(scratch, 'node_modules'))
writeFileSync(join(scratch, 'package.json'), '{ "type": "module" }\n')
// All runs use one copy, so that a build in the meantime changes nothing here.
cpSync(join(root, 'dist'), unchanged, { recursive: true })

if (!values.only) await refuseFalseAlarms()
const waiting = [...planted]
const counts = await Promise.all(Array.from({ length: availableParallelism() }, (_, job) => searchInTurn(job)))
const found = counts.reduce((sum, count) => sum + count)
console.log(`${found} of ${planted.length} bugs found`)
process.exitCode = found === planted.length ? 0 : 1

/**
 * Prints each chosen bug that does not fit the code, and returns the others.
 * @param {string} dist
 * @returns {Planted[]}
 */
function plantEach(dist) {
  const paths = readdirSync(dist, { recursive: true, encoding: 'utf8' }).map((path) => path.replaceAll(sep, '/'))
  const compiled = paths.filter((path) => path.endsWith('.js') && !path.startsWith('console/'))
  const modules = new Modules(new Map(compiled.map((path) => [path, readFileSync(join(dist, path), 'utf8')])))
  return chosen.flatMap((canary) => {
    try {
      const { file, text, renamed } = modules.plant(canary)
      const names = [...renamed].map(([old, now]) => `, with ${now} for ${old}`).join('')
      if (file !== canary.file || names !== '') console.log(`'${canary.name}' fits ${file}${names}`)
      return [{ ...canary, file, text }]
    } catch (error) {
      console.error(error instanceof Error ? error.message : error)
      return []
    }
  })
}

async function refuseFalseAlarms() {
  const programs = Math.max(0, ...planted.map(({ differ, seeds }) => (differ ? seeds : 0)))
  const findings = [await simulate(unchanged, HEALTHY_SEEDS, ['--jobs', `${availableParallelism()}`])]
  if (programs > 0) findings.push(await compare(unchanged, programs, []))
  const alarm = findings.find(({ where }) => where !== undefined)
  if (alarm === undefined) return
  console.error(`A seed fails without a planted bug:\n${alarm.output}`)
  process.exit(1)
}

/**
 * Searches for one waiting bug after the other, and returns how many were found.
 * @param {number} job
 */
async function searchInTurn(job) {
  const dist = `${unchanged}-${job}`
  cpSync(unchanged, dist, { recursive: true })
  let count = 0
  for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
    const { name, file, text, differ, seeds, options = [] } = bug
    writeFileSync(join(dist, file), text)
    const workload = options.includes('--workload') ? [] : ['--workload', 'map']
    const { where, reason } = differ
      ? await compare(dist, seeds, options)
      : await simulate(dist, seeds, ['--jobs', '1', ...workload, ...options])
    console.log(`${(where ?? 'NOT FOUND').padEnd(22)} ${name}: ${reason.slice(0, 110)}`)
    if (where !== undefined) count++
    cpSync(join(unchanged, file), join(dist, file))
  }
  return count
}

/**
 * @param {string} dist
 * @param {number} seeds
 * @param {readonly string[]} options
 * @returns {Promise<Finding>}
 */
async function simulate(dist, seeds, options) {
  const output = await run('sim.mjs', ['--seeds', `${seeds}`, '--dist', dist, '--first-failure', ...options])
  // A simulation that could not start has not found the bug.
  const seed = /^seed (\d+) FAILED/m.exec(output)?.[1]
  const reason = /FAILED:[\s\S]*?\n {2}\{.*\n {2}(.*)/.exec(output)?.[1] ?? output.trim().split('\n').at(-1) ?? ''
  return { where: seed && `seed ${seed} of ${seeds}`, reason, output }
}

/**
 * Compares the engine with the memory driver.
 * @param {string} dist
 * @param {number} seeds
 * @param {readonly string[]} options
 * @returns {Promise<Finding>}
 */
async function compare(dist, seeds, options) {
  const output = await run('differ.mjs', [
    '--seeds',
    `${seeds}`,
    '--dist',
    dist,
    '--first-failure',
    '--quick',
    ...options,
  ])
  const programs = /^(\d+) programs, 1 with a difference$/m.exec(output)?.[1]
  return { where: programs && `program ${programs} of ${seeds}`, reason: output.split('\n', 1)[0] ?? '', output }
}

/**
 * Runs a script, and returns all that it has printed.
 * @param {string} script
 * @param {readonly string[]} words
 * @returns {Promise<string>}
 */
function run(script, words) {
  const env = { ...process.env, NO_COLOR: '1' }
  const child = spawn(process.execPath, [join(root, 'scripts', script), ...words], { env, signal: ending.signal })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  return new Promise((resolve, reject) => child.on('error', reject).on('close', () => resolve(output)))
}
