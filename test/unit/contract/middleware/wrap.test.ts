import { expect, test, vi } from 'vitest'
import type { Delivery, Effect, FacetName } from '../../../../src/contract/contract.ts'
import { type CompleteDriver, completeDriver } from '../../../../src/contract/middleware/complete.ts'
import { methodOf, withEffects, wrapDriver } from '../../../../src/contract/middleware/wrap.ts'
import { operationsOf } from '../../../../src/contract/operations.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'

const FACETS: readonly FacetName[] = ['maps', 'queues', 'queueAdmin', 'topics', 'topicAdmin', 'locks']

test('a wrapper around a driver has every method of the driver, also optional ones, and runs its own methods instead of those that it replaces', async () => {
  const driver = completeDriver(memoryDriver())
  const wrapped = wrapDriver(
    driver,
    () => true,
    (operation, facet) =>
      operation.method === 'get' ? () => Promise.reject(new Error('replaced')) : methodOf(operation, facet),
  )
  for (const facet of FACETS) {
    const typesIn = (each: CompleteDriver): readonly string[] =>
      operationsOf(facet).map(({ method }) => `${method} ${typeof Reflect.get(each[facet], method)}`)
    expect(typesIn(wrapped)).toEqual(typesIn(driver))
  }
  await wrapped.maps.set('users', 'ann', new Uint8Array(1), {})
  expect(await wrapped.maps.list?.({})).toEqual([{ name: 'users', keys: 1 }])
  await expect(wrapped.maps.get('users', 'ann', {})).rejects.toThrow('replaced')
})

test('a wrapper around a driver refuses calls that the driver lacks, even if it would replace their methods', () => {
  const { maps } = completeDriver(memoryDriver())
  const driver = completeDriver({ name: 'small', maps, close: async () => undefined })
  const wrapped = wrapDriver(driver, () => true, methodOf)
  expect(wrapped.maps).toBeDefined()
  expect(() => wrapped.queues).toThrow('does not support queues')
})

test('two wrappers can change the effects of a delivery whose `commit` is a getter', async () => {
  const commit = vi.fn<(effects: readonly Effect[]) => Promise<void>>(async () => {})
  async function* deliveries(): AsyncGenerator<Delivery> {
    yield Object.create(Object.defineProperty({}, 'commit', { get: () => commit }))
  }
  const deleting = (key: string) => (effects: readonly Effect[]) => [
    ...effects,
    { type: 'delete', map: 'users', key } as const,
  ]
  for await (const delivery of withEffects(withEffects(deliveries(), deleting('inner')), deleting('outer')))
    await delivery.commit?.([], {})
  expect(commit.mock.calls).toMatchObject([[[{ key: 'outer' }, { key: 'inner' }], {}]])
})
