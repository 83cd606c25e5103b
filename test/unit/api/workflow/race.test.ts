/** Races, and the other combinators of promises. */

import { beforeEach, expect, test } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { aborted, DAY, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const ONCE = { maxAttempts: 1 }

test.each([
  ['while a step executes', 0],
  ['before the run looks', 500],
])('a loop that races two signals loses none that comes %s', async (_, delay) => {
  const cart = defineWorkflow('cart', async (run: WorkflowRun<{ add: string; pay: undefined }>) => {
    await run.sleep(delay)
    for (;;) {
      const item = await Promise.race([run.signal('pay'), run.signal('add')])
      if (item === undefined) return run.sleep(1000)
      await run.step('add', stage.effect(item, 100))
    }
  })
  const first = stage.open(cart)
  const run = await stage.start(first, cart)
  for (const item of ['tea', 'jam']) await stage.tell(run.signal('add', item))
  await stage.tell(run.signal('pay'))
  await stage.world.pass(900)
  await stage.result((await stage.replace(first, cart)).workflow(cart).run('a'))
  expect(stage.done).toEqual(['tea', 'jam'])
})

test('a signal that comes between two races with a sleep goes to the next race', async () => {
  const reminding = defineWorkflow('w', async (run) => {
    for (;;) {
      const answer = await Promise.race([run.signal('answer'), run.sleep(100)])
      if (answer !== undefined) return answer
      await run.step('remind', stage.effect('remind', 100))
    }
  })
  const run = await stage.run(reminding)
  await stage.world.pass(150)
  await stage.tell(run.signal('answer', 'yes'))
  expect([await stage.result(run), stage.done]).toEqual(['yes', ['remind']])
})

test.each<[string, (lost: Promise<unknown>) => unknown]>([
  ['awaits', async (lost) => await lost],
  ['returns', async (lost) => lost],
  ['races', (lost) => Promise.race([lost, never()])],
  ['chains', (lost) => lost.then((value) => value).finally(() => {})],
])('a wait that has lost a race gets its signal if the code %s it later', async (_, use) => {
  const reminding = defineWorkflow('w', async (run) => {
    const answer = run.signal('answer')
    await Promise.race([answer, run.sleep(100)])
    await run.step('remind', stage.effect('remind', 100))
    return [await use(answer), await run.signal('answer', { timeout: 10 }).catch(() => 'no second one')]
  })
  const run = await stage.run(reminding)
  await stage.world.pass(150)
  await stage.tell(run.signal('answer', 'yes'))
  expect(await stage.result(run)).toEqual(['yes', 'no second one'])
})

test('a deadline that has lost earlier races still ends the loop', async () => {
  const collecting = defineWorkflow('w', async (run) => {
    const [began, deadline] = [run.now(), run.sleep(1000)]
    while ((await Promise.race([deadline, run.signal('bid')])) !== undefined)
      await run.step('note', stage.effect('bid'))
    return run.now() - began
  })
  const run = await stage.run(collecting)
  for (const bid of [1, 2]) await stage.tell(run.signal('bid', bid))
  expect([await stage.result(run), stage.done]).toEqual([1000, ['bid', 'bid']])
})

test('a wait that another branch awaits gets its signal although it has lost a race', async () => {
  const both = defineWorkflow('w', async (run) => {
    const answer = run.signal('answer')
    const listening = (async () => await answer)()
    await Promise.race([answer, run.sleep(10)])
    return listening
  })
  const run = await stage.run(both)
  await stage.world.pass(100)
  await stage.tell(run.signal('answer', 'yes'))
  expect(await stage.result(run)).toBe('yes')
})

test('listeners in the background get their signals, also if they share a function', async () => {
  const listening = defineWorkflow('w', async (run) => {
    const heard: unknown[] = []
    const hear = (value: unknown): number => heard.push(value)
    for (const name of ['one', 'two']) void run.signal(name).then(hear, hear)
    while (heard.length < 2) await run.sleep(100)
    return heard
  })
  const run = await stage.run(listening)
  for (const name of ['two', 'one']) await stage.tell(run.signal(name, name))
  expect(await stage.result(run)).toEqual(['two', 'one'])
})

test('the losers of races neither show in the status nor add to the history', async () => {
  const idle = defineWorkflow('w', async (run) => {
    for (const _ of [1, 2, 3]) await Promise.any([run.signal('ping'), run.signal('stop'), run.sleep(1000)])
    await run.signal('end')
  })
  const run = await stage.run(idle)
  for (const _ of [1, 2, 3]) await stage.tell(run.signal('ping'))
  await stage.world.pass(5000)
  expect(await run.status()).toMatchObject({ waitsFor: ["signal 'end'"], steps: 3 })
})

test('`Promise.all` gives signals with one name to its waits in their order', async () => {
  const run = await stage.run(defineWorkflow('w', (run) => Promise.all([1, 2, 3].map(() => run.signal('vote')))))
  for (const vote of 'abc') await stage.tell(run.signal('vote', vote))
  expect(await stage.result(run)).toEqual(['a', 'b', 'c'])
})

test('a failure in `Promise.all` waits for the other steps, and undoes them too', async () => {
  const trip = defineWorkflow('w', (run) =>
    Promise.all([
      run.step(...stage.undoable('hotel', 300)),
      run.step(...stage.undoable('car')),
      run.sleep(100).then(() => run.step('flight', failing('sold out'), ONCE)),
      run.sleep(200).then(() => run.step(...stage.undoable('tour'))),
      run.step('visa', failing('closed'), { maxAttempts: 100 }),
    ]),
  )
  await expect(stage.result(await stage.run(trip))).rejects.toThrow('sold out')
  expect(stage.done).toEqual(['car', 'hotel', 'undo hotel', 'undo car'])
})

test('`Promise.allSettled` and `Promise.any` go on after a failure, and nothing is undone', async () => {
  const both = (run: WorkflowRun) => [run.step('bad', failing('no'), ONCE), run.step(...stage.undoable('good', 10))]
  const tolerant = defineWorkflow('w', async (run) => [
    (await Promise.allSettled(both(run))).map(({ status }) => status),
    await Promise.any(both(run)),
    await Promise.any([run.step('bad', failing('no'), ONCE), run.signal('late')]),
  ])
  const run = await stage.run(tolerant)
  await stage.world.pass(100)
  await stage.tell(run.signal('late', 'late'))
  expect([await stage.result(run), stage.done]).toEqual([
    [['rejected', 'fulfilled'], 'good', 'late'],
    ['good', 'good'],
  ])
})

test('a run whose `Promise.any` has no success fails with all errors', async () => {
  const hopeless = defineWorkflow('w', (run) =>
    Promise.any(['a', 'b'].map((name) => run.step(name, failing(name), ONCE))),
  )
  await expect(stage.result(await stage.run(hopeless))).rejects.toMatchObject({
    name: 'AggregateError',
    errors: [{ message: 'a' }, { message: 'b' }],
  })
})

test('the end of a run aborts the step and cancels the child that have lost its race', async () => {
  const child = defineWorkflow('child', (run) => run.sleep(DAY))
  const impatient = defineWorkflow('w', (run) =>
    Promise.race([
      run.step('slow', (context) => aborted(context).catch(stage.effect('aborted'))),
      run.child(child, undefined, { id: 'c' }),
      run.sleep(100),
    ]),
  )
  const troupe = stage.open(impatient, child)
  await stage.tell((await stage.start(troupe, impatient)).result())
  expect([await statesOf(troupe.workflow(child).run('c')), stage.done]).toEqual([['cancelled'], ['aborted']])
})

test('a detached child starts although the code returns without awaiting it', async () => {
  const child = defineWorkflow('child', (run) => run.step('work', stage.effect('work')))
  const parent = defineWorkflow('w', async (run) => void run.detach(child, undefined))
  await stage.tell((await stage.start(stage.open(parent, child), parent)).result())
  expect(stage.done).toEqual(['work'])
})
