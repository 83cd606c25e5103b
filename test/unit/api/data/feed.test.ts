/** The option `feed` of maps and entities, in the memory driver and on a node. */

import { describe, expect, onTestFinished, test } from 'vitest'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  memoryDriver,
  type OpenOptions,
  open,
  type Troupe,
} from '../../../../src/entry/index.ts'

const changes = defineTopic('changes', { partitions: 1 })
const cart = defineEntity('cart', {
  feed: changes,
  state: () => ({ items: [] as string[] }),
  handlers: {
    add: (self, item: string) => void self.state.items.push(item),
    remind: (self) => self.setTimer('add', { cron: '0 3 1 1 *', input: ['late'] }),
  },
})

type Entities = NonNullable<OpenOptions['entities']>

async function read(troupe: Troupe, count: number): Promise<unknown[][]> {
  const found: unknown[][] = []
  for await (const { records } of troupe.topic(changes).subscribe({ from: 'earliest' })) {
    found.push(...records.map(({ headers, key, value }) => [headers['troupe-change'], key, value]))
    if (found.length >= count) break
  }
  return found
}

describe.each([
  ['the memory driver', (entities: Entities) => open({ driver: memoryDriver(), entities })],
  ["Troupe's engine", (entities: Entities) => open({ entities, logLevel: 'error' })],
])('on %s', { tags: 'long' }, (_, opened) => {
  async function start(entities: Entities = [cart]): Promise<Troupe> {
    const troupe: Troupe = await opened(entities)
    onTestFinished(() => troupe.close())
    return troupe
  }

  test('a definition without a feed leaves it, and `feed: false` removes it', async () => {
    const troupe = await start()
    const plain = troupe.map(defineMap('stock'))
    await plain.set('tea', 1)
    await troupe.map(defineMap('stock', { feed: { to: changes, existing: true } })).get('tea')
    await read(troupe, 1)
    await plain.increment('tea', 1)
    await troupe.transaction((t) => t.delete(defineMap('stock'), 'tea'))
    await read(troupe, 3)
    await troupe.map(defineMap('stock', { feed: false })).set('tea', 3)
    await troupe.map(defineMap('stock', { feed: changes })).set('tea', 4)
    expect(await read(troupe, 4)).toEqual([
      ['set', 'tea', 1],
      ['set', 'tea', 2],
      ['delete', 'tea', 2],
      ['set', 'tea', 4],
    ])
  })

  test('writers that outrun a feed are not refused, and each write is sent', async () => {
    const troupe = await start()
    const stock = troupe.map(defineMap('stock', { feed: changes }))
    const values = Array.from({ length: 1500 }, (_value, at) => at)
    await Promise.all(values.map((at) => stock.set('tea', at, { timeout: '5m' })))
    expect((await read(troupe, values.length)).map(([, , value]) => value)).toEqual(values)
  })

  test('the feed of an entity has each new state, and no record for a timer', async () => {
    const troupe = await start()
    const large = 'x'.repeat(5000)
    const entity = troupe.entity(cart, 'a')
    await entity.add(large)
    await entity.remind()
    await entity.add('tea')
    await troupe.entities(cart).delete('a')
    expect(await read(troupe, 3)).toEqual([
      ['set', 'a', { items: [large] }],
      ['set', 'a', { items: [large, 'tea'] }],
      ['delete', 'a', { items: [large, 'tea'] }],
    ])
  })

  test('a program can set a feed again that it has removed', async () => {
    const troupe = await start()
    for (const [count, feed] of ([changes, false, changes] as const).entries())
      await troupe.map(defineMap('stock', { feed })).set('tea', count)
    expect((await read(troupe, 2)).map(([, , value]) => value)).toEqual([0, 2])
  })

  test('the feed of an entity with `downgrade` has its newer shape', async () => {
    const shapes = { version: 2, upgrade: () => ({ coupon: '' }), downgrade: () => ({}) }
    const order = defineEntity('order', {
      ...shapes,
      feed: changes,
      state: () => ({ coupon: '' }),
      handlers: { use: (self, coupon: string) => void Object.assign(self.state, { coupon }) },
    })
    const troupe = await start([order])
    for (const coupon of 'ab') await troupe.entity(order, 'a').use(coupon)
    expect((await read(troupe, 1))[0]).toEqual(['set', 'a', { coupon: 'a' }])
    expect((await read(troupe, 2))[1]).toEqual(['set', 'a', { coupon: 'b' }])
  })
})

test('of two definitions that a program uses at once, the feed of the later one stays', async () => {
  const driver = memoryDriver()
  const setFeed = driver.maps.setFeed?.bind(driver.maps)
  driver.maps.setFeed = async (map, feed, options) => {
    for (let calls = feed?.to.name === 'first' ? 50 : 0; calls > 0; calls--) await driver.maps.get(map, 'a', {})
    return setFeed?.(map, feed, options)
  }
  await using troupe = await open({ driver })
  await Promise.all(['first', 'second'].map((to) => troupe.map(defineMap('stock', { feed: defineQueue(to) })).get('a')))
  expect(await driver.maps.feeds?.({})).toMatchObject([{ target: 'second' }])
})

test('a conversion moves the feed, sends no copies, and refuses keys that would expire twice', {
  tags: 'long',
}, async () => {
  await using troupe = await open({ logLevel: 'error' })
  const [stock, placed] = [defineMap('stock', { feed: changes }), defineMap('stock', { placement: 'shop' })]
  await troupe.map(stock).set('tea', 1, { ttl: '1d' })
  await expect(troupe.cluster.convert(stock, placed)).rejects.toThrow('keys that expire')
  await troupe.map(stock).set('tea', 2)
  await troupe.cluster.convert(stock, placed)
  await troupe.map(placed).set('tea', 3)
  expect((await read(troupe, 3)).map(([, , value]) => value)).toEqual([1, 2, 3])
})

test('a new definition with a feed that is opened during its conversion sends no copies', {
  tags: 'long',
}, async () => {
  await using troupe = await open({ logLevel: 'error' })
  const [stock, placed] = [
    defineMap('stock', { feed: changes }),
    defineMap('stock', { placement: 'shop', feed: changes }),
  ]
  await troupe.map(defineMap('stock')).setMany(Array.from({ length: 5000 }, (_, at) => [`k${at}`, 1]))
  await troupe.map(stock).get('tea')
  await troupe.cluster.convert(stock, defineMap('stock', { placement: 'shop' }), {
    onProgress: ({ phase }) => void (phase === 'copying' && troupe.map(placed).get('tea', { timeout: '1m' })),
  })
  await troupe.map(placed).set('tea', 3, { timeout: '1m' })
  expect((await read(troupe, 1)).slice(0, 2)).toEqual([['set', 'tea', 3]])
})

test("on Troupe's engine, a map with `sharding` cannot have a feed", { tags: 'long' }, async () => {
  await using troupe = await open({ logger: { debug() {}, info() {}, warn() {}, error() {} } })
  for (const sharding of ['range', 'directory', 'hash-range'] as const) {
    const map = troupe.map(defineMap(sharding, { sharding, feed: changes }))
    await expect(map.set('shop/tea', 1)).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  }
})

test.each([{ limit: 9, overflow: 'drop-oldest' }, { perKey: { limit: 9 } }] as const)(
  'a queue with %j cannot be the target of a feed',
  (rules) => {
    const define = () => defineMap('m', { feed: defineQueue('changes', rules) })
    expect(define).toThrow(expect.objectContaining({ code: 'UNSUPPORTED' }))
  },
)

test.each([{ consensus: 'paxos' }, { consistency: 'eventual', merge: 'keep-both' }])(
  'a map with %j cannot have a feed',
  (kind) => {
    expect(() => defineMap('m', { ...(kind as object), feed: changes })).toThrow(
      expect.objectContaining({ code: 'UNSUPPORTED' }),
    )
  },
)

test('an entity that keeps events cannot have a feed, and removes an earlier one', () => {
  expect(defineEntity('e', { state: () => 0, apply: (state) => state, handlers: {} }).feed).toBe(false)
  const define = () => defineEntity('e', { state: () => 0, apply: (state) => state, handlers: {}, feed: changes })
  expect(define).toThrow(expect.objectContaining({ code: 'UNSUPPORTED' }))
})

test.each([true, null, 'changes', defineMap('m'), { to: changes, existing: 1 }, { to: changes, from: 0 }])(
  'the feed %j is refused',
  (feed) => {
    expect(() => defineMap('m', { feed: feed as never })).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }))
  },
)

test.each([
  [
    'a driver without feeds',
    () => {
      const driver = memoryDriver()
      return { driver: { ...driver, maps: Object.assign(driver.maps, { setFeed: undefined }) } }
    },
  ],
  ['a program with several engines', () => ({ drivers: { maps: memoryDriver(), queues: memoryDriver() } })],
])('%s refuses the writes of a map with a feed', async (_, engines) => {
  const troupe: Troupe = await open({ ...engines(), logger: { debug() {}, info() {}, warn() {}, error() {} } } as never)
  onTestFinished(() => troupe.close())
  const stock = defineMap('stock', { feed: defineQueue('changes') })
  await expect(troupe.map(stock).set('tea', 1)).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  await expect(troupe.transaction((t) => t.set(stock, 'tea', 1))).rejects.toMatchObject({ code: 'UNSUPPORTED' })
})
