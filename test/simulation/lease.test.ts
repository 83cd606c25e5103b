import { expect, test } from 'vitest'
import type { Millis } from '../../src/base/time.ts'
import { defineActor } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

/** The times at which the leader is cut off, each at another moment of its regular work. */
const PHASES: readonly Millis[] = Array.from({ length: 8 }, (_, at) => at * 130)

test.each(PHASES)(
  "when the leader of a lock's shard is cut off, the holder learns of its loss before another process gets the lock (%i ms)",
  async (phase) => {
    const scene = await Scene.begin({ seed: 5 + phase })
    const { leader, followers } = scene
    const lock = await scene.settled(scene.application([leader]).troupe.lock('l', { ttl: 1000 }))
    const next = scene.application().troupe.lock('l', { ttl: 1000, timeout: 30_000 })
    await scene.pass(3000 + phase)
    expect(lock.signal.aborted).toBe(false)
    for (const follower of followers) {
      scene.cluster.network.cut(leader, follower)
      scene.cluster.network.cut(follower, leader)
    }
    expect((await scene.settled(next)).token).toBeGreaterThan(lock.token)
    expect(lock.signal.reason).toMatchObject({ code: 'LEASE_LOST' })
    scene.close()
  },
)

test('after a program was killed, another one can take over the name of its actor, even if each reply takes more than a second', async () => {
  const scene = await Scene.begin()
  const worker = defineActor('worker', { state: () => ({}), handlers: {} })
  const [first, second] = [scene.application(), scene.application()]
  const options = { timeout: 60_000 }
  await scene.settled(first.troupe.actors.register('worker', await scene.settled(first.troupe.spawn(worker)), options))
  scene.cluster.abandon(first.computer)
  second.computer.lagMs = 700
  await scene.pass(500)
  const successor = await scene.settled(second.troupe.spawn(worker))
  const lock = await scene.settled(second.troupe.actors.register('worker', successor, options))
  expect(lock.signal.aborted).toBe(false)
  scene.close()
})
