/** `run.race`, which cancels its losers. */

import { beforeEach, expect, expectTypeOf, test } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { aborted, DAY, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

test('a race resolves with the name and the value of its winner, typed as a union', async () => {
  const flow = defineWorkflow('w', async (run: WorkflowRun<{ bid: number }>) => {
    const winner = await run.race({
      bid: run.signal('bid'),
      quote: async (run) => `${await run.step('ask', () => 7)} ${await run.signal('bid')}`,
      late: run.sleep(100),
    })
    expectTypeOf(winner.name).toEqualTypeOf<'bid' | 'quote' | 'late'>()
    if (winner.name === 'bid') expectTypeOf(winner.value).toEqualTypeOf<number>()
    if (winner.name === 'quote') expectTypeOf(winner.value).toEqualTypeOf<string>()
    return winner
  })
  const run = await stage.run(flow)
  await stage.tell(run.signal('bid', 3))
  expect(await stage.result(run)).toEqual({ name: 'bid', value: 3 })
})

test('the signals of losers come again in their order, also from an inner race, and after a replay', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.race({
      three: async (run) => {
        await run.race({ two: (run) => Promise.all([run.signal('go'), run.signal('never')]), one: run.sleep(20) })
        await run.race({ won: (run) => run.signal('go') })
        return [await run.signal('go'), await run.signal('never')]
      },
      late: run.sleep(100),
    })
    return [await run.signal('go'), await run.signal('go'), await run.signal('go')]
  })
  const first = stage.open(flow)
  const run = await stage.start(stage.open(), flow)
  for (const value of 'ab') await stage.tell(run.signal('go', value))
  await stage.world.pass(200)
  await stage.replace(first, flow)
  await stage.tell(run.signal('go', 'c'))
  expect([await stage.result(run), (await run.status())?.unread]).toEqual([['a', 'b', 'c'], {}])
})

test('a race undoes its losers before it resolves, and keeps the steps of its winner', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.race({
      lost: (run) => run.step(...stage.undoable('held')).then(() => run.signal('never')),
      slow: run.step(...stage.undoable('slow', 200)),
      won: (run) => run.step(...stage.undoable('won', 100)),
    })
    await run.step('next', stage.effect('next'))
  })
  await stage.result(await stage.run(flow))
  expect(stage.done).toEqual(['held', 'won', 'undo held', 'slow', 'undo slow', 'next'])
})

test('a timeout does not wait for a loser without an `undo`, but aborts its step and cancels its child', async () => {
  const child = defineWorkflow('child', (run) => run.sleep(DAY))
  const flow = defineWorkflow('w', async (run) => {
    const began = run.now()
    await run.race({
      deaf: run.step('deaf', never),
      polite: (run) => run.step('polite', (context) => aborted(context).catch(stage.effect('aborted'))),
      child: run.child(child, undefined, { id: 'c' }),
      late: run.sleep(100),
    })
    return run.now() - began
  })
  const troupe = stage.open(flow, child)
  expect(await stage.result(await stage.start(troupe, flow))).toBe(100)
  expect([stage.done, await statesOf(troupe.workflow(child).run('c'))]).toEqual([['aborted'], ['cancelled']])
})

test('a wait that has lost takes no signal, and can race again', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const [bids, began, closed] = [[] as unknown[], run.now(), run.sleep(1000)]
    for (;;) {
      const { name, value } = await run.race({ closed, tick: run.sleep(70), bid: run.signal('bid') })
      if (name === 'closed') return [bids, run.now() - began]
      if (name === 'bid') bids.push(value)
    }
  })
  const run = await stage.run(flow)
  for (const bid of [1, 2]) await stage.world.pass(200).then(() => stage.tell(run.signal('bid', bid)))
  expect(await stage.result(run)).toEqual([[1, 2], 1000])
})

test.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
  ['step', (run) => run.step('bad', failing('no'), { maxAttempts: 1 })],
  ['function', () => failing('no') as never],
])('a race rejects with the error of a %s that fails first, and cancels the others', async (_, member) => {
  const flow = defineWorkflow('w', async (run) => {
    const lost = (run: WorkflowRun<Record<string, unknown>, never>) =>
      run.signal('go').catch(() => run.step('tidy', stage.effect('tidy'), { uncancellable: true }))
    return run.race({ lost, bad: member(run) }).catch(({ message }) => message)
  })
  expect([await stage.result(await stage.run(flow)), stage.done]).toEqual(['no', ['tidy']])
})

test('a run that is cancelled during a race undoes all its steps in reverse order', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const racing = run.race({
      one: (run) => run.step(...stage.undoable('one', 10)).then(() => run.signal('never')),
      two: (run) => run.step(...stage.undoable('two', 20)).then(() => run.signal('never')),
    })
    await run.step(...stage.undoable('three', 30))
    await racing.catch(() => run.race({ again: run.sleep(1) }))
  })
  const run = await stage.run(flow)
  await stage.world.pass(100)
  await stage.tell(run.cancel())
  expect([await statesOf(run), stage.done.slice(3)]).toEqual([['cancelled'], ['undo three', 'undo two', 'undo one']])
})

test('a wait that has lost to a function neither wakes the run nor adds to its history', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.race({ late: run.sleep(100), work: (run) => run.step('work', () => {}) })
    await run.signal('end')
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  expect(await run.status()).toMatchObject({ waitsFor: ["signal 'end'"], steps: 1 })
})

test('a race in a loser rejects, although its own member catches the cancellation', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const lost = (run: WorkflowRun<Record<string, unknown>, never>) =>
      run.race({ quiet: (run) => run.sleep(DAY).catch(() => {}) }).catch(({ code }) => stage.done.push(code))
    await run.race({ lost, late: run.sleep(10) })
    await run.sleep(10)
  })
  await stage.result(await stage.run(flow))
  expect(stage.done).toEqual(['CANCELLED'])
})

test.each([
  [50, 'pay'],
  [150, 'abandoned'],
])('a signal after %i ms wins against a reused timer only if it came before its end', async (time, winner) => {
  const flow = defineWorkflow('w', async (run) => {
    const abandoned = run.sleep(100)
    await run.step('price', stage.effect('price', 200))
    return (await run.race({ abandoned, pay: (run) => Promise.all([run.signal('card'), run.signal('pin')]) })).name
  })
  const run = await stage.run(flow)
  await stage.tell(run.signal('card'))
  await stage.world.pass(time)
  await stage.tell(run.signal('pin'))
  expect(await stage.result(run)).toBe(winner)
})

test('the end of a run waits for the cleanup of a loser, but not for a step that has nothing to undo', async () => {
  const flow = defineWorkflow('w', async (run) => {
    const tidy = (run: WorkflowRun<Record<string, unknown>, never>) =>
      run.signal('go').catch(() => run.step('tidy', stage.effect('tidy', 50), { uncancellable: true }))
    return (await run.race({ slow: run.step('ask', never), tidy, late: run.sleep(100) })).name
  })
  const run = await stage.run(flow)
  await stage.world.pass(200)
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['tidy']])
})

test('a loser that ignores its cancellation does not stop the cleanup of later calls', { tags: 'long' }, async () => {
  const flow = defineWorkflow('w', async (run) => {
    const poll = async (run: WorkflowRun<Record<string, unknown>, never>) => {
      for (;;) await run.sleep(DAY).catch(() => {})
    }
    await run.race({ poll, late: run.sleep(10) })
    await run.sleep(10)
    await run
      .race({ go: run.signal('go') })
      .catch(() => run.step('tidy', stage.effect('tidy'), { uncancellable: true }))
  })
  const run = await stage.run(flow)
  await stage.world.pass(100)
  await stage.tell(run.cancel())
  expect(stage.done).toEqual(['tidy'])
})
