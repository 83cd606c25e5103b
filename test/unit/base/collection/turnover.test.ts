import { expect, test } from 'vitest'
import { TurnoverMap, TurnoverSet } from '../../../../src/base/collection/turnover.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test('while items come and go, both collections have the same items in the same order as a Set and a Map', {
  tags: 'long',
}, () => {
  const random = new SeededRandom(1)
  const [set, map, model] = [new TurnoverSet<number>(), new TurnoverMap<number, number>(), new Map<number, number>()]
  for (let step = 0; step < 10_000; step++) {
    const key = Math.floor(random.next() * 100)
    if (random.next() < 0.5) {
      set.add(key)
      map.set(key, step)
      model.set(key, step)
      continue
    }
    expect([set.delete(key), map.delete(key)]).toEqual(Array(2).fill(model.delete(key)))
    if (step % 50 > 0) continue
    expect([[...set], [...map], set.size, map.size]).toEqual([[...model.keys()], [...model], model.size, model.size])
  }
})

test('an iteration skips deleted items, also if many additions have moved the items meanwhile', () => {
  const [set, map] = [new TurnoverSet<number>(), new TurnoverMap<number, number>()]
  for (const item of [1, 2, 3]) {
    set.add(item)
    map.set(item, item)
  }
  const iterators = [set[Symbol.iterator](), map.values()]
  expect(iterators.map((iterator) => iterator.next().value)).toEqual([1, 1])
  for (let count = 0; count < 1000; count++) {
    set.add(1)
    map.set(1, 1)
  }
  set.delete(2)
  map.delete(2)
  expect(iterators.map((iterator) => [...iterator])).toEqual([[3], [3]])
})
