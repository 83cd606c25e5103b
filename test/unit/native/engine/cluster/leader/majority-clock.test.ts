import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { MajorityClock } from '../../../../../../src/native/engine/cluster/leader/majority-clock.ts'

const TRUE = 1_900_000_000_000
const NOW = 10_000

/** The first node's view of clocks with these errors. It has not heard those without one. */
function viewOf([own = 0, ...peers]: readonly (number | undefined)[]): MajorityClock {
  const members = [own, ...peers].map((_, at) => `n${at}` as NodeId)
  const clock = { now: () => NOW, wallTime: () => TRUE + own }
  const majority = new MajorityClock({ clock, members: () => members, jumped: () => {} })
  for (const [at, error] of peers.entries())
    if (error !== undefined) majority.told(`n${at + 1}` as NodeId, NOW, TRUE + error)
  return majority
}

const boundsOf = (majority: MajorityClock): number[] => [majority.earliest(NOW) - TRUE, majority.latest(NOW) - TRUE]

test('the true time is within the bounds whenever a majority of the clocks is right, whichever are heard', async () => {
  const clocks = fc.array(fc.record({ error: fc.oneof(fc.constant(0), fc.integer()), isHeard: fc.boolean() }), {
    minLength: 1,
    maxLength: 7,
  })
  await fc.assert(
    fc.property(clocks, (all) => {
      fc.pre(all.filter(({ error }) => error === 0).length > all.length / 2)
      const [earliest, latest] = boundsOf(
        viewOf(all.map(({ error, isHeard }, at) => (isHeard || at === 0 ? error : undefined))),
      )
      expect(earliest).toBeLessThanOrEqual(0)
      expect(latest).toBeGreaterThanOrEqual(0)
    }),
  )
})

test.each([
  [
    [9000, 0, 0],
    [0, 0],
  ],
  [
    [0, 9000, undefined],
    [0, 9000],
  ],
  [
    [9000, undefined, undefined],
    [Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY],
  ],
  [
    [9000, 9000, 0, 0, 0],
    [0, 0],
  ],
  [[9000], [9000, 9000]],
])('clocks with the errors %j give the bounds %j', (errors, bounds) => {
  expect(boundsOf(viewOf(errors))).toEqual(bounds)
})

test('a clock does not count if it is further before the log than another one is after it', () => {
  expect(viewOf([-11_000, 0, undefined]).earliestAfter(TRUE - 5000, NOW)).toBe(TRUE)
  expect(viewOf([-3000, 0, undefined]).earliestAfter(TRUE - 5000, NOW)).toBe(TRUE - 3000)
})

test('a right clock that is a little before the log does not make a clock count that is far ahead', () => {
  expect(viewOf([86_400_000, 0, undefined]).earliestAfter(TRUE + 5000, NOW)).toBe(TRUE)
})

test('an answer that was under way for long does not make a right clock seem behind', () => {
  const majority = viewOf([0, undefined, undefined])
  majority.told('n1' as NodeId, NOW - 5000, TRUE - 4000)
  expect(boundsOf(majority)).toEqual([0, 0])
})

test('the voters of a shard confirm a stop while no majority of the members is heard, but never a single one', () => {
  const majority = viewOf([9000, undefined, undefined])
  const confirmedBy = (...voters: string[]) => majority.earliestAfter(TRUE - 60_000, NOW, voters as NodeId[]) - TRUE
  majority.told('n3' as NodeId, NOW, TRUE + 5000)
  expect(confirmedBy('n0', 'n3', 'n4')).toBe(5000)
  expect(confirmedBy('n0', 'n1', 'n4')).toBe(-Infinity)
  expect(confirmedBy('n0')).toBe(-Infinity)
  majority.told('n1' as NodeId, NOW, TRUE)
  expect(confirmedBy('n0', 'n3', 'n4')).toBe(0)
})
