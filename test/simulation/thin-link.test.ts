import { expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import { defineMap, type Troupe } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const MEBIBYTE = 2 ** 20
/** 4 Mbit/s. */
const THIN_BYTES_PER_MS = 500
const files = defineMap<Uint8Array>('files')
const drafts = defineMap<Uint8Array>('drafts', { consistency: 'eventual', merge: 'last-writer-wins' })
const orders = defineMap<number>('orders')

async function fill(troupe: Troupe, map: typeof files | typeof drafts, mebibytes: number): Promise<void> {
  const values = troupe.map(map as typeof files)
  for (let at = 0; at < 16 * mebibytes; at++) await values.set(`file-${at}`, new Uint8Array(MEBIBYTE / 16))
}

/** Returns a function that tells whether a node has all that the leader has now. */
function hasCaughtUp(scene: Scene, node: NodeId): () => boolean {
  const { leader } = scene
  const groupsOf = (name: NodeId) => scene.cluster.roster.site(name).running?.node.groups
  const goals = [...(groupsOf(leader) ?? [])].map(([id, { core }]) => [id, core.commit] as const)
  return () =>
    goals.every(([id, commit]) => (groupsOf(node)?.get(id)?.core.commit ?? -1) >= commit) &&
    scene.leaderless(node).eventual.digest === scene.leaderless(leader).eventual.digest
}

/** Writes through a node until it has caught up. Returns how long the slowest write took, and the copy. */
async function writeThrough(scene: Scene, node: NodeId): Promise<{ slowestMs: Millis; copyMs: Millis }> {
  const map = scene.application([node]).troupe.map(orders)
  const [begun, isDone] = [scene.now, hasCaughtUp(scene, node)]
  let slowestMs = 0
  while (!isDone()) {
    const sentAt = scene.now
    await scene.settled(map.set('order', sentAt))
    slowestMs = Math.max(slowestMs, scene.now - sentAt)
    await scene.pass(100)
  }
  return { slowestMs, copyMs: scene.now - begun }
}

/** Lets a follower miss some writes, and returns when it has a connection again, over a thin link. */
async function miss(scene: Scene, write: (troupe: Troupe) => Promise<unknown>): Promise<NodeId> {
  const { leader } = scene
  const [away = leader] = scene.followers
  scene.cluster.crash(away)
  await scene.settled(write(scene.application([leader]).troupe))
  await scene.pass(3000)
  for (const node of scene.cluster.nodes) scene.cluster.network.slowDown(node, away, THIN_BYTES_PER_MS)
  scene.events.length = 0
  scene.cluster.restart(away)
  await scene.until(scene.now + 5000, () => scene.events.filter(({ type }) => type === 'connected').length >= 4)
  return away
}

test.each([
  ['the log', 64 * MEBIBYTE, (troupe: Troupe) => fill(troupe, files, 2)],
  ['snapshots', MEBIBYTE / 2, (troupe: Troupe) => fill(troupe, files, 2)],
  ['an eventually consistent map', 64 * MEBIBYTE, (troupe: Troupe) => fill(troupe, drafts, 2)],
])(
  'small writes do not wait while their node copies %s over a thin link, which the copy fills',
  async (_, logBytes, write) => {
    const scene = await Scene.begin({ shards: 4, logBytes })
    const { slowestMs, copyMs } = await writeThrough(scene, await miss(scene, write))
    expect(slowestMs).toBeLessThan(250)
    expect(copyMs).toBeGreaterThan(3000)
    expect(copyMs).toBeLessThan((1.2 * 2 * MEBIBYTE) / THIN_BYTES_PER_MS)
    scene.close()
  },
)

test('a follower whose link is too thin for a burst of writes serves small ones, and knows that its replica is stale', async () => {
  const scene = await Scene.begin({ shards: 2, logBytes: 64 * MEBIBYTE })
  const { leader } = scene
  const [thin = leader] = scene.followers
  scene.cluster.network.slowDown(leader, thin, THIN_BYTES_PER_MS)
  await scene.settled(fill(scene.application([leader]).troupe, files, 2))
  await scene.pass(1000)
  const reader = scene.application([thin]).troupe.map(files)
  const read = reader.get('file-31', { read: { maxStaleness: 500 }, timeout: 300 })
  await expect(scene.settled(read)).rejects.toMatchObject({ code: 'NO_QUORUM' })
  expect((await writeThrough(scene, thin)).slowestMs).toBeLessThan(250)
  scene.close()
})
