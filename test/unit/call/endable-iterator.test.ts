import { expect, test } from 'vitest'
import { aborted, JoinedSignal } from '../../../src/call/aborts.ts'
import { EndableIterator } from '../../../src/call/endable-iterator.ts'
import { VirtualTime } from '../native/client/world.ts'

/** Reads a generator that yields once and then waits. Its clean-up is noted, and then fails. */
function start() {
  const cleanUps: boolean[] = []
  const cleanUp = async (signal: AbortSignal): Promise<void> => {
    cleanUps.push(signal.aborted)
    throw new Error('the connection has ended')
  }
  async function* generate(signal: AbortSignal): AsyncGenerator<string, void> {
    try {
      yield 'first'
      await aborted(signal)
      yield 'late'
    } finally {
      await cleanUp(signal)
    }
  }
  const follow = (signal: AbortSignal | undefined): JoinedSignal => new JoinedSignal([signal])
  return { cleanUps, iterator: new EndableIterator({ follow }, undefined, generate) }
}

test('the generator cleans up when the reader leaves its loop after an item', async () => {
  const { cleanUps, iterator } = start()
  for await (const _ of { [Symbol.asyncIterator]: () => iterator }) break
  await new VirtualTime().advance(0)
  expect(cleanUps).toEqual([true])
})

test('the generator cleans up when the reader leaves during a read, even if it yields once more', async () => {
  const { cleanUps, iterator } = start()
  await iterator.next()
  const read = iterator.next()
  await iterator.return()
  expect(await read).toEqual({ done: true, value: undefined })
  await new VirtualTime().advance(0)
  expect(cleanUps).toEqual([true])
})
