import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene, SPREAD } from './scene.ts'

const IDS = Array.from({ length: 60 }, (_, at) => `id-${at}`)

/** A counter that says on which node it runs. */
function counterOn(node: string) {
  return defineEntity('counter', {
    state: () => ({ n: 0 }),
    handlers: { add: (self) => ++self.state.n },
    queries: { get: (self) => self.state.n, node: () => node },
  })
}

/** Starts a cluster with a program on each node that runs the counters, and lets them find their places. */
async function beginWithCounters(
  shards: number,
  { lagMs = 0, ...load }: { readonly lagMs?: Millis; readonly loadMs?: Millis } = {},
): Promise<{ readonly scene: Scene; readonly programs: Computer[] }> {
  const scene = await Scene.begin({ shards, ...load })
  const { cluster } = scene
  const programs = cluster.nodes.map((node) => {
    const computer = new Computer(cluster.queue, `program-${node}`)
    computer.lagMs = lagMs
    const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
    createTroupe({ driver: cluster.connect(computer, [node]), ...ports, entities: [counterOn(node)] })
    return computer
  })
  await scene.pass(20_000)
  return { scene, programs }
}

test('entities run on the node that leads their shard, and follow it when the leader changes', async () => {
  const { scene } = await beginWithCounters(6, SPREAD)
  const { cluster } = scene
  const { troupe, computer } = scene.application()
  const counter = counterOn('')
  const { transactions } = cluster.connect(computer, cluster.nodes)
  const shards = await scene.settled(transactions.shards(counter.map, {}))
  const findStrays = async (): Promise<readonly string[]> => {
    const { groups } = await scene.settled(troupe.cluster.status())
    const leaders = groups.filter(({ shard }) => shard !== 'meta').map(({ leader }) => leader)
    const nodes = await scene.settled(Promise.all(IDS.map((id) => troupe.entity(counter, id).node())))
    return IDS.filter((id, at) => nodes[at] !== leaders[shards.shardOf(id)])
  }

  expect(await findStrays()).toEqual([])
  await scene.restart(scene.leader, 3000)
  await scene.pass(60_000)
  expect(await findStrays()).toEqual([])
  scene.close()
})

test('entities of a node that has crashed answer on other nodes after less than two seconds', async () => {
  const { scene, programs } = await beginWithCounters(16)
  const { cluster } = scene
  const { troupe } = scene.application()
  const counter = counterOn('')
  await scene.settled(Promise.all(IDS.map((id) => troupe.entity(counter, id).add())))

  for (const program of programs.slice(0, 1)) cluster.abandon(program)
  for (const node of cluster.nodes.slice(0, 1)) cluster.crash(node)
  const crashedAt = scene.now
  const states = await scene.settled(Promise.all(IDS.map((id) => troupe.entity(counter, id).get())))
  expect(states).toEqual(IDS.map(() => 1))
  expect(scene.now - crashedAt).toBeLessThan(2000)
  scene.close()
})

// Under one leader, the programs must first agree on their shares, which takes several handovers on a slow network.
test.each([300, 450, 700, 1500].flatMap((lagMs) => [[lagMs, 'spread'] as const, [lagMs, 'gathered'] as const]))(
  'entities stay with the programs that run them, although each network frame is delayed by %i ms (%s)',
  async (lagMs, leaders) => {
    const { scene } = await beginWithCounters(4, { lagMs, ...(leaders === 'spread' && SPREAD) })
    const { troupe, computer } = scene.application()
    const { locks } = scene.cluster.connect(computer, scene.cluster.nodes)
    const tokens = async () => (await scene.settled(locks.locks({}))).map(({ holders }) => holders[0]?.token)
    await scene.pass(leaders === 'spread' ? 30_000 : 60_000)
    const before = await tokens()
    expect(before).toHaveLength(4)
    await scene.pass(60_000)
    expect(await tokens()).toEqual(before)
    const longTimeout = { timeout: 60_000 }
    const counter = counterOn('')
    const adding = IDS.map((id) => troupe.entity(counter, id).with(longTimeout).add())
    expect(await scene.settled(Promise.all(adding))).toEqual(IDS.map(() => 1))
    scene.close()
  },
)
