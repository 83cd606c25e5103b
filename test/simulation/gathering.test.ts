import { afterEach, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { Scene } from './scene.ts'

let scene: Scene
afterEach(() => scene.close())

/** The nodes that lead the groups of the shards, in the order of the shards. */
function leaders(): NodeId[] {
  const found: NodeId[] = []
  for (const { id: node, running } of scene.cluster.roster.present)
    for (const { id, isLeader } of running?.node.groups.values() ?? []) if (isLeader && id > 0) found[id - 1] = node
  return found
}

const shares = () =>
  [...new Set(leaders())]
    .map((node) => leaders().filter((one) => one === node).length)
    .sort((one, other) => one - other)
const roles = () => {
  const hub = leaders()[0] as NodeId
  return [hub, ...scene.cluster.nodes.filter((node) => node !== hub)] as [NodeId, NodeId, NodeId]
}

test('one node leads all shards of a new cluster from the start', async () => {
  scene = await Scene.begin({ shards: 6 })
  expect(shares()).toEqual([6])
})

test('the leaders stay spread in a cluster with more nodes than copies', async () => {
  scene = await Scene.begin({ nodes: 4, shards: 8 })
  await scene.pass(60_000)
  expect(shares()).toEqual([2, 2, 2, 2])
})

test('the work spreads under load, and gathers after it, while no call fails', async () => {
  scene = await Scene.begin({ shards: 6, loadMs: 160_000 })
  const counts = scene.application().troupe.map(defineMap<number>('counts'))
  const seen = []
  for (let call = 0; scene.now < 240_000; call++) {
    expect(await scene.settled(counts.increment(`${call % 20}`))).toMatchObject({ value: 1 + Math.floor(call / 20) })
    await scene.pass(200)
    if (call % 100 === 0 && seen.at(-1) !== shares().join()) seen.push(shares().join())
  }
  expect(seen).toEqual(['6', '2,2,2', '6'])
  expect(scene.events.map(({ type }) => type).filter((type) => /spread|gathered/.test(type))).toEqual([
    'spread',
    'gathered',
  ])
})

test('after a crash of the only leader, another node leads all shards, and keeps them when the first returns', async () => {
  scene = await Scene.begin({ shards: 6 })
  const [hub] = roles()
  await scene.restart(hub, 10_000)
  const after = leaders()
  await scene.pass(60_000)
  expect([shares(), leaders(), after.includes(hub)]).toEqual([[6], after, false])
})

test('a node that stops in order hands all shards to the same node, which keeps them', async () => {
  scene = await Scene.begin({ shards: 6 })
  const [hub] = roles()
  await scene.settled(new Promise<void>((done) => scene.cluster.roster.site(hub).running?.node.drain(5000, done)))
  await scene.pass(50)
  const after = leaders()
  await scene.restart(hub, 20_000)
  expect([shares(), leaders()]).toEqual([[6], after])
})

test('an operator moves all shards to a chosen node, and the former leader gets none back', async () => {
  scene = await Scene.begin({ shards: 6 })
  const [hub, , to] = roles()
  await scene.settled(scene.application().troupe.cluster.transferLeadership({ node: hub, to }))
  await scene.pass(60_000)
  expect(leaders()).toEqual(Array(6).fill(to))
  await scene.restart(to, 1000)
  await scene.pass(20_000)
  expect([shares(), leaders().includes(hub)]).toEqual([[6], false])
})

test('a shard stays with the leader that an operator has chosen, also after restarts', async () => {
  scene = await Scene.begin({ shards: 6 })
  const { troupe } = scene.application()
  const [, one, other] = roles()
  const chosen = [one, other, one, other]
  for (const [shard, to] of chosen.entries()) await scene.settled(troupe.cluster.transferLeadership({ shard, to }))
  for (const node of scene.cluster.nodes) await scene.restart(node, 1000)
  await scene.pass(60_000)
  expect(leaders().slice(0, 4)).toEqual(chosen)
})

test('an operator moves all shards to a node from which the work was taken before', async () => {
  scene = await Scene.begin({ shards: 6 })
  const { cluster } = scene.application().troupe
  const [hub, to] = roles()
  await scene.settled(cluster.transferLeadership({ node: to }))
  await scene.pass(20_000)
  await scene.settled(cluster.transferLeadership({ node: hub, to }))
  const done = leaders()
  await scene.pass(70_000)
  expect([done, leaders()]).toEqual([Array(6).fill(to), done])
})

test.each([2, 4])('a node that has not heard that the work is spread hands no shard back (seed %i)', async (seed) => {
  scene = await Scene.begin({ shards: 6, loadMs: 160_000, seed })
  const { cluster } = scene
  const counts = scene.application().troupe.map(defineMap<number>('counts'))
  const workUntil = async (end: number) => {
    for (let call = 0; scene.now < end; call++) {
      await scene.settled(counts.increment(`${call % 20}`))
      await scene.pass(400)
    }
  }
  const [hub, far, third] = roles()
  const terms = () =>
    Array.from(cluster.roster.site(third).running?.node.groups.values() ?? [], ({ core }) => core.term)
  await workUntil(30_000)
  cluster.crash(far)
  await scene.pass(5000)
  cluster.network.cut(hub, far)
  cluster.network.cut(far, hub)
  cluster.restart(far)
  await workUntil(60_000)
  const settled = terms()
  await workUntil(120_000)
  expect([settled.length, terms()]).toEqual([7, settled])
})
