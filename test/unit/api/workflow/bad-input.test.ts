/** Bad input gives a coded error or a visible state, and affects only its own run. */

import { beforeEach, expect, test } from 'vitest'
import { mailOf } from '../../../../src/api/workflow/history/mail.ts'
import { LATEST_MS, LONGEST_MS } from '../../../../src/base/argument.ts'
import { TTL_LIMIT_MS } from '../../../../src/base/limit.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { defineMap, defineWorkflow, type Troupe, type WorkflowRun } from '../../../../src/entry/index.ts'
import { all, never, Stage, statesOf } from './stage.ts'

let stage: Stage
beforeEach(() => {
  stage = new Stage()
})

const bad = (value: unknown): never => value as never
const work = (): number => 1
const refusal = (code: string, message: RegExp) => ({ code, message: expect.stringMatching(message) })
const NUMBER = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value: unknown) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] }),
  },
} as const

/** A value whose stored form has this many bytes. */
function sized(bytes: number): Uint8Array {
  return new Uint8Array(2 * bytes - new ValueCodec().encode(new Uint8Array(bytes)).length)
}

test.each<[object, RegExp]>([
  [{ retries: 3 }, /no option 'retries'/],
  [{ input: 1 }, /input/],
  [{ result: {} }, /result/],
  [{ signals: ['a'] }, /`signals` must be a plain object/],
  [{ signals: null }, /`signals`/],
  [{ signals: { a: false } }, /signal 'a'/],
  [{ signals: { '': true } }, /name of a signal/],
  [{ version: 0 }, /`version`/],
  [{ version: 2 ** 32 }, /`version`/],
  [{ errors: Error }, /`errors`/],
  [{ timeout: '1 day' }, /`timeout`/],
  [{ timeout: 0 }, /`timeout`/],
  [{ retention: 0 }, /`retention`/],
  [{ retention: TTL_LIMIT_MS + 1 }, /`retention`/],
  [{ key: 'id' }, /`key`/],
  [{ runs: 5 }, /runs/],
  [{ runs: null }, /runs/],
  [{ runs: { concurrency: 0 } }, /runs.concurrency/],
  [{ steps: { concurrency: 10_001 } }, /steps.concurrency/],
  [{ steps: { rate: 5 } }, /steps.rate/],
  [{ steps: { rate: { limit: 0, per: 1 } } }, /limit/],
  [{ runs: { perKey: { concurrency: 1 } } }, /`key` must be a function/],
  [{ key: String, runs: { perKey: { limit: 1 } } }, /no option 'limit'/],
])('defineWorkflow refuses the options %j', (options, message) => {
  expect(() => defineWorkflow('w', async () => {}, options)).toThrow(
    expect.objectContaining(refusal('INVALID_ARGUMENT', message)),
  )
})

test('defineWorkflow refuses a malformed name, and code that is no function', () => {
  for (const name of ['', 'a b', 'x'.repeat(97), 7])
    expect(() => defineWorkflow(bad(name), async () => {})).toThrow(/name of a workflow/)
  expect(() => defineWorkflow('w', bad({}))).toThrow(/code of a workflow/)
})

const plain = defineWorkflow<unknown, unknown>('plain', async (run) => [
  await run.step('first', work),
  await run.signal('go'),
])
const strict = defineWorkflow('strict', (run) => run.signal('paid'), { input: NUMBER, signals: { paid: NUMBER } })
const a = (troupe: Troupe) => troupe.workflow(plain).run('a')

test.each<[string, RegExp, (troupe: Troupe) => unknown]>([
  ['INVALID_ARGUMENT', /definition/, (troupe) => troupe.workflow(bad(null))],
  ['INVALID_ARGUMENT', /defineWorkflow/, (troupe) => troupe.workflow(bad(defineMap('m')))],
  ['INVALID_ARGUMENT', /name of a workflow/, (troupe) => troupe.workflow('a b')],
  ['INVALID_ARGUMENT', /id of a run/, (troupe) => troupe.workflow(plain).run('')],
  ['INVALID_ARGUMENT', /id of a run/, (troupe) => troupe.workflow(plain).start(1, { id: bad(7) })],
  ['INVALID_ARGUMENT', /id of a run/, (troupe) => troupe.workflow(plain).start(1, { id: '\ud800' })],
  ['TOO_LARGE', /id of a run/, (troupe) => troupe.workflow(plain).start(1, { id: 'x'.repeat(1025) })],
  ['INVALID_ARGUMENT', /options of workflow.start/, (troupe) => troupe.workflow(plain).start(1, bad('a'))],
  ['INVALID_ARGUMENT', /no option 'workflowId'/, (troupe) => troupe.workflow(plain).start(1, bad({ workflowId: 'a' }))],
  ['UNSERIALIZABLE', /input of run 'b'/, (troupe) => troupe.workflow(plain).start({ work }, { id: 'b' })],
  ['TOO_LARGE', /input of run 'b'/, (troupe) => troupe.workflow(plain).start(sized(1_000_001), { id: 'b' })],
  [
    'TOO_LARGE',
    /together/,
    (troupe) => troupe.workflow(plain).startAndSignal('b', sized(500_000), 'go', sized(500_001)),
  ],
  [
    'CONFLICT',
    /run 'a' of workflow 'plain' exists with another input: choose/,
    (troupe) => troupe.workflow(plain).start(2, { id: 'a' }),
  ],
  ['VALIDATION', /input of workflow 'strict'/, (troupe) => troupe.workflow(strict).start('one')],
  ['VALIDATION', /input of workflow 'strict'/, (troupe) => troupe.workflow('strict').start('one')],
  ['VALIDATION', /signal 'paid'/, (troupe) => troupe.workflow('strict').startAndSignal('b', 1, 'paid', 'one')],
  [
    'INVALID_ARGUMENT',
    /no signal 'payed'.*paid/,
    (troupe) => troupe.workflow(strict).startAndSignal('b', 1, bad('payed'), bad(1)),
  ],
  ['INVALID_ARGUMENT', /no signal 'toString'/, (troupe) => troupe.workflow('strict').run('b').signal('toString')],
  [
    'UNREACHABLE',
    /no running program lists workflow 'typo'/,
    (troupe) => troupe.workflow('typo').start(1, { timeout: 100 }),
  ],
  ['INVALID_ARGUMENT', /name of a signal/, (troupe) => a(troupe).signal(bad(undefined))],
  ['TOO_LARGE', /name of a signal/, (troupe) => a(troupe).signal('x'.repeat(257))],
  ['TOO_LARGE', /signal 'go'/, (troupe) => a(troupe).signal('go', sized(1_000_001))],
  ['INVALID_ARGUMENT', /deduplicate/, (troupe) => a(troupe).signal('go', 1, { deduplicate: bad(1) })],
  ['INVALID_ARGUMENT', /timeout/, (troupe) => a(troupe).result({ timeout: -1 })],
  ['TIMEOUT', /run 'a' of workflow 'plain' did not end within 10 ms/, (troupe) => a(troupe).result({ timeout: 10 })],
  ['INVALID_ARGUMENT', /options of run.cancel/, (troupe) => a(troupe).cancel(bad('a reason'))],
  ['INVALID_ARGUMENT', /options of run.fork/, (troupe) => a(troupe).fork(bad('first'))],
  ['INVALID_ARGUMENT', /from/, (troupe) => a(troupe).fork(bad({}))],
  ['INVALID_ARGUMENT', /step 'frist'.*first/, (troupe) => a(troupe).fork({ from: 'frist' })],
  ['INVALID_ARGUMENT', /2 times/, (troupe) => a(troupe).fork({ from: 'first', count: 2 })],
  ['CONFLICT', /choose another id/, (troupe) => a(troupe).fork({ from: 'first', id: 'a' })],
  ['INVALID_ARGUMENT', /state/, (troupe) => all(troupe.workflows.list({ state: bad('done') }))],
  ['INVALID_ARGUMENT', /limit/, (troupe) => all(troupe.workflows.list({ limit: 1.5 }))],
  ['INVALID_ARGUMENT', /from/, (troupe) => all(troupe.workflows.list({ from: bad('today') }))],
  ['INVALID_ARGUMENT', /after/, (troupe) => all(troupe.workflows.list({ after: bad('a') }))],
  ['INVALID_ARGUMENT', /state/, (troupe) => troupe.workflows.watch({ state: bad(null) })],
  ['INVALID_ARGUMENT', /onStanding/, (troupe) => troupe.workflows.watch({ onStanding: bad(1) })],
])('a call is refused with %s and %s, and changes nothing', async (code, message, call) => {
  const troupe = stage.open(plain, strict)
  await stage.start(troupe, plain, 1)
  const error: unknown = await stage.world.until((async () => call(troupe))().catch((thrown) => thrown))
  expect(error).toMatchObject(refusal(code, message))
  expect(JSON.stringify(error, ['message', 'cause', 'details', 'entity'])).not.toMatch(/entit/)
  expect(await all(troupe.workflows.list())).toMatchObject([{ id: 'a', state: 'waiting' }])
})

test.each(['with', 'without'])('each call for an unknown run says so, %s a program that executes it', async (kind) => {
  const run = a(kind === 'with' ? stage.open(plain) : stage.open())
  const calls = [
    run.result(),
    run.signal('go'),
    run.history(),
    run.cancel(),
    run.kill(),
    run.resume(),
    run.fork({ from: 'a' }),
  ]
  const reason = refusal('NOT_FOUND', /^run 'a' of workflow 'plain' does not exist/)
  expect(await stage.world.until(Promise.allSettled(calls))).toMatchObject(calls.map(() => ({ reason })))
  expect(await run.status()).toBeUndefined()
})

test('a run that has ended refuses a signal, and a repeat of its start starts nothing', async () => {
  const troupe = stage.open(plain)
  await stage.tell((await stage.start(troupe, plain, { x: 1, y: [{ a: 1, b: 2 }] })).signal('go', 'one'))
  await expect(stage.tell(a(troupe).signal('go'))).rejects.toMatchObject(refusal('CONFLICT', /is completed/))
  expect(await stage.result(await stage.start(troupe, plain, { y: [{ b: 2, a: 1 }], x: 1 }))).toEqual([1, 'one'])
})

const keys = defineMap<number>('keys')
const writing = (run: WorkflowRun, count: number) =>
  run.step('write', ({ set }) => {
    for (let at = 0; at < count; at++) set(keys, `${at}`, at)
  })

test.each<[string, RegExp, (run: WorkflowRun) => unknown]>([
  ['INVALID_ARGUMENT', /name of a step/, (run) => run.step(bad(work), bad(undefined))],
  ['TOO_LARGE', /name of a step/, (run) => run.step('x'.repeat(257), work)],
  ['INVALID_ARGUMENT', /function of a step/, (run) => run.step('a', bad(Promise.resolve()))],
  ['INVALID_ARGUMENT', /no option 'retries'/, (run) => run.step('a', work, bad({ retries: 1 }))],
  ['INVALID_ARGUMENT', /maxAttempts/, (run) => run.step('a', work, { maxAttempts: 0 })],
  ['INVALID_ARGUMENT', /retry/, (run) => run.step('a', work, { retry: bad(1000) })],
  ['INVALID_ARGUMENT', /attemptTimeout/, (run) => run.step('a', work, { attemptTimeout: Number.NaN })],
  ['INVALID_ARGUMENT', /undo/, (run) => run.step('a', work, { undo: bad('refund') })],
  ['INVALID_ARGUMENT', /uncancellable/, (run) => run.step('a', work, { uncancellable: bad(1) })],
  [
    'UNSERIALIZABLE',
    /result of step 'a' cannot be stored/,
    (run) => run.step('a', () => stage.done.push('once') && work),
  ],
  ['TOO_LARGE', /result of step 'a' cannot be stored/, (run) => run.step('a', () => new Uint8Array(2 ** 28))],
  ['TOO_LARGE', /step 'write' may have at most 1000/, (run) => writing(run, 1001)],
  ['TIMEOUT', /step 'a' did not finish/, (run) => run.step('a', never, { attemptTimeout: 10, maxAttempts: 1 })],
  ['INVALID_ARGUMENT', /sleep/, (run) => run.sleep(bad('1 day'))],
  ['INVALID_ARGUMENT', /sleep/, (run) => run.sleep(Number.NaN)],
  ['INVALID_ARGUMENT', /sleep/, (run) => run.sleep(LONGEST_MS + 1)],
  ['INVALID_ARGUMENT', /sleep/, (run) => run.sleep(new Date('never'))],
  ['INVALID_ARGUMENT', /no signal 'other'/, (run) => run.signal('other')],
  ['INVALID_ARGUMENT', /options of run.signal/, (run) => run.signal('go', bad(1000))],
  ['INVALID_ARGUMENT', /timeout/, (run) => run.signal('go', { timeout: Number.NaN })],
  ['INVALID_ARGUMENT', /the members of `run.race` must be a plain object/, (run) => run.race({})],
  ['INVALID_ARGUMENT', /the members of `run.race`/, (run) => run.race([run.sleep(1)] as never)],
  [
    'INVALID_ARGUMENT',
    /member 'a' of `run.race` must be one step/,
    (run) => run.race({ a: Promise.all([run.sleep(1), run.sleep(2)]) }),
  ],
  ['INVALID_ARGUMENT', /member 'a' of `run.race`/, (run) => run.race({ a: run.sleep(1).then(() => 1) })],
  ['INVALID_ARGUMENT', /member 'a' of `run.race`/, (run) => run.race({ a: null as never })],
  ['INVALID_ARGUMENT', /`signal` of an outer `run`/, (run) => run.race({ a: () => run.signal('go') })],
  ['INVALID_ARGUMENT', /workflow/, (run) => run.child(bad('plain'), 1)],
  ['INVALID_ARGUMENT', /id of a run/, (run) => run.detach(plain, 1, { id: '' })],
  ['UNSERIALIZABLE', /input of child 'plain'/, (run) => run.child(plain, work)],
  ['CONFLICT', /another input/, (run) => run.child(plain, 2, { id: 'a' })],
  ['TOO_LARGE', /progress/, (run) => run.progress(sized(16_385))],
  ['TOO_LARGE', /next input/, (run) => run.continueAsNew(new Uint8Array(2 ** 28))],
  ['VALIDATION', /result of workflow 'w'/, () => 'no number'],
])('code that causes %s and %s pauses its run if that is a bug, and else is undone', async (code, message, misuse) => {
  const saga = async (run: WorkflowRun) => run.step(...stage.undoable('before')).then(() => misuse(run))
  const flawed = defineWorkflow('w', saga, { signals: { go: true }, result: NUMBER })
  const troupe = stage.open(flawed, plain)
  const other = await stage.start(troupe, plain, 1)
  const run = await stage.start(troupe, flawed)
  await stage.world.pass(10_000)
  const [state, done] = /TIMEOUT|CONFLICT|VALIDATION/.test(code)
    ? ['failed', 'before,undo before']
    : ['paused', 'before']
  expect(await run.status()).toMatchObject({ state, error: refusal(code, message) })
  expect([stage.done.join().replace(',once', ''), await statesOf(other)]).toEqual([done, ['waiting']])
})

test.each<[string, (run: WorkflowRun) => Promise<unknown>]>([
  ['awaits a promise that never settles', never],
  ['awaits a timer between steps', (run) => stage.world.sleep(10).then(() => run.step('a', work))],
  ['races a timer against the run', (run) => Promise.race([run.signal('go'), stage.world.sleep(10)])],
  ['makes a step inside a step', (run) => run.step('outer', () => run.step('inner', work))],
  ['sleeps inside a step', (run) => run.step('outer', () => stage.world.sleep(10).then(() => run.sleep(1)))],
  ['draws a random id inside a step', (run) => run.step('a', () => run.uuid())],
])('code that %s is paused with advice, and its run can be killed', async (_, code) => {
  const run = await stage.run(defineWorkflow('w', code))
  await stage.world.pass(100)
  expect(await run.status()).toMatchObject({
    state: 'paused',
    error: refusal('DIVERGED', /other than the run: await only/),
  })
  expect([await stage.tell(run.kill()), await statesOf(run)]).toEqual([true, ['killed']])
})

test.each<[string, () => unknown, unknown]>([
  ['a string', () => 'text', 'text'],
  ['undefined', () => undefined, undefined],
  [
    'an error with a huge field',
    () => Object.assign(new Error('big'), { status: 500, body: 'x'.repeat(2e6) }),
    { message: 'big', status: 500 },
  ],
  [
    'an error with a function',
    () => Object.assign(new Error('odd'), { code: 'E', retry: work }),
    { message: 'odd', code: 'E' },
  ],
  [
    'an error that contains itself',
    () => ((error) => Object.assign(error, { error }))(new Error('loop')),
    { message: 'loop' },
  ],
])('a step that throws %s fails with what can be stored of it', async (_, make, expected) => {
  const throwing = defineWorkflow('w', (run) => run.step('a', () => Promise.reject(make()), { maxAttempts: 1 }))
  const started = await stage.run(throwing)
  expect(await Promise.allSettled([stage.result(started)])).toMatchObject([{ status: 'rejected', reason: expected }])
})

test('names and values of exactly their limits pass through a child, a fresh history and a replay', {
  tags: 'long',
}, async () => {
  const [label, id, large] = ['é'.repeat(128), '\u0001'.repeat(1024), sized(1_000_000)]
  const code = async (run: WorkflowRun, input: Uint8Array): Promise<unknown> => {
    run.progress(sized(16_384))
    if (run.id === id) return run.child(largest, input, { id: 'c'.repeat(1024) })
    if (input.length === 0) return run.continueAsNew(large)
    await Promise.all([run.step(label, () => large), writing(run, 1000)])
    return Promise.race([run.signal(label), run.sleep(LONGEST_MS), run.sleep(new Date(LATEST_MS))])
  }
  const options = {
    retention: TTL_LIMIT_MS,
    version: 2 ** 32 - 1,
    key: () => label,
    steps: { perKey: { concurrency: 10_000 } },
  }
  const largest = defineWorkflow<Uint8Array, unknown>('x'.repeat(96), code, options)
  const first = stage.open(largest)
  await stage.start(first, largest, new Uint8Array(0), id)
  const second = await stage.replace(first, largest)
  await stage.tell(second.workflow(largest).run('c'.repeat(1024)).signal(label, large))
  expect(await stage.result(second.workflow(largest).run(id))).toHaveLength(large.length)
  expect([stage.warnings, await second.queue(mailOf(largest.name)).stats()]).toMatchObject([
    [],
    { waiting: 0, leased: 0, delayed: 1 },
  ])
})

test.for([10_000, 10_001])(
  'a run may wait for 10,000 calls at once, and tries %i',
  { tags: 'long' },
  async (length) => {
    const run = await stage.run(
      defineWorkflow('w', (run) => Promise.all(Array.from({ length }, () => run.step('a', work)))),
    )
    const outcome = await stage.result(run).then(
      ({ length }) => length,
      ({ code }) => code,
    )
    expect(outcome).toBe(length === 10_000 ? length : 'TOO_LARGE')
  },
)

test('a history of 64 MiB stops its run, which then refuses signals', { tags: 'long' }, async () => {
  const large = sized(1_000_000)
  const hoarding = defineWorkflow('w', async (run) => {
    for (;;) await run.signal('go')
  })
  const run = await stage.run(hoarding)
  for (let left = 68; left > 0; left--) await stage.tell(run.signal('go', large))
  expect(await run.status()).toMatchObject({ state: 'stuck', steps: 68, error: refusal('TOO_LARGE', /64 MiB/) })
  await expect(stage.tell(run.signal('go'))).rejects.toMatchObject(refusal('TOO_LARGE', /continueAsNew/))
})

test.for([4, 5])(
  'a fresh history carries 4 MiB of unread signals, and tries %i MB',
  { tags: 'long' },
  async (count) => {
    const deaf = defineWorkflow(
      'w',
      async (run, isFresh: boolean) => isFresh || run.signal('go').then(() => run.continueAsNew(true)),
    )
    const run = await stage.run(deaf, false)
    for (let left = count; left > 0; left--) await stage.tell(run.signal('unread', sized(1_000_000)))
    await stage.tell(run.signal('go'))
    expect(await statesOf(run)).toEqual([count === 4 ? 'completed' : 'paused'])
  },
)
