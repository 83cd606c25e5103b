/** The rules of runs at their edges: confirmed commands, deadlines, identities and limits. */

import { beforeEach, describe, expect, test } from 'vitest'
import * as z from 'zod'
import { defineMap, defineWorkflow, fixedDelay, type WorkflowRun } from '../../../../src/entry/index.ts'
import { all, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const ONCE = { maxAttempts: 1 }
type Code = (run: WorkflowRun) => Promise<unknown>

describe('nothing that was confirmed is dropped in silence', () => {
  test('a signal near the end of a run is given to the code, or refused', async () => {
    const collect = defineWorkflow('w', (run) => run.signal('item', { timeout: 100, otherwise: 'CONFLICT' }))
    const troupe = stage.open(collect)
    stage.around = (commit) => stage.world.sleep(4).then(commit)
    const results = new Set()
    for (let delay = 85; delay < 110; delay++) {
      const run = await stage.start(troupe, collect, undefined, `${delay}`)
      await stage.world.pass(delay)
      const told = await stage.tell(run.signal('item', 'tea').catch(({ code }) => code))
      results.add(`${told} ${String(await stage.result(run))}`)
    }
    expect([...results]).toEqual(['undefined tea', 'CONFLICT CONFLICT'])
  })

  test.each(['result', 'cancel', 'kill'] as const)(
    'the status and the log show unread signals after %s',
    async (end) => {
      const run = await stage.run(defineWorkflow('w', (run) => run.signal('item').then(() => run.sleep(100))))
      for (const name of ['item', 'item', 'item', 'other']) await stage.tell(run.signal(name))
      await stage.tell<unknown>(run[end]())
      expect((await run.status())?.unread).toEqual({ item: 2, other: 1 })
      expect(stage.warnings).toMatchObject([{ code: 'SIGNAL_UNREAD' }])
    },
  )

  const both = (run: WorkflowRun) => [run.signal('legal'), run.signal('finance')]
  const WAITS: [string, Code][] = [
    ['`Promise.all`', (run) => Promise.all(both(run))],
    ['`Promise.allSettled`', (run) => Promise.allSettled(both(run))],
    ['`Promise.race`', (run) => Promise.race(both(run))],
    ['a wait that an async function returns', async (run) => run.signal('legal')],
  ]

  test.each(WAITS)('%s that has lost `run.race` leaves its signals to the next one', async (_, wait) => {
    const exact = defineWorkflow('w', async (run) => {
      for (let round = 0; round < 5; round++) {
        if ((await run.race({ wait: (own) => wait(own as WorkflowRun), late: run.sleep(100) })).name === 'wait')
          return round
        await run.step('remind', stage.effect('remind', 100))
      }
      return 'expired'
    })
    const run = await stage.run(exact)
    await stage.world.pass(350)
    for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, true))
    expect(await stage.result(run)).toBe(2)
  })

  test.each(WAITS)('%s that has lost a race gets its signals if the code awaits it later', async (_, wait) => {
    const patient = defineWorkflow('w', async (run) => {
      const waiting = wait(run)
      await Promise.race([waiting, run.sleep(100)])
      void run.signal('other')
      await run.step('remind', stage.effect('remind', 100))
      await waiting
      return run.signal('legal', { timeout: 10, otherwise: 'once' })
    })
    const run = await stage.run(patient)
    await stage.world.pass(150)
    for (const name of ['legal', 'finance']) await stage.tell(run.signal(name, true))
    expect(await stage.result(run)).toBe('once')
  })

  test('a detached start that is refused becomes a dead letter', async () => {
    const payout = defineWorkflow('payout', async () => {}, { input: z.number().max(20) })
    const sale = defineWorkflow('w', async (run) => {
      for (const cents of [10, 20, 30]) await run.detach(payout, cents, { id: 'ann' })
    })
    const troupe = stage.open(sale, payout)
    await stage.tell((await stage.start(troupe, sale)).result())
    expect(await troupe.queue(payout.queue).stats()).toMatchObject({ dead: 2 })
  })
})

describe('every wait has a stored deadline', () => {
  test.each<[string, Code]>([
    ['adds a step before it', (run) => run.step('tips', () => {}).then(() => run.sleep(1000))],
    ['makes it longer', (run) => run.sleep(5000)],
  ])('a sleep keeps its end if a deploy %s', async (_, wait) => {
    const before = defineWorkflow('w', (run) => run.sleep(1000))
    const first = stage.open(before)
    await stage.start(first, before)
    const run = (await stage.replace(first, defineWorkflow('w', wait))).workflow('w').run('a')
    await stage.world.pass(1010)
    expect(await statesOf(run)).toEqual(['completed'])
  })

  test.each([
    [50, 'signal'],
    [150, 'short'],
    [250, 'short'],
  ])('while no program runs, a signal after %i ms lets the same wait win: %s', async (delay, winner) => {
    const racing = defineWorkflow('w', (run) =>
      Promise.race([run.signal('go'), run.sleep(200).then(() => 'long'), run.sleep(100).then(() => 'short')]),
    )
    const first = stage.open(racing)
    await stage.start(first, racing)
    const run = (await stage.replace(first)).workflow(racing).run('a')
    await stage.world.pass(delay)
    await stage.tell(run.signal('go', 'signal'))
    await stage.world.pass(1000)
    stage.open(racing)
    expect(await stage.result(run)).toBe(winner)
  })

  test('the `timeout` of a run comes before a later signal, although a deploy has removed it', async () => {
    const code: Code = (run) => run.signal('go')
    const limited = defineWorkflow('w', code, { timeout: 100 })
    const first = stage.open(limited)
    await stage.start(first, limited)
    const run = (await stage.replace(first)).workflow(limited).run('a')
    await stage.world.pass(200)
    await stage.tell(run.signal('go'))
    stage.open(defineWorkflow('w', code))
    await expect(stage.result(run)).rejects.toMatchObject({ code: 'TIMEOUT' })
  })
})

describe('identity follows from the call', () => {
  test('a start can be repeated although its schema fills in another value', async () => {
    let count = 0
    const numbered = defineWorkflow('w', async (_, input) => input, { input: z.number().default(() => ++count) })
    const troupe = stage.open(numbered)
    await stage.start(troupe, numbered)
    expect(await stage.result(await stage.start(troupe, numbered))).toBe(1)
  })

  test.each([0, 2000])('a fork after %i ms takes the result of a child that began before its step', async (delay) => {
    const billing = defineWorkflow('billing', (run) => run.step('bill', stage.effect('bill', 1000)))
    const order = defineWorkflow('w', async (run) => {
      const invoice = run.spawn(billing)
      await run.step('pack', () => {})
      return [invoice.id, await invoice]
    })
    const origin = await stage.start(stage.open(order, billing), order)
    await stage.world.pass(delay)
    const fork = await stage.tell(origin.fork({ from: 'pack' }))
    expect([await stage.result(fork), stage.done]).toEqual([await stage.result(origin), ['bill']])
  })

  test('a fork undoes only its own steps', async () => {
    const order = defineWorkflow('w', async (run) => {
      for (const name of ['charge', 'mail']) await run.step(...stage.undoable(name))
      if (run.id !== 'a') throw new Error('failed')
    })
    await stage.tell((await stage.run(order)).fork({ from: 'mail' }))
    expect(stage.done).toEqual(['charge', 'mail', 'mail', 'undo mail'])
  })

  test('further parents take the result of a child that exists, and never cancel it', async () => {
    const shared = defineWorkflow('shared', async (run, round: number) => {
      await run.sleep(100)
      return round === 0 ? run.continueAsNew(1) : run.step('work', stage.effect('work'))
    })
    const parent = defineWorkflow('w', (run) => run.child(shared, 0, { id: 'one' }))
    const troupe = stage.open(parent, shared)
    const start = (id: string) => stage.start(troupe, parent, undefined, id)
    const [, early, cancelled] = [await start('a'), await start('b'), await start('c')]
    await stage.tell(cancelled.cancel())
    expect(await statesOf(cancelled)).toEqual(['cancelled'])
    expect([await stage.result(early), await stage.result(await start('d'))]).toEqual(['work', 'work'])
    expect(stage.done).toEqual(['work'])
  })
})

describe('every limit ends what it limits', () => {
  const unlisted = defineWorkflow('unlisted', (run) => run.step('work', stage.effect('work')))

  test.each<[string, Code]>([
    ['a step hangs', (run) => run.step('call', never)],
    [
      'a step hangs after another has failed',
      (run) => Promise.all([run.step('call', never), run.step('no', failing('no'), ONCE)]),
    ],
    ['no program executes its child', (run) => run.child(unlisted)],
  ])('the `timeout` undoes a run although %s', async (_, hang) => {
    const code: Code = (run) => run.step(...stage.undoable('reserve')).then(() => hang(run))
    const run = await stage.run(defineWorkflow('w', code, { timeout: 1000 }))
    await stage.world.pass(21_100)
    expect(await statesOf(run)).toEqual(['failed'])
    stage.open(unlisted)
    await stage.world.pass(1000)
    expect(stage.done).toEqual(['reserve', 'undo reserve'])
  })

  test('a child that nobody executes can be listed and killed', async () => {
    const parent = defineWorkflow('w', (run) => run.child(unlisted, undefined, { id: 'c' }))
    const troupe = stage.open(parent)
    const run = await stage.start(troupe, parent)
    expect(await all(troupe.workflows.list({ workflow: 'unlisted' }))).toMatchObject([{ id: 'c', state: 'queued' }])
    await stage.tell(troupe.workflow('unlisted').run('c').kill())
    await expect(stage.result(run)).rejects.toThrow('was killed')
  })

  test('a run that lacks a page of its history can be killed', async () => {
    const long = defineWorkflow('w', (run) => run.step('long', () => 'x'.repeat(5000)).then(() => run.signal('go')))
    stage.around = (commit, effects) => {
      for (const effect of effects)
        if ('map' in effect && effect.map.includes('/page')) Object.assign(effect, { key: 'lost' })
      return commit()
    }
    const first = stage.open(long)
    await stage.start(first, long)
    const run = (await stage.replace(first, long)).workflow(long).run('a')
    await expect(run.history()).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
    expect([await stage.tell(run.kill()), await statesOf(run)]).toEqual([true, ['killed']])
  })

  test.each([
    [{}, 'others kept changing'],
    [{ attemptTimeout: 1000 }, '`attemptTimeout` of 1000 ms'],
  ])('a step with the options %j fails if it has a conflict each time', async (options, message) => {
    const counts = defineMap<number>('counts')
    const conflicting = defineWorkflow('w', (run) =>
      run.step(
        'count',
        async ({ get, set }) => {
          set(counts, 'a', (await get(counts, 'a')) ?? 0)
          await stage.world.sleep(300)
          await other.map(counts).set('a', 1)
        },
        { ...ONCE, ...options },
      ),
    )
    const other = stage.open()
    await expect(stage.result(await stage.run(conflicting))).rejects.toThrow(message)
  })

  test.each([{}, { steps: { concurrency: 1 } }])(
    'endless retries need constant room with the options %j',
    async (options) => {
      const call = ({ attempt }: { attempt: number }) => (attempt < 200 ? failing('down')() : attempt)
      const retried = { maxAttempts: Infinity, retry: fixedDelay(10) }
      const patient = defineWorkflow(
        'w',
        (run) => run.step('call', call, retried).then(() => run.step('next', () => 'ok')),
        options,
      )
      const first = stage.open(patient)
      await stage.start(first, patient)
      await stage.world.pass(305)
      const sizes = new Set<number>()
      stage.around = (commit, effects) => {
        sizes.add(effects.reduce((sum, effect) => sum + ('value' in effect ? (effect.value?.length ?? 0) : 0), 0))
        return commit()
      }
      const run = (await stage.replace(first, patient)).workflow(patient).run('a')
      await stage.world.pass(1000)
      expect(Math.max(...sizes) - Math.min(...[...sizes].filter((size) => size > 300))).toBeLessThan(300)
      const attempts = (await run.history()).flatMap(({ attempt }) => attempt ?? [])
      expect(attempts).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 131])
      expect(await stage.result(run)).toBe('ok')
    },
  )
})

test('an error keeps each field that can be stored, also beside functions, cycles and large values', async () => {
  const config = { url: '/charges', validate: () => true, self: {} }
  config.self = config
  const cause = Object.assign(new Error('reset'), { errno: 104, retry: () => {} })
  const response = { status: 402, data: { reason: 'declined' }, config, page: 'x'.repeat(100_000) }
  const pay = () => Promise.reject(Object.assign(new Error('failed', { cause }), { response }))
  await expect(
    stage.result(await stage.run(defineWorkflow('w', (run) => run.step('pay', pay, ONCE)))),
  ).rejects.toMatchObject({
    message: 'failed',
    cause: { message: 'reset', errno: 104 },
    response: { status: 402, data: { reason: 'declined' }, config: { url: '/charges' } },
  })
})
