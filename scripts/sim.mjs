/**
 * Simulates a cluster under faults, once for each seed. For a seed that fails, it prints the command that replays it.
 *
 *   npm run sim -- --seeds 500                           seeds 1 to 500, on all cores
 *   npm run sim -- --workload queue --seed 7 --trace     one seed, with a line for each event
 *
 *   --seeds N, --from N    the number of seeds (20), and the first one (1)
 *   --workload NAME        map, queue, lifetime, topic, lock, share, schedule, transaction, deletion, watch, drain, mixed,
 *                          entity, deploy, eventual, range, tenant, maps, feed, transfer, accounts, expiry, backup, space, removal,
 *                          bookings, turns, workflows, conversion, migration, clocks, unattended, continuous, platform,
 *                          runs (random workflows without a cluster; its faults are kill, stop, join, outage, deploy,
 *                          slow and lost, and its history has the code of the workflows),
 *                          register (like map, with Paxos registers), differing (a program of the campaign
 *                          differ) or emptied (on one node, unless --nodes says otherwise). Without this option, every second
 *                          seed is one of differing, and the others take the other workloads in turn
 *   --nodes N, --shards N, --clients N
 *                          the size of the cluster
 *   --copies N             the voters of each shard, such as 5 with --nodes 5
 *   --seconds N            the virtual time of a seed
 *   --faults a,b           lets only these faults happen
 *   --small                sets small limits, so that shards refuse some calls
 *   --history FILE         writes the calls of the clients; scripts/porcupine/README.md has the format. {seed} in
 *                          the name stands for the seed
 *   --jobs N               the number of threads
 *   --first-failure        stops at the first failure, and does not report uncalled functions
 *   --dist FOLDER          runs this build instead of dist
 *
 * The exit code is 1 if a seed failed.
 */

import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { countFunctions, summarizeFunctions } from './sim/coverage.mjs'
import { hasRegisters, historyText, runSeed, workloadInTurn, workloadsOf } from './sim/run.mjs'
import { readOptions } from './usage.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))

const OPTIONS = /** @type {const} */ ({
  seeds: { type: 'string', default: '20' },
  seed: { type: 'string' },
  from: { type: 'string', default: '1' },
  trace: { type: 'boolean', default: false },
  nodes: { type: 'string' },
  copies: { type: 'string' },
  shards: { type: 'string' },
  clients: { type: 'string' },
  seconds: { type: 'string' },
  faults: { type: 'string' },
  small: { type: 'boolean' },
  workload: { type: 'string' },
  history: { type: 'string' },
  jobs: { type: 'string', default: String(availableParallelism()) },
  'first-failure': { type: 'boolean', default: false },
  dist: { type: 'string', default: join(root, 'dist') },
})

if (isMainThread) await main()
else await work()

/** @typedef {{ dist: string, choice: object, trace: boolean, history: string | undefined, functions: boolean }} WorkData */

async function main() {
  const values = readOptions(import.meta.url, OPTIONS)
  const choice = {
    ...number('nodes', values.nodes),
    ...number('copies', values.copies),
    ...number('shards', values.shards),
    ...number('clients', values.clients),
    ...(values.seconds === undefined ? {} : { duration: `${number('seconds', values.seconds).seconds}s` }),
    ...(values.faults === undefined ? {} : { faults: values.faults.split(',').filter(Boolean) }),
    ...(values.small === undefined ? {} : { small: values.small }),
  }
  const single = values.seed !== undefined
  const first = Number(values.seed ?? values.from)
  const count = single ? 1 : Number(values.seeds)
  if (!Number.isSafeInteger(first) || !Number.isSafeInteger(count) || count < 1)
    fail('--seed, --seeds and --from must be integers, and --seeds at least 1')
  const seeds = Array.from({ length: count }, (_, at) => first + at)
  const started = performance.now()
  const workloads = await workloadsOf(values.dist)
  if (values.workload !== undefined && !workloads.includes(values.workload)) {
    fail(`--workload must be one of ${workloads.join(', ')}, got ${values.workload}`)
  }
  /** @param {number} seed */
  const workloadOf = (seed) => values.workload ?? workloadInTurn(workloads, seed)
  const data = {
    dist: resolve(values.dist),
    choice,
    trace: values.trace,
    history: values.history,
    functions: !single && !values['first-failure'] && values.workload !== 'runs',
  }
  const options = { jobs: single ? 1 : Number(values.jobs), stop: values['first-failure'] }
  const tasks = seeds.map((seed) => ({ seed, workload: workloadOf(seed) }))
  const { results, functions } = await runAll(tasks, data, options, (result) => {
    if (!result.ok || single) printResult(result, replay(values, result))
  })
  if (functions.length > 0) tellFunctions(functions)
  summarize(results, (performance.now() - started) / 1000, single)
  process.exitCode = results.every(({ ok }) => ok) ? 0 : 1
}

/**
 * @param {{ seed: number, workload: string }[]} tasks
 * @param {WorkData} data
 * @param {{ jobs: number, stop: boolean }} options
 * @param {(result: any) => void} done
 * @returns {Promise<{ results: any[], functions: any[] }>}
 */
async function runAll(tasks, data, options, done) {
  /** @type {any[]} */
  const results = []
  /** @type {any[]} */
  const functions = []
  const waiting = [...tasks]
  if (data.trace) {
    // Run in the main thread, because the last output of a worker thread can get lost.
    for (const task of tasks) results.push(await runOne(task, data))
    for (const result of results) done(result)
    return { results, functions }
  }
  const jobs = Array.from({ length: Math.min(options.jobs, tasks.length) }, async () => {
    const worker = new Worker(new URL(import.meta.url), { workerData: data })
    for (let task = waiting.shift(); task !== undefined; task = waiting.shift()) {
      const result = await ask(worker, task)
      results.push(result)
      done(result)
      if (!result.ok && options.stop) waiting.length = 0
    }
    if (data.functions) functions.push(await ask(worker, 'functions'))
    await worker.terminate()
  })
  await Promise.all(jobs)
  return { results, functions }
}

/**
 * @param {Worker} worker
 * @param {{ seed: number, workload: string } | 'functions'} task
 */
function ask(worker, task) {
  return new Promise((answer, reject) => {
    worker.removeAllListeners()
    worker.once('message', answer)
    worker.once('error', reject)
    worker.postMessage(task)
  })
}

async function work() {
  const counter = workerData.functions ? await countFunctions(workerData.dist) : undefined
  /** @param {{ seed: number, workload: string } | 'functions'} task */
  const answer = async (task) =>
    parentPort?.postMessage(await (task === 'functions' ? counter?.take() : runOne(task, workerData)))
  parentPort?.on('message', (task) => void answer(task))
}

/**
 * @param {{ seed: number, workload: string }} task
 * @param {WorkData} data
 */
async function runOne({ seed, workload }, data) {
  const print = data.trace ? (/** @type {string} */ line) => console.log(line) : undefined
  const result = await runSeed(
    data.dist,
    { seed, workload },
    { ...data.choice, ...(print === undefined ? {} : { print }) },
  )
  const lines = hasRegisters(workload) ? result.history.operations : result.history
  if (data.history !== undefined)
    writeFileSync(data.history.replace('{seed}', String(seed)), await historyText(data.dist, workload, result.history))
  const { ok, failure, scenario, traceHash, virtualMs, events, faults, coverage } = result
  const told = { ok, failure, scenario, traceHash, virtualMs, events, faults, coverage }
  return { seed, workload, operations: lines.length, ...told }
}

/**
 * @param {any} result
 * @param {string} command
 */
function printResult(result, command) {
  const { seed, workload, ok, failure, scenario, traceHash, virtualMs, events, faults, operations } = result
  const seconds = (virtualMs / 1000).toFixed(1)
  const counts = `${operations} operations, ${faults} faults, ${events} events`
  console.log(`seed ${seed} ${ok ? 'passed' : 'FAILED'}: ${workload}, ${counts}`)
  console.log(`  in ${seconds} virtual seconds, trace ${traceHash}`)
  console.log(`  ${JSON.stringify(scenario)}`)
  if (!ok) console.log(`  ${failure}\n  replay: ${command}`)
}

/**
 * @param {any[]} results
 * @param {number} seconds
 * @param {boolean} single
 */
function summarize(results, seconds, single) {
  const failed = results.filter(({ ok }) => !ok)
  const virtual = results.reduce((sum, { virtualMs }) => sum + virtualMs / 1000, 0)
  const states = results.find(({ coverage }) => coverage !== undefined)?.coverage
  if (!single && states !== undefined) {
    console.log('states reached:')
    for (const state of Object.keys(states)) {
      const count = results.reduce((sum, { coverage }) => sum + (coverage?.[state] ?? 0), 0)
      console.log(`  ${String(count).padStart(8)} ${state}${count === 0 ? '  <- never' : ''}`)
    }
  }
  const speed = `${virtual.toFixed(0)} virtual seconds in ${seconds.toFixed(1)} s, ${(virtual / seconds).toFixed(0)} to 1`
  console.log(`${results.length - failed.length} seeds passed, ${failed.length} failed (${speed})`)
  if (failed.length > 0) console.log(`failed: ${failed.map(({ seed, workload }) => `${workload} ${seed}`).join(', ')}`)
}

/** @param {any[]} functions */
function tellFunctions(functions) {
  const { total, missing } = summarizeFunctions(functions)
  const count = missing.reduce((sum, { names }) => sum + names.length, 0)
  const share = ((100 * count) / total).toFixed(1)
  console.log(`functions of the engine and the client that no seed has called: ${count} of ${total} (${share} %)`)
  for (const { file, names } of missing) console.log(`  ${file}: ${names.join(', ')}`)
}

/**
 * @param {Record<string, unknown>} values
 * @param {{ seed: number, workload: string }} task
 */
function replay(values, { seed, workload }) {
  if (workload === 'differing') return `npm run campaign -- differ --seed ${seed}`
  const chosen = ['nodes', 'copies', 'shards', 'clients', 'seconds', 'faults'].filter(
    (name) => values[name] !== undefined,
  )
  return [
    'npm run sim --',
    `--workload ${workload} --seed ${seed}`,
    ...chosen.map((name) => `--${name} ${String(values[name])}`),
    ...(values.small === true ? ['--small'] : []),
    '--trace',
  ].join(' ')
}

/**
 * @param {string} name
 * @param {string | undefined} text
 */
function number(name, text) {
  if (text === undefined) return {}
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 1) fail(`--${name} must be an integer of at least 1, got ${text}`)
  return { [name]: value }
}

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(message)
  process.exit(2)
}
