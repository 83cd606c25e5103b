import { inspect } from 'node:util'
import { expect, test } from 'vitest'
import { LinkedList, type Place } from '../../../../src/base/collection/linked-list.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test('a list keeps the order of its items while they come and go', () => {
  const random = new SeededRandom(1)
  const list = new LinkedList<number>()
  const places: Place<number>[] = []
  const model = new Set<number>()
  for (let step = 0; step < 2000; step++) {
    if (random.below(3) === 0) {
      model.add(places.length)
      places.push(list.add(places.length))
    }
    const item = places.length - 1 - random.below(16)
    expect(list.remove(places[item])).toBe(model.delete(item))
    const items = [...model]
    expect([list.size, list.first, list.last]).toEqual([items.length, items[0], items.at(-1)])
  }
  expect([...list]).toEqual([...model])
})

test('a list does not remove the item of another list', () => {
  const [one, other] = [new LinkedList<string>(), new LinkedList<string>()]
  const place = one.add('a')
  other.add('b')
  expect([other.remove(place), [...one], [...other]]).toEqual([false, ['a'], ['b']])
})

test('an iteration skips the items that are added or removed meanwhile', () => {
  const list = new LinkedList<number>()
  const places = [0, 1, 2, 3, 4].map((item) => list.add(item))
  const seen: number[] = []
  for (const item of list) {
    seen.push(item)
    list.remove(places[item])
    list.remove(places[item + 1])
    list.add(10 + item)
  }
  expect([seen, [...list]]).toEqual([
    [0, 2, 4],
    [10, 12, 14],
  ])
})

test('a logger that prints the place of an item prints no other item', () => {
  const list = new LinkedList<string>()
  const [, place] = ['before', 'mine', 'after'].map((item) => list.add(item))
  expect(inspect(place, { depth: null }).match(/before|mine|after/g)).toEqual(['mine'])
})
