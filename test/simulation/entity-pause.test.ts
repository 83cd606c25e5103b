import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const LONG_TIMEOUT = { timeout: 200_000 }

/** Starts a program that runs a counter, and notes its name in `runs` when a handler begins to compute. */
function startHost(scene: Scene, name: string, nodes: readonly NodeId[], runs: string[] = []) {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, name)
  const counter = defineEntity('counter', {
    state: () => 0,
    handlers: {
      add: (self) => ++self.state,
      compute: async (_, duration: Millis) => {
        runs.push(name)
        await computer.block(duration)
        return name
      },
    },
    queries: { get: (self) => self.state, owner: () => name },
  })
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const troupe = createTroupe({ driver: cluster.connect(computer, nodes), ...ports, entities: [counter] })
  return { computer, troupe, one: troupe.entity(counter, 'one').with(LONG_TIMEOUT) }
}

/** Starts two programs, and returns the one that runs the entity and the other one. */
async function startHosts(scene: Scene, nodesOf: (at: number) => readonly NodeId[], runs?: string[]) {
  const a = startHost(scene, 'a', nodesOf(0), runs)
  const b = startHost(scene, 'b', nodesOf(1), runs)
  await scene.pass(2000)
  const name = await scene.settled(a.one.owner())
  return name === 'a' ? { name, owner: a, other: b } : { name, owner: b, other: a }
}

test.each(['its own node', 'all nodes'])(
  'a handler that computes for 30 s runs once in a program that uses %s, which keeps its entities',
  async (way) => {
    const scene = await Scene.begin()
    const runs: string[] = []
    const { nodes } = scene.cluster
    const nodesOf = (at: number) => (way === 'all nodes' ? nodes : scene.followers.slice(at, at + 1))
    const { name, other } = await startHosts(scene, nodesOf, runs)
    const computed = other.one.compute(30_000)
    await scene.pass(10_000)
    if (way === 'all nodes') await scene.restart(scene.leader, 3000)
    expect(await scene.settled(computed)).toBe(name)
    expect(runs).toEqual([name])
    scene.close()
  },
)

test('a program that hangs loses its entities after a minute, and later answers no query from its old state', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { owner, other } = await startHosts(scene, () => scene.cluster.nodes)
  await scene.settled(owner.one.add())
  const began = scene.now
  const read = owner.computer.block(80_000).then(() => owner.one.get())
  expect(await scene.settled(other.one.add())).toBe(2)
  expect(scene.now - began).toBeGreaterThan(59_000)
  expect(scene.now - began).toBeLessThan(62_000)
  expect(await scene.settled(read)).toBe(2)
  scene.close()
})

test('a program that is suspended while its event loop is blocked loses its entities within two seconds', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { owner, other } = await startHosts(scene, () => scene.cluster.nodes)
  void owner.computer.block(30_000)
  await scene.pass(5000)
  owner.computer.pause()
  const began = scene.now
  await scene.settled(other.one.add())
  expect(scene.now - began).toBeLessThan(2000)
  scene.close()
})

test('a program that runs entities loses its ordinary locks if it blocks its event loop for their `ttl`', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { computer, troupe } = startHost(scene, 'a', scene.cluster.nodes)
  const lock = await scene.settled(troupe.lock('nightly', { ttl: 2000 }))
  await scene.settled(computer.block(2500))
  expect(lock.signal.aborted).toBe(true)
  scene.close()
})

test('a timer that computes for 45 s in its last attempt does not become a dead letter', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'a')
  const report = defineEntity('report', {
    state: () => 0,
    timerAttempts: 1,
    handlers: {
      order: (self) => self.setTimer('compute', { delay: 1 }),
      compute: async (self) => {
        await computer.block(45_000)
        self.state++
      },
    },
    queries: { get: (self) => self.state },
  })
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  const troupe = createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [report] })
  await scene.settled(troupe.entity(report, 'a').order())
  await scene.pass(50_000)
  expect(await scene.settled(troupe.entity(report, 'a').get())).toBe(1)
  expect(await scene.settled(troupe.queue(report.timers).stats())).toMatchObject({ dead: 0 })
  scene.close()
})

test('quick calls with slow commits do not wait for the slow handler that delays a handover', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'far')
  const ports = { clock: computer, scheduler: computer }
  const counter = defineEntity('counter', {
    state: () => 0,
    handlers: {
      add: (self) => ++self.state,
      wait: () => new Promise<void>((resolve) => void computer.at(computer.now() + 30_000, resolve)),
    },
  })
  const open = () =>
    createTroupe({
      driver: cluster.connect(computer, cluster.nodes),
      ...ports,
      random: cluster.fork(),
      entities: [counter],
    })
  const old = open()
  await scene.settled(old.entity(counter, 'quick').add())
  computer.lagMs = 400
  const waiting = old.entity(counter, 'slow').with(LONG_TIMEOUT).wait()
  await scene.pass(2000)
  const quick = open().entity(counter, 'quick').with(LONG_TIMEOUT)
  await scene.settled(quick.add())
  const drained = old.drain(LONG_TIMEOUT)
  for (let count = 3; count < 20; count++) {
    const began = scene.now
    expect(await scene.settled(quick.add())).toBe(count)
    expect(scene.now - began).toBeLessThan(10_000)
  }
  await scene.settled(Promise.all([waiting, drained]))
  scene.close()
})
