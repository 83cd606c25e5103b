import { expect, test } from 'vitest'
import { defineActor } from '../../src/entry/index.ts'
import { sizeOf } from '../campaign.ts'
import { Scene } from './scene.ts'

/** The number of races. */
const RACES = sizeOf('name-races', 10)

const worker = defineActor('worker', { state: () => ({}), handlers: {} })

test('when five programs try at the same time to register an actor under one name while a node is cut off, exactly one succeeds each time', async () => {
  const scene = await Scene.begin({ nodes: 5 })
  const { cluster } = scene
  const programs = cluster.nodes.map((node) => scene.application([node]).troupe)
  let last = 0n
  for (let round = 0; round < RACES; round++) {
    const actors = await scene.settled(Promise.all(programs.map((troupe) => troupe.spawn(worker))))
    const isolated = cluster.nodes.filter((_, at) => (at + round) % 5 === 0)
    const pairs = isolated.flatMap((node) =>
      cluster.nodes.filter((other) => other !== node).map((other) => [node, other] as const),
    )
    for (const [node, other] of pairs) {
      cluster.network.cut(node, other)
      cluster.network.cut(other, node)
    }
    const tries = programs.map((troupe, at) => troupe.actors.register('worker', actors[at] as never, { timeout: 8000 }))
    const ends = await scene.settled(Promise.allSettled(tries))
    const winners = ends.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
    expect(winners).toHaveLength(1)
    expect(winners[0]?.token).toBeGreaterThan(last)
    last = winners[0]?.token ?? last
    for (const [node, other] of pairs) {
      cluster.network.heal(node, other)
      cluster.network.heal(other, node)
    }
    await scene.settled(Promise.all(actors.map((actor) => actor.stop())))
    await scene.pass(5000)
  }
  scene.close()
})
