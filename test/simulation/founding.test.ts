import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { TroupeError } from '../../src/base/error.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap } from '../../src/entry/index.ts'
import { Leaderless } from '../../src/native/engine/cluster/node/store/leaderless.ts'
import { Scene } from './scene.ts'

const strong = defineMap<number>('strong')
const eventual = defineMap<number>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })
const registers = defineMap<number>('registers', { consensus: 'paxos' })
let scene: Scene

afterEach(() => scene.close())

/** Starts all stopped nodes. Returns what each node says about the members, after a write to each kind of map. */
async function statesOnceAllRun(): Promise<unknown> {
  const { cluster } = scene
  for (const node of cluster.nodes) cluster.restart(node)
  await scene.pass(8000)
  const { troupe } = scene.application()
  await scene.settled(troupe.map(strong).set('key', 1))
  await scene.settled(troupe.map(eventual).set('key', 1))
  await scene.settled(troupe.map(registers).set('key', 1))
  return new Set(cluster.nodes.flatMap((node) => cluster.status(node)?.members.map(({ state }) => state)))
}

test('a new node that restarts while it waits for the other founders still founds the cluster with them', async () => {
  scene = Scene.unfounded()
  const [first, ...others] = scene.cluster.nodes as [NodeId, ...NodeId[]]
  for (const node of others) scene.cluster.crash(node)
  for (let restarts = 0; restarts < 3; restarts++) {
    await scene.pass(1000)
    await scene.restart(first, 100)
  }
  expect(await statesOnceAllRun()).toEqual(new Set(['up']))
})

test('a new node confirms no write before its cluster is founded, and founds it after a restart', async () => {
  scene = Scene.unfounded()
  const [first, ...others] = scene.cluster.nodes as [NodeId, ...NodeId[]]
  for (const node of others) scene.cluster.crash(node)
  await scene.pass(1000)
  const { troupe } = scene.application([first])
  const call = { timeout: 2000 }
  const writes = [troupe.map(eventual).set('early', 1, call), troupe.map(registers).set('early', 1, call)]
  const outcomes = await scene.settled(Promise.allSettled(writes))
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  await scene.restart(first, 100)
  expect(await statesOnceAllRun()).toEqual(new Set(['up']))
})

test('calls for ranges that reach the first leader before its shard map wait for it', async () => {
  scene = Scene.unfounded({ delayMs: 50 })
  await scene.pass(50)
  const { nodes } = scene.cluster.connect(scene.application().computer, scene.cluster.nodes)
  const calls = []
  for (; scene.now < 2000; await scene.pass(50)) calls.push(nodes.change({ type: 'ranges' }, {}))
  const outcomes = await scene.settled(Promise.allSettled(calls))
  expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([])
})

test('two nodes serve registers although the first reports of an acceptor are lost', async () => {
  const lose = vi.spyOn(Leaderless.prototype, 'reported').mockImplementation(() => {
    throw new TroupeError('OVERLOADED', 'the report is lost')
  })
  onTestFinished(() => lose.mockRestore())
  scene = await Scene.begin({ nodes: 2 })
  expect(lose).toHaveBeenCalled()
  lose.mockRestore()
  // A node whose own program uses a register reports again anyway.
  const planner = scene.cluster.status(scene.leader)?.groups[0]?.leader as NodeId
  const map = scene.application([planner]).troupe.map(registers)
  await scene.settled(map.set('key', 1))
  expect(await scene.settled(map.get('key'))).toMatchObject({ value: 1 })
})

test.each([1, 2, 3, 5])('%i new nodes found their cluster, whenever some of them crash meanwhile', async (nodes) => {
  for (let seed = 1; seed <= 20; seed++) {
    scene = Scene.unfounded({ nodes, seed })
    const { cluster, random } = scene
    for (let crashes = 0; crashes < 2 * nodes; crashes++) {
      await scene.pass(random.next() * 2 ** random.below(7))
      const node = cluster.nodes[random.below(nodes)] as NodeId
      cluster.crash(node)
      if (random.next() < 0.7) cluster.restart(node)
    }
    expect(await statesOnceAllRun(), `seed ${seed}`).toEqual(new Set(['up']))
    scene.close()
  }
})
