import { expect, test, vi } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { open } from '../../../src/platform/open.ts'

const users = defineMap<string>('users')

test('a spy on a driver that is in use sees the later calls, with the arguments of the contract', async () => {
  const driver = memoryDriver()
  const troupe = await open({ driver })
  await troupe.map(users).get('ann')
  const [get, close] = [vi.spyOn(driver.maps, 'get'), vi.spyOn(driver, 'close')]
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
    const [stats, sendFlow] = [vi.spyOn(driver.queueAdmin, 'stats'), vi.spyOn(driver.flows, 'sendFlow')]
    await call()
    expect(stats).toHaveBeenCalledOnce()
    expect(sendFlow).toHaveBeenCalledOnce()
  },
)

test('a driver that is named for several kinds of data is closed once', async () => {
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
