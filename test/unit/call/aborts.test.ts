import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { JoinedSignal, onAbort } from '../../../src/call/aborts.ts'

test('all waits for a signal share one listener, which the last one removes', () => {
  const { signal } = new AbortController()
  const leaves = Array.from({ length: 20 }, () => onAbort(signal, () => {}))
  const joined = new JoinedSignal([signal])
  for (const leave of leaves) leave()
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  joined.release()
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

test('a signal ends only its own waits, in their order, and leaving twice affects no other wait', () => {
  const [first, second] = [new AbortController(), new AbortController()]
  const told: string[] = []
  const leave = onAbort(first.signal, () => told.push('left'))
  leave()
  onAbort(first.signal, () => told.push('a'))
  onAbort(second.signal, () => told.push('other'))
  onAbort(first.signal, () => told.push('b'))
  leave()
  first.abort()
  expect(told).toEqual(['a', 'b'])
})
