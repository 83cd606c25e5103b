import { expect, test } from 'vitest'
import { SeededRandom } from '../../../src/base/random.ts'
import { chooseNamed, choosePosition } from './choice.ts'

const DRAWS = 1000

/** The choices of generators with the seeds 1 to 1000. */
function drawn<Chosen>(choose: (random: SeededRandom) => Chosen): readonly Chosen[] {
  return Array.from({ length: DRAWS }, (_, at) => choose(new SeededRandom(at + 1)))
}

function countOf<Chosen>(all: readonly Chosen[], sought: Chosen): number {
  return all.filter((one) => one === sought).length
}

test('adding an element to a list changes only those random choices that select the new element', () => {
  const [before, after] = [9, 10].map((count) => drawn((random) => choosePosition(random, count)))
  const changed = after?.filter((at, draw) => at !== before?.[draw]) ?? []
  expect(new Set(changed)).toEqual(new Set([9]))
  expect(Array.from({ length: 10 }, (_, at) => countOf(after ?? [], at)).every((count) => count > 60)).toBe(true)
})

test('adding a name to the choices changes only those random choices that select it, wherever it stands in the list', () => {
  const named = { get: 'get', set: 'set', delete: 'delete' }
  const before = drawn((random) => chooseNamed(random, named))
  const after = drawn((random) => chooseNamed(random, { get: 'get', clear: 'clear', set: 'set', delete: 'delete' }))
  expect(new Set(after.filter((name, draw) => name !== before[draw]))).toEqual(new Set(['clear']))
  expect(['get', 'clear', 'set', 'delete'].every((name) => countOf(after, name) > 200)).toBe(true)
})

test('a random choice takes one number from the generator, however many options there are', () => {
  const rest = (choose: (random: SeededRandom) => unknown): readonly number[] =>
    drawn((random) => {
      choose(random)
      return random.next()
    })
  const expected = rest((random) => random.next())
  expect(rest((random) => choosePosition(random, 1))).toEqual(expected)
  expect(rest((random) => choosePosition(random, 40))).toEqual(expected)
  expect(rest((random) => chooseNamed(random, { get: 1, set: 2 }))).toEqual(expected)
})
