import { expect, test } from 'vitest'
import { sessionsIn } from '../../engine/machine/operations.ts'
import { text, World } from '../world.ts'

test('many writes that are aborted after they were sent do not make a client open many sessions', async () => {
  const world = new World({ shards: 1 })
  const { maps } = world.driver()
  // Without an answer, the outcome of an aborted write is unknown.
  world.conduct = () => 'execute-silently'
  for (let round = 0; round < 30; round++) {
    const leaving = new AbortController()
    const writes = Array.from({ length: 50 }, () => {
      return maps.set(`m${round}`, 'a', text('1'), { signal: leaving.signal }).catch(() => {})
    })
    await world.time.settle()
    leaving.abort()
    await world.time.until(Promise.all(writes))
  }
  world.conduct = () => 'answer'
  await world.time.until(maps.set('m', 'a', text('2'), {}))
  expect(sessionsIn(world.machine(0))).toBeLessThan(10)
})
