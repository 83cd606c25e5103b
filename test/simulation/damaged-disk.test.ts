import { afterEach, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const map = defineMap<number>('m')
const KEYS = 60
let scene: Scene

afterEach(() => scene.close())

async function begin(seed: number): Promise<void> {
  scene = await Scene.begin({ seed, shards: 4 })
  const { troupe } = scene.application()
  await scene.settled(Promise.all(Array.from({ length: KEYS }, (_, at) => troupe.map(map).set(`k${at}`, at))))
  await scene.pass(500)
}

/** Stops nodes, damages a part of the log of each, and starts them again. */
function damage(nodes: readonly NodeId[]): void {
  for (const node of nodes) {
    scene.cluster.crash(node)
    scene.cluster.damageDisk(node, (file) => file.startsWith('log-'))
  }
  for (const node of nodes) scene.cluster.restart(node)
}

function states(): readonly string[] {
  return scene.cluster.nodes.map(
    (node) =>
      scene.cluster
        .status(node)
        ?.members.map(({ state }) => state)
        .join() ?? 'down',
  )
}

test('once the other nodes have repaired the damaged log of a node, all data stays readable when one of them crashes', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    await begin(seed)
    const [damaged, other] = scene.followers as [NodeId, NodeId]
    damage([damaged])
    await scene.pass(4000)
    expect(states()).toEqual(Array(3).fill('up,up,up'))
    scene.cluster.crash(other)
    expect(await scene.count(map)).toBe(KEYS)
    scene.close()
  }
})

test('a node with a damaged snapshot of one shard serves its other shards, and gets the damaged one from another node', async () => {
  scene = await Scene.begin({ shards: 2, logBytes: 64 * 1024 })
  const { troupe } = scene.application()
  const texts = troupe.map(defineMap<string>('texts'))
  for (let round = 0; round < 10; round++) {
    await scene.settled(Promise.all(Array.from({ length: 40 }, (_, at) => texts.set(`${at}`, 'x'.repeat(500)))))
    await scene.pass(1000)
  }
  const [node = scene.leader, other = scene.leader] = scene.followers
  scene.cluster.crash(node)
  scene.cluster.damageDisk(node, (file) => file.startsWith('snapshot-1-'))
  scene.cluster.restart(node)
  await scene.pass(8000)
  expect(states()).toEqual(Array(3).fill('up,up,up'))
  scene.cluster.crash(other)
  expect((await scene.settled(texts.get('7')))?.value).toBe('x'.repeat(500))
  await scene.settled(texts.set('7', 'y'))
})

test('a node whose manifest (the file that lists the members) is damaged gets the list from the others, and votes once it is up to date', async () => {
  await begin(2)
  const [damaged, other] = scene.followers as [NodeId, NodeId]
  scene.cluster.crash(damaged)
  scene.cluster.damageDisk(damaged, (file) => file === 'charter')
  scene.cluster.restart(damaged)
  await scene.pass(6000)
  expect(states()).toEqual(Array(3).fill('up,up,up'))
  scene.cluster.crash(other)
  expect(await scene.count(map)).toBe(KEYS)
})

test('a cluster of three with two damaged logs serves all data, because the third log is whole', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    await begin(seed)
    damage(scene.followers)
    await scene.pass(6000)
    expect(states()).toEqual(Array(3).fill('up,up,up'))
    expect(await scene.count(map)).toBe(KEYS)
    scene.close()
  }
})

test('a node whose newest stored vote is damaged does not vote a second time in the same Raft term', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    scene = await Scene.begin({ seed })
    const { leader, followers } = scene
    scene.cluster.crash(leader)
    await scene.until(scene.now + 5000, () => scene.cluster.leader() !== undefined)
    // The other follower has just voted for the new leader, and its log ends with this vote.
    const successor = scene.leader
    const [voter = leader] = followers.filter((node) => node !== successor)
    scene.cluster.crash(successor)
    scene.cluster.crash(voter)
    scene.cluster.damageDisk(voter, 'newest')
    for (const node of [leader, voter]) scene.cluster.restart(node)
    await scene.pass(10_000)
    scene.cluster.restart(successor)
    await scene.pass(6000)
    expect(states()).toEqual(Array(3).fill('up,up,up'))
    scene.close()
  }
})
