/** A workflow with every feature has the same result and the same effects, whichever of its commits is disturbed. */

import { expect, test } from 'vitest'
import {
  defineMap,
  defineQueue,
  defineWorkflow,
  fixedDelay,
  type StepContext,
  TroupeError,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { all, DAY, failing, never, Stage } from './stage.ts'

const counts = defineMap<number>('counts')
const sent = defineQueue<string>('sent')

const count = (name: string) => async (context: StepContext) => {
  context.set(counts, name, ((await context.get(counts, name)) ?? 0) + 1)
  context.emit(sent, name)
  return name
}
const undoable = (run: WorkflowRun, name: string) =>
  run.step(name, count(name), { undo: (_, context) => count(`undo ${name}`)(context) })
const LIMITS = { key: () => 'key', runs: { concurrency: 2, perKey: { concurrency: 1 } }, retention: 1000 }

const part = defineWorkflow(
  'part',
  async (run, name: string) => {
    await undoable(run, name)
    if (name === 'failing') await run.step('fail', failing('broken'), { maxAttempts: 2, retry: fixedDelay(10) })
    if (name === 'loser') await run.sleep(DAY)
    return name
  },
  LIMITS,
)

const whole = defineWorkflow(
  'whole',
  async (run, earlier: unknown[]) => {
    if (earlier.length > 0) {
      await run.detach(part, 'detached')
      void run.child(part, 'loser')
      await run.sleep(3000)
      return [...earlier, await run.signal('word')]
    }
    const [uuid, flaky] = [
      run.uuid(),
      (context: StepContext) => (context.attempt < 2 ? failing('flaky')() : count('flaky')(context)),
    ]
    run.progress('begun')
    const results = await Promise.all([
      undoable(run, 'plain'),
      run.step('flaky', flaky, { retry: fixedDelay(10) }),
      run.step('large', () => uuid.repeat(200)).then((text) => text.startsWith(uuid)),
      run.child(part, 'child'),
      run.child(part, 'failing').catch(String),
      run.signal('silence', { timeout: 100 }).catch((error: TroupeError) => error.code),
    ])
    return run.continueAsNew([...results, await Promise.race([run.sleep(DAY), run.signal('word')])])
  },
  { ...LIMITS, steps: { concurrency: 2 }, timeout: DAY, retention: 600_000 },
)

const RESULT = ['plain', 'flaky', true, 'child', 'Error: broken', 'TIMEOUT', 'one', 'two']
const EFFECTS = ['child', 'detached', 'failing', 'flaky', 'loser', 'plain', 'undo failing', 'undo loser']

type Commit = Parameters<Stage['around']>[0]
type Fault = (commit: Commit, tools: { stage: Stage; crash: () => Promise<never> }) => ReturnType<Commit>
const unknown = (): Promise<never> => Promise.reject(new TroupeError('OUTCOME_UNKNOWN', 'the answer is lost'))

const FAULTS: Record<string, Fault> = {
  'the program ends before it': (_, { crash }) => crash(),
  'the program ends after it': (commit, { crash }) => commit().then(crash, crash),
  'it is lost': unknown,
  'its answer is lost': (commit) => commit().then(unknown, unknown),
  'it arrives after it was given up': (commit, { stage }) => {
    void stage.world.sleep(15).then(() => commit().catch(() => {}))
    return unknown()
  },
}

/** Returns what the workflow has done, and whether it had this many commits. */
async function disturbed(fault: Fault, number: number): Promise<{ outcome: unknown; isReached: boolean }> {
  const stage = new Stage()
  const client = stage.open()
  const run = await stage.tell(client.workflow(whole).startAndSignal('a', [], 'word', 'one'))
  await stage.tell(run.signal('word', 'two'))
  let commits = 0
  const program = stage.open(whole, part)
  const crash = (): Promise<never> => {
    void program.close().then(() => stage.open(whole, part))
    return never()
  }
  stage.around = (commit) => (++commits === number ? fault(commit, { stage, crash }) : commit())
  const result = await stage.result(run)
  await stage.world.pass(3000)
  const written = (await all(client.map(counts).scan())).map(({ key, value }) => `${key} ${value}`).sort()
  const messages = (await all(client.queue(sent).peek())).map(({ value }) => String(value)).sort()
  const states = (await all(client.workflows.list())).map(({ state }) => state).sort()
  const gates = await all(client.map(defineMap('troupe/workflow/gate', { placement: 'troupe/workflow' })).scan())
  return { outcome: { number, result, written, messages, states, gates }, isReached: commits >= number }
}

test.for(Object.entries(FAULTS))(
  'a commit changes no result and no effect if %s',
  { tags: 'long' },
  async ([, fault]) => {
    let number = 0
    for (let isReached = true; isReached;) {
      const found = await disturbed(fault, ++number)
      isReached = found.isReached
      expect(found.outcome).toEqual({
        number,
        result: RESULT,
        written: EFFECTS.map((name) => `${name} 1`),
        messages: EFFECTS,
        states: ['cancelled', 'completed', 'completed', 'completed', 'failed'],
        gates: [],
      })
    }
    expect(number).toBeGreaterThan(50)
  },
)
