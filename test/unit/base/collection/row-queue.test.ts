import { expect, test } from 'vitest'
import { RowQueue } from '../../../../src/base/collection/row-queue.ts'
import { SeededRandom } from '../../../../src/base/random.ts'

test.each([2, 4])('a queue of rows with %i words keeps each row while it grows and shrinks at both ends', (words) => {
  const random = new SeededRandom(words)
  const queue = new RowQueue(words)
  const model: number[] = []
  let next = 2 ** 32 - 1
  for (let round = 0; round < 400; round++) {
    // Small steps use the small first page, and large ones cross several pages.
    const most = round % 100 < 60 ? 20 : 10_000
    for (let left = random.below(most); left > 0; left--) {
      queue.set(queue.push(), words - 1, next)
      model.push(next--)
    }
    const popped = random.below(1 + Math.floor(model.length / 4))
    queue.pop(popped)
    model.length -= popped
    const shifted = random.below(4) === 0 ? model.length : random.below(1 + model.length)
    queue.shift(shifted)
    model.splice(0, shifted)
    expect(queue.length).toBe(model.length)
    expect(model.findIndex((value, row) => queue.get(row, words - 1) !== value)).toBe(-1)
  }
})

test('a queue of rows goes on after it was emptied exactly at the end of a page', () => {
  const queue = new RowQueue(4)
  for (let row = 0; row < 2048; row++) queue.push()
  queue.shift(2048)
  for (let row = 0; row < 3000; row++) queue.set(queue.push(), 0, row)
  expect([queue.get(0, 0), queue.get(2999, 0)]).toEqual([0, 2999])
})
