/** Updates, queries, streams, labels, scopes and the handles of children. */

import { beforeEach, expect, test } from 'vitest'
import * as z from 'zod'
import {
  defineQuery,
  defineUpdate,
  defineWorkflow,
  type RunListOptions,
  TroupeError,
} from '../../../../src/entry/index.ts'
import { all, failing, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const add = defineUpdate<number, number>('add', { input: z.number().positive() })
const total = defineQuery<void, number>('total')

/** Lets every third commit happen without its answer. */
function loseAnswers(): void {
  let commits = 0
  stage.around = async (commit) => {
    const written = await commit()
    if (++commits % 3 === 0) throw new TroupeError('OUTCOME_UNKNOWN', 'lost')
    return written
  }
}

test('each update counts once across fresh histories and lost answers, and a repeat gets the first answer', async () => {
  const counter = defineWorkflow('w', async (run, from: number) => {
    let sum = from
    run.handle(add, (more) => (sum += more))
    run.handle(total, () => sum)
    await run.until(() => sum >= from + 2)
    return run.continueAsNew(sum)
  })
  const run = await stage.run(counter, 0)
  loseAnswers()
  const send = () =>
    stage.tell(Promise.all(Array.from('abcdefg', (deduplicate) => run.update(add, 1, { deduplicate }))))
  const answers = await send()
  expect(new Set(answers)).toEqual(new Set([1, 2, 3, 4, 5, 6, 7]))
  expect([await send(), await stage.tell(run.query(total))]).toEqual([answers, 7])
})

test('the handler of an update goes on in the next program, and its caller gets the answer', async () => {
  const slow = defineWorkflow('w', async (run) => {
    run.handle(add, (more) => run.sleep(1000).then(() => more))
    await run.signal('end')
    await run.until(() => run.unanswered() === 0)
  })
  const first = stage.open(slow)
  const run = await stage.start(stage.open(), slow)
  const answer = run.update(add, 5)
  await stage.world.pass(100)
  await stage.tell(run.signal('end'))
  await stage.replace(first, slow)
  expect([await stage.tell(answer), await statesOf(run)]).toEqual([5, ['completed']])
})

test('an update that cannot be answered gets a coded error', async () => {
  const mute = defineWorkflow('w', async (run) => {
    run.handle(add, (more) => run.scope((own) => own.signal('never', more === 2 ? { timeout: 1 } : {})).then(Number))
    if (await run.signal('end')) await Promise.race([never(), stage.world.sleep(1)]).then(() => run.sleep(1))
  })
  const troupe = stage.open(mute)
  const [run, paused] = [await stage.start(troupe, mute), await stage.start(troupe, mute, undefined, 'b')]
  await stage.tell(paused.signal('end', true))
  const codeOf = (call: Promise<unknown>) => stage.tell(call.catch(({ code }) => code))
  expect(await codeOf(paused.update(add, 1))).toBe('CONFLICT')
  expect(await codeOf(troupe.workflow(mute).run('c').update(add, 1))).toBe('NOT_FOUND')
  expect(await codeOf(troupe.workflow('other').run('c').update(add, 1, { timeout: 100 }))).toBe('UNREACHABLE')
  expect(await codeOf(run.update('other'))).toBe('CONFLICT')
  expect(await codeOf(run.update(add, -1))).toBe('VALIDATION')
  expect(await codeOf(run.update(add, 2))).toBe('HANDLER_FAILED')
  expect(await codeOf(run.update(add, 1, { timeout: 100 }))).toBe('OUTCOME_UNKNOWN')
  expect(await codeOf(Promise.all([run.update(add, 1), stage.world.sleep(5).then(() => run.signal('end'))]))).toBe(
    'ABORTED',
  )
  expect(await codeOf(run.update(add, 1))).toBe('CONFLICT')
})

test('a query that uses its run fails, and the run goes on', async () => {
  const careless = defineWorkflow('w', (run) => {
    run.handle(total, () => run.random())
    return run.signal('end')
  })
  const run = await stage.run(careless)
  await expect(stage.tell(run.query(total))).rejects.toThrow('let it only read variables')
  expect(await statesOf(run)).toEqual(['waiting'])
})

test('a stream has each value once, is read from any offset, and expires with its run', async () => {
  const writing = defineWorkflow(
    'w',
    async (run, from: number) => {
      await run.step('write', async ({ write }) => {
        for (let at = from; at < from + 500; at++) {
          write(at)
          if (at % 50 === 0) await stage.world.sleep(300)
        }
      })
      return from === 0 ? run.continueAsNew(500) : undefined
    },
    { retention: 1000 },
  )
  const troupe = stage.open(writing)
  const run = await stage.start(troupe, writing, 0)
  loseAnswers()
  for (const from of [0, 1, 333, 999, 1000]) {
    const values = (await stage.tell(all(run.stream({ from })))).map(({ value }) => value)
    expect(values).toEqual([...Array(1000).keys()].slice(from))
  }
  const everything = [
    { from: '', until: '' },
    { reverse: false, limit: Infinity },
  ] as const
  const pages = () => all(stage.world.driver.maps.scan('troupe/workflow/page@troupe/workflow', ...everything))
  expect(await pages()).not.toEqual([])
  await stage.world.pass(70_000)
  expect(await pages()).toEqual([])
  await expect(all(run.stream())).rejects.toMatchObject({ code: 'NOT_FOUND' })
})

test('a stream that grows without end fails its step', async () => {
  const endless = defineWorkflow('w', (run) =>
    run.step('write', ({ write }) => {
      for (;;) write(new Uint8Array(65_000))
    }),
  )
  await expect(stage.result(await stage.run(endless))).rejects.toThrow('at most 64 MiB')
})

test('lists find runs by the labels of their start and of their code, until they expire', async () => {
  const order = defineWorkflow(
    'w',
    async (run) => {
      run.label({ stage: 'open' })
      await run.signal('paid')
      run.label({ stage: undefined, paid: 'yes' })
    },
    { retention: 1000 },
  )
  const troupe = stage.open(order)
  const orders = troupe.workflow(order)
  for (const [id, customer] of Object.entries({ a: 'ann', b: 'ann', c: 'anna' }))
    await stage.tell(orders.start(undefined, { id, labels: { customer } }))
  await stage.tell(orders.run('b').signal('paid'))
  const idsOf = async (options: RunListOptions) =>
    (await all(troupe.workflows.list(options))).map(({ id }) => id).join()
  expect(await idsOf({ labels: { customer: 'ann' } })).toBe('b,a')
  expect(await idsOf({ labels: { customer: 'ann' }, state: 'completed' })).toBe('b')
  expect(await idsOf({ labels: { stage: 'open', customer: 'ann' }, limit: 1 })).toBe('a')
  expect((await orders.run('b').status())?.labels).toEqual({ customer: 'ann', paid: 'yes' })
  await stage.world.pass(2000)
  expect(await idsOf({ labels: { customer: 'ann' } })).toBe('a')
})

test.each([
  [Object.fromEntries(Array.from('abcdefghijk', (name) => [name, 'x'])), 'at most 10 labels, got 11'],
  [{ a: 'x'.repeat(257) }, '256'],
  [{ 'a=b': 'x' }, 'without `=`'],
  [{ a: 7 as never }, 'a string'],
])('a start with bad labels is refused (%#)', async (labels, message) => {
  await expect(stage.open().workflow('w').start(1, { labels })).rejects.toThrow(message)
})

test('a parent signals one child and cancels another', async () => {
  const child = defineWorkflow('child', (run) => run.step(...stage.undoable(run.id)).then(() => run.signal('go')))
  const parent = defineWorkflow('w', async (run) => {
    const [one, two] = [run.spawn(child, undefined, { id: 'one' }), run.spawn(child, undefined, { id: 'two' })]
    await one.signal('go', 'gone')
    await run.sleep(10)
    two.cancel()
    return Promise.all([one, two, one.signal('go')].map((call) => call.catch(({ code }) => code)))
  })
  const run = await stage.start(stage.open(parent, child), parent)
  expect([await stage.result(run), stage.done.toSorted()]).toEqual([
    ['gone', 'CANCELLED', 'CONFLICT'],
    ['one', 'two', 'undo two'],
  ])
})

test('an uncancellable scope runs to its end, and then `undo` learns the cause', async () => {
  const order = defineWorkflow('w', async (run) => {
    await run.step('reserve', () => {}, { undo: (_, { cause }) => stage.done.push((cause as TroupeError).code) })
    const audit = run.scope((part) => part.sleep(100).then(() => part.step('audit', stage.effect('audit'))), {
      uncancellable: true,
    })
    await Promise.all([audit, run.signal('never')])
  })
  const run = await stage.run(order)
  await stage.tell(run.cancel())
  await expect(stage.result(run)).rejects.toMatchObject({ code: 'CANCELLED' })
  expect(stage.done).toEqual(['audit', 'CANCELLED'])
})

test.each([
  ['returns', () => {}, ['undo inner']],
  ['throws', failing('no'), ['undo inner', 'undo outer']],
])('a cancelled scope is undone once although the code %s at once', async (_, end, undone) => {
  const hasty = defineWorkflow('w', async (run) => {
    await run.step(...stage.undoable('outer'))
    const part = run.scope((inner) => inner.step(...stage.undoable('inner', 100)))
    await run.sleep(10)
    part.cancel()
    end()
  })
  await stage.result(await stage.run(hasty)).catch(() => {})
  expect(stage.done).toEqual(['outer', 'inner', ...undone])
})
