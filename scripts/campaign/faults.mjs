/** Runs fault scenarios, each in a process of its own, and prints the range of each figure that they have measured. */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/**
 * @typedef {import('../../test/campaign.ts').Settings} Settings
 * @typedef {{ file: string, state: string, reason?: string, figures: Record<string, number> }} Run
 */

const TEST = fileURLToPath(new URL('../test.mjs', import.meta.url))

/**
 * @param {readonly string[]} files
 * @param {Settings} settings its size is the number of runs of each file
 * @returns {Promise<number>} the exit code
 */
export async function runFaults(files, settings) {
  const isolation = namespaces()
  const waiting = Array.from({ length: settings.size ?? 1 }, () => files).flat()
  const total = waiting.length
  /** @type {Run[]} */
  const runs = []
  const work = async () => {
    for (let file = waiting.shift(); file !== undefined; file = waiting.shift()) {
      const run = await runOnce(file, settings, isolation)
      runs.push(run)
      console.log(`run ${runs.length} of ${total}, ${nameOf(file)}: ${run.state}, ${run.figures.seconds} s`)
    }
  }
  await Promise.all(Array.from({ length: Math.min(total, Number(settings.options.jobs)) }, work))
  console.log()
  for (const file of files) console.log(`${nameOf(file)}: ${describe(runs.filter((run) => run.file === file))}`)
  const [passes, failures, skips] = ['pass', 'fail', 'skip'].map(
    (state) => runs.filter((run) => run.state === state).length,
  )
  console.log(`${passes} passed, ${failures} failed, ${skips} skipped`)
  return failures === 0 && passes !== 0 ? 0 : 1
}

/**
 * Prints the output of the scenario only if it fails.
 * @param {string} file
 * @param {Settings} settings
 * @param {readonly string[]} isolation
 * @returns {Promise<Run>}
 */
async function runOnce(file, settings, isolation) {
  const scratch = mkdtempSync(join(tmpdir(), 'troupe-fault-'))
  const report = join(scratch, 'report.json')
  const log = join(scratch, 'output.txt')
  const output = openSync(log, 'w')
  const [command, ...words] = [...isolation, process.execPath, TEST, file]
  const env = { ...process.env, CAMPAIGN: JSON.stringify({ ...settings, report, isIsolated: isolation.length > 0 }) }
  const began = performance.now()
  const [code] = await once(spawn(command, words, { env, stdio: ['ignore', output, output] }), 'close')
  closeSync(output)
  const seconds = Math.round((performance.now() - began) / 1000)
  const { state, reason, figures = {} } = existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')) : {}
  // An error outside the test, too, ends the process with another code than 0.
  const end = state === 'skip' ? 'skip' : code === 0 ? 'pass' : 'fail'
  if (end === 'fail') process.stdout.write(readFileSync(log))
  rmSync(scratch, { recursive: true, force: true })
  return { file, state: end, reason, figures: { seconds, ...figures } }
}

/**
 * Returns the command that gives a scenario a network and mounts of its own, which vanish with it. Without this
 * command, scenarios that need them do not run.
 */
function namespaces() {
  const words = ['--net', '--mount', ...(process.getuid?.() === 0 ? [] : ['--map-root-user'])]
  const start = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh']
  return spawnSync('unshare', [...words, ...start, 'true']).status === 0 ? ['unshare', ...words, ...start] : []
}

/** @param {string} file */
function nameOf(file) {
  return basename(file, '.test.ts')
}

/** @param {Run[]} all */
function describe(all) {
  const ran = all.filter(({ state }) => state === 'pass' || state === 'fail')
  if (ran.length === 0) return `not run: ${all[0]?.reason ?? 'see above'}`
  const names = new Set(ran.flatMap(({ figures }) => Object.keys(figures)))
  const ranges = [...names].map((name) => {
    const values = ran.flatMap(({ figures }) => figures[name] ?? []).sort((one, other) => one - other)
    return `${name} ${[...new Set([values[0], values.at(-1)])].join(' to ')}`
  })
  const passed = ran.filter(({ state }) => state === 'pass')
  return [`${passed.length} of ${ran.length} passed`, ...ranges].join(', ')
}
