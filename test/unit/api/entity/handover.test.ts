import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import type { EntitySelf } from '../../../../src/api/entity/definition/entity.ts'
import { required } from '../../../../src/base/assert.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { type EntityWorld, openWorld, replacing } from './world.ts'

const IDS = Array.from({ length: 40 }, (_, at) => `id-${at}`)

test('handlers that call other entities finish without delay while their program hands its entities over', async () => {
  const { open, until, pass, sleep, time } = openWorld()
  const typed = defineEntity('node', { state: () => 0, handlers: { ask: (_self, _next?: string): number => 0 } })
  const node: typeof typed = defineEntity('node', {
    state: () => 0,
    handlers: {
      ask: async (self: EntitySelf<number>, next?: string): Promise<number> => {
        await sleep(20)
        return next === undefined ? ++self.state : self.entity(node, next).ask()
      },
    },
  }) as never
  const leaving = open(node)
  open(node)
  const caller = open()
  await pass(3000)
  const began = time.now()
  const calls = Promise.all(IDS.map((id) => caller.entity(typed, id).ask(`after-${id}`)))
  await pass(10)
  const drained = leaving.drain()
  expect(await until(calls)).toEqual(IDS.map(() => 1))
  await until(drained)
  expect(time.now() - began).toBeLessThan(1000)
})

test('a handler that is stopped because its entity moves runs again in the next program', async () => {
  const { open, until, pass } = openWorld()
  const workerAt = (program: string) =>
    defineEntity('worker', {
      state: () => ({}),
      handlers: {
        work: async ({ signal }) => {
          if (program === 'next') return program
          return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
        },
      },
    })
  const leaving = open(workerAt('first'))
  const worked = open().entity(workerAt('caller'), 'a').with({ timeout: 60_000 }).work()
  await pass(1000)
  open(workerAt('next'))
  await pass(10)
  void leaving.drain({ timeout: 30_000 })
  expect(await until(worked)).toBe('next')
})

test('after the loss of a program, each of its entities is loaded once, also if its calls come a moment later', {
  tags: 'long',
}, async () => {
  const loads: string[] = []
  const { open, until, pass } = openWorld(({ maps }) => ({
    maps: replacing(maps, {
      get: (map, key, options) => {
        loads.push(key)
        return maps.get(map, key, options)
      },
    }),
  }))
  const counter = defineEntity('counter', { state: () => 0, handlers: { add: (self) => ++self.state } })
  const lost = open(counter)
  await pass(100)
  for (let others = 0; others < 2; others++) open(counter)
  const caller = open()
  const addAll = () => until(Promise.all(IDS.map((id) => caller.entity(counter, id).add())))
  await pass(3000)
  await addAll()
  loads.length = 0
  await until(lost.close())
  for (let round = 0; round < 20; round++) {
    await addAll()
    await pass(100)
  }
  expect(loads.length).toBeGreaterThan(0)
  expect(loads).toEqual([...new Set(loads)])
})

/** An entity whose handler `wait` takes the given time, and notes each of its runs as `id program`. */
function sleeperAt(program: string, { sleep }: EntityWorld, runs: string[]) {
  return defineEntity('sleeper', {
    state: () => 0,
    handlers: {
      wait: async ({ id }, duration: number) => {
        runs.push(`${id} ${program}`)
        await sleep(duration)
        return program
      },
    },
  })
}

test.each(['joins', 'drains'])(
  'when a program %s, a slow handler runs once, its neighbours answer, and its shard moves afterwards',
  async (event) => {
    const world = openWorld()
    const { open, until, pass, time } = world
    const runs: string[] = []
    const first = open(sleeperAt('first', world, runs))
    const caller = open()
    const sleeper = sleeperAt('caller', world, [])
    const ids = IDS.slice(0, 12)
    const callAll = (prefix: string, duration: number) =>
      Promise.all(ids.map((id) => caller.entity(sleeper, `${prefix}${id}`).with({ timeout: 60_000 }).wait(duration)))
    const slow = callAll('slow-', 14_000)
    await pass(100)
    open(sleeperAt('next', world, runs))
    if (event === 'drains') void first.drain({ timeout: 30_000 })
    for (let round = 0; round < 6; round++) {
      const began = time.now()
      await until(callAll('', 0))
      expect(time.now() - began).toBeLessThan(700)
      await pass(2000)
    }
    expect(await until(slow)).toEqual(ids.map(() => 'first'))
    expect(runs.filter((run) => run.startsWith('slow-'))).toHaveLength(ids.length)
    await pass(1000)
    expect(await until(callAll('slow-', 0))).toContain('next')
  },
)

test('a program drains although slow calls keep coming, and none of them runs twice', async () => {
  const world = openWorld()
  const { open, until, pass, time } = world
  const runs: string[] = []
  const first = open(sleeperAt('first', world, runs))
  const caller = open()
  const sleeper = sleeperAt('caller', world, [])
  await pass(100)
  const shards = await until(required(world.driver.transactions, 'transactions').shards(sleeper.map, {}))
  const ids = Array.from({ length: 1000 }, (_, at) => `${at}`).filter((id) => shards.shardOf(id) === 0)
  const calls: Promise<string>[] = []
  let drainedAt = Number.POSITIVE_INFINITY
  for (const [at, id] of ids.slice(0, 30).entries()) {
    calls.push(caller.entity(sleeper, id).with({ timeout: 60_000 }).wait(2000))
    await pass(400)
    if (at !== 0) continue
    open(sleeperAt('next', world, runs))
    void first.drain({ timeout: 60_000 }).then(() => (drainedAt = time.now()))
  }
  await until(Promise.all(calls))
  expect(runs).toHaveLength(30)
  expect(drainedAt).toBeLessThan(6000)
})

test('while two releases run, each calls the handler that the other one lacks, on the same entities', async () => {
  const { open, until, pass } = openWorld()
  const before = defineEntity('cart', { state: () => 0, handlers: { empty: (self) => ++self.state } })
  const after = defineEntity('cart', { state: () => 0, handlers: { clear: (self) => ++self.state } })
  const [old, next] = [open(before), open(after)]
  await pass(1000)
  const ids = IDS.slice(0, 8)
  for (let round = 1; round <= 2; round++) {
    const calls = ids.map((id) => Promise.all([old.entity(before, id).empty(), next.entity(after, id).clear()]))
    for (const counts of await until(Promise.all(calls))) expect(Math.max(...counts)).toBe(2 * round)
  }
})

test('if the engine refuses the locks of entities, callers get its error, and entities run once it gives them', async () => {
  let refusal: TroupeError | undefined = new TroupeError('UNSUPPORTED', 'no locks today')
  const { open, until, pass } = openWorld((driver) => {
    const { locks } = driver
    const acquire: typeof locks.acquire = (...given) => (refusal ? Promise.reject(refusal) : locks.acquire(...given))
    return { locks: replacing(locks, { acquire }) }
  })
  const counter = defineEntity('counter', { state: () => 0, handlers: { add: (self) => ++self.state } })
  const one = open(counter).entity(counter, 'one')
  await expect(until(one.add())).rejects.toMatchObject({
    code: 'UNSUPPORTED',
    message: "counter 'one': no locks today",
  })
  refusal = undefined
  await pass(1500)
  expect(await until(one.add())).toBe(1)
})

test('a timer uses no attempt while it waits for a drain that a slow handler delays', async () => {
  const { open, until, pass, sleep } = openWorld()
  const alarm = defineEntity('alarm', {
    state: () => 'set',
    timerAttempts: 1,
    handlers: {
      set: (self) => self.setTimer('ring', { delay: 3000 }),
      ring: (self) => {
        self.state = 'rung'
      },
      wait: () => sleep(28_000),
    },
    queries: { get: (self) => self.state },
  })
  const first = open(alarm)
  const one = open().entity(alarm, 'a').with({ timeout: 60_000 })
  await until(one.set())
  const waited = one.wait()
  await pass(100)
  open(alarm)
  void first.drain({ timeout: 60_000 })
  await until(waited)
  await pass(6000)
  expect(await until(one.get())).toBe('rung')
})

test('a handler runs once and fails if it calls a removed handler that has the same name', async () => {
  const { open, until, pass } = openWorld()
  const before = defineEntity('stock', { state: () => 0, handlers: { add: (self) => ++self.state } })
  const after = defineEntity('stock', { state: () => 0, handlers: { put: (self) => ++self.state } })
  let runs = 0
  const cart = defineEntity('cart', {
    state: () => 0,
    handlers: {
      add: (self) => {
        runs++
        return self.entity(before, 'a').add()
      },
    },
  })
  open(after)
  open(cart)
  const troupe = open(cart)
  await pass(1000)
  await expect(until(troupe.entity(cart, 'a').add())).rejects.toMatchObject({ code: 'VERSION_SKEW' })
  expect(runs).toBe(1)
})

test('a call fails at once, and says why, if only a lower version has its handler', async () => {
  const { open, until, pass } = openWorld()
  const before = defineEntity('cart', { state: () => 0, handlers: { empty: (self) => ++self.state } })
  const after = defineEntity('cart', { version: 2, state: () => 0, handlers: { clear: (self) => ++self.state } })
  const [old, next] = [open(before), open(after)]
  await pass(1000)
  await until(next.entity(after, 'a').clear())
  await expect(until(old.entity(before, 'a').empty())).rejects.toMatchObject({
    code: 'VERSION_SKEW',
    message: expect.stringContaining('in version 2 or higher'),
  })
})

test('a program that asks for its locks late gets its shards after a short pause, however many it has missed', async () => {
  let delay = 0
  const { open, pass, sleep, driver }: EntityWorld = openWorld(({ locks }) => ({
    locks: replacing(locks, {
      acquire: (...given: Parameters<typeof locks.acquire>) => sleep(delay).then(() => locks.acquire(...given)),
    }),
  }))
  const counter = defineEntity('counter', { state: () => 0, handlers: { add: (self) => ++self.state } })
  open(counter)
  await pass(100)
  delay = 500
  open(counter)
  await pass(100)
  delay = 0
  await pass(1600)
  const owners = (await driver.locks.locks({})).map(({ holders }) => holders[0]?.value.join())
  expect(new Set(owners).size).toBe(2)
})
