import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import type { Feature } from '../../../../src/contract/contract.ts'
import { completeDriver } from '../../../../src/contract/middleware/complete.ts'
import { lackingDriver } from '../../../../src/contract/middleware/lacking.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'
import { open } from '../../../../src/platform/open.ts'
import { conformance } from '../../../../src/testing/conformance/suite.ts'

async function openWithout(...lacks: readonly Feature[]) {
  return open({ driver: Object.assign(memoryDriver(), { lacks }) })
}

describe('a driver that lacks features', () => {
  test('a call that needs a feature which the driver lacks is refused with a remedy, and nothing is sent', async () => {
    await using troupe = await openWithout('queues.delay')
    const jobs = troupe.queue(defineQueue<number>('jobs'))
    await expect(jobs.send(1, { delay: 10 })).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      message: "the driver 'memory' cannot delay messages: send without `delay` and `at`",
      details: { driver: 'memory', feature: 'queues.delay' },
    })
    await jobs.send(2)
    expect(await jobs.stats()).toMatchObject({ waiting: 1, delayed: 0 })
  })

  test('with a driver that cannot keep the order of keys, sending a message with a key is refused unless the queue has `order: none`', async () => {
    await using troupe = await openWithout('queues.order')
    await expect(troupe.queue(defineQueue('a')).send(1, { key: 'k' })).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    await troupe.queue(defineQueue('b', { order: 'none' })).send(1, { key: 'k' })
    await troupe.queue(defineQueue('c')).send(1)
  })

  test('a worker is refused at once if the options of its queue need a feature that the driver lacks', async () => {
    await using troupe = await openWithout('queues.concurrency')
    const limited = troupe.queue(defineQueue('jobs', { concurrency: 1 }))
    expect(() => limited.work(() => undefined)).toThrow('cannot limit the handlers of all workers together')
  })

  test('with a driver that cannot promise the latest value, a read is refused unless it has `read: local`', async () => {
    await using troupe = await openWithout('maps.linearizable', 'topics.patterns')
    const users = troupe.map(defineMap('users'))
    await users.set('ann', 1)
    await expect(users.get('ann')).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    expect(await users.get('ann', { read: 'local' })).toMatchObject({ value: 1 })
    const subscribe = () => troupe.subscribe('orders.*')[Symbol.asyncIterator]()
    expect(subscribe).toThrow('subscribe to each topic')
  })

  test('if a driver lacks the feature that a conformance test needs, the test returns the name of the feature', async () => {
    const delayed = conformance.find(({ name }) => name.startsWith('a delayed message is not delivered early'))
    const connect = async () => Object.assign(memoryDriver(), { lacks: ['queues.delay'] as const })
    const sleep = async (): Promise<void> => undefined
    const missing = await delayed?.run({ driver: await connect(), name: 'a', connect, sleep })
    expect(missing).toBe('queues.delay')
  })

  test('Troupe calls a driver with all features directly, and other drivers through a wrapper that checks each call', () => {
    const complete = completeDriver(memoryDriver())
    expect(lackingDriver(complete, [])).toBe(complete)
  })
})
