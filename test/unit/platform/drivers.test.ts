import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineEntity } from '../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { defineTopic } from '../../../src/api/message/topic.ts'
import { ValueCodec } from '../../../src/base/value/codec.ts'
import type { FacetDriver } from '../../../src/contract/contract.ts'
import { completeDriver } from '../../../src/contract/middleware/complete.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'

const users = defineMap<string>('users')
const jobs = defineQueue<number>('jobs')
const events = defineTopic<number>('events')

/** A driver for queues only. */
function queueDriver() {
  const { queues, close } = completeDriver(memoryDriver())
  return { name: 'broker', queues, close } satisfies FacetDriver
}

describe('`open` with several drivers', () => {
  test('`open` with several drivers sends each kind of data to the engine that is named for it', async () => {
    const [broker, store] = [memoryDriver(), memoryDriver()]
    await using troupe = await open({ drivers: { queues: broker, maps: store, locks: store } })
    await troupe.queue(jobs).send(1)
    await troupe.map(users).set('ann', 'Ann')
    await using _lock = await troupe.lock('nightly')
    const locks = [await broker.locks.locks({}), await store.locks.locks({})]
    expect(locks.map((each) => each.length)).toEqual([0, 1])
    expect((await broker.queueAdmin.queues({})).map(({ name }) => name)).toEqual(['jobs'])
    expect((await store.maps.get('users', 'ann', {})).value).toBeDefined()
  })

  test('a Troupe whose `drivers` name no engine for a kind of data does not have this kind of data', async () => {
    await using troupe = await open({ drivers: { queues: queueDriver() } })
    await troupe.queue(jobs).send(1)
    // @ts-expect-error no driver is named for maps
    const get = async (): Promise<unknown> => troupe.map(users).get('ann')
    await expect(get()).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  })

  test('if `open` gets `drivers` and an option for a node, all other data belongs to that node', async () => {
    await using troupe = await open({ drivers: { queues: queueDriver() }, engine: 'inline', shards: 1 })
    await troupe.queue(jobs).send(1)
    await troupe.map(users).set('ann', 'Ann')
    await troupe.topic(events).publish(1)
    expect((await troupe.cluster.status()).members).toHaveLength(1)
  })

  test('a handler cannot commit a change of a map in another engine, and its message is tried again', async () => {
    await using troupe = await open({ drivers: { queues: memoryDriver(), maps: memoryDriver() } })
    const failed = new Promise((resolve) => {
      troupe.queue(jobs).work((_, { set }) => set(users, 'ann', 'Ann'), { onFailure: resolve })
    })
    await troupe.queue(jobs).send(1)
    expect(await failed).toMatchObject({ code: 'UNSUPPORTED' })
  })

  test('entities are refused when their maps and locks are in different engines', async () => {
    const cart = defineEntity('cart', { state: () => 0, handlers: { add: () => 1 } })
    await using troupe = await open({ drivers: { maps: memoryDriver() }, engine: 'inline', shards: 1 })
    expect(() => troupe.entity(cart, 'a')).toThrow('cannot run entities')
  })

  test('`driver` has everything that `drivers` does not name, and its commits reach the other engine', async () => {
    const cart = defineEntity('cart', { state: () => 0, handlers: { add: (self) => self.emit(jobs, 7) } })
    const broker = queueDriver()
    await using troupe = await open({ driver: memoryDriver(), drivers: { queues: broker }, entities: [cart] })
    await troupe.topic(events).publish(1)
    await troupe.entity(cart, 'a').add()
    for await (const { payload } of broker.queues.consume({ name: 'jobs' }, { consumer: 'test', credit: 1 })) {
      expect(new ValueCodec().decode(payload)).toBe(7)
      break
    }
  })

  test("a transaction in Troupe's own engine sends to a queue of another engine", async () => {
    await using troupe = await open({ drivers: { queues: { jobs: queueDriver() } }, engine: 'inline', shards: 1 })
    const handled = new Promise((resolve) => troupe.queue(jobs).work(({ value }) => resolve(value)))
    await troupe.transaction(async (t) => t.emit(jobs, 7, { key: 'k' }))
    expect(await handled).toBe(7)
  })

  test('a driver is refused for a kind of data that it does not support', async () => {
    await expect(open({ drivers: { maps: queueDriver() } })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: "`drivers.maps` is 'broker', which has no maps: name another driver",
    })
    await expect(open({ drivers: {} })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test('if `open` cannot reach one of several engines, it closes the connections to the others', async () => {
    let hasClosed = false
    const broker = Object.assign(queueDriver(), { connect: () => Promise.reject(new Error('away')) })
    const store = Object.assign(memoryDriver(), {
      close: async () => {
        hasClosed = true
      },
    })
    await expect(open({ drivers: { queues: broker, maps: store } })).rejects.toThrow('away')
    expect(hasClosed).toBe(true)
  })
})
