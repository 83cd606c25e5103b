import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { openWorld } from './world.ts'

const MINUTE = 60_000
const fired: [time: number, what: string][] = []

function alarmIn({ time }: ReturnType<typeof openWorld>) {
  fired.length = 0
  return defineEntity('alarm', {
    state: () => ({ rings: 0 }),
    timerRetry: fixedDelay(1000),
    timerAttempts: 3,
    handlers: {
      ring: (self, what = 'ring') => {
        self.state.rings += 1
        fired.push([time.now(), what])
      },
      break: () => {
        fired.push([time.now(), 'break'])
        throw new Error('no battery')
      },
      set: (self, name: string, delay: number, ...input: readonly unknown[]) =>
        self.setTimer(name, { delay, handler: 'ring', input }),
      setBroken: (self) => self.setTimer('broken', { delay: MINUTE, handler: 'break' }),
      setDaily: (self, handler: string) => self.setTimer('daily', { cron: '0 3 * * *', handler }),
      // @ts-expect-error programs in JavaScript learn of the mistake only when they run
      setUnknown: (self) => self.setTimer('unknown', { delay: 1 }),
      clear: (self, name: string) => self.clearTimer(name),
      destroy: (self) => self.destroy(),
      timers: (self) => self.timers,
    },
    queries: { rings: (self) => self.state.rings },
  })
}

describe('a timer of an entity', () => {
  test('a timer of an entity calls its handler once, at its time and with its input', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const one = world.open(alarm).entity(alarm, 'a')
    await world.until(one.set('tea', 3 * MINUTE, 'tea'))
    await world.until(one.set('egg', 5 * MINUTE, 'egg'))
    const begun = world.time.now()
    await world.pass(10 * MINUTE)
    expect(fired.map(([time, what]) => [Math.floor((time - begun) / MINUTE), what])).toEqual([
      [3, 'tea'],
      [5, 'egg'],
    ])
    expect(await world.until(one.rings())).toBe(2)
    expect(await world.until(one.timers())).toEqual([])
  })

  test('a timer that is set again fires once, at its new time', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const troupe = world.open(alarm)
    const one = troupe.entity(alarm, 'a')
    for (let round = 0; round < 10; round++) await world.until(one.set('tea', 3 * MINUTE, round))
    const { waiting, delayed } = await troupe.queue(alarm.timers).stats()
    expect(waiting + delayed).toBe(1)
    await world.pass(10 * MINUTE)
    expect(fired.map(([, what]) => what)).toEqual([9])
  })

  test('a timer does not fire after it was cleared, or after its entity was deleted', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const troupe = world.open(alarm)
    const one = troupe.entity(alarm, 'a')
    await world.until(one.set('tea', MINUTE))
    await world.until(one.set('egg', MINUTE))
    expect(await world.until(one.clear('tea'))).toBe(true)
    expect(await world.until(one.clear('tea'))).toBe(false)
    await world.until(one.destroy())
    expect((await world.driver.maps.get(alarm.map, 'a', {})).value).toBeUndefined()
    await world.pass(1)
    const { waiting, delayed } = await troupe.queue(alarm.timers).stats()
    expect(waiting + delayed).toBe(0)
    await world.pass(10 * MINUTE)
    expect(fired).toEqual([])
    expect(await world.until(one.rings())).toBe(0)
  })

  test('a timer whose handler fails each time becomes a dead letter, and the entity goes on', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const troupe = world.open(alarm)
    const one = troupe.entity(alarm, 'a')
    await world.until(one.setBroken())
    await world.pass(MINUTE + 500)
    await world.until(one.ring('meanwhile'))
    await world.pass(10 * MINUTE)
    expect(fired.map(([, what]) => what)).toEqual(['break', 'meanwhile', 'break', 'break'])
    const [dead] = await allOf(troupe.queue(alarm.timers).deadLetters())
    expect(dead).toMatchObject({ key: 'a', lastError: { message: 'no battery' }, value: { timer: 'broken' } })
  })

  test('a repeating timer with a cron expression fires again, even after one of its firings has become a dead letter', {
    tags: 'long',
  }, async () => {
    for (const handler of ['ring', 'break']) {
      const world = openWorld()
      const alarm = alarmIn(world)
      const troupe = world.open(alarm)
      await world.until(troupe.entity(alarm, 'a').setDaily(handler))
      await world.pass(3 * 24 * 60 * MINUTE)
      const days = new Set(fired.map(([time]) => Math.floor(time / (24 * 60 * MINUTE))))
      expect([handler, days.size]).toEqual([handler, 3])
      const dead = await allOf(troupe.queue(alarm.timers).deadLetters())
      expect(dead).toHaveLength(handler === 'ring' ? 0 : 3)
    }
  })

  test('the failed attempts of a timer can be read while it waits for the next one', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const troupe = world.open(alarm)
    await world.until(troupe.entity(alarm, 'a').setBroken())
    await world.pass(MINUTE + 1500)
    const error = { message: 'no battery' }
    expect(await allOf(troupe.queue(alarm.timers).peek({ state: 'delayed' }))).toMatchObject([
      { key: 'a', value: { timer: 'broken' }, attempts: 2, firstError: error, lastError: error },
    ])
  })

  test('a program handles 64 due timers at once, and other calls do not wait for the rest', async () => {
    const { open, until, pass, sleep } = openWorld()
    let begun = 0
    const slow = defineEntity('slow', {
      state: () => 0,
      handlers: {
        set: (self) => self.setTimer('ring', { delay: 1000 }),
        ring: async () => {
          begun++
          await sleep(1000)
        },
        count: (self) => ++self.state,
      },
    })
    const troupe = open(slow)
    await until(Promise.all(Array.from({ length: 100 }, (_, at) => troupe.entity(slow, `id-${at}`).set())))
    // Each step lets only some promises run, and each timer needs a few.
    for (let step = 0; step < 15; step++) await pass(100)
    expect([await until(troupe.entity(slow, 'other').count()), begun]).toEqual([1, 64])
    await pass(1000)
    expect(begun).toBe(100)
  })

  test('a timer whose handler was renamed becomes a dead letter that names the handler', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const first = world.open(alarm)
    await world.until(first.entity(alarm, 'a').set('tea', MINUTE))
    await world.until(first.close())
    const renamed = defineEntity('alarm', { state: () => ({}), handlers: { sound: () => {} } })
    const troupe = world.open(renamed)
    await world.pass(10 * MINUTE)
    const [dead] = await allOf(troupe.queue(renamed.timers).deadLetters())
    expect(dead?.lastError).toMatchObject({ code: 'VERSION_SKEW', message: expect.stringContaining("'ring'") })
  })

  test('a timer for a handler that does not exist is refused', async () => {
    const world = openWorld()
    const alarm = alarmIn(world)
    const setting = world.until(world.open(alarm).entity(alarm, 'a').setUnknown())
    await expect(setting).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

async function allOf<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}
