/**
 * Lets faults happen to real nodes, and checks what the cluster makes of them.
 *
 *   npm run examine
 *       all scenarios
 *   npm run examine -- --list
 *       prints what each scenario checks
 *   npm run examine -- --scenario O12 --scenario O14 --times 10
 *       these scenarios, ten times each
 *   npm run examine -- --times 10 --jobs 3
 *       three runs at a time. They share the processors, so a limit of time may fail that holds for one run alone
 */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from '../usage.mjs'

const { scenario, times, jobs, list } = readOptions(import.meta.url, {
  scenario: { type: 'string', multiple: true },
  times: { type: 'string', default: '1' },
  jobs: { type: 'string', default: '1' },
  list: { type: 'boolean', default: false },
})
const root = dirname(dirname(fileURLToPath(import.meta.url)))
const folder = 'test/process/fault'
const scenarios = readdirSync(join(root, folder))
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => {
    const text = readFileSync(join(root, folder, file), 'utf8')
    const [, id = '', sentence = ''] = /scenario\(\s*'(O\d+)',\s*(?:'|")(.+)(?:'|"),/.exec(text) ?? []
    return { file, id, sentence }
  })

if (list) {
  for (const { id, sentence } of scenarios) console.log(`${id.padEnd(4)} ${sentence}`)
  process.exit(0)
}
if (!/^[1-9]\d{0,3}$/.test(times)) refuse(`--times must be an integer of at least 1, got '${times}'`)
if (!/^[1-9]\d?$/.test(jobs)) refuse(`--jobs must be an integer from 1 to 99, got '${jobs}'`)
const wanted = (scenario ?? scenarios.map(({ id }) => id)).map((id) => id.toUpperCase())
for (const id of wanted)
  if (!scenarios.some((known) => known.id === id))
    refuse(`--scenario must be one of ${scenarios.map((known) => known.id).join(', ')}, got '${id}'`)

/** @typedef {{ id: string, state: string, reason?: string, figures: Record<string, number> }} Run */

const scratch = mkdtempSync(join(tmpdir(), 'troupe-examine-'))
const isolation = namespaces()
const chosen = scenarios.filter(({ id }) => wanted.includes(id))
const waiting = Array.from({ length: Number(times) }, (_, at) =>
  chosen.map((each) => ({ ...each, round: at + 1 })),
).flat()
/** @type {Run[]} */
const runs = []
await Promise.all(Array.from({ length: Number(jobs) }, work))
rmSync(scratch, { recursive: true, force: true })
console.log()
for (const { id } of chosen) console.log(`${id.padEnd(4)} ${describe(runs.filter((run) => run.id === id))}`)
const [passes, failures, skips] = ['pass', 'fail', 'skip'].map(
  (state) => runs.filter((run) => run.state === state).length,
)
console.log(`${passes} passed, ${failures} failed, ${skips} skipped`)
process.exitCode = failures === 0 && passes !== 0 ? 0 : 1

async function work() {
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) runs.push(await runOnce(next))
}

/**
 * Runs a scenario in a process of its own. Prints one line, and after a failure the whole output.
 * @param {{ id: string, file: string, round: number }} run
 * @returns {Promise<Run>}
 */
async function runOnce({ id, file, round }) {
  const report = join(scratch, `${id}-${round}.json`)
  const log = join(scratch, `${id}-${round}.txt`)
  const output = openSync(log, 'w')
  const [command, ...words] = [...isolation, process.execPath, join(root, 'scripts/test.mjs'), join(folder, file)]
  const began = performance.now()
  const env = { ...process.env, CAMPAIGN: '1', EXAMINE_REPORT: report }
  const [code] = await once(spawn(command, words, { cwd: root, env, stdio: ['ignore', output, output] }), 'close')
  closeSync(output)
  const seconds = Math.round((performance.now() - began) / 1000)
  const { state, reason, figures = {} } = existsSync(report) ? JSON.parse(readFileSync(report, 'utf8')) : {}
  // An error outside the test, too, ends the process with another code than 0.
  const end = state === 'skip' ? 'skip' : code === 0 ? 'pass' : 'fail'
  if (end === 'fail') process.stdout.write(readFileSync(log))
  console.log(`${id.padEnd(4)} run ${round} of ${times}: ${end}, ${seconds} s`)
  return { id, state: end, reason, figures: { seconds, ...figures } }
}

/**
 * Returns the command that gives a scenario a network and mounts of its own, which vanish with it. Without this
 * command, scenarios that need them do not run.
 */
function namespaces() {
  const words = ['--net', '--mount', ...(process.getuid?.() === 0 ? [] : ['--map-root-user'])]
  const start = ['sh', '-c', 'ip link set lo up && EXAMINE_ISOLATED=1 exec "$@"', 'sh']
  return spawnSync('unshare', [...words, ...start, 'true']).status === 0 ? ['unshare', ...words, ...start] : []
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

/** @param {string} reason */
function refuse(reason) {
  console.error(reason)
  process.exit(2)
}
