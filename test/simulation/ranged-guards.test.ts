/** Fences and leases of maps whose shards have intervals of keys. */

import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { defineMap, type MapDefinition } from '../../src/entry/index.ts'
import { placeOfLock } from '../../src/native/format/command/lease.ts'
import { HashSharding } from '../../src/native/format/sharding/hash.ts'
import { Scene } from './scene.ts'

const SHARDINGS = ['hash', 'hash-range', 'range', 'directory'] as const
const ranged = defineMap<number>('ranged', { sharding: 'range' })
const LONG = { timeout: 60_000 }
let scene: Scene

beforeEach(async () => {
  scene = await Scene.begin()
})
afterEach(() => scene.close())

async function keysOf(map: MapDefinition<number>): Promise<readonly string[]> {
  const keys: string[] = []
  for await (const { key } of scene.application().troupe.map(map).scan()) keys.push(key)
  return keys.sort()
}

describe.each(SHARDINGS)('a map with %s sharding', { tags: 'long' }, (sharding) => {
  const definition = defineMap<number>('counts', { sharding })

  test('all writes take a fence, and none succeeds with the token of a former holder', async () => {
    const { troupe } = scene.application()
    const map = troupe.map(definition)
    const run = async (): Promise<void> => {
      const old = await troupe.lock('billing')
      await old.release()
      const fence = await troupe.lock('billing')
      const { revision } = await map.set('a/k', 1, { fence })
      expect(await map.get('a/k')).toMatchObject({ value: 1, revision })
      await expect(map.set('a/k', 9, { fence, ifRevision: 0n })).rejects.toMatchObject({ code: 'CONFLICT' })
      expect(await map.increment('a/k', 2, { fence })).toMatchObject({ value: 3 })
      expect(await map.getAndSet('a/k', 4, { fence })).toMatchObject({ value: 3 })
      expect(await map.update('a/k', (count = 0) => count + 1, { fence })).toMatchObject({ value: 5 })
      expect(await map.touch('a/k', 60_000, { fence })).toMatchObject({ existed: true })
      const stale = { fence: old }
      for (const write of [
        () => map.set('a/k', 0, stale),
        () => map.set('a/k', 0, { ...stale, ack: 'all' }),
        () => map.delete('a/k', stale),
        () => map.increment('a/k', 1, stale),
        () => map.getAndDelete('a/k', stale),
        () => map.touch('a/k', 1, stale),
        () => troupe.transaction((t) => t.set(definition, 'a/k', 0), stale),
      ])
        await expect(write()).rejects.toMatchObject({ code: 'FENCED' })
      expect((await map.get('a/k'))?.value).toBe(5)
      expect(await map.delete('a/k', { fence })).toMatchObject({ existed: true })
    }
    await scene.settled(run())
  })

  test('a lock beside a key fences its writes as soon as it is released', async () => {
    const { troupe } = scene.application()
    const map = troupe.map(definition)
    const fence = await scene.settled(troupe.lock('near', { with: { map: definition, key: 'a/k' } }))
    await scene.settled(map.set('a/k', 1, { fence }))
    await scene.settled(fence.release())
    await expect(scene.settled(map.set('a/k', 2, { fence }))).rejects.toMatchObject({ code: 'FENCED' })
  })

  test('the end of a lease deletes its keys, unless they were written since', async () => {
    const { troupe } = scene.application()
    const run = async (): Promise<readonly string[]> => {
      const [lease, other] = [await troupe.lease(), await troupe.lease()]
      for (const key of ['a/gone', 'a/taken', 'a/written']) await lease.set(definition, key, 1)
      await troupe.map(definition).set('a/written', 1)
      await other.set(definition, 'a/taken', 1)
      await lease.end()
      return keysOf(definition)
    }
    expect(await scene.settled(run())).toEqual(['a/taken', 'a/written'])
  })
})

describe('a map with range sharding', { tags: 'long' }, () => {
  test('fenced and plain writes of a key keep the order of their calls', async () => {
    const { troupe } = scene.application()
    const map = troupe.map(ranged)
    const fence = await scene.settled(troupe.lock('billing'))
    const writes = [0, 1, 2, 3, 4, 5].map((at) => map.getAndSet('k', at, at % 3 === 0 ? { fence } : {}))
    const former = await scene.settled(Promise.all(writes))
    expect(former.map((each) => each?.value)).toEqual([undefined, 0, 1, 2, 3, 4])
  })

  test('a holder that is suspended at any step of its write does not overwrite the next holder', async () => {
    const next = scene.application().troupe
    await scene.settled(next.map(ranged).set('k', 0))
    const outcomes = new Set<unknown>()
    for (let steps = 0; !outcomes.has('answered'); steps++) {
      const { troupe, computer } = scene.application()
      const fence = await scene.settled(troupe.lock('billing', { ttl: 1000 }))
      let isAnswered = false
      const written = troupe.map(ranged).set('k', -1, { fence, ...LONG })
      const outcome = written.then(() => 'written').catch(({ code }) => code)
      void outcome.then(() => {
        isAnswered = true
      })
      await scene.until(scene.now + steps, () => isAnswered)
      if (isAnswered) outcomes.add('answered')
      computer.pause()
      await scene.settled(next.withLock('billing', (lock) => next.map(ranged).set('k', steps, { fence: lock })))
      computer.resume()
      outcomes.add(await scene.settled(outcome))
      expect((await scene.settled(next.map(ranged).get('k')))?.value).toBe(steps)
      await scene.settled(troupe.close())
    }
    expect(outcomes).toEqual(new Set(['FENCED', 'written', 'answered']))
  })

  test('a transaction with a hint does not overwrite the next holder, wherever it is suspended', async () => {
    scene.close()
    scene = await Scene.begin({ shards: 2, delayMs: 5 })
    const [sharding, { map, key }] = [new HashSharding(2), placeOfLock('billing')]
    const hint = 'abcdefgh'.split('').find((one) => sharding.shardOf('shop', one) !== sharding.shardOf(map, key)) ?? ''
    const next = scene.application().troupe
    await scene.settled(next.map(ranged).set('k', 0))
    let isAnswered = false
    for (let steps = 0; !isAnswered; steps += 10) {
      const { troupe, computer } = scene.application()
      const fence = await scene.settled(troupe.lock('billing', { ttl: 1000 }))
      // A transaction that meets a held key begins again, and then asks its shards one after the other.
      const rival = next.transaction('shop', hint, (t) => {
        t.set(defineMap<number>('hashed'), 'k', -2)
        t.set(ranged, 'k', -2)
      })
      await scene.pass(10)
      const written = troupe.transaction('shop', hint, (t) => t.set(ranged, 'k', -1), { fence, ...LONG })
      let hasEnded = false
      const outcome = written
        .catch(() => {})
        .then(() => {
          hasEnded = true
        })
      await scene.until(scene.now + steps, () => hasEnded)
      isAnswered = hasEnded
      computer.pause()
      await scene.settled(rival)
      await scene.settled(next.withLock('billing', (lock) => next.map(ranged).set('k', steps, { fence: lock })))
      computer.resume()
      await scene.settled(outcome)
      expect((await scene.settled(next.map(ranged).get('k')))?.value).toBe(steps)
      await scene.settled(troupe.close())
    }
  })

  test('the keys of a lease that expires are deleted, also after a move and a restart of all nodes', async () => {
    const [{ troupe, computer }, other] = [scene.application(), scene.application().troupe]
    const lease = await scene.settled(troupe.lease({ ttl: 20_000 }))
    await scene.settled(Promise.all(['a', 'x', 'y'].map((key) => lease.set(ranged, key, 1))))
    await scene.settled(other.cluster.split(ranged, 'm'))
    await scene.settled(other.map(ranged).set('y', 1))
    for (const node of scene.cluster.nodes) await scene.restart(node, 100)
    expect(await scene.settled(keysOf(ranged))).toEqual(['a', 'x', 'y'])
    computer.pause()
    await scene.pass(25_000)
    expect(await scene.settled(keysOf(ranged))).toEqual(['y'])
  })

  test('a program that dies at any step of `lease.set` leaves no key behind', async () => {
    await scene.settled(scene.application().troupe.map(ranged).set('stays', 1))
    let isAnswered = false
    for (let steps = 0; !isAnswered; steps++) {
      const { troupe, computer } = scene.application()
      const lease = await scene.settled(troupe.lease({ ttl: 1000 }))
      void lease.set(ranged, `key-${steps}`, 1).then(() => {
        isAnswered = true
      })
      await scene.until(scene.now + steps, () => isAnswered)
      computer.pause()
    }
    await scene.pass(6000)
    expect(await scene.settled(keysOf(ranged))).toEqual(['stays'])
  })

  test('a lease that has unbound many deleted keys still loses the others when it expires', async () => {
    const { troupe, computer } = scene.application()
    const lease = await scene.settled(troupe.lease({ ttl: 2000 }))
    const keys = Array.from({ length: 260 }, (_, at) => `key-${at}`)
    await scene.settled(Promise.all(keys.slice(0, 200).map((key) => lease.set(ranged, key, 1))))
    await scene.settled(troupe.map(ranged).deleteMany(keys.slice(0, 150)))
    await scene.settled(Promise.all(keys.slice(200).map((key) => lease.set(ranged, key, 1))))
    await scene.pass(500)
    expect(await scene.count(ranged)).toBe(110)
    computer.pause()
    await scene.pass(5000)
    expect(await scene.count(ranged)).toBe(0)
  })
})
