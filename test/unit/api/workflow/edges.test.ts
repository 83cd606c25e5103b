/** Late steps, past deadlines, slow schemas, streams that resume, and updates that start their run. */

import { beforeEach, describe, expect, test } from 'vitest'
import {
  defineMap,
  defineUpdate,
  defineWorkflow,
  fixedDelay,
  type RunHandle,
  type StepContext,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { all, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

describe('a step that a cancellation has abandoned', () => {
  const stock = defineMap<number>('stock')
  const add = async ({ get, set }: StepContext, count: number) =>
    set(stock, 'tea', ((await get(stock, 'tea')) ?? 0) + count)

  async function abandon(
    work: (context: StepContext) => unknown,
    undo: (result: unknown, context: StepContext) => unknown,
  ) {
    const flow = defineWorkflow('w', (run) =>
      run.step('book', work, { undo, retry: fixedDelay(10), heartbeatTimeout: 25_000 }),
    )
    const troupe = stage.open(flow)
    const run = await stage.start(troupe, flow)
    await stage.tell(run.cancel())
    await stage.world.pass(21_000)
    expect([await statesOf(run), stage.done]).toEqual([['cancelled'], []])
    await stage.world.pass(20_000)
    return troupe
  }

  test('is undone with its result when it finishes after all, and its writes are reversed once', async () => {
    const work = (context: StepContext) => add(context, -1).then(stage.effect('booked', 30_000))
    const troupe = await abandon(work, async (result, context) => {
      await add(context, 1)
      stage.done.push(`undo ${String(result)} ${context.attempt}`)
      if (context.attempt === 1) throw new Error('once more')
    })
    expect(stage.done).toEqual(['booked', 'undo booked 1', 'undo booked 2'])
    expect((await troupe.map(stock).get('tea'))?.value).toBe(0)
  })

  test('is undone also if its `attemptTimeout` ends the wait for it', async () => {
    const [name, work, { undo }] = stage.undoable('book', 8000)
    const run = await stage.run(defineWorkflow('w', (run) => run.step(name, work, { undo, attemptTimeout: 5000 })))
    await stage.tell(run.cancel())
    await stage.world.pass(10_000)
    expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['book', 'undo book']])
  })

  test('is not undone if it fails after all', async () => {
    await abandon(() => stage.world.sleep(30_000).then(failing('no')), stage.effect('undo'))
    expect(stage.done).toEqual([])
  })

  test('leaves a stuck run if its `undo` fails for good, which can be resumed', async () => {
    let undo: () => unknown = failing('closed')
    const troupe = await abandon(stage.effect('booked', 30_000), () => undo())
    const [debt] = await all(troupe.workflows.list({ state: 'stuck' }))
    expect(debt).toMatchObject({ id: expect.stringMatching(/^a\/undo-/), error: { message: 'closed' } })
    undo = stage.effect('undo')
    const run = troupe.workflow('w').run(debt?.id ?? '')
    await stage.tell(run.resume())
    expect([await statesOf(run), stage.done]).toEqual([['cancelled'], ['booked', 'undo']])
  })
})

test('a deadline that has passed means now', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.sleep(100)
    const began = run.now()
    return [
      await run.signal('early', { timeout: -5 }),
      await run.signal('none', { timeout: -5, otherwise: 'late' }),
      await run.until(() => false, { timeout: -5 }),
      await run.sleep(new Date(0)),
      await run.step('slow', never, { attemptTimeout: -5, maxAttempts: 1 }).catch(({ code }) => code),
      run.now() - began,
    ]
  })
  const run = await stage.run(flow)
  await stage.tell(run.signal('early', 'early'))
  expect(await stage.result(run)).toEqual(['early', 'late', false, undefined, 'TIMEOUT', 1])
})

test.each([
  ['accepts', () => stage.world.sleep(100).then(() => ({ value: 2 }))],
  ['refuses', () => stage.world.sleep(100).then(() => ({ issues: [{ message: 'no' }] }))],
  ['hangs on', never],
])('a cancellation and a `timeout` hold while a schema %s the next input', async (_, check) => {
  const input = {
    '~standard': { version: 1, vendor: 'own', validate: (value: unknown) => (value === 2 ? check() : { value }) },
  } as const
  const flow = (name: string, timeout: number) =>
    defineWorkflow(
      name,
      (run, round) => run.step(...stage.undoable(`${name} ${String(round)}`)).then(() => run.continueAsNew(2)),
      { input, timeout },
    )
  const runs = [await stage.run(flow('cancelled', 1e6), 1), await stage.run(flow('late', 50), 1)]
  expect(await stage.tell((runs[0] as RunHandle).cancel())).toBe(true)
  await stage.world.pass(500)
  expect(await statesOf(...runs)).toEqual(['cancelled', 'failed'])
  expect(stage.done).toEqual(['cancelled 1', 'late 1', 'undo cancelled 1', 'undo late 1'])
})

describe('the stream of a step', () => {
  const textOf = async (run: RunHandle) =>
    (await stage.tell(all(run.stream()))).reduce((text, { type, value }) => (type === 'repeat' ? '' : text + value), '')
  const rows = (every: number, stop: (row: number, attempt: number) => unknown) =>
    defineWorkflow('w', (run) =>
      run.step(
        'rows',
        async ({ checkpoint = 0, heartbeat, write, attempt }) => {
          for (let row = Number(checkpoint); row < 9; row++) {
            await stop(row, attempt)
            write(row)
            if ((row + 1) % every === 0) heartbeat(row + 1)
          }
        },
        { retry: fixedDelay(10) },
      ),
    )

  test.each([
    [1, 9],
    [2, 21],
    [9, 20],
  ])('has each row once after failures, with a checkpoint for each %i rows', async (every, entries) => {
    const run = await stage.run(rows(every, (row, attempt) => row === [3, 7][attempt - 1] && failing('reset')()))
    expect([await textOf(run), (await all(run.stream())).length]).toEqual([
      '012345678',
      entries + (every === 9 ? 1 : 0),
    ])
  })

  test.each([1, 2, 3])('has each row once after a crash, with a checkpoint for each %i rows', async (every) => {
    const first = stage.open(rows(every, (row) => (row === 5 ? never() : stage.world.sleep(10))))
    const run = await stage.start(
      stage.open(),
      rows(every, () => {}),
    )
    await stage.world.pass(100)
    await stage.replace(
      first,
      rows(every, () => {}),
    )
    expect(await textOf(run)).toBe('012345678')
  })

  test('begins again if the step does not read its checkpoint', async () => {
    const work = ({ write, heartbeat, attempt }: StepContext) => {
      write(attempt)
      heartbeat(1)
      if (attempt === 1) throw new Error('reset')
    }
    expect(await textOf(await stage.run(defineWorkflow('w', (run) => run.step('rows', work))))).toBe('2')
  })

  test('tells its readers when the step has failed for good', async () => {
    const flow = defineWorkflow('w', async (run) => {
      await run.step('silent', failing('no'), { maxAttempts: 1 }).catch(() => {})
      await run
        .step('first', ({ write }) => [write('half'), failing('overloaded')()], { maxAttempts: 1 })
        .catch(() => run.step('second', ({ write }) => write('whole')))
    })
    const run = await stage.run(flow)
    expect(await all(run.stream())).toMatchObject([
      { value: 'half' },
      { type: 'repeat', step: 'first', error: { message: 'overloaded' } },
      { value: 'whole' },
    ])
  })
})

describe('an update', () => {
  const add = defineUpdate<number, number>('add')
  const counter = defineWorkflow(
    'w',
    async (run, sum: number) => {
      let total = sum
      run.handle(add, (count) => (total += count))
      await run.signal('end')
    },
    { runs: { concurrency: 1 } },
  )

  test('starts its run, which keeps its first input', async () => {
    const counters = stage.open(counter).workflow(counter)
    expect(await stage.tell(counters.startAndUpdate('a', 10, add, 1))).toBe(11)
    expect(await stage.tell(counters.startAndUpdate('a', 20, add, 1))).toBe(12)
  })

  test('with a bad argument starts no run', async () => {
    const counters = stage.open(counter).workflow(counter)
    await expect(counters.startAndUpdate('a', 10, add, never as never)).rejects.toMatchObject({
      code: 'UNSERIALIZABLE',
    })
    await expect(counters.startAndUpdate(undefined as never, 10, add, 1)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
    expect(await statesOf(counters.run('a'))).toEqual([undefined])
  })

  test('waits for a run that is queued, and fails if that is cancelled', async () => {
    const troupe = stage.open(counter)
    const first = await stage.start(troupe, counter, 0)
    const updates = Promise.allSettled(['b', 'c'].map((id) => troupe.workflow(counter).startAndUpdate(id, 5, add, 1)))
    await stage.world.pass(3000)
    await stage.tell(troupe.workflow(counter).run('c').cancel())
    await stage.tell(first.signal('end'))
    expect(await stage.tell(updates)).toMatchObject([{ value: 6 }, { reason: { code: 'ABORTED' } }])
  })
})

test('the code learns at the same step in each replay that it should continue as new', async () => {
  const flow = defineWorkflow('w', async (run, former?: number) => {
    let steps = 0
    for (; former === undefined && !run.shouldContinueAsNew(); steps++) await run.signal('data')
    await run.signal('end')
    return former === undefined ? run.continueAsNew(steps) : [former, run.shouldContinueAsNew()]
  })
  const first = stage.open(flow)
  const run = await stage.start(stage.open(), flow)
  for (let count = 0; count < 10; count++) await stage.tell(run.signal('data', new Uint8Array(990_000)))
  await stage.replace(first, flow)
  for (const _ of [1, 2]) await stage.tell(run.signal('end'))
  expect(await stage.result(run)).toEqual([9, false])
})

test('unread signals do not tell the code to continue as new, and failed attempts do', async () => {
  const flow = defineWorkflow('w', async (run) => {
    await run.signal('begin')
    const seen = [run.shouldContinueAsNew()]
    const work = ({ attempt }: StepContext) => attempt === 10 || failing('x'.repeat(25_000))()
    for (let count = 0; count < 40; count++) await run.step('try', work, { maxAttempts: 10, retry: () => 0 })
    return [...seen, run.shouldContinueAsNew()]
  })
  const run = await stage.run(flow)
  for (let count = 0; count < 10; count++) await stage.tell(run.signal('data', new Uint8Array(990_000)))
  await stage.tell(run.signal('begin'))
  expect(await stage.result(run)).toEqual([false, true])
})

test('an update reaches a run whose place comes in the same commit', async () => {
  const ping = defineUpdate<void, string>('ping')
  const code = (run: WorkflowRun, isFirst: boolean) => {
    run.handle(ping, () => 'pong')
    return isFirst ? run.signal('end') : run.step('long', never)
  }
  const flows = stage.open(defineWorkflow('w', code, { runs: { concurrency: 1 } })).workflow('w')
  stage.around = (commit) => stage.world.sleep(5).then(commit)
  for (let delay = 0; delay < 40; delay += 2) {
    const [first, second] = [await stage.tell(flows.start(true)), await stage.tell(flows.start(false))]
    await stage.world.pass(100)
    await stage.tell(first.signal('end'))
    await stage.world.pass(delay)
    expect(await stage.tell(Promise.all([second.update(ping), second.update(ping)]))).toEqual(['pong', 'pong'])
    await stage.tell(second.kill())
  }
})
