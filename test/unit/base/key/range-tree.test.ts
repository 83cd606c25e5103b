import { expect, test } from 'vitest'
import { isInRange } from '../../../../src/base/key/key-order.ts'
import { Ranges } from '../../../../src/base/key/range-tree.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test('an interval tree finds exactly those ranges that contain a key, while ranges are added and deleted', {
  tags: 'long',
}, () => {
  const random = new SeededRandom(3)
  const keys = ['', 'a', 'ab', 'b', 'bc', 'c', 'é', '\u{ffff}', '\u{1f600}', 'z']
  const any = () => keys[random.below(keys.length)] ?? ''
  const ranges = new Ranges<{ from: string; until: string }>()
  const there = new Set<{ from: string; until: string }>()
  for (let step = 0; step < 3000; step++) {
    const range = { from: any(), until: any() }
    ranges.add(range)
    there.add(range)
    const [oldest] = there
    if (oldest !== undefined && random.below(3) > 0 && there.size > 10) {
      ranges.delete(oldest)
      there.delete(oldest)
    }
    const key = any() || 'k'
    const found = new Set()
    ranges.at(key, (each) => found.add(each))
    expect(found).toEqual(new Set([...there].filter(({ from, until }) => isInRange(key, from, until))))
  }
  expect(ranges.size).toBe(there.size)
})
