import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { TroupeError } from '../../../../src/base/error.ts'
import type { Change, ScannedEntry } from '../../../../src/contract/contract.ts'
import { Cursor, readCursor } from '../../../../src/native/client/stream/layout.ts'
import { OPERATION } from '../../../../src/native/format/wire/request.ts'
import { text, World } from './world.ts'

const WHOLE = { from: '', until: '' }
const FORWARD = { reverse: false, limit: Number.POSITIVE_INFINITY }

async function take(watch: AsyncIterator<Change>, count: number): Promise<Change[]> {
  const taken: Change[] = []
  while (taken.length < count) taken.push((await watch.next()).value)
  return taken
}

async function keysOf(entries: AsyncIterable<ScannedEntry>): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of entries) keys.push(key)
  return keys
}

const rejectionOf = (promise: Promise<unknown>): Promise<TroupeError> =>
  promise.then(
    () => {
      throw new Error('resolved')
    },
    (error: TroupeError) => error,
  )

describe('a scan', () => {
  test('a scan returns the keys of all shards in order, forwards and backwards', { tags: 'long' }, async () => {
    const world = new World({ shards: 3 })
    const { maps } = world.driver()
    const keys = Array.from({ length: 5000 }, (_, at) => `key-${String(at).padStart(5, '0')}`)
    await world.time.until(Promise.all(keys.map((key) => maps.set('m', key, text(key), {}))))
    expect(await world.time.until(keysOf(maps.scan('m', WHOLE, FORWARD)))).toEqual(keys)
    const backwards = keysOf(maps.scan('m', WHOLE, { ...FORWARD, reverse: true }))
    expect(await world.time.until(backwards)).toEqual(keys.toReversed())
    const some = keysOf(maps.scan('m', { from: keys[100] ?? '', until: keys[3000] ?? '' }, { ...FORWARD, limit: 7 }))
    expect(await world.time.until(some)).toEqual(keys.slice(100, 107))
  })

  test('a scan with `read: local` needs no leader', async () => {
    const world = new World()
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text('1'), {}))
    world.leaders = world.leaders.map(() => '')
    expect(await world.time.until(keysOf(maps.scan('m', WHOLE, { ...FORWARD, read: 'local' })))).toEqual(['a'])
  })

  test('a scan that aborts while it waits for pages rejects with the reason, and causes no unhandled rejection', async () => {
    const world = new World()
    world.conduct = () => 'not-leader'
    const controller = new AbortController()
    const entries = world.driver().maps.scan('m', WHOLE, { ...FORWARD, signal: controller.signal })
    const first = rejectionOf(entries[Symbol.asyncIterator]().next())
    await world.time.advance(50)
    controller.abort(new Error('enough'))
    expect((await world.time.until(first)).message).toBe('enough')
  })
})

describe('a watch', () => {
  test('when its node loses a leadership, disconnects or crashes, a watch continues at another node, without gap or repetition', {
    tags: 'long',
  }, async () => {
    for (const fault of ['move', 'cut', 'crash'] as const) {
      const world = new World({ nodes: 3, direct: true, shards: 3 })
      const { maps, watches } = world.driver()
      const watch = watches.watch('m', WHOLE, {})[Symbol.asyncIterator]()
      const seen = take(watch, 300)
      for (let round = 0; round < 10; round++) {
        await world.time.advance(20)
        const keys = Array.from({ length: 30 }, (_, at) => `${round}-${at}`)
        await world.time.until(Promise.all(keys.map((key) => maps.set('m', key, text(key), {}))))
        const engine = world.engines[round % 3]
        for (const other of world.engines) other.isUp = true
        engine?.[fault]()
        world.elect(`n${((round + 1) % 3) + 1}`)
      }
      const changes = await world.time.until(seen)
      const keys = changes.map(({ key }) => key)
      expect(new Set(keys).size).toBe(300)
      await world.time.until(Promise.resolve(watch.return?.()))
      await world.time.settle()
      expect(world.watches.size).toBe(0)
    }
  })

  test('a watch yields its first change only when the watch has begun in all shards', async () => {
    const world = new World({ shards: 4 })
    const { maps, watches } = world.driver()
    await world.time.until(maps.get('m', 'a', {}))
    world.conduct = (_, { operation, shard }) =>
      operation === OPERATION.watch && shard === 3 ? 'not-leader' : 'answer'
    let isShown = false
    const watch = watches.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    const first = watch.next().then((result) => {
      isShown = true
      return result
    })
    const keys = Array.from({ length: 50 }, (_, at) => `${at}`)
    await world.time.until(Promise.all(keys.map((key) => maps.set('m', key, text('1'), {}))))
    expect(isShown).toBe(false)
    world.conduct = () => 'answer'
    expect((await world.time.until(first)).done).toBe(false)
  })

  test('a node sends a slow reader of a watch only as many changes as the reader has asked for, and all of them in the end', async () => {
    const world = new World({ shards: 1 })
    const { maps, watches } = world.driver()
    const watch = watches.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    const first = watch.next()
    const value = new Uint8Array(64 * 1024)
    for (let at = 0; at < 60; at++) await world.time.until(maps.set('m', `${at}`, value, {}))
    const credit = [...world.watches][0]?.credit ?? Number.NaN
    expect(credit).toBeGreaterThan(-128 * 1024)
    expect(credit).toBeLessThanOrEqual(0)
    const rest = await world.time.until(take(watch, 59))
    expect([(await first).value, ...rest].map(({ key }) => key)).toEqual(Array.from({ length: 60 }, (_, at) => `${at}`))
  })

  test('a watch that is too far behind ends with COMPACTED', async () => {
    const world = new World({ shards: 1 })
    const { maps, watches } = world.driver()
    const { revision } = await world.time.until(maps.set('m', 'a', text('1'), {}))
    const chunks = [...(world.shards[0]?.freeze().chunks() ?? [])].map((chunk) => chunk.slice())
    world.shards[0]?.restore(chunks)
    const watch = watches.watch('m', WHOLE, { from: revision - 1n })[Symbol.asyncIterator]()
    expect(await world.time.until(rejectionOf(watch.next()))).toMatchObject({
      code: 'COMPACTED',
      details: { shard: 0 },
    })
    expect((await watch.next()).done).toBe(true)
  })

  test('a watch of one range of keys can continue from the cursor of a watch of another range, and misses no change', async () => {
    const world = new World({ shards: 1 })
    const { maps, watches } = world.driver()
    const { revision } = await world.time.until(maps.set('m', 'a', text('0'), {}))
    for (const key of ['a', 'b']) await world.time.until(maps.set('m', key, text('1'), {}))
    const first = (options: { readonly from: bigint | string }, until = '') =>
      world.time.until(take(watches.watch('m', { from: '', until }, options)[Symbol.asyncIterator](), 1))
    const [ofA] = await first({ from: revision }, 'b')
    const [next] = await first({ from: ofA?.cursor ?? '' })
    expect(next?.key).toBe('b')
  })

  test('if a watch without changes continues at another node, it begins at the latest revision that its former node has reported', async () => {
    const world = new World({ shards: 1 })
    const { maps, watches } = world.driver()
    const watch = watches.watch('quiet', WHOLE, {})[Symbol.asyncIterator]()
    const first = watch.next()
    await world.time.until(maps.set('m', 'a', text('1'), {}))
    world.engines[0]?.move()
    await world.time.advance(1000)
    expect([...world.watches].map(({ request }) => request.revision)).toEqual([world.shards[0]?.revision])
    await watch.return?.()
    await first
  })

  test('if a shard has too many watches, a new one ends with OVERLOADED, and one that had begun before waits until the shard accepts it again', async () => {
    const world = new World({ shards: 1 })
    const { maps, watches } = world.driver()
    const standing = watches.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    const first = standing.next()
    await world.time.until(maps.set('other', 'a', text('1'), {}))
    world.conduct = (_, { operation }) => (operation === OPERATION.watch ? 'refuse' : 'answer')
    const late = watches.watch('m', WHOLE, {})[Symbol.asyncIterator]()
    expect((await world.time.until(rejectionOf(late.next()))).code).toBe('OVERLOADED')
    world.engines[0]?.move()
    await world.time.advance(5000)
    world.conduct = () => 'answer'
    await world.time.until(maps.set('m', 'a', text('1'), {}))
    expect((await world.time.until(first)).value?.key).toBe('a')
  })

  test('a watch ends with the error that `onStanding` throws or rejects with', async () => {
    const fail = () => {
      throw new Error('nothing to read')
    }
    for (const onStanding of [fail, async () => fail()]) {
      const world = new World()
      const watch = world.driver().watches.watch('m', WHOLE, { onStanding })[Symbol.asyncIterator]()
      expect((await world.time.until(rejectionOf(watch.next()))).message).toBe('nothing to read')
    }
  })

  test('a watch that begins before the nodes have created the cluster gets the changes that follow', async () => {
    const world = new World()
    world.epoch = 0
    const { maps, watches } = world.driver()
    const watch = watches.watch('m', WHOLE, { from: 0n })[Symbol.asyncIterator]()
    const first = watch.next()
    await world.time.advance(20_000)
    world.epoch = 1
    world.engines[0]?.publish()
    await world.time.until(maps.set('m', 'a', text('1'), {}))
    expect((await world.time.until(first)).value.key).toBe('a')
  })

  test('a watch from an invalid cursor, or from that of a cluster with another number of shards, is refused', async () => {
    const world = new World({ shards: 4 })
    const { watches } = world.driver()
    for (const from of ['w1.1.2', 'w1', '', 'w1.1.2.3.zzzzzzzzzzz', 'w2.1.2.3.4', `w1${'.1'.repeat(100_000)}`]) {
      const watch = watches.watch('m', WHOLE, { from })[Symbol.asyncIterator]()
      expect((await world.time.until(rejectionOf(watch.next()))).code).toBe('INVALID_ARGUMENT')
    }
  })
})

describe('a cursor', () => {
  test('a cursor can be written as text and read back', async () => {
    const positions = fc.array(fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }), { minLength: 1, maxLength: 64 })
    await fc.assert(
      fc.property(positions, (all) => {
        expect(readCursor(new Cursor(all).toString())).toEqual(all)
      }),
    )
  })
})
