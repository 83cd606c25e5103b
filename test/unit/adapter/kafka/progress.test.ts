import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Progress, WINDOW } from '../../../../src/adapter/kafka/progress.ts'

test('the worker that takes over a partition in Kafka gets exactly the messages that are not done, with their numbers of failed attempts', async () => {
  const offsets = fc.uniqueArray(fc.integer({ min: 0, max: WINDOW - 1 }), { minLength: 1, maxLength: 200 })
  await fc.assert(
    fc.property(
      offsets,
      fc.iterator(fc.constantFrom('done', 'failed', 'held'), { minLength: Number.POSITIVE_INFINITY }),
      (given, fates) => {
        const first = new Progress({ topic: 't', partition: 0, offset: 5n })
        const sorted = given.toSorted((a, b) => a - b).map((at) => BigInt(at + 5))
        for (const offset of sorted) first.begin(offset)
        const left = new Map<bigint, number>()
        for (const offset of sorted) {
          const fate = fates.next().value
          if (fate === 'done') first.finish(offset)
          else left.set(offset, fate === 'failed' ? 1 : 0)
          if (fate === 'failed') first.fail(offset)
        }
        const second = new Progress({ topic: 't', partition: 0, offset: first.offset, note: first.note })
        const again = sorted.filter((offset) => offset >= first.offset && second.begin(offset))
        expect(again).toEqual([...left.keys()])
        const failures = again.slice(0, 100).map((offset) => second.failuresOf(offset))
        expect(failures).toEqual([...left.values()].slice(0, 100))
      },
    ),
  )
})

test('a worker reads no further messages of a Kafka partition while the oldest is not done and many later ones are', () => {
  const progress = new Progress({ topic: 't', partition: 0, offset: 0n })
  for (let offset = 0n; offset < WINDOW; offset++) progress.begin(offset)
  for (let offset = 1n; offset < WINDOW; offset++) progress.finish(offset)
  expect([progress.isFull, progress.offset]).toEqual([true, 0n])
  expect(progress.note.length).toBeLessThan(1000)
  progress.finish(0n)
  expect([progress.isFull, progress.offset, progress.note]).toEqual([false, BigInt(WINDOW), ''])
})
