/**
 * Runs tests, each of them once. The output ends with the names of skipped and failed tests, and with
 * `N passed, N failed, N skipped`.
 *
 *   npm test
 *       the quick tests; vitest.config.ts says which these are
 *   npm run test:long
 *       the long tests
 *   npm test -- raft/log -t truncates
 *       all tests that these arguments of vitest select, quick or long
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { setPriority, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** @typedef {import('./test/reporter.mjs').Count} Count */

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const scratch = mkdtempSync(join(tmpdir(), 'troupe-test-'))
/** The priority of the long tests on virtual time. They leave the processors to the tests that have real timeouts. */
const LOW_PRIORITY = 19
const MOST_NAMED = 20

let isInterrupted = false
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (isInterrupted = true))

const counts = await runChosen(process.argv.slice(2))
rmSync(scratch, { recursive: true, force: true })
const passed = counts.reduce((sum, count) => sum + count.passed, 0)
const failed = counts.flatMap((count) => count.failed)
const skipped = counts.flatMap((count) => count.skipped)
list('skipped', skipped)
list('failed', failed)
console.log(`${passed} passed, ${failed.length} failed, ${skipped.length} skipped`)
process.exitCode = failed.length === 0 ? 0 : 1

/**
 * @param {string[]} words
 * @returns {Promise<Count[]>}
 */
async function runChosen(words) {
  const selection = words.filter((word) => word !== '--long')
  // Options such as `--bail=1` select no tests.
  if (!selection.every((word) => /^--(?!testNamePattern|project|tagsFilter)/.test(word))) return [await run(selection)]
  if (!words.includes('--long')) return [await run(['--project', 'core', '--tagsFilter', '!long', ...selection])]
  // Tests with real processes often wait, and so leave time to those on virtual time.
  const output = join(scratch, 'output.txt')
  const [real, virtual] = await Promise.all([
    run(['--project', 'process', '--project', 'adapter', '--project', 'package', ...selection]),
    runOnVirtualTime(selection, openSync(output, 'a')),
  ])
  // Print this output last, so that it does not mix with that of the other run.
  process.stdout.write(readFileSync(output))
  return [real, ...virtual]
}

/**
 * @param {string[]} options
 * @param {number} output
 */
async function runOnVirtualTime(options, output) {
  const simulated = await run(['--project', 'simulation', ...options], output)
  if (isInterrupted) return [simulated]
  return [simulated, await run(['--project', 'core', '--tagsFilter', 'long', ...options], output)]
}

/**
 * @param {string[]} words
 * @param {number | 'inherit'} output
 * @returns {Promise<Count>}
 */
async function run(words, output = 'inherit') {
  const report = join(mkdtempSync(join(scratch, 'run-')), 'count.json')
  const reporters = ['--hideSkippedTests', '--reporter=./scripts/test/reporter.mjs']
  const filter = process.env.CAMPAIGN === undefined ? ['--tagsFilter', '!campaign'] : []
  if (process.platform === 'linux') filter.push('--tagsFilter', '!other-system')
  const vitest = spawn(
    process.execPath,
    [join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--mode', 'built', ...reporters, ...filter, ...words],
    { cwd: root, env: { ...process.env, TEST_COUNT: report }, stdio: ['ignore', output, output] },
  )
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM'])) process.on(signal, () => vitest.kill(signal))
  if (output !== 'inherit' && vitest.pid !== undefined) setPriority(vitest.pid, LOW_PRIORITY)
  const [code] = await once(vitest, 'close')
  /** @type {Count} */
  const count = existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')) : { passed: 0, failed: [], skipped: [] }
  if (count.failed.length === 0 && (code !== 0 || count.passed === 0))
    count.failed.push('vitest ended early, or ran no test')
  return count
}

/**
 * @param {string} verdict
 * @param {string[]} names
 */
function list(verdict, names) {
  for (const name of names.slice(0, MOST_NAMED)) console.log(`${verdict}: ${name}`)
  if (names.length > MOST_NAMED) console.log(`${verdict}: ${names.length - MOST_NAMED} more`)
}
