import { getEventListeners } from 'node:events'
import { expect, test, vi } from 'vitest'
import { Feed } from '../../../src/call/feed.ts'

const END = { done: true, value: undefined }

test('the source begins with the first read, and items arrive in order', async () => {
  const source = { begin: vi.fn<() => void>(), asked: vi.fn<() => void>() }
  const feed = new Feed<number>(source)
  expect(source.begin).not.toHaveBeenCalled()
  const reads = [feed.next(), feed.next()]
  for (const item of [0, 1, 2, 3, 4]) feed.push(item)
  feed.drop((item) => item === 3)
  expect([feed.size, feed.poll(), (await feed.next()).value, feed.poll()]).toEqual([2, 2, 4, undefined])
  expect((await Promise.all(reads)).map(({ value }) => value)).toEqual([0, 1])
  expect([source.begin.mock.calls.length, source.asked.mock.calls.length]).toEqual([1, 2])
})

test('a failure drops the items, reaches one read, and ends the source once', async () => {
  const end = vi.fn<() => void>()
  const feed = new Feed<number>({ end })
  feed.push(1)
  feed.fail('first')
  feed.fail('second')
  feed.push(2)
  await expect(feed.next()).rejects.toBe('first')
  expect([await feed.next(), await feed.return()]).toEqual([END, END])
  expect(end).toHaveBeenCalledTimes(1)
})

test('return ends waiting reads at once, and waits for the source', async () => {
  let finish = (): void => {}
  const feed = new Feed<number>({ end: () => new Promise((resolve) => (finish = resolve)) })
  const read = feed.next()
  const returned = vi.fn<() => void>()
  const returning = feed.return().then(returned)
  expect(await read).toEqual(END)
  await new Promise((resolve) => setImmediate(resolve))
  expect(returned).not.toHaveBeenCalled()
  finish()
  await returning
})

test('a source with take serves the oldest read first, and its error ends the feed', async () => {
  const items: number[] = []
  const take = (): number | undefined => {
    if (items[0] === -1) throw new Error('gone')
    return items.shift()
  }
  const feed = new Feed({ take })
  const first = feed.next()
  items.push(1, 2, -1)
  const [second, third, fourth] = [feed.next(), feed.next(), feed.next()]
  feed.wake()
  await expect(third).rejects.toThrow('gone')
  expect([(await first).value, (await second).value, await fourth]).toEqual([1, 2, END])
})

test('a signal fails the feed, and a feed with an aborted signal never begins', async () => {
  const controller = new AbortController()
  const begin = vi.fn<() => void>()
  const read = new Feed({ begin }, controller.signal).next()
  controller.abort('stop')
  await expect(read).rejects.toBe('stop')
  await expect(new Feed({ begin }, controller.signal).next()).rejects.toBe('stop')
  expect(begin).toHaveBeenCalledTimes(1)
  expect(getEventListeners(controller.signal, 'abort')).toHaveLength(0)
})
