import { expect, test } from 'vitest'
import { meetIncarnation } from '../../../../../../../src/native/engine/cluster/node/join/incarnation.ts'
import type { Past } from '../../../../../../../src/native/engine/wire/introduction.ts'

const past = (generation: number, starts: readonly number[], isOutdated = false): Past => ({
  generation,
  starts,
  isOutdated,
  isReceiverOutdated: false,
})
const known = [{ node: 'n1', generation: 5, start: 55 }]

test('the other nodes accept a node whose data directory lists the last start that they remember, and remember its new start', () => {
  expect(meetIncarnation([], 'n1', past(5, [55]))).toEqual(known)
  expect(meetIncarnation(known, 'n1', past(5, [54, 55]))).toBe(known)
  expect(meetIncarnation(known, 'n1', past(7, [55, 66, 77]))).toEqual([{ node: 'n1', generation: 7, start: 77 }])
})

test.each([
  ['that was made before its last start', past(4, [33, 40])],
  ['and the node has since started as often as before', past(5, [33, 50])],
  ['and the node has since started more often than before', past(7, [33, 50, 60, 70])],
])('a node has an outdated directory if the directory was restored from a copy %s', (_, restored) => {
  expect(meetIncarnation(known, 'n1', restored)).toBeUndefined()
  const { generation, starts } = restored
  const remembered = [{ node: 'n1', generation, start: starts.at(-1) }]
  expect(meetIncarnation(known, 'n1', { ...restored, isOutdated: true })).toEqual(remembered)
})

test('a node does not count as outdated if its directory lists too few starts to tell', () => {
  expect(meetIncarnation(known, 'n1', past(0, []))).toBe(known)
  expect(meetIncarnation(known, 'n1', past(90, [89, 90]))).toEqual([{ node: 'n1', generation: 90, start: 90 }])
})
