import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { exponentialDelay, linearDelay, type RetryPolicy } from '../../../../src/api/message/retry.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import type { HandlerContext } from '../../../../src/api/message/worker/handler.ts'
import { openWorld } from './world.ts'

const { troupe } = openWorld()
const jobs = defineQueue<unknown>('jobs')
const queue = troupe.queue(jobs)
const topic = troupe.topic(defineTopic('events'))
const map = defineMap<number>('m')
/** A value as it may come from JavaScript, where no compiler checks the type. */
const bad = <Value>(value: unknown): Value => value as Value
const FAR = 2 ** 53
const HUGE_HEADERS = { 'x-note': 'x'.repeat(20_000) }

const attempts: [string, () => unknown, code?: string][] = [
  ['a delay of centuries', () => queue.send(1, { delay: FAR })],
  ['a delay that is no number', () => queue.send(1, { delay: Number.NaN })],
  ['a time beyond the calendar', () => queue.send(1, { at: FAR })],
  ['a ttl of centuries', () => queue.send(1, { ttl: FAR })],
  ['a deduplication window of centuries', () => queue.send(1, { deduplicate: { id: 'a', window: FAR } })],
  ['headers that are null', () => queue.send(1, { headers: bad(null) })],
  ['headers that are a string', () => queue.send(1, { headers: bad('text') })],
  ['headers that are an array', () => queue.send(1, { headers: bad(['a']) })],
  ['the Headers object of a request', () => queue.send(1, { headers: bad(new Headers({ a: 'b' })) })],
  ['a request without options', () => queue.request(1, bad(null))],
  ['a retry policy with an unknown option', () => exponentialDelay(bad({ frist: 1 }))],
  ['a retry policy with the factor NaN', () => exponentialDelay({ factor: Number.NaN })],
  ['a retry policy whose longest delay is NaN', () => linearDelay(5, { most: Number.NaN })],
  ['headers beyond their limit', () => queue.send(1, { headers: HUGE_HEADERS }), 'TOO_LARGE'],
  ['headers with half a surrogate pair', () => queue.send(1, { headers: { a: '\ud800' } })],
  ['a message whose value is a promise', () => queue.send(Promise.resolve(1)), 'UNSERIALIZABLE'],
  ['a signal that is null', () => queue.send(1, { signal: bad(null) })],
  ['sendAll without a list', () => queue.sendAll(bad(undefined))],
  ['sendAll of a number', () => queue.sendAll(bad(7))],
  ['a flow without a function', () => queue.sendFlow(1, bad(undefined))],
  ['a child of a flow without a queue', () => queue.sendFlow(1, ({ send }) => send(bad<typeof jobs>({}), 1))],
  ['inspecting an id that is a number', () => queue.inspect(bad(7))],
  ['removing a message without an id', () => queue.remove(bad(undefined))],
  ['waiting for the result of the id null', () => queue.result(bad(null))],
  ['moving a message to the time NaN', () => queue.move('0.1', { at: Number.NaN })],
  ['peeking at an unknown state', () => queue.peek({ state: bad('lost') })],
  ['peeking with the limit NaN', () => queue.peek({ limit: Number.NaN })],
  ['a redrive whose filter is no function', () => queue.redrive({ filter: bad('all') })],
  ['a redrive with the limit NaN', () => queue.redrive({ limit: Number.NaN })],
  ['a redrive with the rate NaN', () => queue.redrive({ rate: { limit: Number.NaN, per: 1000 } })],
  ['a redrive with an unknown reason', () => queue.redrive({ reason: bad('bored') })],
  ['a worker with a name that is a number', () => queue.work(() => 1, { consumer: bad(7) })],
  ['a worker whose signal is a plain object', () => queue.work(() => 1, { signal: bad({}) })],
  ['an onFailure that is no function', () => queue.work(() => 1, { onFailure: bad('log') })],
  ['a batch option for a worker without batches', () => queue.work(() => 1, bad({ batch: { size: 3 } }))],
  ['a keepRules that is a string', () => defineQueue('jobs', { keepRules: bad('yes') })],
  ['a queue whose `single` is a number', () => defineQueue('jobs', { single: bad(1) })],
  ['weights that are a number', () => defineQueue('jobs', { perKey: { weights: bad(7) } })],
  ['weights in a map', () => defineQueue('jobs', { perKey: { weights: bad(new Map([['a', 2]])) } })],
  ['a weight whose key is half a surrogate pair', () => defineQueue('jobs', { perKey: { weights: { '\ud800': 2 } } })],
  ['an infinite lease', () => defineQueue('jobs', { lease: Number.POSITIVE_INFINITY })],
  ['a rate with an infinite period', () => defineQueue('jobs', { rate: { limit: 1, per: Number.POSITIVE_INFINITY } })],
  ['a retry policy whose step is a string', () => linearDelay(bad('5'))],
  ['a retry policy whose first delay is a string', () => exponentialDelay({ first: bad('5') })],
  ['a worker whose concurrency is a bigint', () => queue.work(() => 1, { concurrency: bad(5n) })],
  ['a lease of centuries', () => defineQueue('jobs', { lease: FAR })],
  ['a `compact` that is a string', () => defineTopic('events', { compact: bad('yes') })],
  ['publishAll of null', () => topic.publishAll(bad(null))],
  ['records with headers beyond their limit', () => topic.publish(1, { headers: HUGE_HEADERS }), 'TOO_LARGE'],
  ['a group that is a number', () => topic.subscribe({ group: bad(7) })],
  ['an unknown position', () => topic.subscribe({ from: bad('begin') })],
  ['a position at the time NaN', () => topic.reset('billing', { time: Number.NaN })],
  ['offsets that are numbers', () => topic.reset('billing', { offsets: bad(new Map([[0, 7]])) })],
  ['an offset of an unknown partition', () => topic.subscribe({ from: { offsets: new Map([[8, 0n]]) } })],
  ['a negative offset', () => topic.reset('billing', { offsets: new Map([[0, -1n]]) })],
  ['an offset beyond the end', () => topic.reset('billing', { offsets: new Map([[0, 2n ** 64n]]) })],
  ['peeking at an offset beyond all others', () => topic.peek({ partition: 0, from: 2n ** 53n })],
  ['a subscription to a pattern from offsets', () => troupe.subscribe('*', { from: { offsets: new Map() } })],
  ['a group with a slash', () => topic.subscribe({ group: 'a/b' })],
  ['a group to be reset with a slash', () => topic.reset('a/b', 'earliest')],
  ['a group with a long name', () => topic.subscribe({ group: 'g'.repeat(4095) }), 'TOO_LARGE'],
  ['`maxRecords` above 2^53 - 1', () => defineTopic('t', { maxRecords: FAR })],
  ['an autoCommit that is a string', () => topic.subscribe({ autoCommit: bad('yes') })],
  ['a schedule with an interval of 32 years', () => troupe.schedule(jobs, 'nightly', { every: 1.01e12 }, { value: 1 })],
  ['a schedule with an interval of centuries', () => troupe.schedule(jobs, 'nightly', { every: FAR }, { value: 1 })],
  [
    'a schedule whose id is half a surrogate pair',
    () => troupe.schedule(jobs, '\ud800', { every: 1000 }, { value: 1 }),
  ],
  ['a schedule without options', () => troupe.schedule(jobs, 'nightly', { every: 1000 }, bad(undefined))],
  ['an update without a function', () => troupe.map(defineMap('m')).update('a', bad(undefined))],
  ['a lock without a name', () => troupe.lock('')],
  ['a lock with an infinite ttl', () => troupe.lock('a', { ttl: Number.POSITIVE_INFINITY })],
  ['withLock without a function', () => troupe.withLock('a', bad(undefined))],
  ['a singleton without a function', () => troupe.singleton('a', bad(undefined))],
  ['once without a function', () => troupe.once('a', bad(undefined))],
  ['a lock whose `with` is null', () => troupe.lock('a', { with: bad(null) })],
  ['a candidate that is a number', () => troupe.campaign('a', { candidate: bad(7) })],
  ['a key of a lease without a map', async () => (await troupe.lease()).set(bad<typeof map>({}), 'k', 1)],
  [
    'a key of a lease in an object that only looks like a map',
    async () => (await troupe.lease()).set(bad<typeof map>({ name: '~lock' }), 'k', 1),
  ],
  ['an undefined value for a lease', async () => (await troupe.lease()).set(defineMap('m'), 'k', undefined)],
  ['a lockDelay of two days', () => troupe.lock('a', { lockDelay: 2 * 86_400_000 })],
  ['a lock whose value is above 1 KiB', () => troupe.lock('a', { value: 'x'.repeat(1024) }), 'TOO_LARGE'],
  ['a candidate whose name is too long', () => troupe.campaign('a', { candidate: 'x'.repeat(1024) }), 'TOO_LARGE'],
  ['an arrival at a barrier with an unknown option', () => troupe.barrier('b', 2).arrive(bad({ tiemout: 5 }))],
  ['a step of a latch with an unknown option', () => troupe.latch('l', 2).countDown(bad({ tiemout: 5 }))],
  ['a fence without a name', () => troupe.verify({ name: '', token: 1n })],
  ['a fence that UTF-8 cannot encode', () => troupe.verify({ name: '\ud800', token: 1n })],
  ['a fence with a long name', () => troupe.verify({ name: 'x'.repeat(4097), token: 1n }), 'TOO_LARGE'],
  ['pausing a schedule without a queue', () => troupe.schedules.pause(bad({}), 'nightly')],
  ['deleting a schedule without a queue', () => troupe.schedules.remove(bad({}), 'nightly')],
  [
    'a cron in a time zone that is empty',
    () => troupe.schedule(jobs, 'a', { cron: '* * * * *', timeZone: '' }, { value: 1 }),
  ],
  ['a fence that is undefined', () => troupe.verify(bad(undefined))],
]

test.each(attempts)(
  'a wrong argument is refused with an error code before anything happens: %s',
  async (_, attempt, code = 'INVALID_ARGUMENT') => {
    const outcome = async (): Promise<unknown> => attempt()
    await expect(outcome()).rejects.toMatchObject({ code })
  },
)

test('`deadLetter.retention: 0` keeps no dead letters, although a stored 0 means that they are kept for ever', () => {
  expect(defineQueue('jobs', { deadLetter: { retention: 0 } }).rules?.deadKeepMs).toBe(1)
  expect(defineQueue('jobs', { deadLetter: { retention: Number.POSITIVE_INFINITY } }).rules?.deadKeepMs).toBe(
    Number.POSITIVE_INFINITY,
  )
})

test('settling a received message refuses unknown options', async () => {
  const world = openWorld()
  const received = world.troupe.queue(jobs)
  await received.send(1)
  for await (const message of received.receive()) {
    const unknown = bad<object>({ tiemout: 5 })
    const settle = [
      () => message.acknowledge(unknown),
      () => message.retry(1, unknown),
      () => message.reject(1, unknown),
      () => message.release(unknown),
      () => message.extend(5, unknown),
      () => message.progress(1, unknown),
      () => message.acknowledge({ timeout: Number.NaN }),
    ]
    for (const each of settle) await expect(each()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await message.acknowledge()
    break
  }
  expect(await received.stats()).toMatchObject({ waiting: 0, leased: 0 })
})

test('if a handler sends a message with a misspelt option, the attempt has failed and nothing is sent', async () => {
  const world = openWorld()
  const once = defineQueue<number>('once', { maxAttempts: 1 })
  const others = defineQueue<number>('others')
  const failures: string[] = []
  const onFailure = ({ message }: { message: string }): unknown => failures.push(message)
  const attempts = [
    ({ emit }: HandlerContext) => emit(others, 1, bad({ dealy: 5 })),
    ({ publish }: HandlerContext) => publish(defineTopic('events'), 1, bad({ kye: 'a' })),
    ({ emit, result }: HandlerContext) => [emit(others, 1), result(1, bad({ kepe: 5 }))],
  ]
  for (const attempt of attempts) {
    const worker = world.troupe.queue(once).work((_, context) => attempt(context), { onFailure })
    await world.troupe.queue(once).send(1)
    await world.pass(100)
    await worker.close()
  }
  expect(failures.map((text) => /'(\w+)'/.exec(text)?.[1])).toEqual(['dealy', 'kye', 'kepe'])
  expect(await world.troupe.queue(others).stats()).toMatchObject({ waiting: 0 })
  const flow = world.troupe.queue(once).sendFlow(1, ({ send }) => send(others, 1, bad({ dealy: 5 })))
  await expect(flow).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

describe('a handler', () => {
  test('a handler can destructure its context', async () => {
    const world = openWorld()
    const others = defineQueue<number>('others')
    const done: unknown[] = []
    world.troupe.queue(defineQueue<number>('tasks')).work(({ value }, { emit, result, signal }: HandlerContext) => {
      emit(others, value + 1)
      result(signal.aborted)
    })
    world.troupe.queue(others).workBatches(
      ([message], { of, fail }) => {
        if (message !== undefined) done.push(message.value, typeof of(message).commit, typeof fail)
      },
      { size: 1 },
    )
    await world.troupe.queue(defineQueue<number>('tasks')).send(1)
    await world.pass(100)
    expect(done).toEqual([2, 'function', 'function'])
  })

  test('a worker continues after its onFailure function has thrown', async () => {
    const world = openWorld()
    const seen: number[] = []
    const handler = ({ value }: { value: number }) => {
      seen.push(value)
      if (value === 1) throw new Error('not this one')
    }
    const onFailure = () => {
      throw new Error('nor the listener')
    }
    const tasks = world.troupe.queue(defineQueue<number>('tasks', { maxAttempts: 1 }))
    tasks.work(handler, { onFailure })
    await tasks.sendAll([1, 2])
    await world.pass(100)
    expect(new Set(seen)).toEqual(new Set([1, 2]))
  })

  const policies: [string, RetryPolicy][] = [
    [
      'throws',
      () => {
        throw new Error('no idea')
      },
    ],
    ['answers nothing', () => bad(undefined)],
    ['answers no number', () => Number.NaN],
  ]
  test.each(policies)(
    'if the retry policy of a message %s, the message is tried again after a second',
    async (_, retry) => {
      const world = openWorld()
      const seen: number[] = []
      const tasks = world.troupe.queue(defineQueue('tasks', { retry }))
      tasks.work(() => {
        seen.push(world.time.now())
        throw new Error('again')
      })
      await tasks.send(1)
      await world.pass(1500)
      expect(seen).toEqual([0, 1000])
    },
  )
})
