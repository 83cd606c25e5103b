import { expect, onTestFinished, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { measuresOf } from '../../src/native/engine/cluster/node/serve/measures.ts'
import type { NodeView } from '../../src/native/engine/cluster/node/serve/node-view.ts'
import { Scene } from './scene.ts'

test('a node collects its measures while a new range shard has no keys yet', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const events = defineMap('events', { sharding: 'range' })
  await scene.settled(troupe.map(events).set('a', 1))
  const all = scene.cluster.roster.site(scene.leader).running?.node.groups ?? new Map()
  const groups = { all, shardsOf: (id: never) => [...all.get(id).machine.shards.keys()] }
  const view = { settings: {}, groups } as unknown as NodeView
  const steps = new Set<number>()
  let isSplit = false
  const split = troupe.cluster.split(events, 'm').finally(() => (isSplit = true))
  await scene.until(scene.now + 10_000, () => {
    steps.add([...measuresOf(view)].length)
    return isSplit
  })
  await scene.settled(split)
  // The new shard has added steps.
  expect(steps.size).toBeGreaterThan(1)
})
