import { expect, onTestFinished, test, vi } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { slowDownOf } from '../../../../src/api/message/slow-down.ts'
import { mapStream } from '../../../../src/call/map-stream.ts'
import { Exchange } from '../../../../src/platform/handler/exchange.ts'
import { slowDown } from '../../../../src/platform/handler/slow-down.ts'
import { openWorld as openPrograms } from '../entity/world.ts'
import { openWithQueues, openWorld } from './world.ts'

test('slowDown holds the key by default, for whole milliseconds, and keeps its cause', () => {
  const cause = new Error('429')
  expect(slowDownOf(slowDown('1.5s'))).toEqual({ holdMs: 1500, scope: 'key' })
  expect(slowDownOf(slowDown(0, { scope: 'all' }))).toEqual({ holdMs: 1, scope: 'all' })
  expect(slowDown(1.2, { cause })).toMatchObject({ holdMs: 2, cause })
})

test.for<[Parameters<typeof slowDown>[0], number]>([
  ['120', 120_000],
  ['6m0s', 360_000],
  ['40d', 40 * 86_400_000],
  [-400, 1],
  [String(Date.UTC(2030, 0) / 1000 + 7), 7000],
  [Date.UTC(2030, 0) + 7000, 7000],
  [String(Date.UTC(2030, 0) + 7000), 7000],
  [Date.UTC(2030, 0) / 1000 + 7, 7000],
  [22 * 86_400_000, 22 * 86_400_000],
  [Date.UTC(2030, 0) - 7000, 1],
  [Number.POSITIVE_INFINITY, 3650 * 86_400_000],
  [new Date('2030-01-01T00:00:07Z'), 7000],
  ['2030-01-01T00:00:07Z', 7000],
  ['Tue, 01 Jan 2030 00:00:07 GMT', 7000],
  ['Tuesday, 01-Jan-30 00:00:07 GMT', 7000],
  ['Tue Jan  1 00:00:07 2030', 7000],
  ['Mon, 31 Dec 2029 23:59:59 GMT', 1],
])('slowDown takes the time %o', ([time, holdMs]) => {
  const now = vi.spyOn(Date, 'now').mockReturnValue(Date.UTC(2030, 0))
  onTestFinished(() => now.mockRestore())
  expect(slowDownOf(slowDown(time))).toEqual({ holdMs, scope: 'key' })
})

test('slowDown refuses a malformed time, scope or option', () => {
  for (const time of [Number.NaN, '', 'soon 1', '1.2.3', new Date(Number.NaN), null as never])
    expect(() => slowDown(time)).toThrow('`time` must be a duration, a date, or')
  expect(() => slowDown(1, { scope: 'queue' as never })).toThrow("`scope` must be 'key' or 'all', got 'queue'")
  expect(() => slowDown(1, { scop: 'all' } as never)).toThrow("did you mean 'scope'?")
})

test('no other thrown value asks for a pause', () => {
  const hostile = new Proxy({}, { get: () => JSON.parse('{') })
  const others = [undefined, null, 'SlowDown', new Error('x'), { name: 'SlowDown', holdMs: -1, scope: 'key' }, hostile]
  expect(others.map(slowDownOf)).toEqual(others.map(() => undefined))
})

test('the pause of an error leaves a thread, even if its cause cannot be copied', () => {
  const exchange = new Exchange()
  const unreadable = Object.defineProperty({}, 'body', { enumerable: true, get: () => JSON.parse('{') })
  for (const cause of [new Error('429'), unreadable]) {
    const copy = exchange.read(exchange.thrown(slowDown('2s', { scope: 'all', cause })))
    expect(slowDownOf(copy)).toEqual({ holdMs: 2000, scope: 'all' })
  }
})

const once = defineQueue<string>('once', { order: 'none', maxAttempts: 1 })

test('a batch that slows down holds the keys of its messages for exactly that time, and uses no attempt', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(once)
  const seen: string[] = []
  const handle = (messages: readonly { readonly value: string }[]): void => {
    if (
      seen.push(
        messages
          .map(({ value }) => value)
          .toSorted()
          .join(),
      ) === 1
    )
      throw slowDown('10s')
  }
  queue.workBatches(handle, { size: 9, linger: 10 })
  for (const key of ['a', 'b']) await queue.send(`${key}1`, { key })
  await pass(10)
  for (const key of ['a', 'c']) await queue.send(`${key}2`, { key })
  await pass(9999)
  expect(seen).toEqual(['a1,b1', 'c2'])
  await pass(11)
  expect(seen.slice(2)).toEqual(['a1,a2,b1'])
})

test('`retry` of a received message with an error of slowDown holds the queue', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(once)
  await queue.sendAll(['first', 'second'])
  const messages = queue.receive()[Symbol.asyncIterator]()
  await (await messages.next()).value.retry(slowDown('1m'))
  await pass(59_999)
  expect(await queue.stats()).toMatchObject({ waiting: 2, held: 2, leased: 0, dead: 0 })
  await pass(1)
  expect((await queue.stats()).leased).toBe(1)
})

test('`resume` ends the hold of a key, and `pause` stops only its key', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(once)
  const seen: string[] = []
  queue.work(({ value }) => (seen.push(value) === 1 ? Promise.reject(slowDown('20h')) : undefined))
  await queue.pause({ key: 'b' })
  for (const key of ['a', 'b', 'c']) await queue.send(key, { key })
  await pass(1000)
  expect(await queue.stats()).toMatchObject({ held: 2, holds: [{ key: 'a', until: expect.any(Number) }, { key: 'b' }] })
  await queue.resume({ key: 'a' })
  await pass(1)
  expect(seen).toEqual(['a', 'c', 'a'])
  expect(await queue.stats({ key: 'a' })).not.toHaveProperty('holds')
})

test('`pause` and `resume` refuse a key that is empty or undefined', async () => {
  const queue = openWorld().troupe.queue(once)
  for (const key of ['', undefined as never]) {
    await expect(queue.pause({ key })).rejects.toThrow('leave it out to mean the whole queue')
    await expect(queue.resume({ key })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  }
  expect((await queue.stats()).isPaused).toBe(false)
})

test('a hook of dead letters that slows down runs again after exactly that time', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(once)
  let calls = 0
  queue.onDeadLetter(() => (calls++ === 0 ? Promise.reject(slowDown('1h')) : undefined))
  queue.work(() => Promise.reject(new Error('no')))
  await pass(1)
  await queue.send('a')
  await pass(3_599_999)
  expect(calls).toBe(1)
  await pass(1)
  expect(calls).toBe(2)
})

test('the timer of an entity slows down at no cost, whichever program has its message', async () => {
  const rung: string[] = []
  const bell = defineEntity('bell', {
    state: () => ({}),
    timerAttempts: 1,
    handlers: {
      set: (self) => self.setTimer('ring', { delay: 1000 }),
      ring: ({ id }) => {
        if (rung.push(id) <= 12) throw slowDown('1h')
      },
    },
  })
  const world = openPrograms()
  const [troupe] = [world.open(bell), world.open(bell)]
  await world.pass(10_000)
  await world.until(Promise.all(Array.from({ length: 12 }, (_, id) => troupe.entity(bell, `${id}`).set())))
  await world.pass(60_000)
  const timers = troupe.queue(bell.timers)
  expect(await timers.stats()).toMatchObject({ held: 12, dead: 0 })
  await timers.resume({ key: '7' })
  await world.pass(1000)
  expect(rung.slice(12)).toEqual(['7'])
})

test.each([
  [{ hold: undefined }, 0],
  [{ hold: undefined, postpone: undefined }, 1],
])('with deliveries like %o, a worker warns once, and only delays each message', async (lacking, attempts) => {
  const world = openWorld()
  const warnings: string[] = []
  const troupe = openWithQueues(
    world,
    (queues) => ({
      consume: (...given) =>
        mapStream(
          () => queues.consume(...given),
          (delivered) => Object.assign(delivered, lacking),
        ),
    }),
    ({ message }) => warnings.push(message),
  )
  const queue = troupe.queue(defineQueue('plain'))
  const sent = await queue.sendAll([1, 2])
  queue.work(() => Promise.reject(slowDown('1m')))
  await world.pass(59_999)
  for (const { id } of sent) expect(await queue.inspect(id)).toMatchObject({ state: 'delayed', attempts })
  expect(warnings).toEqual([expect.stringContaining('`slowDown` delays only its own message')])
})
