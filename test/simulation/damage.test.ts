import { afterEach, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue, fixedDelay } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const films = defineQueue<Uint8Array>('films', { maxAttempts: 2, retry: fixedDelay(100) })
/** A payload so large that the simulation sends it in pieces, which are in one file on each node. */
const FILM = Uint8Array.from({ length: 900 }, (_, at) => at * 5)
const isPiece = (file: string): boolean => file.startsWith('pieces-')
let scene: Scene

afterEach(() => scene.close())

/** Runs a worker for 20 s. Returns the received values and the number of dead letters. */
async function worked(handle: () => void = () => {}): Promise<{ received: Uint8Array[]; dead: number }> {
  const queue = scene.application().troupe.queue(films)
  const received: Uint8Array[] = []
  const worker = queue.work(({ value }) => {
    received.push(value)
    handle()
  })
  await scene.pass(20_000)
  await scene.settled(worker.drain())
  return { received, dead: (await scene.settled(queue.stats())).dead }
}

async function sent(): Promise<NodeId> {
  scene = await Scene.begin({ shards: 1 })
  await scene.settled(scene.application().troupe.queue(films).send(FILM))
  await scene.pass(1000)
  return scene.leader
}

test('a damaged payload on the leader is repaired from another replica', async () => {
  const leader = await sent()
  expect(scene.cluster.damage(leader, isPiece)).toBe(1)
  const repaired = (): number | undefined => scene.cluster.status(leader)?.mendedPieces
  let attempts = 0
  const outcome = await worked(() => {
    expect(repaired()).toBe(1)
    if (++attempts > 1) return
    // Damage the other copies, so that the next delivery must use the repaired one.
    for (const node of scene.followers) expect(scene.cluster.damage(node, isPiece)).toBe(1)
    throw new Error('once more')
  })
  expect(outcome).toEqual({ received: [FILM, FILM], dead: 0 })
  expect(repaired()).toBe(1)
})

test('a message becomes a dead letter if its payload is damaged on all replicas', async () => {
  await sent()
  for (const node of scene.cluster.nodes) expect(scene.cluster.damage(node, isPiece)).toBe(1)
  expect(await worked()).toEqual({ received: [], dead: 1 })
})

/** Sends so many payloads while one follower is down, and writes until that follower needs a snapshot. */
async function sentWithoutFollower(payloads: number) {
  scene = await Scene.begin({ shards: 1, logBytes: 64 * 1024 })
  const { leader, followers } = scene
  const [late, other] = followers as [NodeId, NodeId]
  scene.cluster.crash(late)
  const { troupe } = scene.application()
  for (let sends = 0; sends < payloads; sends++) await scene.settled(troupe.queue(films).send(FILM))
  const filler = troupe.map(defineMap<string>('filler'))
  for (let write = 0; write < 500; write++) await scene.settled(filler.set('key', 'x'.repeat(500)))
  return { leader, late, other, filler }
}

test('a leader repairs a damaged payload before it sends it with a snapshot', async () => {
  const { leader, late, other } = await sentWithoutFollower(1)
  expect(scene.cluster.damage(leader, isPiece)).toBe(1)
  scene.cluster.restart(late)
  await scene.pass(10_000)
  expect(scene.cluster.status(leader)?.mendedPieces).toBe(1)
  // Only the snapshot's copy stays whole.
  for (const node of [leader, other]) expect(scene.cluster.damage(node, isPiece)).toBe(1)
  expect(await worked()).toEqual({ received: [FILM], dead: 0 })
})

test('a replica that hangs delays a snapshot with many damaged payloads only once', async () => {
  const { leader, late, other, filler } = await sentWithoutFollower(30)
  expect(scene.cluster.damage(leader, isPiece)).toBe(30)
  scene.cluster.restart(late)
  scene.cluster.pause(other)
  const began = scene.now
  await scene.settled(filler.set('key', 'needs the late follower', { timeout: 60_000 }))
  expect(scene.now - began).toBeLessThan(4000)
})
