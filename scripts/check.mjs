/**
 * Checks what a change must pass besides the tests. The steps run in parallel.
 *
 *   npm run check                   runs all steps
 *   npm run check -- types style    runs only these steps
 *   npm run check -- --update       rewrites the generated reference pages and the golden files. Read the difference
 *                                   before you commit it
 *
 * The steps are types, style, promises, layers, mechanisms (none is written twice), unused (code), api (the public
 * interface has not changed by accident) and canaries (each planted bug still fits the code).
 */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readArguments } from './usage.mjs'

/** The shell command of each step. */
const STEPS = new Map([
  [
    'types',
    [types('tsconfig.json', 'src'), types('tsconfig.check.json', 'all'), types('console', 'console')].join(' && '),
  ],
  ['style', 'biome ci --error-on-warnings --colors=off'],
  ['promises', 'oxlint --type-aware --deny-warnings'],
  ['layers', 'depcruise src console --config && node scripts/lint/folder-cycles.mjs'],
  ['mechanisms', 'node scripts/lint/second-mechanisms.mjs'],
  ['unused', 'knip --no-config-hints'],
  ['api', 'node scripts/api.mjs'],
  ['canaries', 'node scripts/canary.mjs --check'],
])

/** These tests compare generated text with committed files: see test/golden/golden.ts. */
const GOLDEN_TESTS = [
  'test/golden/',
  'test/unit/tool/cli/reference.test.ts',
  'test/unit/native/engine/protocol/raft/scenario/raft.test.ts',
]

const root = fileURLToPath(new URL('../', import.meta.url))
const PATH = [join(root, 'node_modules', '.bin'), process.env.PATH].join(delimiter)
const { values, positionals } = readArguments(import.meta.url, { update: { type: 'boolean', default: false } })
const unknown = positionals.find((name) => !STEPS.has(name))
if (unknown !== undefined) refuse(`A step must be one of ${[...STEPS.keys()].join(', ')}, got '${unknown}'`)
if (values.update && positionals.length > 0) refuse('--update rewrites all generated files: name no step with it')

/** @type {Set<string>} */
const named = new Set(positionals)
const chosen = [...STEPS].filter(([name]) => named.size === 0 || named.has(name))
const verdicts = values.update ? update() : await Promise.all(chosen.map(([name, command]) => runStep(name, command)))
process.exitCode = verdicts.every(Boolean) ? 0 : 1

/**
 * @param {string} project
 * @param {string} cache
 */
function types(project, cache) {
  const options = `--noEmit --incremental --tsBuildInfoFile node_modules/.cache/${cache}.tsbuildinfo`
  return `node node_modules/@typescript/native/bin/tsc -p ${project} ${options}`
}

/** Returns whether each of the generators has succeeded. */
function update() {
  const env = { ...process.env, UPDATE: '1' }
  return [
    ['scripts/api.mjs', '--update'],
    ['scripts/test.mjs', ...GOLDEN_TESTS],
  ].map((words) => spawnSync(process.execPath, words, { cwd: root, env, stdio: 'inherit' }).status === 0)
}

/**
 * @param {string} name
 * @param {string} command
 * @returns {Promise<boolean>} whether the step passed
 */
async function runStep(name, command) {
  const started = performance.now()
  const child = spawn(command, {
    cwd: root,
    shell: true,
    env: { ...process.env, PATH, NO_COLOR: '1', FORCE_COLOR: '0' },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  const [code] = await once(child, 'close')
  const seconds = ((performance.now() - started) / 1000).toFixed(1)
  console.log(`${code === 0 ? 'ok    ' : 'FAILED'} ${name} (${seconds} s)`)
  if (code !== 0) console.log(output)
  return code === 0
}

/** @param {string} reason */
function refuse(reason) {
  console.error(reason)
  process.exit(2)
}
