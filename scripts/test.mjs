/**
 * Runs vitest with the given arguments, or all tests. The output ends with the names of failed tests and `N passed, N failed`.
 *
 * With all tests, those that start processes run first, and then those of other engines. Both often wait, and so leave
 * time to the tests on virtual time, which run beside them. At the end, files with a failure run once more, alone: on a
 * machine that stalls for ten seconds, calls with the usual timeout fail. The output names tests that pass only then. An
 * error outside all tests counts as a failure of the file that was running.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { setPriority, tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const scratch = mkdtempSync(join(tmpdir(), 'troupe-test-'))
/**
 * The priority of the tests on virtual time. They leave the processors to the other tests, which have real timeouts.
 */
const LOW_PRIORITY = 10
/** The most files that run again after a failure. More failures have another cause than a busy machine. */
const MOST_REPEATED = 5
const MOST_NAMED = 20
const STACK_LINES = 6

/** @typedef {{ name: string, status: string, assertionResults: { status: string, fullName: string }[] }} FileResult */

const given = process.argv.slice(2)
const { passed, names } = given.length > 0 ? await run(given) : await runAll()
rmSync(scratch, { recursive: true, force: true })
for (const name of names.slice(0, MOST_NAMED)) console.log(`failed: ${name}`)
if (names.length > MOST_NAMED) console.log(`failed: ${names.length - MOST_NAMED} more`)
console.log(`${passed} passed, ${names.length} failed`)
process.exitCode = names.length === 0 ? 0 : 1

async function runAll() {
  const both = await Promise.all([
    run(['--project', 'process', '--project', 'engine']),
    runBeside(['--project', 'virtual']),
  ])
  const [names, files] = [both.flatMap((each) => each.names), both.flatMap((each) => each.files)]
  const passed = both.reduce((sum, each) => sum + each.passed, 0)
  const isElsewhere = both.some((each) => each.isElsewhere)
  if (isElsewhere || files.length === 0 || files.length > MOST_REPEATED) return { passed, names }
  const again = await run(files)
  for (const name of names) if (!again.names.includes(name)) console.log(`passed only when it ran again: ${name}`)
  const failedTests = both.reduce((sum, each) => sum + each.failedTests, 0)
  return { passed: passed + failedTests - again.failedTests, names: again.names }
}

/**
 * @param {string[]} words
 * @param {number | 'inherit'} output
 */
async function run(words, output = 'inherit') {
  const results = join(scratch, `results-${output}.json`)
  const outside = join(scratch, `outside-${output}.json`)
  for (const file of [results, outside]) rmSync(file, { force: true })
  const reporters = ['default', 'json', './scripts/outside-errors.mjs'].map((name) => `--reporter=${name}`)
  reporters.push(`--outputFile.json=${results}`)
  const vitest = spawn(
    process.execPath,
    [join(root, 'node_modules/vitest/vitest.mjs'), 'run', '--mode', 'built', ...reporters, ...words],
    {
      cwd: root,
      env: { ...process.env, OUTSIDE_ERRORS: outside },
      stdio: ['ignore', output, output],
    },
  )
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM'])) process.on(signal, () => vitest.kill(signal))
  if (output !== 'inherit' && vitest.pid !== undefined) setPriority(vitest.pid, LOW_PRIORITY)
  const [code] = await once(vitest, 'close')
  return count(readReport(results), readReport(outside) ?? [], code === 0)
}

/**
 * Prints the output when the run has ended, so that it does not mix with that of the other run.
 * @param {string[]} words
 */
async function runBeside(words) {
  const output = join(scratch, 'output.txt')
  const counts = await run(words, openSync(output, 'w'))
  process.stdout.write(readFileSync(output))
  return counts
}

/**
 * Counts the tests that passed, and names failures. A file that cannot be loaded, an error outside all tests, and a run
 * without tests count as one failure each.
 * @param {{ testResults: FileResult[], numPassedTests: number, numFailedTests: number } | undefined} report
 * @param {import('./outside-errors.mjs').OutsideError[]} outside
 * @param {boolean} clean whether vitest ended with exit code 0
 */
function count(report, outside, clean) {
  const files = (report?.testResults ?? []).filter(hasFailed)
  const names = files.flatMap(({ name, assertionResults }) => {
    const tests = assertionResults.filter(hasFailed).map(({ fullName }) => `${relative(root, name)}: ${fullName}`)
    return tests.length > 0 ? tests : [relative(root, name)]
  })
  const passed = report?.numPassedTests ?? 0
  names.push(...outside.map(describeOutside))
  const isUnexplained = names.length === 0 && (!clean || passed === 0)
  if (isUnexplained) names.push('vitest ended early, or found no tests')
  const paths = new Set([...files.map(({ name }) => name), ...outside.flatMap(({ file }) => file ?? [])])
  return {
    passed,
    failedTests: report?.numFailedTests ?? 0,
    names,
    files: [...paths].map((path) => relative(root, path)),
    isElsewhere: isUnexplained || outside.some(({ file }) => file === undefined),
  }
}

/** @param {import('./outside-errors.mjs').OutsideError} error */
function describeOutside({ file, text }) {
  const where = file === undefined ? '' : `${relative(root, file)}: `
  return `${where}an error outside all tests: ${text.split('\n').slice(0, STACK_LINES).join('\n')}`
}

/** @param {{ status: string }} result */
function hasFailed(result) {
  return result.status === 'failed'
}

/** @param {string} results */
function readReport(results) {
  try {
    return JSON.parse(readFileSync(results, 'utf8'))
  } catch {
    // vitest ended before it wrote a report. Its output shows why.
    return undefined
  }
}
