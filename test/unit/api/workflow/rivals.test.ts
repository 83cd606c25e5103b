/** Two waits that could steal a signal from each other pause the run. */

import { beforeEach, expect, test, vi } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { begunBy } from './former.ts'
import { Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

type Wait = (run: WorkflowRun) => Promise<unknown>
type Round = (run: WorkflowRun) => Promise<unknown>

/** Each round waits for 100 ms, and then reminds for 100 ms. */
const polling = (round: Round) =>
  defineWorkflow('w', async (run) => {
    for (let count = 0; count < 10; count++) {
      const answer = await round(run)
      if (answer !== undefined) return [answer, await run.signal('end')]
      await run.step('remind', stage.effect('remind', 100))
    }
    return 'expired'
  })
const loose = (wait: Wait) => polling((run) => Promise.race([wait(run), run.sleep(100)]))
const exact = (wait: Wait) => polling(async (run) => (await run.race({ wait, late: run.sleep(100) })).value)

const WAITS: [string, Wait][] = [
  ['a `then`', (run) => run.signal('go').then((value) => value)],
  ['a `finally`', (run) => run.signal('go').finally(() => {})],
  ['an async function', async (run) => await run.signal('go')],
  ['an inner race', (run) => Promise.race([run.signal('go'), run.signal('stop')])],
  ['a `Promise.all`', (run) => Promise.all([run.signal('go'), run.signal('go too', { timeout: 0, otherwise: 0 })])],
  ['a `Promise.allSettled`', (run) => Promise.allSettled([run.signal('go')]).then(([first]) => Object(first).value)],
]

test.each(WAITS)('a loop whose loser waits in %s pauses in its second round', async (_, wait) => {
  const run = await stage.run(loose(wait))
  await stage.world.pass(5000)
  const message = expect.stringMatching(/signal 'go' still has a listener.*`run\.race`/)
  expect(await run.status()).toMatchObject({ state: 'paused', error: { code: 'DIVERGED', message } })
  expect(stage.done).toEqual(['remind'])
  expect(stage.warnings).toMatchObject([{ code: 'RUN_PAUSED', message }])
})

test.each([
  ...WAITS.map(([name, wait]) => [name, wait, exact] as const),
  [
    'a `then`, which the race drops,',
    (run: WorkflowRun) => run.signal('go').then((value) => value),
    () => polling(async (run) => (await run.race({ go: run.signal('go'), late: run.sleep(100) })).value),
  ] as const,
])('a loop with %s goes on with `run.race`, and has lost no signal', async (_, wait, mend) => {
  // The signal comes to a loser between two rounds, in time for the paused round, or long after it.
  for (const sentAt of [150, 250, 5000]) {
    stage = new Stage()
    const faulty = stage.open(loose(wait))
    const run = await stage.start(stage.open(), loose(wait))
    await stage.world.pass(sentAt)
    await stage.tell(run.signal('go', 'yes'))
    await stage.world.pass(1000)
    expect(await statesOf(run)).toEqual(['paused'])
    const mended = await stage.replace(faulty, mend(wait))
    await stage.world.pass(1000)
    await stage.replace(mended, mend(wait))
    await stage.tell(run.signal('end', 'end'))
    expect(await run.status()).toMatchObject({ state: 'completed' })
    expect([await stage.result(run)].flat(2).filter(Boolean)).toEqual(['yes', 'end'])
  }
})

test('mended code gets the signal that an incomplete `Promise.all` has taken before the pause', async () => {
  const both: Wait = (run) => Promise.all([run.signal('legal'), run.signal('finance')])
  const faulty = stage.open(loose(both))
  const run = await stage.start(stage.open(), loose(both))
  await stage.tell(run.signal('legal', 1))
  await stage.world.pass(250)
  for (const name of ['finance', 'end']) await stage.tell(run.signal(name, 2))
  expect(await statesOf(run)).toEqual(['paused'])
  await stage.replace(faulty, exact(both))
  expect(await stage.result(run)).toEqual([[1, 2], 2])
})

test.each([
  ['in one scope pause', false, 'paused'],
  ['with a scope each get their signals in turn', true, 'completed'],
])('two branches that wait for one name %s', async (_, isScoped, state) => {
  const flow = defineWorkflow('w', (run) => {
    const wait = () => (isScoped ? run.scope((own) => own.signal('go')) : run.signal('go'))
    return Promise.all([wait(), run.sleep(10).then(wait)])
  })
  const run = await stage.run(flow)
  await stage.world.pass(50)
  for (const value of [1, 2]) await stage.tell(run.signal('go', value))
  expect([await statesOf(run), isScoped && (await stage.result(run))]).toEqual([[state], isScoped && [1, 2]])
})

test('a run that rivals have paused can be cancelled, and is then undone', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.step(...stage.undoable('charge'))
    for (;;) await Promise.race([run.signal('go').then(() => {}), run.sleep(100)])
  })
  const run = await stage.run(flow)
  await stage.world.pass(500)
  expect([await statesOf(run), [...stage.done]]).toEqual([['paused'], ['charge']])
  await stage.tell(run.cancel())
  expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['charge', 'undo charge']])
})

test.each([
  ['0.5.0', true],
  ['today', false],
])('only the rules of 0.5.0 look who awaits a `Promise.all`: those of %s', async (version, looks) => {
  const flow = defineWorkflow('w', async (run) => await Promise.all([run.signal('a'), run.signal('b')]))
  const capture = vi.spyOn(Error, 'captureStackTrace')
  const run = await (looks ? begunBy(stage, version, flow) : stage.run(flow))
  for (const name of 'ab') await stage.tell(run.signal(name))
  const callers = capture.mock.calls.map(([, running]) => running?.name)
  capture.mockRestore()
  expect([await statesOf(run), callers.includes('look')]).toEqual([['completed'], looks])
})
