/** Retries failed runs, and lets waiting steps try now. */

import { beforeEach, expect, test } from 'vitest'
import { RELEASES } from '../../../../scripts/released/releases.mjs'
import { SeededRandom } from '../../../../src/base/random.ts'
import {
  defineUpdate,
  defineWorkflow,
  fixedDelay,
  type RunRetryOptions,
  type StepContext,
  type Troupe,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { testSeeds } from '../../../seeds.ts'
import { connectionTo } from '../entity/world.ts'
import { loadBuild } from './random/builds.ts'
import { aborted, all, DAY, failing, HOUR, lost, Stage, statesOf } from './stage.ts'

let stage: Stage
let troupe: Troupe
/** The steps that fail. */
let down: Set<string>
let keys: string[]
beforeEach(() => {
  stage = new Stage()
  down = new Set(['charge'])
  keys = []
})

/** Notes a call of the provider. A `'` follows its name for each earlier idempotency key that it has had. */
function provide(name: string, { idempotencyKey }: StepContext): string {
  const key = `${name} ${idempotencyKey}`
  if (!keys.includes(key)) keys.push(key)
  stage.done.push(name + "'".repeat(keys.filter((each) => each.startsWith(`${name} `)).indexOf(key)))
  if (down.has(name)) throw Object.assign(new Error('down'), { code: 'EDOWN', status: 503 })
  return `${name} ${stage.done.length}`
}

function step(run: WorkflowRun, name: string): Promise<string> {
  return run.step(name, (context) => provide(name, context), { maxAttempts: 1 })
}

function saga(run: WorkflowRun, name: string): Promise<string> {
  return run.step(name, (context) => provide(name, context), {
    maxAttempts: 1,
    undo: (_, context) => provide(`undo ${name}`, context),
  })
}

async function failed(code: (run: WorkflowRun) => Promise<unknown>, options = {}) {
  const workflow = defineWorkflow('w', code, options)
  troupe = stage.open(workflow)
  const run = await stage.start(troupe, workflow)
  await expect(stage.result(run)).rejects.toBeInstanceOf(Error)
  stage.done.length = 0
  return run
}

function retry(options: RunRetryOptions = { workflow: 'w' }, ...stillDown: string[]): Promise<number> {
  down = new Set(stillDown)
  return stage.tell(troupe.workflows.retry(options))
}

test.each<[string, (run: WorkflowRun) => Promise<unknown>, string[], string[]?]>([
  [
    'goes on from its failed step, which keeps its key',
    async (run) => [await step(run, 'a'), await step(run, 'charge'), await step(run, 'b')],
    ['charge', 'b'],
  ],
  [
    'repeats its undone steps and its failed one with new keys, and no other step',
    async (run) => [await step(run, 'a'), await saga(run, 'b'), await step(run, 'c'), await step(run, 'charge')],
    ["b'", "charge'"],
  ],
  [
    'repeats all steps that have failed side by side',
    (run) => Promise.all([step(run, 'charge'), step(run, 'a'), step(run, 'b')]),
    ['charge', 'b'],
    ['charge', 'b'],
  ],
  [
    'does not repeat a step whose failure it has handled',
    async (run) => [await step(run, 'a').catch(() => step(run, 'b')), await step(run, 'charge')],
    ['charge'],
    ['a', 'charge'],
  ],
  [
    'does not repeat a step whose failure it has ignored',
    async (run) => [await saga(run, 'b'), await step(run, 'a').catch(() => {}), await step(run, 'charge')],
    ["b'", "charge'"],
    ['a', 'charge'],
  ],
  [
    'finds its failed step by the cause of its error',
    (run) =>
      step(run, 'charge').catch(async (cause) => {
        await step(run, 'tell')
        throw new Error('unpaid', { cause })
      }),
    ['charge'],
  ],
  [
    'finds its failed step if its own error has replaced that of the step',
    (run) => step(run, 'charge').catch(() => Promise.reject(new Error('unpaid'))),
    ['charge'],
  ],
  [
    'keeps the winner of a race, and leaves its undone loser alone',
    async (run) => {
      await run.race({ slow: (own) => saga(own, 'a').then(() => own.sleep(DAY)), fast: run.sleep(10) })
      await step(run, 'charge')
    },
    ['charge'],
  ],
  [
    'gives its failed step the whole time of a race again',
    async (run) => {
      const { name } = await run.race({ paid: step(run, 'charge'), late: run.sleep(1000) })
      if (name === 'late') throw new Error('late')
    },
    ['charge'],
  ],
  [
    'repeats a step that has lost to its timeout',
    async (run) => {
      const charge = run.step('charge', (context) => (down.size > 0 ? aborted(context) : provide('charge', context)))
      if ((await run.race({ charge, late: run.sleep(1000) })).name === 'late') throw new Error('late')
    },
    ['charge'],
  ],
  [
    'keeps a large result',
    async (run) => {
      await saga(run, 'a')
      const { length } = await run.step('large', (context) => provide('large', context).padEnd(2_000_000))
      await step(run, length === 2_000_000 ? 'charge' : 'wrong')
    },
    ["a'", "charge'"],
  ],
])('a retried run %s', async (_, code, calls, failures = ['charge']) => {
  down = new Set(failures)
  const run = await failed(code)
  await stage.world.pass(HOUR)
  expect(await retry()).toBe(1)
  await stage.result(run)
  expect(stage.done).toEqual(calls)
})

test.each([0, 1])('a retry repeats the undone winner of a race whose loser %i has the same names', async (loser) => {
  const booked = new Set<number>()
  const book = (hotel: number) => async (own: WorkflowRun) => {
    const reserve = () => stage.world.sleep(1 + hotel).then(() => void booked.add(hotel))
    await own.step('reserve', reserve, { undo: () => booked.delete(hotel) })
    await own.sleep(hotel === loser ? DAY : 100)
  }
  const run = await failed((run) => run.race({ a: book(0), b: book(1) }).then(() => step(run, 'charge')))
  await retry()
  await stage.result(run)
  expect([...booked]).toEqual([1 - loser])
})

test('a retry tells an undone step from a later one of that name without an `undo`', async () => {
  const run = await failed(async (run) => {
    await saga(run, 'a')
    await run.step('a', (context) => provide('plain', context))
    await step(run, 'charge')
  })
  await retry()
  await stage.result(run)
  expect(stage.done).toEqual(["a'", "charge'"])
})

test('a branch that has slept while another one has failed keeps its result', async () => {
  const run = await failed((run) => {
    const charge = run.step('charge', (context) => provide('charge', context), {
      retry: fixedDelay(HOUR),
      maxAttempts: 2,
    })
    const ship = (item: string) => () => run.step('ship', (context) => provide(item, context))
    return Promise.all([charge.then(ship('a')), run.sleep(1000).then(ship('b'))])
  })
  await retry()
  await stage.result(run)
  expect(stage.done).toEqual(['charge', 'a'])
})

test('a branch of `Promise.allSettled` that has slept after the failure of another one keeps its result', async () => {
  const run = await failed(async (run) => {
    const ship = (item: string) => () => run.step('ship', (context) => provide(item, context))
    const slow = run.step('pack', stage.effect('pack', 10)).then(() => run.sleep(1000))
    const [first] = await Promise.allSettled([step(run, 'charge').then(ship('a')), slow.then(ship('b'))])
    if (first.status === 'rejected') throw first.reason
  })
  await retry()
  await stage.result(run)
  expect(stage.done).toEqual(['charge', 'a'])
})

test('a sleep in a `catch` does not end a sleep after the retried step', async () => {
  const run = await failed(async (run) => {
    await step(run, 'charge').catch(async (error) => {
      await run.sleep(1000).then(() => step(run, 'tell'))
      throw error
    })
    await run.sleep(DAY)
  })
  await retry()
  expect([await statesOf(run), stage.done]).toEqual([['waiting'], ['charge']])
})

test('a step that finishes late is not undone if a retry has repeated it with its key', async () => {
  const run = await failed(
    (run) =>
      run.step('a', (context) => stage.world.sleep(down.size * 60_000).then(() => provide('a', context)), {
        undo: (_, context) => provide('undo a', context),
      }),
    { timeout: 1000 },
  )
  await retry()
  await stage.world.pass(HOUR)
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['a', 'a']])
})

test('a second call leaves a failed child to its parent, which the first one has retried', async () => {
  const pay = defineWorkflow('pay', (run) => step(run, 'charge'))
  const order = defineWorkflow('w', async (run) => {
    await run.step('seat', stage.effect('seat', 1000), { undo: () => {} })
    await run.child(pay)
  })
  troupe = stage.open(order, pay)
  const run = await stage.start(troupe, order)
  await expect(stage.result(run)).rejects.toThrow('down')
  expect([await retry({ code: 'EDOWN' }), await retry({ code: 'EDOWN' })]).toEqual([1, 0])
  await stage.result(run)
  expect(stage.done).toEqual(['seat', 'charge', 'seat', "charge'"])
})

test('a run that fails again undoes with new keys, and can be retried again', async () => {
  const run = await failed(async (run) => [await saga(run, 'a'), await step(run, 'b'), await step(run, 'charge')])
  await retry(undefined, 'a')
  await retry(undefined, 'charge')
  expect(stage.done.splice(0)).toEqual(["a'", "a'", "charge'", "undo a'"])
  await retry()
  expect(await stage.result(run)).toEqual(['a 1', 'b 2', 'charge 2'])
  expect(stage.done).toEqual(["a''", "charge''"])
  const retries = (await run.history()).filter(({ type }) => type === 'retried')
  expect(retries.map(({ error }) => error?.message)).toEqual(['down', 'down', 'down'])
})

test('a second retry does not repeat a step whose fallback the first one has saved', async () => {
  down.add('a')
  const run = await failed(async (run) => {
    await saga(run, 'seat')
    await step(run, 'a').catch(() => step(run, 'b'))
    await step(run, 'charge')
  })
  for (const stillDown of [['charge'], []]) {
    await stage.world.pass(HOUR)
    await retry(undefined, ...stillDown)
  }
  await stage.result(run)
  expect(stage.done).toEqual(["seat'", "charge'", "undo seat'", "seat''", "charge''"])
})

test('a retried run gets its signals and updates again in their places, and does not sleep again', async () => {
  const approve = defineUpdate<string, void>('approve')
  const workflow = defineWorkflow('w', async (run) => {
    await saga(run, 'a')
    let by = ''
    run.handle(approve, (name) => {
      by = name
    })
    await run.until(() => by !== '')
    await run.sleep(DAY)
    return [by, await run.signal('go'), await step(run, 'charge')]
  })
  troupe = stage.open(workflow)
  const run = await stage.start(troupe, workflow)
  await stage.tell(run.update(approve, 'ann'))
  await stage.tell(run.signal('go', 7))
  await stage.world.pass(DAY)
  await expect(stage.result(run)).rejects.toThrow('down')
  await retry()
  expect(await statesOf(run)).toEqual(['completed'])
  expect(await stage.result(run)).toEqual(['ann', 7, expect.any(String)])
})

test('a signal that comes while a run repeats an undone step does not overtake its former signals', async () => {
  const run = await failed(async (run) => {
    await run.step('slow', stage.effect('slow', down.size > 0 ? 0 : 1000), { undo: () => {} })
    void run.send({ workflow: 'w', id: 'a' }, 'go', 'old')
    const first = await run.signal('go')
    await step(run, 'charge')
    return [first, await run.signal('go')]
  })
  await retry()
  await stage.tell(run.signal('go', 'new'))
  expect(await stage.result(run)).toEqual(['old', 'new'])
})

test('a failed step that follows a signal keeps its key', async () => {
  const workflow = defineWorkflow('w', (run) => run.signal('go').then(() => step(run, 'charge')))
  troupe = stage.open(workflow)
  const run = await stage.start(troupe, workflow)
  await stage.tell(run.signal('go'))
  await retry()
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['charge', 'charge']])
})

test('a step that has finished late gets a new key, because its debt has undone it', async () => {
  const run = await failed(
    (run) =>
      run.step('a', (context) => stage.world.sleep(down.size * 60_000).then(() => provide('a', context)), {
        undo: (_, context) => provide('undo a', context),
      }),
    { timeout: 1000 },
  )
  await stage.world.pass(HOUR)
  await retry()
  await stage.result(run)
  expect(stage.done).toEqual(['a', 'undo a', "a'"])
})

test('a sleep that ends while an undone step runs again does not give its branch the result of another', async () => {
  const branch = async (run: WorkflowRun, item: string, sleep: number): Promise<string> => {
    const reserve = () => stage.world.sleep(item === 'a' ? 1 : down.size > 0 ? 2 : 100)
    await run.step('reserve', reserve, { undo: () => {} })
    await run.sleep(sleep)
    return run.step('ship', () => item)
  }
  const run = await failed(async (run) => {
    const shipped = await Promise.all([branch(run, 'a', 30), branch(run, 'b', 10)])
    await step(run, 'charge')
    return shipped
  })
  await retry()
  expect(await stage.result(run)).toEqual(['a', 'b'])
})

testSeeds(
  'one retry finishes parallel branches that share names, and each effect stays exactly once',
  100,
  async (seeds) => {
    for (const seed of seeds) {
      stage = new Stage()
      down = new Set(['all'])
      const random = new SeededRandom(seed)
      const wait = (): Promise<void> => stage.world.sleep(random.below(3) ** 2)
      stage.around = (commit) => wait().then(commit)
      const plan = Array.from({ length: 4 }, () => ({ hasUndo: random.below(3) === 0 }))
      const outage = random.below(plan.length)
      /** The effects at the provider, by their keys. A key that was undone has no effect again. */
      const effects = new Map<string, string | undefined>()
      const branch = async (run: WorkflowRun, item: string): Promise<void> => {
        for (const [at, { hasUndo }] of plan.entries()) {
          const work = async ({ idempotencyKey: key }: StepContext): Promise<string> => {
            await wait()
            if (down.size > 0 && at === outage && item !== 'a') throw new Error('down')
            if (effects.has(key)) throw new Error(`the key of ${item}${at} has come again`)
            effects.set(key, item + at)
            return key
          }
          const undo = (key: string): unknown => effects.set(key, undefined)
          const key = await run.step(`s${at}`, work, { maxAttempts: 1, ...(hasUndo && { undo }) })
          if (![item + at, undefined].includes(effects.get(key))) throw new Error(`${item} has the result of another`)
        }
      }
      const items = ['a', 'b', 'c', 'd']
      const run = await failed((run) => Promise.all(items.map((item) => branch(run, item))))
      await retry()
      await expect(stage.result(run), `seed ${seed}`).resolves.toBeDefined()
      const expected = items.flatMap((item) => plan.map((_, at) => item + at))
      expect([...effects.values()].filter(Boolean).map(String).sort(), `seed ${seed}`).toEqual(expected)
    }
  },
)

test('runs that have failed under 0.5.0 are retried, and pause while a program of 0.5.0 has them', {
  tags: 'long',
}, async () => {
  const code = async (run: WorkflowRun, isSaga: boolean): Promise<void> => {
    await run.signal('go')
    if (isSaga) await saga(run, 'seat')
    await step(run, 'a').catch(() => step(run, 'b'))
    await step(run, 'charge')
  }
  const build = await loadBuild(RELEASES['0.5.0'])
  const { driver, time } = stage.world
  const former = build.createTroupe({
    driver: connectionTo(driver),
    clock: time,
    scheduler: time,
    random: new SeededRandom(99),
    workflows: [build.defineWorkflow('w', code)],
  })
  down.add('a')
  for (const id of ['plain', 'saga']) await stage.tell(former.workflow('w').startAndSignal(id, id === 'saga', 'go'))
  troupe = stage.open()
  stage.done.length = 0
  expect(await retry({ code: '503' })).toBe(2)
  const runs = ['plain', 'saga'].map((id) => troupe.workflow('w').run(id))
  await stage.world.pass(1000)
  expect([await statesOf(...runs), stage.done]).toEqual([['paused', 'paused'], []])
  await stage.tell(former.drain())
  await stage.replace(former, defineWorkflow('w', code))
  for (const run of runs) await stage.result(run)
  expect(stage.done.sort()).toEqual(['charge', "charge''", "seat'"])
})

test('a run that has failed by a timeout gets that time again', async () => {
  const run = await failed((run) => step(run, 'a').then(() => run.signal('go')), { timeout: HOUR })
  for (const _ of [1, 2]) {
    await retry()
    await stage.world.pass(HOUR - 1000)
    expect(await statesOf(run)).toEqual(['waiting'])
    await stage.world.pass(2000)
    expect([await statesOf(run), stage.done]).toEqual([['failed'], []])
  }
})

test('a wait that has failed the run begins again', async () => {
  const run = await failed((run) => run.signal('go', { timeout: HOUR }))
  await retry()
  await stage.tell(run.signal('go', 7))
  expect(await stage.result(run)).toBe(7)
})

test('a retried run keeps its stream and outlasts the retention of its failure, within its limit', async () => {
  const run = await failed(
    async (run) => {
      await run.step('talk', ({ write }) => write('x'.repeat(10_000)))
      await step(run, 'charge')
      await run.signal('go')
      await run.step('talk', ({ write }) => write('y'))
    },
    { retention: HOUR, runs: { concurrency: 1 } },
  )
  await retry()
  await stage.world.pass(3 * HOUR)
  await stage.tell(run.signal('go'))
  const entries = await stage.tell(all(run.stream<string>()))
  expect(entries.map(({ value }) => value?.length)).toEqual([10_000, 1])
})

test.each([{ workflow: 'w' }, { code: 'EDOWN' }])(
  'a parent takes up its failed and its cancelled child after its own undone step, with %o',
  async (selection) => {
    const pay = defineWorkflow('pay', async (run, seat: string) => [
      await step(run, 'check'),
      await step(run, 'charge'),
      seat,
    ])
    const pack = defineWorkflow('pack', async (run) => [await step(run, 'pack'), await run.sleep(1000)])
    const order = defineWorkflow('w', async (run) => {
      const seat = await saga(run, 'seat')
      const [paid] = await Promise.all([run.child(pay, seat), run.child(pack)])
      return paid[2] === seat
    })
    troupe = stage.open(order, pay, pack)
    const run = await stage.start(troupe, order)
    await expect(stage.result(run)).rejects.toThrow('down')
    stage.done.length = 0
    expect(await retry(selection)).toBe(1)
    expect(await stage.result(run)).toBe(true)
    expect(stage.done).toEqual(["seat'", "charge'"])
    expect((await stage.tell(all(troupe.workflows.list()))).map(({ state }) => state)).toEqual(
      Array(3).fill('completed'),
    )
  },
)

test('a step that waits for its next attempt tries now, once, with its key', async () => {
  const workflow = defineWorkflow('w', (run) =>
    run.step('charge', (context) => provide('charge', context), { retry: fixedDelay(DAY), maxAttempts: 100 }),
  )
  troupe = stage.open(workflow)
  const run = await stage.start(troupe, workflow)
  for (let round = 0; round < 30; round++) expect(await retry(undefined, 'charge')).toBe(1)
  expect([await retry(), await statesOf(run), await retry()]).toEqual([1, ['completed'], 0])
  expect(stage.done).toEqual(Array(32).fill('charge'))
})

test('a step tries now although a parallel one has recovered since', async () => {
  const workflow = defineWorkflow('w', (run) =>
    Promise.all([
      run.step('charge', (context) => provide('charge', context), { retry: fixedDelay(DAY) }),
      run.step('flaky', ({ attempt }) => stage.world.sleep(10).then(() => attempt > 1 || failing('once')())),
    ]),
  )
  troupe = stage.open(workflow)
  const run = await stage.start(troupe, workflow)
  await stage.world.pass(HOUR)
  expect([await retry({ code: 'EDOWN' }), await statesOf(run)]).toEqual([1, ['completed']])
})

test('a child gets the new input of its parent at each retry', async () => {
  const pay = defineWorkflow('pay', (run, seat: string) => step(run, 'charge').then(() => seat))
  const order = defineWorkflow('w', async (run) => {
    const seat = await saga(run, 'seat')
    return (await run.child(pay, seat)) === seat
  })
  troupe = stage.open(order, pay)
  const run = await stage.start(troupe, order)
  for (const stillDown of [['charge'], []]) await retry(undefined, ...stillDown)
  expect(await stage.result(run)).toBe(true)
})

test.each<[string, (failures: unknown[]) => unknown]>([
  ['its own error', () => new Error('some have failed')],
  ['the first error', ([first]) => first],
  ['all errors', (failures) => new AggregateError(failures)],
])('a retry repeats only the failed steps of a `Promise.allSettled` that ends with %s', async (_, errorOf) => {
  down = new Set('ac')
  const run = await failed(async (run) => {
    const ends = await Promise.allSettled(['a', 'b', 'c', 'd'].map((name) => step(run, name)))
    const failures = ends.flatMap((end) => (end.status === 'rejected' ? end.reason : []))
    if (failures.length > 0) throw errorOf(failures)
  })
  await retry()
  expect([await statesOf(run), stage.done]).toEqual([['completed'], ['a', 'c']])
})

test('a retry whose answer is lost counts, and two retries at once repeat the step once', async () => {
  const run = await failed((run) => step(run, 'charge').then(() => run.signal('go')))
  stage.afterCommit('a', () => Promise.reject(lost()))
  expect((await Promise.all([retry(), retry()])).sort((one, other) => one - other)).toEqual([0, 1])
  expect([await statesOf(run), stage.done]).toEqual([['waiting'], ['charge']])
})

test('a retry takes only the selected runs, keeps its rate, and reports its progress', async () => {
  const workflow = defineWorkflow('w', (run) => step(run, 'charge').then(() => run.signal('go')))
  troupe = stage.open(workflow)
  const start = (id: string) => stage.tell(troupe.workflow(workflow).start(undefined, { id, labels: { id } }))
  for (const id of 'abcde') await start(id)
  const from = stage.world.time.wallTime()
  await start('f')
  expect([await retry({ code: 'OTHER' }), await retry({ workflow: 'other' })]).toEqual([0, 0])
  expect([await retry({ labels: { id: 'a' } }), await retry({ from })]).toEqual([1, 1])
  const reports: [at: number, object][] = []
  const began = stage.world.time.now()
  const onProgress = (progress: object) => reports.push([stage.world.time.now() - began, progress])
  expect(await retry({ code: '503', rate: { limit: 2, per: '1s' }, onProgress })).toBe(4)
  expect(reports).toEqual([1, 2, 3, 4].map((n) => [500 * (n - 1), { total: 4, changed: n }]))
})

test.each<[object, string]>([
  [{}, 'needs a selection'],
  [{ state: 'failed', labels: {} }, 'needs a selection'],
  [{ workflow: 'w', code: undefined }, '`code` of workflows.retry must not be undefined'],
  [{ workflow: 'w', labels: undefined }, '`labels` of workflows.retry must not be undefined'],
  [{ code: 'EDOWN', workflow: undefined }, '`workflow` of workflows.retry must not be undefined'],
  [{ workflow: 'w', labels: { customer: undefined } }, "label 'customer'"],
  [{ workflow: 'w', label: { customer: 'ann' } }, 'has no option'],
  [{ workflow: 'w', rate: 100 }, 'rate'],
  [{ code: 503 }, 'code'],
  [{ workflow: 'w', rate: { limit: 0, per: 1 } }, 'rate.limit'],
  [{ workflow: 'w', onProgress: true }, 'onProgress'],
])('a retry refuses %o, and changes nothing', async (options, text) => {
  const run = await failed((run) => step(run, 'charge'))
  await expect(retry(options)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(text),
  })
  expect(await statesOf(run)).toEqual(['failed'])
})
