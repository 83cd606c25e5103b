import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineActor, defineMap, defineQueue, memoryDriver, open } from '../../src/entry/index.ts'

const places = defineMap<string>('places')
const mails = defineQueue<string>('mails')

/** Fakes every timer function that test frameworks can replace. */
beforeEach(() => {
  const timers = [
    'setTimeout',
    'clearTimeout',
    'setInterval',
    'clearInterval',
    'setImmediate',
    'clearImmediate',
  ] as const
  vi.useFakeTimers({ toFake: [...timers, 'Date', 'performance', 'queueMicrotask'] })
})
afterEach(() => {
  vi.useRealTimers()
})

test.each(['thread', 'inline'] as const)(
  'an engine (%s) works while a test has stopped the clock with fake timers',
  async (engine) => {
    const troupe = await open({ engine })
    await troupe.map(places).set('ann', 'Bonn')
    expect(await troupe.map(places).get('ann')).toMatchObject({ value: 'Bonn' })
    expect(await troupe.withLock('mails', async () => 'locked')).toBe('locked')
    const delivered = new Promise((resolve) => troupe.queue(mails).work(({ value }) => resolve(value)))
    await troupe.queue(mails).send('hello', { delay: 50 })
    expect(await delivered).toBe('hello')
    await troupe.drain()
  },
)

test("the memory driver's delays and schedules follow fake timers", async () => {
  const troupe = await open({ driver: memoryDriver() })
  const delivered: string[] = []
  troupe.queue(mails).work(({ value }) => void delivered.push(value))
  await troupe.queue(mails).send('hello', { delay: 3_600_000 })
  await vi.advanceTimersByTimeAsync(3_599_000)
  expect(delivered).toEqual([])
  await vi.advanceTimersByTimeAsync(1_001)
  expect(delivered).toEqual(['hello'])

  await troupe.schedule(mails, 'morning', { cron: '0 9 * * *', timeZone: 'UTC' }, { value: 'good morning' })
  await vi.advanceTimersByTimeAsync(2 * 24 * 3_600_000)
  expect(delivered).toEqual(['hello', 'good morning', 'good morning'])
  await troupe.close()
})

test.each([[['setTimeout', 'clearTimeout', 'Date']], [['setTimeout', 'clearTimeout']]] as const)(
  "the memory driver's delays follow fake timers when a test replaces only %j",
  async (toFake) => {
    vi.useRealTimers()
    vi.useFakeTimers({ toFake: [...toFake] })
    const troupe = await open({ driver: memoryDriver() })
    const delivered: string[] = []
    troupe.queue(mails).work(({ value }) => void delivered.push(value))
    await troupe.queue(mails).send('hello', { delay: 3_600_000 })
    await vi.advanceTimersByTimeAsync(3_590_000)
    expect(delivered).toEqual([])
    await vi.advanceTimersByTimeAsync(20_000)
    expect(delivered).toEqual(['hello'])
    await troupe.close()
  },
)

const stuck = defineActor('stuck', {
  state: () => 0,
  handlers: { answer: () => 1, wait: () => new Promise<void>(() => {}) },
})

test('a call of an actor times out under fake timers that a test installs after an earlier call', async () => {
  vi.useRealTimers()
  await using troupe = await open({ driver: memoryDriver() })
  const actor = await troupe.spawn(stuck)
  await actor.call.answer()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const failed = vi.fn<(error: unknown) => void>()
  actor.with({ timeout: 60_000 }).call.wait().catch(failed)
  await vi.advanceTimersByTimeAsync(65_000)
  vi.useRealTimers()
  expect(failed.mock.calls).toMatchObject([[{ code: 'TIMEOUT' }]])
})

test('a call of an actor times out after a test has removed its fake timers', async () => {
  vi.useRealTimers()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  await using troupe = await open({ driver: memoryDriver() })
  const actor = await troupe.spawn(stuck)
  await actor.with({ timeout: 50 }).call.answer()
  vi.useRealTimers()
  await expect(actor.with({ timeout: 100 }).call.wait()).rejects.toMatchObject({ code: 'TIMEOUT' })
})
