import { expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { combineDrivers } from '../../../../src/contract/middleware/combined.ts'
import { memoryDriver } from '../../../../src/entry/driver.ts'
import { open } from '../../../../src/platform/open.ts'

test('a Troupe with several drivers gets the outcome of an operation from the driver that has carried it out', async () => {
  const engine = (name: string, outcome: FacetDriver['outcome']): FacetDriver =>
    ({ name, lacks: [], outcome, close: async () => undefined }) as unknown as FacetDriver
  const refusing = engine('refusing', async () => {
    throw new TroupeError('INVALID_ARGUMENT', 'this id belongs to another engine')
  })
  const combined = combineDrivers({ queues: refusing, maps: engine('knowing', async () => 'committed') })
  expect(await combined.outcome?.('id', {})).toBe('committed')
  expect(await combineDrivers({ queues: refusing }).outcome?.('id', {})).toBe('unknown')
})

test.each(['ping', 'status'])(
  'a Troupe with several drivers is not well if `%s` of a later one rejects',
  async (method) => {
    const engine = (members: object): FacetDriver => ({ name: 'engine', close: async () => undefined, ...members })
    const away = new TroupeError('UNREACHABLE', 'away')
    const drivers = {
      maps: engine({ status: async () => ({}) }),
      topics: engine({ [method]: () => Promise.reject(away) }),
    }
    await expect(combineDrivers(drivers).ping?.({})).rejects.toBe(away)
  },
)

test('transactions run in the engine of maps, and one that no outbox can serve changes nothing', async () => {
  const counts = defineMap<number>('counts')
  const store = { ...memoryDriver(), lacks: ['queues.order'] } as const
  await using troupe = await open({ drivers: { maps: store, queues: memoryDriver() } })
  await troupe.transaction(async (t) => t.set(counts, 'a', 1))
  const sending = troupe.transaction(async (t) => {
    t.set(counts, 'a', 2)
    t.emit(defineQueue<number>('jobs'), 2)
  })
  await expect(sending).rejects.toMatchObject({ code: 'UNSUPPORTED', details: { effect: 'send' } })
  expect((await troupe.map(counts).get('a'))?.value).toBe(1)
})

test('a fence is refused for data in another engine than its lock', async () => {
  const [home, other] = [memoryDriver(), memoryDriver()]
  const [counts, near, far] = [defineMap<number>('counts'), defineQueue<number>('near'), defineQueue<number>('far')]
  await using troupe = await open({ drivers: { maps: other, locks: home, queues: { near: home, far: other } } })
  const fence = await troupe.lock('billing')
  for (const write of [
    () => troupe.map(counts).set('a', 1, { fence }),
    () => troupe.transaction((t) => t.set(counts, 'a', 1), { fence }),
    () => troupe.queue(far).send(1, { fence }),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  await troupe.queue(near).send(1, { fence })
})
