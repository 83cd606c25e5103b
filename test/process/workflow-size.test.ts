import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test } from 'vitest'
import { cpuSeconds } from '../../bench/harness/cpu.mjs'
import { defineWorkflow, open } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { endAll, freePorts, OsProcess, root } from './os-process.ts'

const RUNS = sizeOf('sleeping-runs', 500_000)
/** The node for comparison has enough runs to fill its caches, whose size does not depend on the number of runs. */
const FEW = Math.floor(RUNS / 10)
const STEPS = sizeOf('long-run', 10_000)
const WOKEN = 1000
const LONG_TIMEOUT = { timeout: 180_000 + 5 * RUNS }
/** After a load, a node writes its snapshots once. V8 shrinks each heap in three collections, from about 100 s on. */
const MINUTES = 5
/** How many steps at each end of a run are timed. A single step is too short. */
const WINDOW = 200

/** Clients need only the name and the types of this workflow. The node executes it: see `sleeper-node.mjs`. */
const trial = defineWorkflow('trial', async (_run, _customer: number) => '')

const directory = mkdtempSync(join(tmpdir(), 'troupe-runs-'))
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

async function start(name: string, address: string, runs: number): Promise<OsProcess> {
  const words = [join(root, 'test/process/sleeper-node.mjs'), join(directory, name), address, `${runs}`]
  const node = new OsProcess(process.execPath, words)
  await node.says('all runs sleep', LONG_TIMEOUT.timeout)
  return node
}

/** The share of a core that a resting node uses in its quietest minute, and then its resident memory. */
async function costOf(node: OsProcess): Promise<{ readonly percent: number; readonly megabytes: number }> {
  let percent = Number.POSITIVE_INFINITY
  for (let minute = 0; minute < MINUTES; minute++) {
    const before = cpuSeconds([node.pid])
    await sleep(60_000)
    percent = Math.min(percent, (100 * (cpuSeconds([node.pid]) - before)) / 60)
  }
  return { percent: Number(percent.toFixed(2)), megabytes: Math.round(node.memoryMb) }
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? Number.NaN
}

test(
  `${RUNS} sleeping runs take no processor time and at most 1 kB each, and go on when they are woken`,
  async () => {
    const [smallAddress = '', address = ''] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const began = performance.now()
    const nodes = await Promise.all([start('small', smallAddress, FEW), start('full', address, RUNS)])
    const startSeconds = Math.round((performance.now() - began) / 1000)
    const [small, full] = await Promise.all([costOf(nodes[0]), costOf(nodes[1])])
    const bytesEach = Math.round(((full.megabytes - small.megabytes) * 2 ** 20) / (RUNS - FEW))
    console.log(JSON.stringify({ runs: RUNS, startSeconds, small, full, bytesEach }))

    await endAll()
    await start('full', address, 0)
    const troupe = await open({ connect: [address] })
    const customers = Array.from({ length: WOKEN }, (_, at) => Math.floor((at * RUNS) / WOKEN))
    const results = await Promise.all(
      customers.map(async (customer) => {
        const run = troupe.workflow(trial).run(`customer-${customer}`)
        await run.signal('paid', true, LONG_TIMEOUT)
        return await run.result(LONG_TIMEOUT)
      }),
    )
    const summary = await troupe.workflows.summary({ limit: RUNS, ...LONG_TIMEOUT })
    await troupe.close()
    expect(results).toEqual(customers.map((customer) => `account ${customer} is closed`))
    expect(summary).toMatchObject([{ runs: { waiting: RUNS - WOKEN, completed: WOKEN } }])
    expect(bytesEach).toBeLessThanOrEqual(1000)
    // Two resting nodes differ by a few tenths of a percent.
    expect(full.percent).toBeLessThan(small.percent + 0.5)
  },
  3 * LONG_TIMEOUT.timeout,
)

test(`step ${STEPS} of a run takes as long as step 10`, async () => {
  const counting = defineWorkflow('counting', async (run) => {
    const times: number[] = []
    for (let step = 0; step < STEPS; step++) times.push(await run.step('count', () => performance.now()))
    const durations = times.slice(1).map((time, step) => time - (times[step] ?? 0))
    return { earlyMs: median(durations.slice(9, 9 + WINDOW)), lateMs: median(durations.slice(-WINDOW)) }
  })
  const troupe = await open({ dataDir: join(directory, 'counting'), workflows: [counting] })
  const rounds = []
  for (let round = 0; round < 8; round++) rounds.push(await (await troupe.workflow(counting).start(undefined)).result())
  await troupe.close()
  // The first run is slow at its start, because V8 has not optimized the code yet.
  const warm = rounds.slice(1)
  const [earlyMs, lateMs] = [median(warm.map((each) => each.earlyMs)), median(warm.map((each) => each.lateMs))]
  console.log(`step 10 takes ${earlyMs.toFixed(3)} ms, and step ${STEPS} takes ${lateMs.toFixed(3)} ms`)
  expect(lateMs).toBeLessThan(1.25 * earlyMs)
})
