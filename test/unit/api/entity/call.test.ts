import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import type { EntitySelf } from '../../../../src/api/entity/definition/entity.ts'
import { type ErrorCode, TroupeError } from '../../../../src/base/error.ts'
import { type EntityWorld, openWorld, replacing } from './world.ts'

const rejected = (code: ErrorCode) => ({ code })

describe('a call of an entity', () => {
  test('a call that closes a cycle of entities fails at once, and names the cycle', async () => {
    const { open, until, time } = openWorld()
    const node = defineEntity('node', {
      state: () => ({}),
      handlers: {
        ask: (self, ...path: string[]): Promise<string> | string => {
          const [next, ...rest] = path
          return next === undefined ? 'end' : self.entity(other, next).ask(...rest)
        },
      },
    })
    // The handler cannot name its own definition, whose type depends on it.
    const other = node as unknown as typeof asking
    const troupe = open(node)
    const one = troupe.entity(node, 'a')
    expect(await until(one.ask('b', 'c'))).toBe('end')
    const cycle = ["node 'a'", "node 'b'", "node 'a'"]
    await expect(until(one.ask('b', 'a'))).rejects.toMatchObject({ code: 'DEADLOCK', details: { cycle } })
    await expect(until(one.ask('a'))).rejects.toMatchObject({ details: { cycle: ["node 'a'", "node 'a'"] } })
    expect(time.now()).toBeLessThan(100)
  })

  test('when two entities call each other at the same time, one of the two calls fails without waiting for its timeout', async () => {
    const { open, until, sleep, time } = openWorld()
    const node = defineEntity('node', {
      state: () => ({}),
      handlers: {
        ask: async (self, next: string): Promise<string> => {
          if (next === '') return 'asked'
          await sleep(10)
          return self.entity(node as unknown as typeof asking, next).ask('')
        },
      },
    })
    const troupe = open(node)
    const both = [troupe.entity(node, 'a').ask('b'), troupe.entity(node, 'b').ask('a')]
    const ends = await until(Promise.allSettled(both))
    expect(ends.filter(({ status }) => status === 'rejected')).toHaveLength(1)
    expect(ends.find(({ status }) => status === 'rejected')).toMatchObject({ reason: rejected('DEADLOCK') })
    expect(time.now()).toBeLessThan(100)
  })

  test('if the caller of an entity gives up while its call waits in line, the call never starts', async () => {
    const { open, until, sleep, pass } = openWorld()
    const started: number[] = []
    const slow = defineEntity('slow', {
      state: () => ({}),
      handlers: {
        work: async (_self, number: number) => {
          started.push(number)
          await sleep(500)
        },
      },
    })
    const one = open(slow).entity(slow, 'a')
    const calls = Array.from({ length: 5 }, (_, number) => one.with({ timeout: 700 }).work(number))
    const ends = await until(Promise.allSettled(calls))
    const codes = ends.map((end) => (end.status === 'rejected' ? (end.reason as { code: string }).code : 'done'))
    expect(codes).toEqual(['done', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'TIMEOUT', 'TIMEOUT'])
    await pass(2000)
    expect(started).toEqual([0, 1])
  })

  test('if the caller of an entity gives up while the entity is loaded, the call never starts', async () => {
    const world: EntityWorld = openWorld(({ maps }) => ({
      maps: replacing(maps, { get: (...given) => world.sleep(500).then(() => maps.get(...given)) }),
    }))
    const counter = defineEntity('counter', {
      state: () => ({ n: 0 }),
      handlers: { add: (self) => ++self.state.n },
    })
    const one = world.open(counter).entity(counter, 'a')
    await expect(world.until(one.with({ timeout: 100 }).add())).rejects.toMatchObject(rejected('TIMEOUT'))
    expect(await world.until(one.add())).toBe(1)
  })

  test('when the caller of an entity aborts, the signal of the handler aborts, and the next call is served', async () => {
    const { open, until, pass } = openWorld()
    const stuck = defineEntity('stuck', {
      state: () => ({ n: 0 }),
      handlers: {
        hang: (self) => {
          self.state.n = 7
          signals.push(self.signal)
          return new Promise<void>(() => {})
        },
        get: (self) => self.state.n,
      },
    })
    const signals: AbortSignal[] = []
    const one = open(stuck).entity(stuck, 'a')
    const controller = new AbortController()
    const hanging = one.with({ signal: controller.signal }).hang()
    await pass(10)
    const next = one.get()
    controller.abort(new Error('enough'))
    await expect(until(hanging)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', cause: new Error('enough') })
    expect(signals[0]?.aborted).toBe(true)
    expect(await until(next)).toBe(0)
  })

  test('a caller and an entity never share an object, because arguments and results are copied', async () => {
    const { open, until } = openWorld()
    const list = defineEntity('list', {
      state: () => ({ items: [] as { n: number }[] }),
      handlers: {
        add: (self, item: { n: number }) => {
          self.state.items.push(item)
          return item
        },
      },
      queries: { all: (self) => self.state.items },
    })
    const one = open(list).entity(list, 'a')
    const given = { n: 1 }
    const adding = one.add(given)
    given.n = 2
    const returned = await until(adding)
    returned.n = 3
    const read = await until(one.all())
    expect(read).toEqual([{ n: 1 }])
    read.push({ n: 4 })
    expect(await until(one.all())).toEqual([{ n: 1 }])
  })

  test('a call fails with UNSERIALIZABLE when its input, its result or the state cannot be copied', async () => {
    const { open, until } = openWorld()
    const bad = defineEntity('bad', {
      state: () => ({ value: undefined as unknown }),
      handlers: {
        store: (self) => {
          self.state.value = () => 1
        },
        reply: () => () => 1,
        take: (_self, _value: unknown) => 'taken',
        fine: () => 'fine',
      },
      queries: {
        change: (self) => {
          Object.assign(self.state, { value: 1 })
        },
      },
    })
    const one = open(bad).entity(bad, 'a')
    await expect(until(one.store())).rejects.toMatchObject(rejected('UNSERIALIZABLE'))
    await expect(until(one.reply())).rejects.toMatchObject(rejected('UNSERIALIZABLE'))
    await expect(until(one.take(() => 1))).rejects.toMatchObject(rejected('UNSERIALIZABLE'))
    await expect(until(one.change())).rejects.toBeInstanceOf(TypeError)
    expect(await until(one.fine())).toBe('fine')
  })

  test('if a handler changes the state of its entity after it has returned, it gets an exception', async () => {
    const { open, until, sleep, pass } = openWorld()
    const late: unknown[] = []
    const careless = defineEntity('careless', {
      state: () => ({ items: [] as string[] }),
      handlers: {
        add: (self, item: string) => {
          const { state } = self
          state.items.push(item)
          void sleep(100).then(() => {
            for (const change of [() => state.items.push('late'), () => self.state.items.push('late')])
              try {
                change()
              } catch (error) {
                late.push(error)
              }
          })
        },
      },
      queries: { items: (self) => self.state.items },
    })
    const one = open(careless).entity(careless, 'a')
    await until(one.add('a'))
    await pass(200)
    await until(one.add('b'))
    expect(late).toMatchObject([{ name: 'TypeError' }, rejected('CLOSED')])
    expect(await until(one.items())).toEqual(['a', 'b'])
  })
})

test('during an outage, Troupe tries to load or store an entity for as long as the caller waits', async () => {
  const counter = defineEntity('counter', {
    state: () => ({ n: 0 }),
    handlers: { add: (self) => ++self.state.n },
    queries: { get: (self) => self.state.n },
  })
  let isOut = true
  const refuse = async (): Promise<void> => {
    if (!isOut) return
    await world.sleep(10_000)
    throw new TroupeError('NO_QUORUM', 'no node leads the shard')
  }
  const world: EntityWorld = openWorld(({ maps, transactions }) => {
    if (transactions === undefined) throw new Error('the memory driver has transactions')
    const commit: typeof transactions.commit = (...given) => refuse().then(() => transactions.commit(...given))
    return {
      maps: replacing(maps, { get: (...given) => refuse().then(() => maps.get(...given)) }),
      transactions: replacing(transactions, { commit }),
    }
  })
  const one = world.open(counter).entity(counter, 'a')
  const patient = one.with({ timeout: 60_000 })
  const calls = Promise.all([patient.add(), patient.get()])
  await expect(world.until(one.with({ timeout: 500 }).get())).rejects.toMatchObject({ code: 'TIMEOUT' })
  await world.pass(30_000)
  isOut = false
  const [added] = await world.until(calls)
  expect(added).toBe(1)

  isOut = true
  const again = patient.add()
  await world.pass(30_000)
  isOut = false
  expect(await world.until(again)).toBe(2)
})

/** The type of the definitions whose handlers call each other. */
const asking = defineEntity('node', {
  state: () => ({}),
  handlers: { ask: (_self: EntitySelf<object>, ..._path: string[]): string => '' },
})
