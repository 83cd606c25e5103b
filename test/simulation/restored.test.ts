import { afterEach, describe, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, TroupeError } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const map = defineMap<number>('m')
let scene: Scene

afterEach(() => scene.close())

async function write(from: number, until: number): Promise<void> {
  const { troupe } = scene.application()
  for (let at = from; at < until; at++) await scene.settled(troupe.map(map).set(`k${at}`, at))
}

function states(asked: NodeId): Record<string, string> {
  return Object.fromEntries((scene.cluster.status(asked)?.members ?? []).map(({ node, state }) => [node, state]))
}

/** Stops a follower after `backUp` has copied its disk, and after ten more writes that the copy lacks. */
async function restored(backUp: (node: NodeId) => Promise<void>): Promise<{ node: NodeId; others: readonly NodeId[] }> {
  scene = await Scene.begin({ seed: 11 })
  const node = scene.followers[0] as NodeId
  await write(0, 10)
  await backUp(node)
  await write(10, 20)
  await scene.pass(500)
  scene.cluster.crash(node)
  return { node, others: scene.cluster.nodes.filter((other) => other !== node) }
}

const backUps: readonly (readonly [string, (node: NodeId) => Promise<void>])[] = [
  [
    'while it was down',
    async (node) => {
      scene.cluster.crash(node)
      scene.cluster.backUp(node)
      scene.cluster.restart(node)
      await scene.pass(2000)
    },
  ],
  ['while it ran', async (node) => scene.cluster.backUp(node)],
]

describe.each(backUps)('a node that is restored from a copy that was made %s', (_, backUp) => {
  test('a node that starts from an older copy of its directory gets the missing data from the others, and then votes again', async () => {
    const { node, others } = await restored(backUp)
    scene.cluster.restore(node)
    await scene.pass(6000)
    expect(states(node)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
    scene.cluster.crash(others[0] as NodeId)
    await write(20, 30)
    expect(await scene.count(map)).toBe(30)
  })

  test('no node shows the restored node as up before it has all writes again', async () => {
    const { node } = await restored(backUp)
    const commits = (asked: NodeId): number[] => scene.cluster.status(asked)?.groups.map((one) => one.commitIndex) ?? []
    await scene.pass(2000)
    const committed = commits(scene.leader)
    scene.cluster.restore(node)
    const seen = new Set<string | undefined>()
    for (let waited = 0; waited < 6000; waited++) {
      await scene.pass(1)
      const shown = scene.cluster.nodes.map(states)
      const isWhole = committed.every((index, at) => (commits(node)[at] ?? 0) >= index)
      for (const all of isWhole ? [] : shown) seen.add(Object.values(all).join())
    }
    expect(seen).not.toContain('up,up,up')
    expect(states(scene.leader)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
  })
})

test('a node whose log lacks its end gets the missing entries from the others', async () => {
  const { node } = await restored(async () => {})
  scene.cluster.backUp(node, true)
  scene.cluster.restore(node)
  await scene.pass(6000)
  expect(states(node)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
  await scene.restart(node, 1000)
  expect(states(node)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
  expect(await scene.count(map)).toBe(20)
})

test('while another member is missing, a node with an older copy of its directory has no vote, and its status is "recovering"', async () => {
  const { node, others } = await restored(backUps[0]?.[1] as never)
  const [missing, present] = others as [NodeId, NodeId]
  scene.cluster.crash(missing)
  scene.cluster.restore(node)
  await scene.pass(6000)
  expect(states(present)).toEqual({ [node]: 'recovering', [missing]: 'down', [present]: 'up' })
  const { troupe } = scene.application()
  const refused = troupe.map(map).set('k', 1, { timeout: 3000 })
  await expect(scene.settled(refused)).rejects.toBeInstanceOf(TroupeError)
  scene.cluster.restart(missing)
  await scene.pass(6000)
  expect(states(present)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
  expect(await scene.count(map)).toBe(20)
})

test('if the disk of a follower is replaced by an older copy, its leader may still count what the follower had confirmed before', async () => {
  scene = await Scene.begin({ seed: 11 })
  const { cluster, leader } = scene
  const [node, other] = scene.followers as [NodeId, NodeId]
  await write(0, 10)
  cluster.backUp(node)
  scene.split([other])
  cluster.storageOf(leader).slowDown(1000)
  const { troupe } = scene.application([leader])
  const written = troupe.map(map).set('k10', 10)
  await scene.pass(300)
  cluster.crash(node)
  scene.split([node])
  cluster.restore(node)
  // The leader's own disk has the entry only when the node runs again, which does not know yet that its disk is older.
  await scene.settled(written)
  cluster.storageOf(leader).slowDown(0)
  scene.split([node, other], false)
  scene.split([node], false)
  await scene.pass(6000)
  expect(await scene.count(map)).toBe(11)
})

const events = defineMap<number>('events', { sharding: 'range' })

test('if a shard was created after the directory of a node was copied, the restored node does not vote for a leader that lacks the last writes of the shard', async () => {
  scene = await Scene.begin({ seed: 11, logBytes: 32 * 1024 })
  const { cluster, leader } = scene
  const [node, other] = scene.followers as [NodeId, NodeId]
  await backUps[0]?.[1](node)
  const { troupe } = scene.application()
  await scene.settled(troupe.map(events).set('a', 1))
  // The other nodes delete the beginnings of their logs, so the restored one gets a snapshot of the shard map.
  await write(0, 600)
  await scene.pass(3000)
  cluster.storageOf(other).slowDown(60_000)
  await scene.settled(troupe.map(events).set('b', 2))
  cluster.crash(node)
  cluster.restore(node)
  await scene.pass(6000)
  // Only the leader still has the last write, and it is away. The other two must wait for it.
  cluster.crash(leader)
  cluster.crash(other)
  cluster.storageOf(other).slowDown(0)
  cluster.restart(other)
  await scene.pass(6000)
  cluster.restart(leader)
  await scene.pass(6000)
  expect(states(node)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
  expect(await scene.count(events)).toBe(2)
})

test('a node that learns of a new shard from a snapshot starts its replica, although no later entry follows', async () => {
  scene = await Scene.begin({ seed: 11, logBytes: 32 * 1024 })
  const { cluster } = scene
  const meta = (asked: NodeId) => cluster.status(asked)?.groups.find(({ shard }) => shard === 'meta')
  const node = scene.followers.find((one) => one !== meta(scene.leader)?.leader) as NodeId
  cluster.crash(node)
  await scene.settled(scene.application().troupe.map(events).set('a', 1))
  await write(0, 600)
  await scene.pass(3000)
  const { lastIndex } = meta(scene.leader) ?? {}
  cluster.restart(node)
  // The leader of the new shard sends its snapshot too early, and must send it again.
  await scene.pass(6000)
  expect(meta(node)?.appliedIndex).toBe(lastIndex)
  const ranges = cluster.status(node)?.groups.filter(({ from }) => from !== undefined)
  expect(ranges?.map(({ commitIndex }) => commitIndex > 0)).toEqual([true])
})

test('a node that restarts under steady writes shows as up within three seconds', async () => {
  scene = await Scene.begin({ seed: 11, shards: 3 })
  const node = scene.followers[0] as NodeId
  const { troupe } = scene.application()
  const shown = new Set<string | undefined>()
  for (let at = 0; at < 600; at++) {
    for (const key of 'abcdef')
      troupe
        .map(map)
        .set(key, at)
        .catch(() => undefined)
    if (at === 0) scene.cluster.crash(node)
    if (at === 20) scene.cluster.restart(node)
    await scene.pass(5)
    shown.add(states(node)[node])
  }
  expect(shown).toContain('starting')
  expect(states(node)).toEqual({ n1: 'up', n2: 'up', n3: 'up' })
})
