/**
 * Measures the simulation: plants each bug of test/canary in a copy of dist, and fails if random seeds do not find it.
 * Each search stops at the first seed that fails. That seed must pass without the bug.
 *
 *   npm run campaign -- canary                plants all bugs
 *   npm run campaign -- canary vote term      plants the bugs whose name contains one of the words
 *   npm run campaign -- canary --only vote    the same, but trusts that the seeds pass without the bugs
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
 * @typedef {{ seed: string | undefined, reason: string, hasPassed: boolean }} Finding `seed` is the one that failed
 */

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

/** @type {Map<string, Promise<Finding>>} The runs without a bug. Many bugs are found by the same seed. */
const controls = new Map()
// The longest searches begin first, so that no core is idle at the end.
const waiting = planted.toSorted((one, other) => other.seeds - one.seeds)
const counts = await Promise.all(Array.from({ length: availableParallelism() }, (_, job) => searchInTurn(job)))
const found = counts.reduce((sum, count) => sum + count)
console.log(`${found} of ${planted.length} bugs found in ${secondsSince(0)}`)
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

/**
 * Searches for one waiting bug after the other, and returns how many were found.
 * @param {number} job
 */
async function searchInTurn(job) {
  const dist = `${unchanged}-${job}`
  cpSync(unchanged, dist, { recursive: true })
  let count = 0
  for (let bug = waiting.shift(); bug !== undefined; bug = waiting.shift()) {
    const { name, file, text, seeds } = bug
    const began = performance.now()
    writeFileSync(join(dist, file), text)
    const { seed, reason } = await search(dist, bug, ['--seeds', `${seeds}`])
    cpSync(join(unchanged, file), join(dist, file))
    const miss = await missOf(bug, { seed, reason })
    const where = miss ?? `seed ${seed} of ${seeds}`
    console.log(`${where.padEnd(22)} ${secondsSince(began).padStart(6)}  ${name}: ${reason.slice(0, 110)}`)
    if (miss === undefined) count++
  }
  return count
}

/**
 * Says why a search has not found its bug; undefined if it has.
 * @param {Planted} bug
 * @param {Omit<Finding, 'hasPassed'>} finding
 */
async function missOf(bug, { seed, reason }) {
  if (seed === undefined) return 'NOT FOUND'
  // Such a bug does not fit the code any more. It says nothing about the checkers.
  if (/^(Type|Reference)Error/.test(reason)) return 'ONLY THROWS'
  return values.only === true || (await passes(bug, seed)) ? undefined : `SEED ${seed} FAILS ANYWAY`
}

/**
 * Whether the seed that has found a bug passes without it.
 * @param {Planted} bug
 * @param {string} seed
 */
async function passes(bug, seed) {
  const key = JSON.stringify([bug.differ, bug.options, seed])
  const control = controls.get(key) ?? search(unchanged, bug, ['--seed', seed])
  controls.set(key, control)
  return (await control).hasPassed
}

/**
 * Runs seeds with the options of a bug, up to the first that fails.
 * @param {string} dist
 * @param {Planted} bug
 * @param {readonly string[]} seeds the arguments that choose the seeds
 * @returns {Promise<Finding>}
 */
async function search(dist, { differ, options = [] }, seeds) {
  const words = [...seeds, '--dist', dist, '--first-failure', ...options]
  if (differ) {
    const { output, hasPassed } = await run('differ.mjs', [...words, '--quick'])
    return { seed: /^seed (\d+), calls/m.exec(output)?.[1], reason: output.split('\n', 1)[0] ?? '', hasPassed }
  }
  const workload = options.includes('--workload') ? [] : ['--workload', 'map']
  const { output, hasPassed } = await run('sim.mjs', [...words, '--jobs', '1', ...workload])
  const reason = /FAILED:[\s\S]*?\n {2}\{.*\n {2}(.*)/.exec(output)?.[1] ?? output.trim().split('\n').at(-1) ?? ''
  // A simulation that could not start has not found the bug.
  return { seed: /^seed (\d+) FAILED/m.exec(output)?.[1], reason, hasPassed }
}

/** @param {number} began */
function secondsSince(began) {
  return `${Math.round((performance.now() - began) / 1000)} s`
}

/**
 * Runs a script, and returns all that it has printed, and whether its exit code was 0.
 * @param {string} script
 * @param {readonly string[]} words
 * @returns {Promise<{ output: string, hasPassed: boolean }>}
 */
function run(script, words) {
  const env = { ...process.env, NO_COLOR: '1' }
  const child = spawn(process.execPath, [join(root, 'scripts', script), ...words], { env, signal: ending.signal })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  return new Promise((resolve, reject) =>
    child.on('error', reject).on('close', (code) => resolve({ output, hasPassed: code === 0 })),
  )
}
