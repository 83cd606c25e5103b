import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { META_GROUP, type NodeId } from '../../src/base/identity.ts'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import type { Group } from '../../src/native/engine/cluster/group/group.ts'
import { Scene, type SceneOptions } from './scene.ts'

const events = defineMap<string>('events', { sharding: 'range' })
const KIB = 1024
const LONG_TIMEOUT = { timeout: 120_000 }
let scene: Scene
let troupe: Troupe

afterEach(() => scene.close())

/** Starts a cluster whose range-sharded map has a shard for each border, and one more. */
async function begin(options: SceneOptions, borders: readonly string[] = []): Promise<void> {
  scene = await Scene.begin(options)
  troupe = scene.application().troupe
  await scene.settled(troupe.map(events).set('z', 'first', LONG_TIMEOUT))
  for (const key of borders) await scene.settled(troupe.cluster.split(events, key, LONG_TIMEOUT))
  await scene.pass(10_000)
}

async function metaLeader(): Promise<NodeId> {
  const { groups } = await scene.settled(troupe.cluster.status())
  return required(groups.find(({ shard }) => shard === 'meta')?.leader, 'a leader') as NodeId
}

function cut(one: NodeId, other: NodeId): void {
  scene.cluster.network.cut(one, other)
  scene.cluster.network.cut(other, one)
}

/** All nodes, beginning with the leader of the meta group. */
async function leaderFirst(): Promise<readonly NodeId[]> {
  const leader = await metaLeader()
  return [leader, ...scene.cluster.nodes.filter((node) => node !== leader)]
}

function metaOf(node: NodeId): Group {
  return required(scene.cluster.roster.site(node).running?.node.groups.get(META_GROUP), 'a running node')
}

/** The nodes through which a program that uses no other node fails to write a key. */
async function failingNodes(key: string): Promise<readonly NodeId[]> {
  const failing: NodeId[] = []
  for (const node of scene.cluster.nodes) {
    const map = scene.application([node]).troupe.map(events)
    await scene.settled(map.set(key, node, { timeout: 10_000 })).catch(() => failing.push(node))
  }
  return failing
}

const LINKS = [
  ['n1', 'n2'],
  ['n1', 'n3'],
  ['n2', 'n3'],
] as [NodeId, NodeId][]

test.each(LINKS)('merges and splits end while the link between %s and %s is cut', async (one, other) => {
  await begin({}, ['g', 'm', 't'])
  cut(one, other)
  for (const change of ['merge', 'split'] as const) {
    for (const key of ['t', 'm', 'g']) {
      await scene.settled(troupe.cluster[change](events, key, { timeout: 20_000 }))
      expect(await failingNodes(key)).toEqual([])
    }
  }
})

test.each(LINKS)('a split ends although the link between %s and %s breaks during its copy', async (one, other) => {
  await begin({})
  for (let at = 0; at < 100; at++) await scene.settled(troupe.map(events).set(`x${at}`, 'x'.repeat(10 * KIB)))
  await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 256 * KIB }))
  const split = troupe.cluster.split(events, 'm', { timeout: 30_000 })
  await scene.pass(1500)
  expect((await scene.settled(troupe.cluster.moves())).moves).toHaveLength(1)
  cut(one, other)
  await scene.settled(split)
  expect(await failingNodes('z')).toEqual([])
})

const DIRECTIONS = LINKS.flatMap(([one, other]) => [[one, other] as const, [other, one] as const])

test.each(DIRECTIONS)('merges end while nothing gets from %s to %s', async (from, to) => {
  await begin({}, ['g', 'm', 't'])
  scene.cluster.network.cut(from, to)
  for (const key of ['t', 'm', 'g']) {
    await scene.settled(troupe.cluster.merge(events, key, { timeout: 20_000 }))
    expect(await failingNodes(key)).toEqual([])
  }
})

test('in a cluster of seven, each node learns of a split although it has no link to the leader of the meta group', async () => {
  await begin({ nodes: 7 })
  for (const node of scene.cluster.nodes) {
    const leader = await metaLeader()
    if (node === leader) continue
    cut(leader, node)
    await scene.settled(troupe.cluster.split(events, node, { timeout: 20_000 }))
    expect(await failingNodes(node)).toEqual([])
    scene.split([node], false)
    await scene.pass(3000)
  }
})

test('a program that uses only a node without a link to the leader of the meta group creates the first range shard', async () => {
  scene = await Scene.begin()
  troupe = scene.application().troupe
  const [leader, node] = (await leaderFirst()) as [NodeId, NodeId]
  cut(leader, node)
  await scene.settled(scene.application([node]).troupe.map(events).set('a', 'first', { timeout: 15_000 }))
  expect(await failingNodes('a')).toEqual([])
})

test('a node learns of the first range shard although it has no link to the leader of the meta group', async () => {
  scene = await Scene.begin()
  troupe = scene.application().troupe
  const [leader, node] = (await leaderFirst()) as [NodeId, NodeId]
  cut(leader, node)
  await scene.settled(scene.application([leader]).troupe.map(events).set('a', 'first', LONG_TIMEOUT))
  expect(await failingNodes('a')).toEqual([])
})

test('a node learns of a split although it has a link only to the former leader of the meta group', async () => {
  await begin({ nodes: 5 })
  const [leader, next, node] = (await leaderFirst()) as [NodeId, NodeId, NodeId]
  cut(next, node)
  metaOf(leader).submit({ type: 'transfer', to: next })
  await scene.pass(500)
  expect([metaOf(next).isLeader, metaOf(node).leader]).toEqual([true, leader])
  await scene.settled(troupe.cluster.split(events, 'm', { timeout: 30_000 }))
  expect(await failingNodes('z')).toEqual([])
})

test('if no node reaches all others, splits end, and then the meta group keeps its leader', async () => {
  await begin({ nodes: 4 })
  const [a, b, c, d] = (await leaderFirst()) as [NodeId, NodeId, NodeId, NodeId]
  cut(a, b)
  cut(c, d)
  for (const key of ['g', 'm', 't']) {
    await scene.settled(troupe.cluster.split(events, key, { timeout: 30_000 }))
    expect(await failingNodes(key)).toEqual([])
  }
  await scene.pass(20_000)
  const { term } = metaOf(a).core
  await scene.pass(60_000)
  expect(metaOf(a).core.term).toBe(term)
})

test('the meta group keeps its leader while another node is down, and when that node returns', async () => {
  await begin({})
  const leader = await metaLeader()
  const termOf = async () =>
    (await scene.settled(troupe.cluster.status())).groups.find(({ shard }) => shard === 'meta')?.term
  const term = await termOf()
  await scene.restart(
    required(
      scene.cluster.nodes.find((node) => node !== leader),
      'a follower',
    ),
    10_000,
  )
  await scene.pass(10_000)
  expect([await metaLeader(), await termOf()]).toEqual([leader, term])
})

test('a split and a merge end although each of their steps takes more than a second', async () => {
  await begin({ delayMs: 300 })
  await scene.settled(troupe.cluster.split(events, 'm', LONG_TIMEOUT))
  await scene.pass(20_000)
  await scene.settled(troupe.cluster.merge(events, 'm', LONG_TIMEOUT))
  expect((await scene.settled(troupe.map(events).get('z', LONG_TIMEOUT)))?.value).toBe('first')
})

test('the status says that only some calls succeed while a range shard has no majority', async () => {
  await begin({ nodes: 7 }, ['g', 'm', 't'])
  const { groups, accepts } = await scene.settled(troupe.cluster.status())
  expect(accepts?.strong).toBe('all')
  const hashed = groups.find(({ shard }) => shard === 0)?.replicas ?? []
  const others = groups.flatMap(({ from, replicas }) => (from ? [replicas.filter((one) => !hashed.includes(one))] : []))
  const down = required(
    others.find(({ length }) => length >= 2),
    'a range shard on other nodes',
  ).slice(0, 2)
  for (const node of down) scene.cluster.crash(node as NodeId)
  await scene.pass(5000)
  expect((await scene.settled(troupe.cluster.status())).accepts?.strong).toBe('some')
})
