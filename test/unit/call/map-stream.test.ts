import { queryObjects } from 'node:v8'
import { describe, expect, test } from 'vitest'
import { mapStream } from '../../../src/call/map-stream.ts'

/** Yields numbers up to a limit, and notes when it is closed. */
function counting(limit: number): { start: () => AsyncIterable<number>; readonly ended: number[] } {
  const ended: number[] = []
  const start = (): AsyncIterable<number> => {
    let count = 0
    return {
      [Symbol.asyncIterator]: () => ({
        next: async () => (count < limit ? { done: false, value: ++count } : { done: true, value: undefined }),
        return: async () => {
          ended.push(count)
          count = limit
          return { done: true, value: undefined }
        },
      }),
    }
  }
  return { start, ended }
}

describe('mapStream', () => {
  test('a mapped stream yields its items in order, however long the mapping of each takes', async () => {
    const late = [3, 2, 1]
    const stream = mapStream(counting(3).start, async (item) => {
      for (let turn = late[item - 1] ?? 0; turn > 0; turn--) await Promise.resolve()
      return `item ${item}`
    })[Symbol.asyncIterator]()
    const results = await Promise.all([stream.next(), stream.next(), stream.next(), stream.next()])
    expect(results.map(({ value }) => value)).toEqual(['item 1', 'item 2', 'item 3', undefined])
  })

  test('a mapped stream keeps nothing of the items that it skips', async () => {
    const promises: number[] = []
    const stream = mapStream(counting(5001).start, (item) => {
      if (item % 5000 === 1) promises.push(queryObjects(Promise, { format: 'count' }))
      return item === 5001 ? item : undefined
    })
    expect(await Array.fromAsync(stream)).toEqual([5001])
    const [before = 0, after = 0] = promises
    expect(after - before).toBeLessThan(100)
  })

  test('leaving the loop over a mapped stream also closes the original stream', async () => {
    const { start, ended } = counting(9)
    for await (const item of mapStream(start, (item) => item)) if (item === 2) break
    expect(ended).toEqual([2])
  })

  test('a mapped stream closes its source when mapping an item fails', async () => {
    const { start, ended } = counting(9)
    const stream = mapStream(start, () => Promise.reject(new Error('bad item')))[Symbol.asyncIterator]()
    await expect(stream.next()).rejects.toThrow('bad item')
    expect(ended).toEqual([1])
    expect((await stream.next()).done).toBe(true)
  })

  test('each new loop over a mapped stream begins the original stream again', async () => {
    const stream = mapStream(counting(2).start, (item) => item * 10)
    for (let walk = 0; walk < 2; walk++) {
      const items: number[] = []
      for await (const item of stream) items.push(item)
      expect(items).toEqual([10, 20])
    }
  })
})
