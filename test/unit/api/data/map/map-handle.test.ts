import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import type { MapDefinition, TroupeMap } from '../../../../../src/api/data/map/map.ts'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { MapHandle } from '../../../../../src/api/data/map/map-handle.ts'
import { Computations } from '../../../../../src/api/data/map/remember.ts'
import { Trimmer } from '../../../../../src/api/data/map/trimmer.ts'
import { UpdateQueues } from '../../../../../src/api/data/map/update-queue.ts'
import { WriteQueues } from '../../../../../src/api/data/map/write-queue.ts'
import type { StandardSchema } from '../../../../../src/api/data/schema.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { lazy } from '../../../../../src/base/lazy.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { ValueCodec } from '../../../../../src/base/value/codec.ts'
import type { Maps, Watches } from '../../../../../src/contract/contract.ts'
import { completeDriver } from '../../../../../src/contract/middleware/complete.ts'
import { namespacedDriver } from '../../../../../src/contract/middleware/namespaced.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { openWorld } from '../../message/world.ts'

const codec = new ValueCodec()
const ending = new AbortController().signal
const clock = { now: () => 0, wallTime: () => 0 }
const counted = defineMap<number>('counted')
const ports = {
  clock,
  scheduler: new EventQueue(),
  random: new SeededRandom(1),
  driver: completeDriver(memoryDriver()),
}
const unused = {
  random: ports.random,
  trimmer: new Trimmer({ ...ports, closed: ending }),
  computations: lazy(() => new Computations({ ...ports, codec, closed: ending })),
}

function handleOf<Value, Input>(
  definition: MapDefinition<Value, Input>,
  driver = memoryDriver(),
  overrides: Partial<Maps & Watches> = {},
): TroupeMap<Value, Input> {
  const { maps } = driver
  const facet: Maps & Watches = {
    get: maps.get.bind(maps),
    set: maps.set.bind(maps),
    delete: maps.delete.bind(maps),
    scan: maps.scan.bind(maps),
    watch: maps.watch.bind(maps),
    ...overrides,
  }
  return new MapHandle(definition, {
    driver: completeDriver({ ...driver, maps: facet, watches: facet }),
    codec,
    pool: undefined,
    clock,
    scheduler: new EventQueue(),
    updates: new UpdateQueues(),
    writes: new WriteQueues(),
    ending,
    closed: ending,
    ...unused,
  })
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const collected: Item[] = []
  for await (const item of items) collected.push(item)
  return collected
}

describe('maps of tenants', () => {
  test('a map that is sharded by the directory refuses a key without a tenant, and says why', async () => {
    const map = handleOf(defineMap('carts', { sharding: 'directory' }))
    await map.set('acme/cart-1', 1)
    expect((await map.get('acme/cart-1'))?.value).toBe(1)
    for (const key of ['acme', '/cart-1']) {
      await expect(map.set(key, 1)).rejects.toThrow("must be a tenant, a slash and any text, such as 'acme/cart-1'")
      await expect(map.get(key)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
  })
})

describe('values', () => {
  test('a map returns every value that structured clone can copy unchanged', async () => {
    const map = handleOf(defineMap('any'))
    const values = [
      null,
      0,
      1n << 80n,
      '',
      'é😀',
      [1, [2]],
      { a: { b: [] } },
      new Date(7),
      new Map([[{ k: 1 }, new Set([1])]]),
    ]
    for (const value of values) {
      await map.set('key', value)
      expect((await map.get('key'))?.value).toEqual(value)
    }
  })

  test('undefined, functions and values that are too large are refused before anything is sent', async () => {
    const map = handleOf(defineMap('any'))
    await expect(map.set('key', undefined)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(map.set('key', () => 1)).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
    await expect(map.set('key', Promise.resolve(1))).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
    await expect(map.set('key', new Uint8Array(1024 * 1024 + 1))).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect(await map.get('key')).toBeUndefined()
  })
})

describe('a call', () => {
  const map = handleOf(counted)
  const unknown = { retries: 3 } as object

  test('an unknown option rejects the call, or throws at once if the call returns an iterable', async () => {
    const coded = { code: 'INVALID_ARGUMENT', message: expect.stringContaining("has no option 'retries'") }
    await expect(map.get('a', unknown)).rejects.toMatchObject(coded)
    await expect(map.set('a', 1, unknown)).rejects.toMatchObject(coded)
    await expect(map.delete('a', unknown)).rejects.toMatchObject(coded)
    await expect(map.update('a', () => 1, unknown)).rejects.toMatchObject(coded)
    expect(() => map.scan(unknown)).toThrow(expect.objectContaining(coded))
    expect(() => map.watch(unknown)).toThrow(expect.objectContaining(coded))
    expect(() => map.watch({ range: { form: 'a' } as object })).toThrow("did you mean 'from'?")
  })

  test.each([
    ['timeout', { timeout: 0 }],
    ['timeout', { timeout: Number.NaN }],
    ['timeout', { timeout: '5' as unknown as number }],
    ['signal', { signal: {} as AbortSignal }],
    ['read', { read: 'eventual' as 'local' }],
    ['read', { read: { maxStaleness: -1 } }],
  ])('a call of a map refuses a malformed %s: %o', async (name, options) => {
    const coded = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(name) }
    await expect(map.get('a', options)).rejects.toMatchObject(coded)
  })

  test('an ifRevision that is no bigint is refused', async () => {
    for (const ifRevision of [0, -1n, '1']) {
      const options = { ifRevision: ifRevision as bigint }
      await expect(map.set('a', 1, options)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
  })

  test('a call whose signal has already aborted rejects with the reason and does not reach the driver', async () => {
    const unreachable = (): never => expect.unreachable('the driver was called')
    const untouched = handleOf(counted, memoryDriver(), { get: unreachable, set: unreachable, delete: unreachable })
    const reason = new Error('too late')
    const options = { signal: AbortSignal.abort(reason) }
    await expect(untouched.get('a', options)).rejects.toBe(reason)
    await expect(untouched.set('a', 1, options)).rejects.toBe(reason)
    await expect(untouched.delete('a', options)).rejects.toBe(reason)
    await expect(untouched.update('a', () => 1, options)).rejects.toBe(reason)
  })
})

describe('a schema', () => {
  const User = z.object({ name: z.string().trim().min(1), visits: z.number().default(0) })
  const users = defineMap('users', { schema: User })

  test('a map stores the value that the schema returns', async () => {
    const map = handleOf(users)
    await map.set('ann', { name: ' Ann ' })
    expect((await map.get('ann'))?.value).toEqual({ name: 'Ann', visits: 0 })
  })

  test('a value that does not fit the schema is refused with the path of each issue', async () => {
    const map = handleOf(users)
    const bad = { name: '', visits: 'many' } as unknown as { name: string }
    await expect(map.set('ann', bad)).rejects.toMatchObject({
      code: 'VALIDATION',
      details: { issues: [{ path: ['name'] }, { path: ['visits'] }] },
    })
    expect(await map.get('ann')).toBeUndefined()
  })

  test('when a stored value no longer fits the schema, get, scan and watch refuse it and name its key', async () => {
    const driver = memoryDriver()
    await driver.maps.set('users', 'old', codec.encode({ title: 'Dr' }), {})
    const map = handleOf(users, driver)
    const coded = { code: 'VALIDATION', message: expect.stringContaining("'old'") }
    await expect(map.get('old')).rejects.toMatchObject(coded)
    const readAll = async (items: AsyncIterable<unknown>): Promise<void> => {
      for await (const item of items) expect(item).toHaveProperty('value', 'never')
    }
    await expect(readAll(map.scan())).rejects.toMatchObject(coded)
    await expect(readAll(map.watch({ from: 0n }))).rejects.toMatchObject(coded)
  })

  test('a map accepts an asynchronous schema', async () => {
    const later: StandardSchema<string> = {
      '~standard': {
        version: 1,
        vendor: 'test',
        validate: async (value) => (value === 'good' ? { value } : { issues: [{ message: 'not good' }] }),
      },
    }
    const map = handleOf(defineMap('later', { schema: later }))
    await map.set('a', 'good')
    expect((await map.get('a'))?.value).toBe('good')
    expect((await map.update('a', (value) => value ?? 'none')).value).toBe('good')
    expect((await collect(map.scan())).map(({ value }) => value)).toEqual(['good'])
    await expect(map.set('a', 'bad')).rejects.toMatchObject({ code: 'VALIDATION' })
  })
})

describe('update', () => {
  test('update passes the present value, or undefined for an absent key, and resolves with the stored value', async () => {
    const map = handleOf(counted)
    expect((await map.update('n', (n = 0) => n + 1)).value).toBe(1)
    const second = await map.update('n', async (n = 0) => n + 1)
    expect(second).toEqual({ ...(await map.get('n')), value: 2 })
  })

  test('many updates at the same time each take effect exactly once', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 20 }), async (amounts) => {
        const map = handleOf(counted)
        await Promise.all(amounts.map((amount) => map.update('n', (n = 0) => n + amount)))
        expect((await map.get('n'))?.value ?? 0).toBe(amounts.reduce((sum, amount) => sum + amount, 0))
      }),
    )
  })

  test('an update whose function throws rejects with that error and changes nothing', async () => {
    const map = handleOf(counted)
    await map.set('n', 1)
    const mine = new Error('mine')
    const attempt = map.update('n', () => {
      throw mine
    })
    await expect(attempt).rejects.toBe(mine)
    expect((await map.get('n'))?.value).toBe(1)
  })

  test('an update whose function returns undefined is refused and changes nothing', async () => {
    const map = handleOf(counted)
    await map.set('n', 1)
    const forgetful = (() => undefined) as unknown as () => number
    await expect(map.update('n', forgetful)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect((await map.get('n'))?.value).toBe(1)
  })

  test('an update that meets a conflict each time ends with TIMEOUT and has the last conflict as its cause', async () => {
    let now = 0
    const driver = completeDriver(memoryDriver())
    const parts = {
      driver,
      codec,
      pool: undefined,
      scheduler: new EventQueue(),
      updates: new UpdateQueues(),
      writes: new WriteQueues(),
      ending,
      closed: ending,
      ...unused,
    }
    const map = new MapHandle(counted, { ...parts, clock: { now: () => now, wallTime: () => 0 } })
    const attempt = map.update(
      'n',
      async () => {
        now += 400
        await driver.maps.set('counted', 'n', codec.encode(-1), {})
        return 1
      },
      { timeout: 1000 },
    )
    await expect(attempt).rejects.toMatchObject({ code: 'TIMEOUT', cause: { code: 'CONFLICT' } })
    expect((await map.get('n'))?.value).toBe(-1)
  })

  test('an update does not repeat a write whose outcome is unknown', async () => {
    const unknown = new TroupeError('OUTCOME_UNKNOWN', 'no answer', { details: { operationId: '7' } })
    const map = handleOf(counted, memoryDriver(), { set: () => Promise.reject(unknown) })
    await expect(map.update('n', () => 1)).rejects.toStrictEqual(unknown)
  })
})

describe('scan', () => {
  const keys = ['a', 'b/1', 'b/2', 'b\u{10ffff}', 'c']
  async function filled(): Promise<TroupeMap<number>> {
    const map = handleOf(counted)
    for (const [at, key] of keys.entries()) await map.set(key, at)
    return map
  }

  test('a scan yields keys, decoded values and revisions in key order', async () => {
    const entries = await collect((await filled()).scan())
    expect(entries.map(({ key, value }) => [key, value])).toEqual(keys.map((key, at) => [key, at]))
  })

  test('a scan can be limited to a prefix or a range, reversed, and cut at a limit', async () => {
    const map = await filled()
    const keysOf = async (options: Parameters<typeof map.scan>[0]): Promise<string[]> =>
      (await collect(map.scan(options))).map(({ key }) => key)
    expect(await keysOf({ prefix: 'b' })).toEqual(['b/1', 'b/2', 'b\u{10ffff}'])
    expect(await keysOf({ prefix: 'b/' })).toEqual(['b/1', 'b/2'])
    expect(await keysOf({ from: 'b/2' })).toEqual(['b/2', 'b\u{10ffff}', 'c'])
    expect(await keysOf({ until: 'b/2' })).toEqual(['a', 'b/1'])
    expect(await keysOf({ reverse: true, limit: 2 })).toEqual(['c', 'b\u{10ffff}'])
    expect(await keysOf({ limit: 0 })).toEqual([])
  })

  test('a scan refuses a prefix together with a range, and a malformed limit', () => {
    const map = handleOf(counted)
    expect(() => map.scan({ prefix: 'a', from: 'b' })).toThrow('`prefix` cannot be combined with `from` or `until`')
    for (const limit of [-1, 1.5, Number.NaN, '3' as unknown as number]) {
      expect(() => map.scan({ limit })).toThrow('`limit` must be an integer of at least 0, or Infinity')
    }
  })

  test('a second loop over a scan starts again from the beginning', async () => {
    const scan = (await filled()).scan()
    expect(await collect(scan)).toEqual(await collect(scan))
  })
})

describe('watch', () => {
  test('a watch yields decoded changes, and a watch from the cursor of a change begins right after that change', async () => {
    const map = handleOf(counted)
    const { revision } = await map.set('a', 0)
    await map.set('a', 1)
    await map.delete('a')
    const first = map.watch({ from: revision })[Symbol.asyncIterator]()
    const set = (await first.next()).value
    expect(set).toMatchObject({ type: 'set', key: 'a', value: 1 })
    const second = map.watch({ from: set.cursor })[Symbol.asyncIterator]()
    expect((await second.next()).value).toMatchObject({ type: 'delete', key: 'a' })
  })

  test('a watch can be limited to a prefix or a range', async () => {
    const map = handleOf(counted)
    for (const key of ['a', 'b/1', 'c']) await map.set(key, 0)
    const byPrefix = map.watch({ prefix: 'b/', from: 0n })[Symbol.asyncIterator]()
    const byRange = map.watch({ range: { from: 'b/2' }, from: 0n })[Symbol.asyncIterator]()
    expect((await byPrefix.next()).value.key).toBe('b/1')
    expect((await byRange.next()).value.key).toBe('c')
  })

  test('a waiting watch ends when its loop is left or its signal aborts', async () => {
    const map = handleOf(counted)
    const left = map.watch()[Symbol.asyncIterator]()
    const waiting = left.next()
    await left.return?.()
    expect((await waiting).done).toBe(true)

    const controller = new AbortController()
    const loop = collect(map.watch({ signal: controller.signal }))
    controller.abort('enough')
    await expect(loop).rejects.toBe('enough')
  })

  test('a watch refuses a malformed position', () => {
    expect(() => handleOf(counted).watch({ from: 5 as unknown as bigint })).toThrow('`from` must be a revision')
  })
})

describe('an asynchronous schema', () => {
  const cents: StandardSchema<{ cents: number }> = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: async (given) => {
        const value = given as { cents: number }
        await Promise.resolve()
        return value.cents >= 0 ? { value } : { issues: [{ message: 'less than nothing' }] }
      },
    },
  }

  test('an asynchronous schema validates the value as it was at the call, even if the program changes it meanwhile', async () => {
    const map = handleOf(defineMap('accounts', { schema: cents }))
    for (const change of [-250, 250]) {
      const account = { cents: 100 }
      const stored = map.set('ann', account)
      account.cents += change
      await stored
      expect((await map.get('ann'))?.value).toEqual({ cents: 100 })
    }
  })
})

describe('many updates of one key', () => {
  test('updates of one key run one after the other, so that none has to start again', async () => {
    const map = handleOf(counted)
    let calls = 0
    const visit = (count = 0): number => {
      calls++
      return count + 1
    }
    const visits = await Promise.all(Array.from({ length: 200 }, () => map.update('n', visit)))
    expect(calls).toBe(200)
    expect(visits.map(({ value }) => value)).toEqual(Array.from({ length: 200 }, (_, at) => at + 1))
    expect(new Set(visits.map(({ revision }) => revision)).size).toBe(200)
  })

  test('an update with a slow function delays the others for a second at most, and none is lost', async () => {
    const { troupe, time, pass } = openWorld()
    const map = troupe.map(counted)
    const ends: string[] = []
    const slow = (count = 0): Promise<number> =>
      new Promise((resolve) => void time.at(time.now() + 3000, () => resolve(count + 1)))
    void map.update('n', slow).then(() => ends.push('slow'))
    void map.update('n', (count = 0) => count + 1).then(() => ends.push('quick'))
    await pass(1500)
    expect(ends).toEqual(['quick'])
    await pass(8000)
    expect([ends, (await map.get('n'))?.value]).toEqual([['quick', 'slow'], 2])
  })

  test('updates of a key continue after one that was aborted and after one that failed', async () => {
    const { troupe, pass } = openWorld()
    const map = troupe.map(counted)
    const stop = new AbortController()
    const never = (): Promise<number> => new Promise(() => undefined)
    const ends = [
      map.update('n', never, { timeout: 500 }),
      map.update('n', () => 1, { signal: stop.signal }),
      map.update('n', () => {
        throw new Error('mine')
      }),
      map.update('n', (count = 0) => count + 1),
    ].map((end) =>
      end.then(
        ({ value }) => value,
        (error: unknown) => (error as Error).message,
      ),
    )
    await pass(0)
    stop.abort(new Error('enough'))
    await pass(1000)
    expect(await Promise.all(ends)).toEqual([expect.stringContaining('did not finish within'), 'enough', 'mine', 1])
  })
})

test('a stored value that cannot be decoded throws an error only when its `value` is read, so the loop over the map goes on', async () => {
  const driver = memoryDriver()
  const map = handleOf(counted, driver)
  await map.set('a', 1)
  await driver.maps.set('counted', 'b', Uint8Array.of(77), {})
  await map.set('c', 3)
  const read = (entry: { readonly value: number }): unknown => {
    try {
      return entry.value
    } catch (error) {
      return (error as TroupeError).code
    }
  }
  expect((await collect(map.scan())).map(read)).toEqual([1, 'DATA_DAMAGED', 3])
  const seen: unknown[] = []
  for await (const change of map.watch({ from: 0n })) {
    seen.push(change.type === 'set' && read(change))
    if (change.key === 'c') break
  }
  expect(seen).toEqual([1, 'DATA_DAMAGED', 3])
})

describe('the option `ack`', () => {
  test.each([
    [{ ack: 'majority' }, "`ack` must be 'leader', 'quorum' or 'all', got 'majority'"],
    [{ ack: 'leader', ifRevision: 0n }, "`ifRevision` cannot be used with `ack: 'leader'`"],
    [{ ack: 'leader', fence: { name: 'l', token: 1n } }, "`fence` cannot be used with `ack: 'leader'`"],
  ])('a write with the options %o is refused, and changes nothing', async (options, message) => {
    const map = handleOf(counted)
    await map.set('a', 1)
    const refusal = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(message) }
    await expect(map.set('a', 2, options as never)).rejects.toMatchObject(refusal)
    await expect(map.delete('a', options as never)).rejects.toMatchObject(refusal)
    expect((await map.get('a'))?.value).toBe(1)
  })

  test("a driver without levels of acknowledgement refuses 'all', and gives 'leader' its ordinary guarantee", async () => {
    const map = handleOf(counted)
    const receipt = expect.objectContaining({ guarantee: 'linearizable' })
    expect(await map.set('a', 1, { ack: 'leader' })).toEqual({ receipt })
    await expect(map.set('a', 2, { ack: 'all' })).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    expect((await map.get('a'))?.value).toBe(1)
    expect(await map.delete('a', { ack: 'leader' })).toEqual({ receipt })
    expect(await map.get('a')).toBeUndefined()
  })

  test('a write with `ack` stays in its namespace', async () => {
    const driver = completeDriver(memoryDriver())
    const { maps } = namespacedDriver(driver, 'shop')
    await maps.writeWithAck?.('m', 'a', Uint8Array.of(1), { ack: 'all' })
    expect((await maps.get('m', 'a', {})).value).toEqual(Uint8Array.of(1))
    expect((await driver.maps.get('m', 'a', {})).value).toBeUndefined()
  })
})
