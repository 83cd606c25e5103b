import { expect, test } from 'vitest'
import { defineQueue } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const jobs = defineQueue<number>('jobs')
const reports = defineQueue<number>('reports')

test('a worker goes on at once when its message was removed just before the handler committed', async () => {
  const scene = await Scene.begin({ seed: 3 })
  const { troupe, computer } = scene.application()
  const other = scene.application().troupe.queue(jobs)
  const begun = new Map<number, number>()
  troupe.queue(jobs).work(async ({ value }, context) => {
    begun.set(value, scene.now)
    await new Promise<void>((done) => void computer.at(computer.now() + 20, done))
    context.emit(reports, value)
  })
  let longest = 0
  for (let round = 0; round < 60; round++) {
    const { id } = await scene.settled(other.send(2 * round))
    await scene.until(scene.now + 5000, () => begun.has(2 * round))
    await scene.pass(18 + round * 0.1)
    await scene.settled(other.remove(id))
    await scene.settled(other.send(2 * round + 1))
    const sentAt = scene.now
    await scene.until(scene.now + 60_000, () => begun.has(2 * round + 1))
    longest = Math.max(longest, scene.now - sentAt)
    await scene.pass(100)
  }
  scene.close()
  expect(longest).toBeLessThan(1000)
})
