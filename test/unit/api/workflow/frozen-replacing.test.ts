/** In the runs that version 0.5.0 has begun, a `Promise.all` of signals replaces one that has lost. */

import { beforeEach, expect, test } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { begunBy, writeAs } from './former.ts'
import { Stage, statesOf } from './stage.ts'

const allOf = (...members: Promise<unknown>[]) => Promise.all(members)
let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const approvals = (run: WorkflowRun) => Promise.all([run.signal('legal'), run.signal('finance')])

const nap = async (run: WorkflowRun): Promise<void> => {
  await run.sleep(100)
}

test('two branches that await the same signals get them in turn', async () => {
  const flow = defineWorkflow('w', (run) => Promise.all([approvals(run), run.sleep(10).then(() => approvals(run))]))
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(50)
  for (const round of [1, 2]) for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, round))
  expect(await stage.result(run)).toEqual([
    [1, 1],
    [2, 2],
  ])
})

test('a `Promise.all` with a second handler is replaced after it has lost the next race', async () => {
  const flow = defineWorkflow('w', async (run) => {
    for (;;) {
      const both = approvals(run)
      both.catch(() => {})
      const answers = await Promise.race([both, run.sleep(100)])
      if (answers !== undefined) return answers
    }
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.tell(run.signal('legal', 1))
  await stage.world.pass(150)
  await stage.tell(run.signal('finance', 2))
  expect(await statesOf(run)).toEqual(['completed'])
  expect(await stage.result(run)).toEqual([1, 2])
})

test('a `Promise.all` with one signal is replaced too', async () => {
  const flow = defineWorkflow('w', async (run) => {
    for (let round = 0; ; round++) if (await Promise.race([allOf(run.signal('go')), run.sleep(100)])) return round
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(250)
  await stage.tell(run.signal('go'))
  expect(await stage.result(run)).toBe(2)
})

test('the `timeout` of a `Promise.all` that was replaced still reaches its listener', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const [began, first] = [run.now(), allOf(run.signal('go', { timeout: 1000 }))]
    await Promise.race([first, run.sleep(100)])
    const value = await allOf(run.signal('go'))
    return [value, await first.catch(() => run.now() - began)]
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(200)
  await stage.tell(run.signal('go', 1))
  expect(await stage.result(run)).toEqual([[1], 1000])
})

test.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
  ['an async function', (run) => Promise.race([approvals(run), nap(run)])],
  [
    'a race of a later activation',
    async (run) => {
      const both = approvals(run)
      await run.step('ask', () => {})
      return Promise.race([both, run.sleep(100)])
    },
  ],
  [
    'the second of two races',
    (run) => Promise.race([approvals(run), Promise.race([run.signal('x'), run.signal('y')]), run.sleep(100)]),
  ],
])('a `Promise.all` that has lost to %s is replaced, also if it has completed meanwhile', async (_, round) => {
  const flow = defineWorkflow('w', async (run) => {
    for (;;) {
      const answers = await round(run)
      if (answers !== undefined) return answers
      await run.step('remind', stage.effect('remind', 100))
    }
  })
  for (const pause of [0, 100]) {
    stage = new Stage()
    const run = await begunBy(stage, '0.5.0', flow)
    await stage.world.pass(150)
    await stage.tell(run.signal('legal', 1))
    await stage.world.pass(pause)
    await stage.tell(run.signal('finance', 2))
    await stage.world.pass(1000)
    expect(await statesOf(run)).toEqual(['completed'])
    expect(await stage.result(run)).toEqual([1, 2])
  }
})

test('a `Promise.all` that a function awaits is not replaced after an unrelated race', async () => {
  const flow = defineWorkflow('w', (run) => {
    const first = async () => await approvals(run)
    const second = () => Promise.race([run.signal('hurry'), run.sleep(100)]).then(first)
    return Promise.all([first(), second()])
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(200)
  for (const value of [1, 2, 3, 4]) await stage.tell(run.signal(value % 2 === 1 ? 'legal' : 'finance', value))
  expect((await stage.result(run)).flat()).toEqual([1, 2, 3, 4])
})

test('a `Promise.all` does not replace one that loses after it was made', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const over = run.sleep(1)
    await run.sleep(10)
    const first = allOf(run.signal('go'))
    await Promise.race([over, allOf(run.signal('go'))])
    return first
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(50)
  await stage.tell(run.signal('go', 1))
  expect(await statesOf(run)).toEqual(['completed'])
})

const reminding = defineWorkflow('w', async (run) => {
  for (let round = 0; round < 5; round++) {
    if (await Promise.race([approvals(run), run.sleep(100)])) return round
    await run.step('remind', stage.effect('remind', 100))
  }
  return 'expired'
})

test('a `Promise.all` that has lost a race leaves its signals to the next one', async () => {
  const run = await begunBy(stage, '0.5.0', reminding)
  await stage.world.pass(350)
  for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, true))
  expect(await stage.result(run)).toBe(2)
})

test('a `Promise.all` that has lost a race gives back the signals that it has taken', async () => {
  const run = await begunBy(stage, '0.5.0', reminding)
  await stage.tell(run.signal('legal'))
  await stage.world.pass(450)
  await stage.tell(run.signal('finance'))
  expect(await stage.result(run)).toBe(2)
})

test('a signal in a `Promise.all` that has lost its race reaches the fresh history', async () => {
  const pair = defineWorkflow('w', async (run, round: number) => {
    const both = await Promise.race([Promise.all([run.signal('a'), run.signal('b')]), run.sleep(100)])
    return both ?? (round < 3 ? run.continueAsNew(round + 1) : 'nobody')
  })
  const run = await begunBy(stage, '0.5.0', pair, 0)
  await stage.tell(run.signal('a', 1))
  await stage.world.pass(150)
  await stage.tell(run.signal('b', 2))
  expect([await stage.result(run), (await run.status())?.unread]).toEqual([[1, 2], {}])
})

test('a replaced wait that the code awaits again gets its signal although a listener is open', async () => {
  const flow = defineWorkflow('w', async (run) => {
    void run.signal('withdraw').then(() => {})
    const approval = async () => await run.signal('approved')
    const first = approval()
    await Promise.race([first, run.sleep(100)])
    await Promise.all([first, approval()])
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(200)
  for (const name of ['ann', 'bob']) await stage.tell(run.signal('approved', name))
  await stage.world.pass(60_000)
  expect(await statesOf(run)).toEqual(['completed'])
})

test('a signal in a `Promise.all` whose other wait times out is read later or shown', async () => {
  const flow = defineWorkflow('w', (run) =>
    Promise.all([run.signal('a'), run.signal('b', { timeout: 100 })]).catch(() => 'late'),
  )
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.tell(run.signal('a'))
  await stage.result(run)
  expect((await run.status())?.unread).toEqual({ a: 1 })
})

test('a race does not make a `Promise.all` beside it lose', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const first = allOf(run.signal('go'))
    await run.race({ late: run.sleep(10) })
    return Promise.all([first, allOf(run.signal('go'))])
  })
  const run = await begunBy(stage, '0.5.0', flow)
  await stage.world.pass(50)
  for (const value of [1, 2]) await stage.tell(run.signal('go', value))
  expect(await stage.result(run)).toEqual([[1], [2]])
})

test('an interrupted step without an `undo` runs again, although its scope is cancelled by then', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const slow = (): Promise<void> => {
      stage.done.push('begins')
      return stage.world.sleep(100_000)
    }
    const scope = run.scope((own) => own.step('slow', slow))
    await run.signal('stop')
    scope.cancel()
    await scope.catch(() => {})
  })
  writeAs(stage, '0.5.0')
  const run = await stage.start(stage.open(), flow)
  const first = stage.open(flow)
  await stage.world.pass(10)
  await stage.tell(first.close())
  await stage.tell(run.signal('stop'))
  stage.open(flow)
  await stage.result(run)
  expect(stage.done).toEqual(['begins', 'begins'])
})
