import { expect, test, vi } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { required } from '../../../src/base/assert.ts'
import type { Driver, Feature } from '../../../src/contract/contract.ts'
import { facetDriver } from '../../../src/contract/first-contract.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'

const users = defineMap<string>('users')

test('a driver that has only facets is not converted', () => {
  const driver = facetDriver(memoryDriver())
  expect(driver.keyValue).toBeUndefined()
  expect(facetDriver(driver)).toBe(driver)
})

test('Troupe uses a member of the first contract that a program has replaced in the memory driver', async () => {
  const [driver, other] = [memoryDriver(), memoryDriver()]
  await using troupe = await open({ driver: { ...driver, keyValue: other.keyValue } })
  await troupe.map(users).set('ann', 'Ann')
  expect(await other.keyValue.list?.({})).toEqual([{ name: 'users', keys: 1 }])
  expect(await driver.keyValue.list?.({})).toEqual([])
})

test('a spy on a driver that is in use sees the later calls, with the arguments of the contract', async () => {
  const driver = memoryDriver()
  const troupe = await open({ driver })
  await troupe.map(users).get('ann')
  const [get, close] = [vi.spyOn(driver.keyValue, 'get'), vi.spyOn(driver, 'close')]
  await troupe.map(users).get('bob')
  await troupe.close()
  expect(get.mock.calls).toEqual([['users', 'bob', {}]])
  expect(close).toHaveBeenCalledOnce()
})

test.each([{}, { namespace: 'shop' }])(
  'with %j, a spy also sees the later calls that have no metric',
  async (options) => {
    const driver = memoryDriver()
    await using troupe = await open({ driver, ...options })
    const queue = troupe.queue(defineQueue<number>('jobs'))
    const call = (): Promise<unknown> =>
      Promise.all([queue.stats(), queue.sendFlow(1, (children) => children.send(defineQueue<number>('parts'), 2))])
    await call()
    const facet = required(driver.queue, 'the queues of the memory driver')
    const [stats, sendFlow] = [vi.spyOn(facet, 'stats'), vi.spyOn(facet, 'sendFlow')]
    await call()
    expect(stats).toHaveBeenCalledOnce()
    expect(sendFlow).toHaveBeenCalledOnce()
  },
)

test('Troupe uses the members that a driver of the first contract sets while it connects', async () => {
  const { keyValue } = memoryDriver()
  const driver: Driver = {
    ...memoryDriver(),
    connect: async () => void Object.assign(driver, { keyValue, lacks: ['queues.delay'] satisfies Feature[] }),
  }
  await using troupe = await open({ driver })
  await troupe.map(users).set('ann', 'Ann')
  expect(await keyValue.list?.({})).toEqual([{ name: 'users', keys: 1 }])
  const delayed = troupe.queue(defineQueue<number>('jobs')).send(1, { delay: 1000 })
  await expect(delayed).rejects.toMatchObject({ code: 'UNSUPPORTED' })
})

test('a driver of the first contract that is named for several kinds of data is closed once', async () => {
  const driver = memoryDriver()
  const close = vi.spyOn(driver, 'close')
  await (await open({ drivers: { maps: driver, locks: driver } })).close()
  expect(close).toHaveBeenCalledOnce()
})

test('in a namespace, a handler can emit messages although another driver has the maps', async () => {
  await using troupe = await open({ drivers: { maps: memoryDriver(), queues: memoryDriver() }, namespace: 'shop' })
  const [first, second] = [defineQueue<number>('first'), defineQueue<number>('second')]
  const emitted = new Promise((resolve, reject) => {
    troupe
      .queue(first)
      .work(({ value }, context) => context.emit(second, value + 1))
      .ended.catch(reject)
    troupe
      .queue(second)
      .work(({ value }) => resolve(value))
      .ended.catch(reject)
  })
  await troupe.queue(first).send(1)
  expect(await emitted).toBe(2)
})
