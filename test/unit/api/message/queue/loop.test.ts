import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { openWorld } from '../world.ts'

describe('loops over messages, records, changes and locks', () => {
  const loops: readonly [string, (troupe: Troupe) => AsyncIterable<unknown>][] = [
    ['messages', (troupe) => troupe.queue(defineQueue('q')).receive()],
    ['records', (troupe) => troupe.topic(defineTopic('t')).subscribe()],
    ['records of a group', (troupe) => troupe.topic(defineTopic('t')).subscribe({ group: 'g', autoCommit: true })],
    ['changes', (troupe) => troupe.map(defineMap('m')).watch()],
  ]

  test.each(loops)('a loop over %s ends when the loop is left and when the Troupe closes', async (_, start) => {
    const { troupe, pass } = openWorld()
    const [left, closed] = [start(troupe)[Symbol.asyncIterator](), start(troupe)[Symbol.asyncIterator]()]
    const nexts = [left.next(), closed.next()]
    await pass(10)
    await left.return?.()
    expect((await nexts[0])?.done).toBe(true)
    await troupe.close()
    expect((await nexts[1])?.done).toBe(true)
  })

  test('observing a lock yields its present state first, and ends when the loop is left and when the Troupe closes', async () => {
    const { troupe, pass } = openWorld()
    const [left, closed] = [1, 2].map(() => troupe.observe('l')[Symbol.asyncIterator]())
    expect([(await left?.next())?.value.waiting, (await closed?.next())?.value.waiting]).toEqual([0, 0])
    const nexts = [left?.next(), closed?.next()]
    await pass(10)
    await left?.return?.()
    expect((await nexts[0])?.done).toBe(true)
    await troupe.close()
    expect((await nexts[1])?.done).toBe(true)
  })
})

test('if nobody awaits a `campaign`, the end of its Troupe causes no unhandled rejection', async () => {
  const { troupe, pass } = openWorld()
  const unhandled: unknown[] = []
  const note = (reason: unknown): void => void unhandled.push(reason)
  process.on('unhandledRejection', note)
  const { signal } = troupe
  void troupe.singleton('planner', () => new Promise(() => {}), { signal })
  void troupe.singleton('planner', () => new Promise(() => {}))
  void troupe.campaign('planner')
  await pass(10)
  void troupe.drain()
  await pass(60_000)
  await new Promise((resolve) => setImmediate(resolve))
  process.off('unhandledRejection', note)
  expect(unhandled).toEqual([])
})
