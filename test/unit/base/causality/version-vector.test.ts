import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../src/base/binary/bytes.ts'
import { HybridClock, MOST_AHEAD_MS, timeOfStamp } from '../../../../src/base/causality/hybrid-clock.ts'
import { VersionVector } from '../../../../src/base/causality/version-vector.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test('a version vector has exactly the changes that were added, in whatever order', () => {
  const random = new SeededRandom(1)
  for (let round = 0; round < 200; round++) {
    const [vector, other, added] = [new VersionVector(), new VersionVector(), new Set<number>()]
    for (let count = random.below(40); count > 0; count--) {
      const from = 1 + random.below(50)
      const to = from + random.below(6)
      const target = random.next() < 0.5 ? vector : other
      target.addRange(1, from, to)
      for (let number = from; number <= to; number++) added.add(number)
    }
    vector.merge(other)
    const writer = new ByteWriter()
    vector.write(writer)
    const copied = VersionVector.read(new ByteReader(writer.take()))
    const numbers = Array.from({ length: 60 }, (_, at) => at + 1)
    expect(numbers.filter((number) => copied.has({ life: 1, number }))).toEqual(numbers.filter((at) => added.has(at)))
    const first = numbers.findIndex((number) => !added.has(number))
    expect([vector.covers({ life: 1, number: first }), vector.covers({ life: 1, number: first + 1 })]).toEqual([
      first > 0,
      false,
    ])
  }
})

test('a hybrid clock, which combines wall time and a counter, gives each time stamp a higher value than all before it and all that it has seen', () => {
  const clock = new HybridClock()
  const first = clock.next(1000)
  expect(clock.next(990)).toBe(first + 1)
  const shown = clock.next(1000) + 5000 * 1024
  expect(clock.next(1000, shown)).toBe(shown + 1)
})

test('a hybrid clock ignores time stamps of other nodes that are far ahead, and later follows the corrected wall clock again', () => {
  const clock = new HybridClock()
  const wrong = clock.next(1000 + 8 * 3_600_000)
  expect(timeOfStamp(clock.next(1000))).toBe(1000)
  expect(timeOfStamp(new HybridClock().next(1000, wrong))).toBe(1000)
  expect(timeOfStamp(new HybridClock().next(1000, (1000 + MOST_AHEAD_MS - 1) * 1024))).toBe(999 + MOST_AHEAD_MS)
})

test('of many lives, a version vector names those as covered that have changed last', () => {
  const vector = new VersionVector()
  for (let life = 1; life <= 100; life++) vector.add({ life, number: 1 })
  vector.add({ life: 1, number: 2 })
  expect(vector.covered).toHaveLength(32)
  expect(vector.covered.at(-1)).toEqual({ life: 1, number: 2 })
})
