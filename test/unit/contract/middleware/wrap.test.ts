import { expect, test } from 'vitest'
import type { FacetName } from '../../../../src/contract/contract.ts'
import { completeDriver, methodsOf } from '../../../../src/contract/middleware/complete.ts'
import { wrapDriver } from '../../../../src/contract/middleware/wrap.ts'
import { memoryDriver } from '../../../../src/platform/memory.ts'

const FACETS: readonly FacetName[] = ['maps', 'queues', 'queueAdmin', 'topics', 'topicAdmin', 'locks']

test('a wrapper around a driver has every method of the driver, also optional ones, and runs its own methods instead of those that it replaces', async () => {
  const driver = completeDriver(memoryDriver())
  const wrapped = wrapDriver(driver, {
    maps: () => ({ get: () => Promise.reject(new Error('replaced')) }),
    queues: () => ({}),
    queueAdmin: () => ({}),
    topics: () => ({}),
    topicAdmin: () => ({}),
    locks: () => ({}),
  })
  for (const facet of FACETS) {
    const missing = methodsOf(facet).filter((method) => typeof wrapped[facet][method] !== typeof driver[facet][method])
    expect([facet, missing]).toEqual([facet, []])
  }
  await wrapped.maps.set('users', 'ann', new Uint8Array(1), {})
  expect(await wrapped.maps.list?.({})).toEqual([{ name: 'users', keys: 1 }])
  await expect(wrapped.maps.get('users', 'ann', {})).rejects.toThrow('replaced')
})

test('a wrapper around a driver refuses calls that the driver lacks, even if it would replace their methods', () => {
  const { maps } = completeDriver(memoryDriver())
  const driver = completeDriver({ name: 'small', maps, close: async () => undefined })
  const wrapped = wrapDriver(driver, { queues: () => ({}) })
  expect(wrapped.maps).toBeDefined()
  expect(() => wrapped.queues).toThrow('does not support queues')
})
