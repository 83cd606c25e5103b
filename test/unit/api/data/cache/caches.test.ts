import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { Maps } from '../../../../../src/contract/contract.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  type MapOptions,
  type Troupe,
  type TroupeMap,
} from '../../../../../src/entry/index.ts'
import { allocateMeters } from '../../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../../src/telemetry/metric/meters.ts'
import { openWorld, settle, type World } from '../../message/world.ts'

const shop = defineEntity('shop', {
  state: () => ({}),
  handlers: { price: (self, value: number) => self.set(plain, 'a', value) },
})
const plain = defineMap<number>('prices', { placement: 'shop' })
const cached = defineMap<number>('prices', { placement: 'shop', cache: true })

interface Setup extends World {
  /** The program with the cache. The world's own Troupe is another program. */
  readonly reader: Troupe
  readonly map: TroupeMap<number>
  /** The same map in the other program. */
  readonly other: TroupeMap<number>
  readonly questions: () => number
}

type Replace = (maps: Maps) => Partial<Record<keyof Maps, unknown>>

/** Answers only the questions that begin a lease, as if all invalidations were lost. */
const deaf: Replace = (maps) => ({
  changedKeys: (...args: Parameters<Required<Maps>['changedKeys']>) =>
    args[2].since === undefined ? maps.changedKeys?.(...args) : new Promise(() => {}),
})

function setUp(
  replace: Replace = () => ({}),
  options: MapOptions = { cache: true },
  entities = [] as (typeof shop)[],
): Setup {
  const world = openWorld()
  const { driver, time } = world
  const replaced = replace(driver.maps)
  let questions = 0
  const maps = new Proxy(driver.maps, {
    get: (target, name) => {
      const method = Object.hasOwn(replaced, name)
        ? Reflect.get(replaced, name)
        : Reflect.get(target, name)?.bind(target)
      if (name !== 'changedKeys' || method === undefined) return method
      return (...args: unknown[]) => {
        questions++
        return method(...args)
      }
    },
  })
  const memory = allocateMeters()
  const counting = { meters: new Meters(memory), regularly: () => {} }
  const metrics = { memories: [memory], origin: {}, usage: () => ({ residentBytes: 0, cpuSeconds: 0 }), counting }
  const ports = { clock: time, scheduler: time, random: new SeededRandom(8) }
  const reader = createTroupe({ driver: { ...driver, maps }, ...ports, metrics, entities })
  const map = reader.map(defineMap<number>('prices', { placement: 'shop', ...options }))
  return { ...world, reader, map, other: world.troupe.map(plain), questions: () => questions }
}

/** Reads a key, and returns its value with the guarantee. */
async function read(map: TroupeMap<number>, key = 'a'): Promise<unknown[]> {
  const { value, receipt } = await map.get(key, { receipt: true })
  return [value, receipt.guarantee]
}

/** Like `setUp`, with the value 1 of the key 'a' in the cache. */
async function warm(replace?: Replace, options?: MapOptions): Promise<Setup> {
  const setup = setUp(replace, options)
  await setup.other.set('a', 1)
  expect([await read(setup.map), await read(setup.map)]).toEqual([
    [1, 'linearizable'],
    [1, 'cached'],
  ])
  return setup
}

describe('cached reads', () => {
  test('the write of another program invalidates a value and an absence, and leaves other keys', async () => {
    const { map, other, pass } = await warm()
    await map.getMany(['b', 'c'])
    expect([await map.get('b'), await read(map, 'b')]).toEqual([undefined, [undefined, 'cached']])
    await other.setMany(Object.entries({ a: 2, b: 3 }))
    await pass(10)
    expect([await read(map), await read(map, 'b'), await read(map, 'c')]).toEqual([
      [2, 'linearizable'],
      [3, 'linearizable'],
      [undefined, 'cached'],
    ])
  })

  test('the lease keeps an unchanged entry valid, and at most half as old as the bound', async () => {
    const { map, pass } = await warm()
    for (let round = 0; round < 40; round++) {
      await pass(170)
      const found = await map.get('a')
      expect(found?.receipt.guarantee).toBe('cached')
      expect(found?.receipt.ageMs).toBeLessThanOrEqual(500)
    }
  })

  test('without invalidations, an answer tells its age, and is never older than the bound', async () => {
    const { map, other, pass } = await warm(deaf, { cache: { maxStaleness: 300 } })
    await other.set('a', 2)
    await pass(300)
    expect(await map.get('a')).toMatchObject({ value: 1, receipt: { guarantee: 'cached', ageMs: 300 } })
    await pass(1)
    expect(await read(map)).toEqual([2, 'linearizable'])
  })

  test('each definition of a map keeps its own bound', async () => {
    const { reader, map, pass } = await warm(deaf)
    await pass(200)
    const strict = reader.map(defineMap<number>('prices', { placement: 'shop', cache: { maxStaleness: 100 } }))
    expect([await read(map), await read(strict)]).toEqual([
      [1, 'cached'],
      [1, 'linearizable'],
    ])
  })

  test('the time to live of a cached key counts down, and the key is absent from its expiry on', async () => {
    const { map, other, pass } = setUp(deaf)
    await other.set('a', 1, { ttl: 500 })
    await map.get('a')
    await pass(400)
    expect(await map.get('a')).toMatchObject({ ttl: 99, receipt: { guarantee: 'cached' } })
    await pass(100)
    expect(await map.get('a')).toBeUndefined()
  })

  test('the invalidation of a write does not drop the value of that write', async () => {
    const { map, pass } = await warm()
    await map.set('a', 2)
    await map.set('a', 3)
    await map.delete('b')
    await map.get('a')
    await pass(50)
    expect(await read(map)).toEqual([3, 'cached'])
  })

  test('an answer that a write has overtaken on its way is not kept', async () => {
    let gate: Promise<void> | undefined
    let open = (): void => {}
    const { map, other, pass } = await warm((maps) => ({
      get: (...args: Parameters<Maps['get']>) => Promise.all([maps.get(...args), gate]).then(([found]) => found),
    }))
    gate = new Promise((resolve) => {
      open = resolve
    })
    const late = map.getMany(['b', 'c'])
    await other.set('b', 2)
    await pass(20)
    await map.set('c', 3)
    open()
    expect(await late).toEqual([undefined, undefined])
    expect((await map.getMany(['b', 'c'])).map((found) => found?.value)).toEqual([2, 3])
  })

  test('a caller that changes its value does not change that of the next caller', async () => {
    const map = setUp().reader.map(defineMap<{ roles: string[] }>('users', { cache: true }))
    await map.set('ann', { roles: ['reader'] })
    for (let round = 0; round < 3; round++) expect((await map.get('ann'))?.value.roles.push('admin')).toBe(2)
  })

  test('the schema checks a cached value too', async () => {
    const { reader } = await warm()
    const mapWith = (schema: z.ZodType): TroupeMap<unknown> =>
      reader.map(defineMap('prices', { placement: 'shop', cache: true, schema }))
    await expect(mapWith(z.string()).get('a')).rejects.toMatchObject({ code: 'VALIDATION' })
    const late = mapWith(z.number().refine(async () => true))
    expect(await late.get('a')).toMatchObject({ value: 1, receipt: { guarantee: 'cached' } })
  })

  test('a loop of hits lets the event loop turn', async () => {
    const { map, pass } = await warm()
    let hits = 0
    const loop = async (): Promise<void> => {
      for (; hits < 17_000; hits++) await map.get('a')
    }
    const ended = loop()
    await settle()
    expect(hits).toBeLessThan(17_000)
    await pass(0)
    await ended
  })

  test('a metric counts hits and misses', async () => {
    const { reader, map } = await warm()
    await map.get('a')
    const { body } = await reader.metrics()
    expect(body).toContain('troupe_cache_reads_total{result="hit",name="prices@shop"} 2')
    expect(body).toContain('troupe_cache_reads_total{result="miss",name="prices@shop"} 1')
  })

  test('a hit is refused like any read after an abort, and once the Troupe is closed', async () => {
    const { reader, map } = await warm()
    await expect(map.get('a', { signal: AbortSignal.abort('enough') })).rejects.toBe('enough')
    await expect(map.get('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await reader.close()
    await expect(map.get('a')).rejects.toMatchObject({ code: 'CLOSED' })
  })
})

describe('a program without invalidations', () => {
  const jobs = defineQueue<number>('jobs', { placement: 'shop' })
  const WRITES: Record<string, [(setup: Setup) => Promise<unknown>, number | undefined]> = {
    'a definition without a cache': [({ reader }) => reader.map(plain).set('a', 2), 2],
    delete: [({ map }) => map.delete('a'), undefined],
    increment: [({ map }) => map.increment('a'), 2],
    touch: [({ map }) => map.touch('a', 5000), 1],
    getAndSet: [({ map }) => map.getAndSet('a', 2), 2],
    getAndDelete: [({ map }) => map.getAndDelete('a'), undefined],
    setMany: [({ map }) => map.setMany([['a', 2]]), 2],
    update: [({ map }) => map.update('a', () => 2), 2],
    clear: [({ map }) => map.clear(), undefined],
    "ack: 'leader'": [({ map }) => map.set('a', 2, { ack: 'leader' }), 2],
    "ack: 'all'": [({ map }) => map.set('a', 2, { ack: 'all' }), 2],
    'a lease': [async ({ reader }) => (await reader.lease()).set(plain, 'a', 2), 2],
    'the end of a lease': [
      async ({ reader, map }) => {
        const lease = await reader.lease()
        await lease.set(plain, 'a', 2)
        await map.get('a')
        await lease.end()
      },
      undefined,
    ],
    'a transaction': [({ reader }) => reader.transaction('shop', 'a', async (t) => t.set(cached, 'a', 2)), 2],
    'a handler': [
      async ({ reader, pass }) => {
        reader.queue(jobs).work(({ value }, context) => context.set(plain, 'a', value))
        await reader.queue(jobs).send(2, { key: 'a' })
        await pass(100)
      },
      2,
    ],
  }

  test.each(Object.entries(WRITES))('reads what it has written with %s', async (_, [write, value]) => {
    const setup = await warm(deaf)
    await write(setup)
    expect(await read(setup.map)).toEqual([value, 'linearizable'])
  })

  test('reads what its entity has written', async () => {
    const { reader, map, pass } = setUp(deaf, { cache: { maxStaleness: 60_000 } }, [shop])
    await map.get('a')
    expect(await read(map)).toEqual([undefined, 'cached'])
    const found = reader
      .entity(shop, 'x')
      .price(2)
      .then(() => read(map))
    await pass(5000)
    expect(await found).toEqual([2, 'linearizable'])
  })

  test('reads a write whose outcome is unknown, also one that takes effect later', async () => {
    const { reader, map, other } = await warm((maps) => ({
      ...deaf(maps),
      set: () => Promise.reject(new TroupeError('OUTCOME_UNKNOWN', 'no answer')),
    }))
    await expect(map.set('a', 2)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(await read(map)).toEqual([1, 'linearizable'])
    await other.set('a', 2)
    await reader.outcome('1.1.1')
    expect(await read(map)).toEqual([2, 'linearizable'])
  })

  const READS: Record<string, (setup: Setup) => Promise<unknown>> = {
    "read: 'linearizable'": async ({ map }) => (await map.get('a', { read: 'linearizable' }))?.value,
    'a definition without a cache': async ({ reader }) => (await reader.map(plain).get('a'))?.value,
    'a scan': async ({ map }) => (await map.scan()[Symbol.asyncIterator]().next()).value.value,
    'a watch': async ({ map }) => (await map.watch({ from: 1n })[Symbol.asyncIterator]().next()).value.value,
    'a transaction': ({ reader }) => reader.transaction('shop', 'a', (t) => t.get(cached, 'a')),
  }

  test.each(Object.entries(READS))('gets a newer value with %s, and never the older one again', async (_, show) => {
    const setup = await warm(deaf)
    await setup.other.set('a', 2)
    expect(await show(setup)).toBe(2)
    expect(await read(setup.map)).toEqual([2, 'linearizable'])
  })

  test('updates the newest value, at the first attempt', async () => {
    const { map, other } = await warm(deaf)
    await other.set('a', 5)
    const given: unknown[] = []
    await map.update('a', (value) => given.push(value))
    expect(given).toEqual([5])
  })

  test('remembers from its cache, and does not compute a value that another program has stored', async () => {
    const { map, other } = await warm(deaf)
    await map.get('b')
    await other.setMany(Object.entries({ a: 5, b: 6 }))
    const compute = (): never => expect.unreachable()
    expect([await map.remember('a', compute), await map.remember('b', compute)]).toEqual([1, 6])
  })
})

describe('the limits of a cache', () => {
  test('a full cache drops a key that nobody has read again', async () => {
    const { map } = await warm(undefined, { cache: { keys: 2 } })
    await map.get('b')
    await map.get('c')
    expect([await read(map, 'a'), await read(map, 'c'), await read(map, 'b')].map(([, how]) => how)).toEqual([
      'cached',
      'cached',
      'linearizable',
    ])
  })

  test('a cache stays within its bytes, and keeps no value that exceeds them', async () => {
    const map = setUp().reader.map(defineMap<string>('pages', { cache: { bytes: 10_000 } }))
    await map.setMany(Object.entries({ a: 'x'.repeat(6000), b: 'x'.repeat(6000), c: 'x'.repeat(11_000) }))
    const hits = []
    for (const key of 'aabbccba') hits.push((await map.get(key))?.receipt.guarantee === 'cached')
    expect(hits).toEqual([false, true, false, true, false, false, true, false])
  })

  test('a cache that nobody reads stops asking after ten seconds, and begins again with the next read', async () => {
    const { map, other, pass, questions } = await warm()
    await pass(10_500)
    const asked = questions()
    await other.set('a', 2)
    await pass(60_000)
    expect(questions()).toBe(asked)
    expect([await read(map), await read(map)]).toEqual([
      [2, 'linearizable'],
      [2, 'cached'],
    ])
  })

  test('a cache asks at most a hundred times a second, however often its map changes', async () => {
    const { other, pass, questions } = await warm()
    for (let round = 0; round < 200; round++) {
      await other.set('a', round)
      await pass(1)
    }
    expect(questions()).toBeLessThan(25)
  })

  test.each([
    ['omits', undefined],
    ['refuses', () => Promise.reject(new TroupeError('UNSUPPORTED', 'an old node'))],
  ])('a driver that %s the question for changed keys reads as usual', async (_, changedKeys) => {
    const { map } = setUp(() => ({ changedKeys }))
    for (let round = 0; round < 3; round++) expect(await read(map)).toEqual([undefined, 'linearizable'])
  })

  test.each([
    [{ cache: 'yes' }, '`cache` must be true, false, or'],
    [{ cache: { keys: 0 } }, 'cache.keys'],
    [{ cache: { bytes: Number.NaN } }, 'cache.bytes'],
    [{ cache: { maxStaleness: Number.POSITIVE_INFINITY } }, 'from 10ms to 1h'],
    [{ cache: { ttl: 5 } }, 'ttl'],
    [{ cache: true, consensus: 'paxos' }, '`cache`'],
    [{ cache: true, consistency: 'eventual', merge: 'keep-both' }, '`cache`'],
  ])('defineMap refuses %j', (options, text) => {
    expect(() => defineMap('prices', options as MapOptions)).toThrow(text)
  })
})
