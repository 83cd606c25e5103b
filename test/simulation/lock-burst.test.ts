import { expect, test } from 'vitest'
import { Scene } from './scene.ts'

test('a slow program keeps its lock while hundreds of its calls begin to wait for that lock, and time out', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe, computer } = scene.application()
  const lock = await scene.settled(troupe.lock('nightly', { ttl: 1000 }))
  // Let the work of the driver take time, in proportion to its readings of the clock.
  const now = computer.now.bind(computer)
  computer.now = () => {
    computer.spin(0.5)
    return now()
  }
  const waits = Array.from({ length: 400 }, () => troupe.lock('nightly', { ttl: 60_000, timeout: 20_000 }))
  const ends = await scene.settled(Promise.allSettled(waits))
  expect(ends.filter(({ status }) => status === 'fulfilled')).toEqual([])
  expect(lock.signal.aborted).toBe(false)
  scene.close()
})
