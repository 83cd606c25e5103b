import { expect, test } from 'vitest'
import { defineEntity } from '../../../src/api/entity/definition/define.ts'
import type { Around, HandledWork } from '../../../src/api/message/around.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { parseOptions } from '../../../src/api/runtime/options.ts'
import { defineWorkflow } from '../../../src/api/workflow/definition/define.ts'
import { openWorld } from './entity/world.ts'
import { all, failing, never } from './workflow/stage.ts'

const jobs = defineQueue<string>('jobs', { maxAttempts: 1 })
const till = defineEntity('till', {
  state: () => ({ n: 0 }),
  handlers: { add: (self) => ++self.state.n, later: (self) => self.setTimer('ring', { delay: 10, handler: 'add' }) },
  queries: { get: (self) => self.state.n },
})

test('`around` surrounds each handler, step and call of an entity, and none of the own work of Troupe', async () => {
  const seen: HandledWork[] = []
  const around: Around = async (work, next) => {
    if (seen.push(work)) await next()
  }
  const order = defineWorkflow('order', async (run) => {
    await run.step('pay', () => 1, { undo: () => {} })
    await run.sleep(10)
    throw new Error('sold out')
  })
  const { openWith, until, pass } = openWorld()
  const troupe = openWith({ around }, till, order)
  const batches = troupe.queue(defineQueue<number>('batches'))
  troupe.queue(jobs).work(failing('no'))
  troupe.queue(jobs).onDeadLetter(() => {})
  batches.workBatches(() => {}, { size: 1 })
  const ann = troupe.entity(till, 'ann')
  for (const act of [
    () => troupe.queue(jobs).send('a', { key: 'ann' }),
    () => batches.send(1),
    () => troupe.workflow(order).start(undefined, { id: 'o', labels: { tenant: 'ann' } }),
    () => ann.later(),
  ]) {
    await until<unknown>(act())
    await pass(1000)
  }
  expect([await until(ann.add()), await until(ann.get())]).toEqual([2, 2])
  expect(seen).toMatchObject([
    { kind: 'message', name: 'jobs', message: { key: 'ann', value: 'a' } },
    { kind: 'dead-letter', name: 'jobs', key: 'ann' },
    { kind: 'batch', name: 'batches', messages: [{ value: 1 }] },
    { kind: 'step', name: 'order', id: 'o', step: 'pay', attempt: 1, labels: { tenant: 'ann' } },
    { kind: 'undo', step: 'pay' },
    ...['later', 'ring', 'add', 'get'].map((handler) => ({ kind: 'entity', name: 'till', id: 'ann', handler })),
  ])
})

test.for<[string, Around, string]>([
  ['swallows the error', (_, next) => next().catch(() => {}), 'of the handler'],
  ['does not wait', (_, next) => void next(), 'of the handler'],
  ['throws', failing('of around'), 'of around'],
  ['never calls `next`', () => {}, 'not at all'],
  ['calls `next` twice', (_, next) => next().catch(next), 'twice'],
])('a message is not done if `around` %s', async ([, around, message]) => {
  const { openWith, pass } = openWorld()
  const queue = openWith({ around }).queue(jobs)
  queue.work(failing('of the handler'))
  await queue.send('a')
  await pass(10)
  expect(await all(queue.deadLetters())).toMatchObject([{ lastError: { message: expect.stringContaining(message) } }])
})

test('an entity stores nothing if `around` throws after its handler', async () => {
  const around: Around = (work, next) =>
    'handler' in work && work.handler === 'add' ? next().then(failing('no')) : next()
  const { openWith, until } = openWorld()
  const ann = openWith({ around }, till).entity(till, 'ann')
  await expect(until(ann.add())).rejects.toThrow('no')
  expect(await until(ann.get())).toBe(0)
})

test('an `around` that throws does not keep a dead letter from its history, nor a timer from its end', async () => {
  const kinds: string[] = []
  const around: Around = (work, next) => {
    if ('handler' in work && work.handler === 'later') return next()
    kinds.push(work.kind)
    throw new Error('unknown tenant')
  }
  const bell = defineEntity('bell', {
    state: () => ({}),
    timerAttempts: 1,
    handlers: { ring: () => {}, later: (self) => self.setTimer('ring', { delay: 10 }) },
  })
  const { openWith, until, pass } = openWorld()
  const troupe = openWith({ around }, bell)
  const queue = troupe.queue(defineQueue<string>('kept', { maxAttempts: 1, history: true }))
  queue.work(() => {})
  await pass(10)
  await queue.send('a')
  await until(troupe.entity(bell, 'ann').later())
  await pass(5000)
  expect(kinds).toEqual(['message', 'entity'])
  expect(await all(queue.history())).toMatchObject([{ state: 'dead' }])
  expect(await all(troupe.queue(bell.timers).deadLetters())).toMatchObject([{ key: 'ann' }])
})

test('`around` hears once of each attempt that times out, or fails after its handler has returned', async () => {
  const heard: string[] = []
  const around: Around = ({ kind, name }, next) =>
    next().catch((error) => heard.push(`${kind} ${name} ${error.code ?? error.message}`))
  const broken = defineEntity('broken', {
    state: () => ({}),
    handlers: { hang: () => never(), odd: () => () => {} },
  })
  const { openWith, until, pass } = openWorld()
  const troupe = openWith({ around }, broken)
  const queueOf = (name: string) => troupe.queue(defineQueue<number>(name, { maxAttempts: 1, attemptTimeout: 100 }))
  const refusing = {
    '~standard': { version: 1, vendor: 'test', validate: async () => ({ issues: [{ message: 'no' }] }) },
  } as const
  let hooks = 0
  queueOf('hangs').work(never)
  queueOf('hangs').onDeadLetter(() => (hooks++ === 0 ? never() : undefined), { attemptTimeout: 100 })
  queueOf('emits').work((_, { emit }) => emit(defineQueue('checked', { schema: refusing }), 1))
  queueOf('picks').workBatches(([first], { fail }) => first && fail(first, new Error('picked')), { size: 1 })
  await pass(10)
  for (const name of ['hangs', 'emits', 'picks']) await queueOf(name).send(1)
  await until(Promise.allSettled([troupe.entity(broken, 'a').hang(), troupe.entity(broken, 'b').odd()]))
  await pass(60_000)
  expect(heard.sort()).toEqual([
    'batch picks picked',
    'dead-letter hangs TIMEOUT',
    expect.stringMatching(/^entity broken (TIMEOUT|OUTCOME_UNKNOWN)/),
    'entity broken UNSERIALIZABLE',
    'message emits VALIDATION',
    'message hangs TIMEOUT',
  ])
})

test('`open` refuses an `around` that is no function', () => {
  expect(() => parseOptions({ around: 'sentry' } as never, {})).toThrow(/`around` must be a function/)
})
