/** `replayRuns` tells whether new code fits the stored runs. */

import { beforeAll, expect, test } from 'vitest'
import { defineWorkflow, type Troupe, type WorkflowRun } from '../../../../src/entry/index.ts'
import { replayRuns, saveRuns } from '../../../../src/entry/simulation.ts'
import { openWorld } from '../../api/entity/world.ts'

let executed = 0
const step = (run: WorkflowRun, name: string) => run.step(name, () => ({ text: 'ä'.repeat(3000), number: ++executed }))
const orderWith = (code: (run: WorkflowRun) => Promise<unknown>, version = 2) =>
  defineWorkflow('order', code, { version })
const code = async (run: WorkflowRun, signal = 'confirmed'): Promise<void> => {
  await step(run, 'reserve')
  await step(run, 'charge')
  await run.signal(signal)
}
const order = orderWith((run) => code(run))

/** A program without the code, beside a completed run, a waiting one and one that has not begun. */
let troupe: Troupe
let saved: string
beforeAll(async () => {
  const world = openWorld()
  const runner = world.open(order)
  await world.until(runner.workflow(order).startAndSignal('done', undefined, 'confirmed'))
  await world.pass(10)
  await world.until(runner.workflow(order).start(undefined, { id: 'waits' }))
  await world.pass(10)
  await runner.close()
  troupe = world.open()
  await world.until(troupe.workflow(order).start(undefined, { id: 'queued' }))
  saved = await saveRuns(troupe, [order])
})

test('unchanged code fits the runs of a Troupe and of a saved text, and no step executes', async () => {
  const before = executed
  for (const source of [troupe, saved, saved.replaceAll('\n', '\r\n')])
    expect(await replayRuns(source, [order])).toEqual({ ok: true, failure: undefined, replayed: 2 })
  expect(executed).toBe(before)
})

test('each run that does not fit is named with the recorded step and the requested one', async () => {
  const changed = orderWith((run) => step(run, 'screen').then(() => code(run)))
  for (const source of [troupe, saved]) {
    const { ok, failure = '' } = await replayRuns(source, [changed])
    expect([ok, ...failure.split('\n')]).toEqual([
      false,
      expect.stringMatching(/^run 'waits' of workflow 'order' \(waiting\): .*step 'reserve'.*step 'screen'/),
      expect.stringMatching(/^run 'done' of workflow 'order' \(completed\): .*step 'reserve'.*step 'screen'/),
    ])
  }
})

test('a step for new versions only, and a step at the end, fit the stored runs', async () => {
  const next = async (run: WorkflowRun): Promise<void> => {
    if (run.version >= 3) await step(run, 'screen')
    await code(run)
    await step(run, 'thank')
  }
  expect(await replayRuns(saved, [orderWith(next, 3)])).toMatchObject({ failure: undefined, replayed: 2 })
})

test.each([
  ['throws at its end', orderWith((run) => code(run).then(() => Promise.reject(Error()))), /'done'.*the code throws/],
  ['has a bug at its end', orderWith((run) => code(run).then(() => JSON.parse(''))), /'done'.*pause.*SyntaxError/],
  ['renames a signal', orderWith((run) => code(run, 'paid')), /'waits'.*'confirmed'.*'paid'.*\n.*'done'.*'paid'/],
  ['has a lower version', orderWith((run) => code(run), 1), /has version 2, but the code has only version 1/],
])('code that %s does not fit', async (_, changed, failure) => {
  expect((await replayRuns(saved, [changed])).failure).toMatch(failure)
})

test('a workflow without a run is a failure, also beside one that has runs', async () => {
  const renamed = defineWorkflow('orders', (run) => code(run))
  const none = { ok: false, failure: expect.stringMatching(/^workflow 'orders?' has no run to replay/) }
  expect(await replayRuns(saved, [order, renamed])).toEqual({ ...none, replayed: 2 })
  expect(await replayRuns(troupe, [order], { state: ['queued', 'failed'] })).toEqual({ ...none, replayed: 0 })
})

test('a text that is cut, damaged or only a path is refused, and so is an empty list of workflows', async () => {
  const sources = [
    '',
    'runs.txt',
    saved.slice(0, -10),
    saved.replace('"history":"A', '"history":"!'),
    new Uint8Array(1),
  ]
  for (const source of sources)
    await expect(replayRuns(source as string, [order])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(replayRuns(saved, [])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

test.each([
  ['alone', false],
  ['although a step in `finally` comes first', true],
])('a bug of the new code is named %s', async (_, settles) => {
  const faulty = orderWith(async (run) => {
    try {
      await step(run, 'reserve')
      await step(run, 'charge')
      JSON.parse('null').tone()
    } finally {
      if (settles) await step(run, 'settle')
    }
  })
  const { failure = '' } = await replayRuns(saved, [faulty])
  expect(failure.split('\n')).toEqual(Array(2).fill(expect.stringMatching(/TypeError: .*'tone'/)))
})

test('a further step at the end fits, although the code needs its result', async () => {
  const longer = orderWith(async (run) => {
    await code(run)
    return new Map().get(await step(run, 'look up')).name
  })
  expect(await replayRuns(saved, [longer])).toMatchObject({ ok: true })
})

test('a renamed step is not taken for a bug, although the code uses its result', async () => {
  const renamed = orderWith(async (run) => (await step(run, 'hold')).text.length)
  expect((await replayRuns(saved, [renamed])).failure).not.toContain('throws')
})
