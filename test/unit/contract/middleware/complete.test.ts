import { expect, test } from 'vitest'
import { withGetters } from '../../../../src/base/lazy.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { completeDriver } from '../../../../src/contract/middleware/complete.ts'

const connection = { name: 'own', close: async () => {} }

test('a copy of a complete driver lacks a facet whose getter returns nothing', () => {
  const driver = Object.defineProperty({ ...connection }, 'topics', { get: () => undefined })
  expect({ ...completeDriver(driver) }).not.toHaveProperty('topics')
})

test('completing a driver does not make a lazy facet', () => {
  const made: object[] = []
  const topics = (): object => {
    made.push({})
    return made
  }
  const complete = completeDriver(withGetters({ ...connection }, { topics }) as FacetDriver)
  expect(made).toEqual([])
  expect({ ...complete }.topics).toBe(made)
})
