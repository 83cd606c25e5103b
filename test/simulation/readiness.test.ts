/** When a program is ready, and what still works while some shards are down. */

import { afterEach, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap, defineQueue, defineTopic, defineWorkflow, type Troupe } from '../../src/entry/index.ts'
import { MemoryBudget } from '../../src/native/engine/cluster/node/shared/memory-budget.ts'
import { findProblems } from '../../src/tool/server/diagnosis/problems.ts'
import { Fleet } from '../workload/fleet.ts'
import { Replica } from './replica.ts'
import { Scene } from './scene.ts'

let scene: Scene
afterEach(() => scene.close())

const isReady = async (troupe: Troupe): Promise<boolean> => (await scene.settled(troupe.health())).isReady

test('a replica stays ready through an election, is not ready without a majority, and is ready again with it', async () => {
  scene = await Scene.begin({ shards: 4 })
  const { leader, followers } = scene
  const { troupe } = scene.application(followers.slice(0, 1))
  scene.cluster.crash(leader)
  for (const end = scene.now + 1000; scene.now < end; await scene.pass(10)) expect(await isReady(troupe)).toBe(true)
  for (const node of followers.slice(1)) scene.cluster.crash(node)
  await scene.pass(500)
  const began = scene.now
  const health = await scene.settled(troupe.health())
  expect(scene.now - began).toBeLessThan(1000)
  expect(health.isReady).toBe(false)
  expect(health.reasons[0]).toMatch(new RegExp(`^NO_QUORUM.*start.*${leader}`))
  scene.cluster.restart(leader)
  await scene.pass(3000)
  expect(await isReady(troupe)).toBe(true)
})

test('a replica stays ready through an election that slow disks prolong', async () => {
  scene = await Scene.begin({ syncMs: [400, 400] })
  await scene.pass(15_000)
  const { troupe } = scene.application(scene.followers.slice(0, 1))
  expect(await isReady(troupe)).toBe(true)
  scene.cluster.crash(scene.leader)
  await scene.pass(20)
  expect(await scene.settled(troupe.health())).toMatchObject({ isReady: true, isWritable: false })
})

test('a replica whose memory is full stays ready through an election', async () => {
  scene = await Scene.begin({ syncMs: [400, 400] })
  await scene.pass(15_000)
  const isFull = vi.spyOn(MemoryBudget.prototype, 'isFull', 'get').mockReturnValue(true)
  onTestFinished(() => isFull.mockRestore())
  const { troupe } = scene.application(scene.followers.slice(0, 1))
  expect(await isReady(troupe)).toBe(true)
  scene.cluster.crash(scene.leader)
  await scene.pass(20)
  expect(await isReady(troupe)).toBe(true)
})

test('a replica that is cut off is not ready, while a client that reaches both sides is', async () => {
  scene = await Scene.begin()
  const side = scene.followers.slice(0, 1)
  const [replica, client] = [scene.application(side).troupe, scene.application().troupe]
  scene.split(side)
  await scene.pass(2000)
  expect(await isReady(replica)).toBe(false)
  for (const _ of scene.cluster.nodes) expect(await isReady(client)).toBe(true)
})

test('without a majority of the acceptors, programs stay ready, and the health and the diagnosis name the maps', async () => {
  scene = await Scene.begin({ nodes: 9, shards: 1 })
  const [user, other] = [scene.application().troupe, scene.application().troupe]
  await scene.settled(user.map(defineMap('flags', { consensus: 'paxos' })).set('a', 1))
  await scene.settled(user.map(defineMap('quotas', { consensus: 'paxos' })).set('a', 1))
  await scene.pass(5000)
  const groups = scene.cluster.status(scene.leader)?.groups.slice(1) ?? []
  const shardsOn = (node: string) => groups.filter(({ replicas }) => replicas.includes(node)).length
  const acceptors = scene.leaderless(scene.leader).registers.voters?.incoming ?? []
  const lost = acceptors.toSorted((one, next) => shardsOn(one) - shardsOn(next)).slice(0, 3)
  for (const node of lost) scene.cluster.crash(node)
  await scene.pass(6000)
  expect([await isReady(user), await isReady(other)]).toEqual([true, true])
  const { isWritable, reasons } = await scene.settled(user.health())
  const problem = expect.stringMatching(/^NO_QUORUM Paxos maps flags, quotas: .* Start n.*troupe recover/)
  expect([isWritable, reasons]).toEqual([false, [expect.stringMatching(/^NO_QUORUM Paxos maps/)]])
  const status = scene.cluster.status(acceptors.find((node) => !lost.includes(node)) ?? scene.leader)
  const found = status && findProblems({ status, events: [], queues: [] })
  expect(found).toContainEqual({ code: 'NO_QUORUM', severity: 'error', message: problem })
  for (const node of lost) scene.cluster.restart(node)
  await scene.pass(6000)
  expect(await scene.settled(user.health())).toMatchObject({ isReady: true, isWritable: true })
})

test('a removed replica is ready exactly if its calls work', async () => {
  scene = await Scene.begin({ nodes: 4 })
  const removed = scene.followers.slice(0, 1)
  const { troupe } = scene.application(removed)
  await scene.settled(scene.application().troupe.cluster.removeNode(removed.join(), { timeout: 100_000 }))
  await scene.pass(12_000)
  const [read] = await scene.settled(Promise.allSettled([troupe.map(defineMap('users')).get('ann')]))
  expect(await isReady(troupe)).toBe(read.status === 'fulfilled')
})

test('messages and records without a key avoid shards that are down, also in a program that starts then', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 8 })
  const names = ['a', 'b', 'c']
  const pairs = names.map((name) => [defineQueue(name), defineTopic(name, { partitions: 16 })] as const)
  const lost = scene.cluster.status(scene.leader)?.groups[1]?.replicas.slice(0, 2) ?? []
  const left = scene.cluster.nodes.filter((node) => !lost.includes(node))
  const early = left.map((node) => scene.application([node]).troupe)
  for (const [, topic] of pairs) for (const troupe of early) await scene.settled(troupe.topic(topic).publish(0))
  for (const node of scene.cluster.nodes) if (lost.includes(node)) scene.cluster.crash(node)
  await scene.pass(1000)

  let handled = 0
  for (const troupe of [...early, scene.application(left).troupe]) {
    expect(await isReady(troupe)).toBe(false)
    for (const [queue, topic] of pairs) {
      troupe.queue(queue).work(() => {
        handled++
      })
      for (let round = 0; round < 8; round++) {
        await scene.settled(Promise.all([troupe.queue(queue).sendAll([1, 2]), troupe.topic(topic).publish(round)]))
      }
      await scene.settled(troupe.transaction((t) => t.emit(queue, 3)))
    }
  }
  await scene.pass(2000)
  expect(handled).toBe(4 * names.length * 17)
})

test('runs and flows without a name avoid shards that are down', async () => {
  scene = await Scene.begin({ nodes: 5, shards: 4 })
  const lost = scene.cluster.status(scene.leader)?.groups[1]?.replicas.slice(0, 2) ?? []
  for (const node of scene.cluster.nodes) if (lost.includes(node)) scene.cluster.crash(node)
  await scene.pass(1000)
  const [workflow, queue] = [defineWorkflow('steps', async (run) => run.step('one', () => 1)), defineQueue('jobs')]
  const troupe = new Replica(scene, 'runner').open({ workflows: [workflow] })
  let handled = 0
  troupe.queue(queue).work(() => {
    handled++
  })
  for (let round = 0; round < 12; round++) {
    const run = await scene.settled(troupe.workflow(workflow).start(undefined))
    expect(await scene.settled(run.result({ timeout: 5000 }))).toBe(1)
    await scene.settled(troupe.queue(queue).sendFlow(0, (children) => children.send(queue, 1)))
  }
  await scene.pass(1000)
  expect(handled).toBe(24)
})

test('a spare is not ready before it has the eventual maps, or after it was dropped, until its calls work', async () => {
  scene = Scene.unfounded({ shards: 2, delayMs: 20 })
  scene.cluster.settings = { choosesRoles: true, takeOverAfterMs: 12_000 }
  await scene.pass(5000)
  const notes = defineMap('notes', { consistency: 'eventual', merge: 'last-writer-wins' })
  const first = scene.application().troupe
  await scene.settled(first.map(notes).set('a', 1))
  const spare = new Fleet(scene.cluster).start()
  await scene.until(scene.now + 1000, () => scene.cluster.isRunning(spare))
  const slowCopy = vi.spyOn(scene.leaderless(spare).eventual, 'received').mockImplementation(() => {})
  const { troupe } = scene.application([spare])
  const expectReady = async (is: boolean): Promise<void> => {
    const reads = [
      troupe.map(notes).get('a', { timeout: 500 }),
      troupe.map(defineMap('users')).get('a', { timeout: 500 }),
    ]
    const works = (await scene.settled(Promise.allSettled(reads))).every(({ status }) => status === 'fulfilled')
    expect({ works, isReady: await isReady(troupe) }).toEqual({ works: is, isReady: is })
  }
  await scene.pass(3000)
  await expectReady(false)
  expect(await isReady(first)).toBe(true)
  slowCopy.mockRestore()
  await scene.pass(15_000)
  await expectReady(true)
  scene.split([spare])
  await scene.pass(2500)
  await expectReady(false)
  while (scene.cluster.status(scene.leader)?.members.length === 4 && scene.now < 200_000) await scene.pass(1000)
  expect(scene.cluster.status(scene.leader)?.members).toHaveLength(3)
  await expectReady(false)
  scene.split([spare], false)
  await scene.pass(15_000)
  await expectReady(true)
})
