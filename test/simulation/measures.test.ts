import { expect, onTestFinished, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

test('a node reports its measures while a new range shard has no keys yet', async () => {
  const scene = await Scene.begin({ delayMs: 2, syncMs: [20, 20] })
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const events = defineMap('events', { sharding: 'range' })
  const counts = new Set<number | undefined>()
  const work = { isOver: false }
  const scrape = async (node: Scene['leader']): Promise<void> => {
    const driver = scene.cluster.connect(new Computer(scene.cluster.queue, `scraper-${node}`), [node])
    while (!work.isOver) counts.add((await driver.measures?.({}))?.shards.length)
  }
  const split = async (): Promise<void> => {
    await troupe.map(events).set('a', 1)
    await troupe.cluster.split(events, 'm')
    work.isOver = true
  }
  await scene.settled(Promise.all([...scene.cluster.nodes.map(scrape), split()]))
  expect(counts.size).toBeGreaterThan(1)
})
