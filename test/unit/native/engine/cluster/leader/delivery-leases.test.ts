import { expect, test } from 'vitest'
import { countAfter } from '../../../../../../src/native/engine/cluster/leader/delivery-leases.ts'

test('after 2^32 deliveries, a leader counts from the beginning, and skips the counts of messages that are still out', () => {
  const given = new Set([1, 2, 4])
  expect(countAfter(0, new Set())).toBe(1)
  expect(countAfter(2 ** 32 - 2, given)).toBe(2 ** 32 - 1)
  expect(countAfter(2 ** 32 - 1, given)).toBe(3)
  expect(countAfter(3, given)).toBe(5)
})
