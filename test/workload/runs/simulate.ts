/** The workload `runs`: random workflows under the faults of their programs. It needs no cluster, so a seed is cheap. */

import { type Mail, mailOf } from '../../../src/api/workflow/history/mail.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { MacrotaskTurn } from '../../../src/testing/simulation/cluster/cluster.ts'
import { withoutStacks } from '../../../src/testing/simulation/world/stacks.ts'
import type { WorkloadResult } from '../runner/simulate-workload.ts'
import { Callers } from './callers.ts'
import { type Audit, checkRules, type StoredRun } from './check.ts'
import { EFFECTS } from './interpreter.ts'
import { RUN_FAULTS, type RunScenario, World } from './world.ts'

const RUNS = 4
const FAULTY_MS: Millis = 35_000
/** All runs must have ended by then, and the seed by twice that time. */
const LONGEST_MS: Millis = 600_000
const UNENDED = ['queued', 'running', 'waiting', 'paused', 'stuck'] as const
const MOST_REPORTED = 3

interface RunsOptions {
  /** Default: the seed chooses some of `RUN_FAULTS`. */
  readonly faults?: readonly string[]
  readonly print?: (line: string) => void
}

type RunsResult = Omit<WorkloadResult, 'scenario' | 'coverage'> & { readonly scenario: RunScenario }

/** Every 20th seed has a crowd of slow runs instead of random ones. */
export async function simulateRuns(seed: number, options: RunsOptions = {}): Promise<RunsResult> {
  const random = new SeededRandom(seed)
  const isCrowd = seed % 20 === 0
  const drawn = RUN_FAULTS.filter(() => random.next() < 0.6)
  const scenario = { seed, shards: isCrowd ? 2 : 1 + random.below(3), faults: options.faults ?? drawn }
  const world = new World(scenario, random.fork(), options.print)
  const { queue, ledger } = world
  const turn = new MacrotaskTurn()
  let isOver = false
  await withoutStacks(async () => {
    world.spawn(play(world, new Callers(world, random.fork()), isCrowd).then(() => (isOver = true)))
    do await turn.pass()
    while (!isOver && ledger.broken.length === 0 && queue.step(2 * LONGEST_MS))
  }).finally(() => turn.close())
  const failure = ledger.broken.slice(0, MOST_REPORTED).join('; ') || (isOver ? undefined : 'a call has not returned')
  const counts = { virtualMs: queue.now(), events: queue.steps, faults: world.faults }
  const history = [...world.plans.all.values()]
  return { ok: failure === undefined, failure, scenario, traceHash: ledger.trace.hash, history, ...counts }
}

async function play(world: World, callers: Callers, isCrowd: boolean): Promise<void> {
  const { ledger, client, queue } = world
  const unended = () => Array.fromAsync(client.workflows.list({ state: UNENDED }))
  world.join()
  if (isCrowd) await callers.crowd()
  else await Promise.all([world.strike(FAULTY_MS), ...Array.from({ length: RUNS }, (_, at) => callers.follow(at))])
  // A detached start may still be on its way after the first look.
  for (let quiet = 0; quiet < 2 && queue.now() < LONGEST_MS; await world.sleep(20_000))
    quiet = (await unended()).every(({ workflow }) => workflow === 'unlisted') ? quiet + 1 : 0
  for (const run of await unended()) if (run.workflow === 'unlisted') await world.handleOf(run).kill()
  for (const { id, state, error } of await unended())
    ledger.broken.push(`${id} does not end: it is ${state}, with ${error?.message ?? 'no error'}`)
  if (ledger.broken.length === 0) ledger.broken.push(...checkRules(ledger, await audit(world)))
}

async function audit(world: World): Promise<Audit> {
  const { client, workflows } = world
  const runs = new Map<string, StoredRun>()
  for await (const run of client.workflows.list()) {
    const handle = world.handleOf(run)
    const [status, events, stream] = await Promise.all([
      handle.status(),
      handle.history(),
      Array.fromAsync(handle.stream()),
    ])
    if (status !== undefined) runs.set(run.id, { status, events, stream })
  }
  const effects = new Map((await Array.fromAsync(client.map(EFFECTS).scan())).map(({ key, value }) => [key, value]))
  const dead = await Promise.all(
    Object.values(workflows).map(({ queue }) => Array.fromAsync(client.queue(queue).deadLetters())),
  )
  const mail = await Array.fromAsync(client.queue(mailOf('unlisted')).peek())
  const untaken = new Set(mail.filter(({ value }) => (value as Mail).type === 'start').map(({ key }) => key))
  return { runs, effects, dead: new Set(dead.flat().map(({ key }) => key)), untaken }
}
