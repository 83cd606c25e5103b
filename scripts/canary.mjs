/**
 * Tests the tests: plants each bug of test/canary in a copy of dist, and fails if the simulation, the
 * differential tester or the test suite that the bug names does not find it. Before that, they must find nothing in the unchanged copy.
 * A bug whose code uses an unknown name is refused, because it would only throw.
 *
 *   npm run canary                       plants all bugs
 *   npm run canary -- vote term          plants the bugs whose name contains one of the words
 *   npm run canary -- --only vote        the same without the run of the unchanged copy
 *   npm run canary -- --simulate         searches for the bugs of test suites without these suites: with random seeds of
 *                                        `npm run sim`; writes the seeds that find a bug to test/canary/found.json
 *   npm run canary -- --found            checks that the seeds in test/canary/found.json still find their bugs
 *   npm run canary -- --check            only checks that the code which each bug replaces exists; part of `npm run check`
 */

import { spawn } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CANARIES } from '../test/canary/canaries.mjs'
import { unknownNames } from './canary-names.mjs'
import { findFailing, searchForBugs } from './canary-search.mjs'

/**
 * @typedef {object} Canary
 * @property {string} name
 * @property {string} file
 * @property {string} find
 * @property {string} replace
 * @property {number} [seeds]
 * @property {string[]} [options]
 * @property {string} [suite]
 * @property {boolean} [differ] whether `npm run differ` must find the bug, instead of the simulation
 */

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const words = process.argv.slice(2).filter((word) => !word.startsWith('--'))
/** Whether to search with random seeds instead of the suites, each of which was written for certain bugs. */
const isBlind = process.argv.includes('--simulate')
const isReplay = process.argv.includes('--found')
const isOnly = process.argv.includes('--only')
/** Which seed finds which planted bug. */
const FOUND = join(root, 'test/canary/found.json')
const HEALTHY_SEEDS = 60
/** A bug can put a test into an endless loop, which no timeout of the test ends. */
const LONGEST_SUITE_MS = 240_000
const VITEST = join(root, 'node_modules/vitest/vitest.mjs')

/** @type {readonly Canary[]} */
const all = CANARIES
/** @type {Record<string, import('./sim-run.mjs').Task>} */
const found = JSON.parse(readFileSync(FOUND, 'utf8'))
const chosen = all.filter(
  ({ name, suite }) =>
    (words.length === 0 || words.some((word) => name.includes(word))) &&
    (!isBlind || suite !== undefined) &&
    (!isReplay || found[name] !== undefined),
)
if (process.argv.includes('--check')) process.exit(canAllBePlanted() ? 0 : 1)
const scratch = mkdtempSync(join(tmpdir(), 'troupe-canary-'))
symlinkSync(join(root, 'node_modules'), join(scratch, 'node_modules'))
writeFileSync(join(scratch, 'package.json'), '{ "type": "module" }\n')
// One copy for all runs, so that a build in the meantime changes nothing here.
cpSync(join(root, 'dist'), join(scratch, 'dist'), { recursive: true })
let failures = 0
/** @type {Set<() => void>} Each function kills one run. Runs have process groups of their own, which Ctrl-C does not reach. */
const running = new Set()
for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => {
    for (const kill of running) kill()
    rmSync(scratch, { recursive: true, force: true })
    process.exit(1)
  })
try {
  for (const canary of chosen) checkNames(canary)
  if (isBlind) await searchForBugs(chosen, plantTogether, note)
  else if (isReplay) {
    await checkSeeds()
    await Promise.all(inTurn(replay))
  } else {
    if (!isOnly) await release(undefined, 0)
    await Promise.all(inTurn(release))
  }
} finally {
  rmSync(scratch, { recursive: true, force: true })
}
const isSearch = isBlind || isReplay
const total = chosen.length + (isSearch || isOnly ? 0 : 1)
console.log(`${total - failures} of ${total} ${isSearch ? 'bugs found' : 'runs as expected'}`)
// Do not fail if random seeds find too few bugs, because the simulation cannot reach all of them.
process.exitCode = failures === 0 || isBlind ? 0 : 1

/**
 * Runs one bug, or the unchanged copy, and prints the result.
 *
 * @param {Canary | undefined} canary undefined for the unchanged copy
 * @param {number} number
 */
async function release(canary, number) {
  const dist = join(scratch, `dist-${number}`)
  cpSync(join(scratch, 'dist'), dist, { recursive: true })
  if (canary !== undefined) plant(dist, canary)
  const started = performance.now()
  const { isFound, where, reason, output } = await (canary === undefined ? examine(dist) : search(dist, canary))
  const seconds = ((performance.now() - started) / 1000).toFixed(1)
  const isRight = isFound === (canary !== undefined)
  if (!isRight) failures++
  const verdict = canary === undefined ? (isRight ? 'passes' : 'FAILS') : isRight ? `found ${where}` : 'NOT FOUND'
  console.log(`${verdict.padEnd(18)} ${canary?.name ?? 'no bug planted'} (${seconds} s) ${reason}`)
  if (!isRight && canary === undefined) console.log(output)
  rmSync(dist, { recursive: true, force: true })
}

/**
 * @typedef {object} Finding
 * @property {boolean} isFound
 * @property {string} where
 * @property {string} reason
 * @property {string} output
 */

/**
 * @param {string} dist
 * @returns {Promise<Finding>} what the simulation finds, otherwise what the suites of the chosen bugs find
 */
async function examine(dist) {
  const found = await simulate(dist, HEALTHY_SEEDS, ['--jobs', `${availableParallelism()}`])
  if (found.isFound) return found
  const compared = await compare(dist, Math.max(0, ...chosen.map(({ differ, seeds = 0 }) => (differ ? seeds : 0))), [])
  const suites = chosen.flatMap(({ suite }) => (suite === undefined ? [] : [suite]))
  return compared.isFound || suites.length === 0 ? compared : test(dist, [...new Set(suites)])
}

/**
 * @param {string} dist
 * @param {Canary} canary
 */
function search(dist, { suite, differ, seeds = 0, options = [] }) {
  if (suite !== undefined) return test(dist, [suite])
  return differ
    ? compare(dist, seeds, options)
    : simulate(dist, seeds, ['--jobs', '1', ...workloadOf(options), ...options])
}

/**
 * Handles the chosen bugs, as many at a time as there are processors.
 * @param {(canary: Canary, number: number) => Promise<void>} handle
 */
function inTurn(handle) {
  const waiting = [...chosen.entries()]
  return Array.from({ length: availableParallelism() }, async () => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) await handle(next[1], next[0] + 1)
  })
}

/** @param {readonly Canary[]} canaries */
function plantTogether(canaries) {
  const dist = join(scratch, 'dist-together')
  rmSync(dist, { recursive: true, force: true })
  cpSync(join(scratch, 'dist'), dist, { recursive: true })
  for (const canary of canaries) plant(dist, canary)
  return dist
}

/**
 * Writes down which seed finds a bug.
 * @param {Canary} canary
 * @param {import('./sim-run.mjs').Task | undefined} task
 * @param {string} failure
 */
function note({ name }, task, failure) {
  tell(name, task, failure)
  if (task === undefined) delete found[name]
  else found[name] = task
  writeFileSync(FOUND, `${JSON.stringify(found, undefined, 2)}\n`)
}

/** Leave out seeds that fail even without a planted bug. */
async function checkSeeds() {
  const tasks = chosen.flatMap(({ name }) => found[name] ?? [])
  const failing = await findFailing(plantTogether([]), tasks)
  if (failing === undefined) return
  const { task, failure } = failing
  throw new Error(`${task.workload} ${task.seed} fails without a bug; search again with --simulate: ${failure}`)
}

/**
 * Repeats the seed that has found a bug.
 * @param {Canary} canary
 * @param {number} number
 */
async function replay(canary, number) {
  const dist = join(scratch, `dist-${number}`)
  cpSync(join(scratch, 'dist'), dist, { recursive: true })
  plant(dist, canary)
  const task = found[canary.name]
  const failing = await findFailing(dist, task === undefined ? [] : [task])
  tell(canary.name, failing?.task, failing?.failure ?? '')
  rmSync(dist, { recursive: true, force: true })
}

/**
 * @param {string} name
 * @param {import('./sim-run.mjs').Task | undefined} task
 * @param {string} failure
 */
function tell(name, task, failure) {
  if (task === undefined) failures++
  const where = task === undefined ? 'NOT FOUND' : `${task.workload} ${task.seed}`
  console.log(`${where.padEnd(18)} ${name} ${failure.split('\n').at(-1)?.trim().slice(0, 110)}`)
}

/**
 * @param {string} dist
 * @param {Canary} canary
 */
function plant(dist, canary) {
  writeFileSync(join(dist, canary.file), plantedText(dist, canary))
}

/** Prints each bug whose text does not occur exactly once in its file. */
function canAllBePlanted() {
  const outdated = chosen.filter((canary) => {
    try {
      plantedText(join(root, 'dist'), canary)
      return false
    } catch (error) {
      console.error(error instanceof Error ? error.message : error)
      return true
    }
  })
  return outdated.length === 0
}

/** @param {Canary} canary */
function checkNames(canary) {
  const names = unknownNames(plantedText(join(scratch, 'dist'), canary))
  if (names.length > 0) throw new Error(`canary '${canary.name}': ${canary.file} does not declare ${names.join(', ')}`)
}

/**
 * @param {string} dist
 * @param {Canary} canary
 */
function plantedText(dist, canary) {
  const before = readFileSync(join(dist, canary.file), 'utf8')
  const places = before.split(canary.find).length - 1
  if (places !== 1)
    throw new Error(`canary '${canary.name}': '${canary.find}' occurs ${places} times in ${canary.file}`)
  return before.replace(canary.find, () => canary.replace)
}

/**
 * The map workload, unless the options of the bug name another one.
 * @param {string[]} options
 */
function workloadOf(options) {
  return options.includes('--workload') ? [] : ['--workload', 'map']
}

/**
 * @param {string} dist
 * @param {number} seeds
 * @param {string[]} options
 * @returns {Promise<Finding>}
 */
async function simulate(dist, seeds, options) {
  const script = join(root, 'scripts/sim.mjs')
  const { code, output } = await run([script, '--seeds', `${seeds}`, '--dist', dist, '--first-failure', ...options])
  const seed = /^seed (\d+) FAILED/m.exec(output)?.[1]
  const reason = /FAILED:[\s\S]*?\n {2}\{.*\n {2}(.*)/.exec(output)?.[1]?.slice(0, 110) ?? ''
  return { isFound: code === 1, where: `at seed ${seed} of ${seeds}`, reason, output }
}

/**
 * Runs the differential tester.
 * @param {string} dist
 * @param {number} seeds
 * @param {string[]} options
 * @returns {Promise<Finding>}
 */
async function compare(dist, seeds, options) {
  const words = [join(root, 'scripts/differ.mjs'), '--seeds', `${seeds}`, '--dist', dist, '--first-failure', '--quick']
  const { output } = await run([...words, ...options])
  // A tester that could not start has not found the bug.
  const programs = /^(\d+) programs, 1 with a difference$/m.exec(output)?.[1]
  const reason = output.split('\n', 1)[0]?.slice(0, 110) ?? ''
  return { isFound: programs !== undefined, where: `in program ${programs} of ${seeds}`, reason, output }
}

/**
 * @param {string} dist
 * @param {string[]} suites
 * @returns {Promise<Finding>}
 */
async function test(dist, suites) {
  const config = join(root, 'test/canary/vitest.config.mjs')
  const words = [VITEST, 'run', '--config', config, ...suites]
  const { code, output } = await run(words, { CANARY_DIST: dist }, suites.length * LONGEST_SUITE_MS)
  if (code === null) return { isFound: false, where: 'by its suite', reason: 'the suite did not end', output }
  // A suite that could not start has not found the bug.
  const failed = /^ *FAIL +\S+ > (.*)/m.exec(output)?.[1]
  return { isFound: code !== 0 && failed !== undefined, where: 'by its suite', reason: failed ?? '', output }
}

/**
 * @param {string[]} words
 * @param {Record<string, string>} [environment]
 * @param {number} [limitMs] the time after which the process and its children are killed
 * @returns {Promise<{ code: number | null, output: string }>}
 */
function run(words, environment, limitMs) {
  const env = { ...process.env, NO_COLOR: '1', ...environment }
  const child = spawn(process.execPath, words, { cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
  const kill = () => process.kill(-Number(child.pid), 'SIGKILL')
  const timer = limitMs === undefined ? undefined : setTimeout(kill, limitMs)
  running.add(kill)
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  return new Promise((resolve) =>
    child.on('close', (code) => {
      clearTimeout(timer)
      running.delete(kill)
      resolve({ code, output })
    }),
  )
}
