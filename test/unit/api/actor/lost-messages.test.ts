import { expect, test } from 'vitest'
import { Losses } from '../../../../src/api/actor/process/lost-messages.ts'

test('lost messages are counted by their kind, and the latest kind comes first', () => {
  const losses = new Losses()
  losses.add('cart', 'add', 'its mailbox is full', 1)
  losses.add('cart', '', 'it has ended', 2)
  losses.add('cart', 'add', 'its mailbox is full', 3)
  expect(losses.latest).toEqual([
    { type: 'cart', handler: 'add', reason: 'its mailbox is full', count: 2, lastAt: 3 },
    { type: 'cart', handler: '', reason: 'it has ended', count: 1, lastAt: 2 },
  ])
})

test('only the 50 latest kinds of lost messages are kept, with short texts, and all are counted', () => {
  const losses = new Losses()
  for (let at = 0; at < 1000; at++) losses.add(`type-${at}`, 'x'.repeat(1000), 'it has no such handler', at)
  expect(losses.count).toBe(1000)
  expect(losses.latest.map(({ lastAt, count, handler }) => [lastAt, count, handler.length])).toEqual(
    Array.from({ length: 50 }, (_, at) => [999 - at, 1, 200]),
  )
})
