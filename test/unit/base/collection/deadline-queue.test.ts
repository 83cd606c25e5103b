import { expect, test } from 'vitest'
import { type Deadline, DeadlineQueue } from '../../../../src/base/collection/deadline-queue.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test.each([
  ['equal', [50]],
  ['mixed', [0, 3, 50, 50, 50, 400]],
])(
  'leases of %s lengths become due in order, neither early nor after their removal',
  { tags: 'long' },
  (_, lengths) => {
    const random = new SeededRandom(1)
    const queue = new DeadlineQueue<number>()
    const deadlines: Deadline<number>[] = []
    const model = new Map<number, number>()
    let taken = 0
    for (let now = 0; now < 3000; now++) {
      const at = now + (lengths[random.below(lengths.length)] ?? 0)
      model.set(now, at)
      deadlines.push(queue.add(now, at))
      // This deadline may have left already.
      const removed = now - random.below(100)
      queue.remove(deadlines[removed])
      model.delete(removed)
      for (let item = queue.takeDue(now); item !== undefined; item = queue.takeDue(now), taken++) {
        expect(model.get(item)).toBe(now)
        model.delete(item)
      }
      expect(queue.earliest).toBe(Math.min(...model.values()))
      expect(queue.earliest).toBeGreaterThan(now)
    }
    expect(taken).toBeGreaterThan(1000)
  },
)

test('equal deadlines leave in the order of their arrival', () => {
  const queue = new DeadlineQueue<string>()
  const long = queue.add('long', 99)
  queue.add('first', 5)
  queue.remove(long)
  queue.add('second', 5)
  expect([queue.takeDue(5), queue.takeDue(5)]).toEqual(['first', 'second'])
})
