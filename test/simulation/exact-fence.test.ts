/** Fenced writes whose lock lies in another shard, and the lock of `once`. */

import { afterEach, describe, expect, test } from 'vitest'
import type { Lock } from '../../src/api/data/lock/lock.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { defineMap, defineQueue, defineTopic } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const counts = defineMap<number>('counts')
const jobs = defineQueue<number>('jobs')
const events = defineTopic<number>('events', { partitions: 1 })
const LONG = { timeout: 60_000 }
let scene: Scene
afterEach(() => scene.close())

/** A way to add one, and a way to count. */
type Kind = [write: (troupe: Troupe, fence: Lock) => Promise<unknown>, count: (troupe: Troupe) => Promise<number>]
const inMap: Kind[1] = async (troupe) => (await troupe.map(counts).get('k', LONG))?.value ?? 0
const inQueue: Kind[1] = async (troupe) => (await troupe.queue(jobs).stats(LONG)).waiting
const inTopic: Kind[1] = async (troupe) => Number((await troupe.topic(events).partitions(LONG))[0]?.end)
const KINDS: Readonly<Record<string, Kind>> = {
  'an increment': [(troupe, fence) => troupe.map(counts).increment('k', 1, { fence, ...LONG }), inMap],
  'a message': [(troupe, fence) => troupe.queue(jobs).send(1, { fence, ...LONG }), inQueue],
  'a message with a key': [(troupe, fence) => troupe.queue(jobs).send(1, { key: 'k', fence, ...LONG }), inQueue],
  'a record': [(troupe, fence) => troupe.topic(events).publish(1, { fence, ...LONG }), inTopic],
  'a transaction with a record': [
    (troupe, fence) => troupe.transaction((t) => t.publish(events, 1), { fence, ...LONG }),
    inTopic,
  ],
  'a transaction with a hint': [
    (troupe, fence) =>
      troupe.transaction('counts', 'k', async (t) => t.set(counts, 'k', ((await t.get(counts, 'k')) ?? 0) + 1), {
        fence,
        ...LONG,
      }),
    inMap,
  ],
}

describe.each([7, 6])('at level %d', { tags: 'long' }, (level) => {
  test.each(Object.entries(KINDS))(
    '%s of a suspended holder never lands after the next holder has read',
    async (_, [write, count]) => {
      scene = await Scene.begin({ shards: 8, delayMs: 2, level })
      const next = scene.application().troupe
      await scene.settled(next.withLock('billing', (lock) => write(next, lock)))
      const outcomes = new Set<unknown>()
      for (let steps = 0; !outcomes.has('answered'); steps += 2) {
        const { troupe, computer } = scene.application()
        const fence = await scene.settled(troupe.lock('billing', { ttl: 1000 }))
        const before = await scene.settled(count(next))
        let isAnswered = false
        const outcome = write(troupe, fence)
          .then(() => 'written')
          .catch(({ code }) => code)
          .finally(() => (isAnswered = true))
        await scene.until(scene.now + steps, () => isAnswered)
        if (isAnswered) outcomes.add('answered')
        computer.pause()
        const lock = await scene.settled(next.lock('billing'))
        const reading = count(next)
        // The former holder wakes before its intent has lapsed, or afterwards.
        await scene.pass(steps % 4 === 0 ? 100 : 5000)
        computer.resume()
        const read = await scene.settled(reading)
        const ended = await scene.settled(outcome)
        outcomes.add(ended)
        expect([read, await scene.settled(count(next))]).toEqual(Array(2).fill(before + Number(ended === 'written')))
        await scene.settled(Promise.all([lock.release(), troupe.close()]))
      }
      expect(outcomes).toEqual(new Set(['FENCED', 'written', 'answered']))
    },
  )
})

describe('fenced and plain writes', { tags: 'long' }, () => {
  const NUMBERS = Array.from({ length: 12 }, (_, at) => at)
  const begin = async () => {
    scene = await Scene.begin({ shards: 8, delayMs: 2 })
    const { troupe } = scene.application()
    const fence = await scene.settled(troupe.lock('billing'))
    return { troupe, fence, some: (at: number) => (at % 4 < 2 ? { fence } : {}) }
  }

  test('of a key keep the order of their calls, also around a transaction and a `clear`', async () => {
    const { troupe, fence, some } = await begin()
    const map = troupe.map(counts)
    for (const key of ['a', 'b', 'c']) {
      const former = await scene.settled(Promise.all(NUMBERS.map((at) => map.getAndSet(key, at, some(at)))))
      expect(former.map((each) => each?.value)).toEqual([undefined, ...NUMBERS.slice(0, -1)])
      await scene.settled(Promise.all([map.set(key, 1, { fence }), troupe.transaction((t) => t.set(counts, key, 2))]))
      expect((await scene.settled(map.get(key)))?.value).toBe(2)
      await scene.settled(Promise.all([map.set(key, 3, { fence }), map.clear()]))
      expect(await scene.settled(map.get(key))).toBeUndefined()
    }
  })

  test('of a partition keep the order of their calls', async () => {
    const { troupe, some } = await begin()
    const published = await scene.settled(Promise.all(NUMBERS.map((at) => troupe.topic(events).publish(at, some(at)))))
    expect(published.map(({ offset }) => Number(offset))).toEqual(NUMBERS)
  })

  test.each([
    ['a key', {}, 'k'],
    ['a full queue', { limit: 8, overflow: 'block' }, 'k'],
    ['a full key', { perKey: { limit: 1 }, overflow: 'block' }, 'k'],
    ['a queue in one shard', { single: true }, undefined],
  ] as const)('of messages of %s keep the order of their calls', async (_, rules, key) => {
    const { troupe, some } = await begin()
    const queue = troupe.queue(defineQueue<number>('ordered', rules))
    const sent = Promise.all(NUMBERS.map((at) => queue.send(at, { ...(key && { key }), ...some(at), ...LONG })))
    await scene.pass(1000)
    const handled: number[] = []
    queue.work(({ value }) => void handled.push(value))
    await scene.settled(sent)
    await scene.until(scene.now + 10_000, () => handled.length === NUMBERS.length)
    expect(handled).toEqual(NUMBERS)
  })

  test('of different keys do not wait for each other', async () => {
    const { troupe, fence } = await begin()
    const begun = scene.now
    await scene.settled(
      Promise.all(Array.from({ length: 400 }, (_, at) => troupe.map(counts).set(`${at}`, at, { fence }))),
    )
    expect(scene.now - begun).toBeLessThan(200)
  })
})

test('`once` keeps its task through an event loop that is blocked for two hours', { tags: 'long' }, async () => {
  scene = await Scene.begin()
  const [first, second] = [scene.application(), scene.application()]
  let finish: (result: string) => void = () => {}
  const results = [first.troupe.once('migration', () => new Promise<string>((resolve) => (finish = resolve)))]
  await scene.pass(1000)
  results.push(second.troupe.once('migration', () => 'second'))
  void first.computer.block(2 * 3_600_000)
  await scene.pass(2 * 3_600_000 + 20_000)
  finish('first')
  expect(await scene.settled(Promise.all(results))).toEqual(['first', 'first'])
})
