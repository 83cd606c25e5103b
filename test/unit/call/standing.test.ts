import { expect, test } from 'vitest'
import { standing } from '../../../src/call/standing.ts'

const FAILURE = new Error('compacted')

/** A watch that fails at once. Like a real one, it calls `onStanding` in a microtask. */
const failing = (stands: boolean) => (onStanding: () => void) => ({
  [Symbol.asyncIterator]: () => ({
    next() {
      if (stands) queueMicrotask(onStanding)
      return Promise.reject(FAILURE)
    },
  }),
})

test('a watch that stands and fails in the same turn gives its failure to the reader of its changes', async () => {
  const { first } = await standing(failing(true))
  await expect(first).rejects.toBe(FAILURE)
})

test('a watch that fails before it stands rejects the start', async () => {
  await expect(standing(failing(false))).rejects.toBe(FAILURE)
})
