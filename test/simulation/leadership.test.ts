import { afterEach, describe, expect, test, vi } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { Shard } from '../../src/native/engine/machine/shard/shard.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const values = defineMap<string>('values')
/** Longer than any test, in milliseconds. */
const FOR_EVER = 1e12

afterEach(() => vi.restoreAllMocks())

describe('a leader that cannot do its work', () => {
  test('if the disk of a leader hangs, the leader hands over its leadership, and writes continue', async () => {
    const scene = await Scene.begin()
    const { troupe } = scene.application()
    const { leader } = scene
    // After a slow sync, another thread waits for the disk, so the node can still send messages.
    scene.cluster.storageOf(leader).slowDown(400)
    await scene.settled(troupe.map(values).set('k', 'before'))
    scene.cluster.storageOf(leader).slowDown(FOR_EVER)
    await scene.settled(troupe.map(values).set('k', 'after'))
    await scene.pass(4000)
    expect(scene.cluster.status(scene.followers[0] ?? leader)?.groups.map((group) => group.leader)).not.toContain(
      leader,
    )
    await scene.settled(troupe.map(values).set('k', 'later', { timeout: 1000 }))
    scene.close()
  })

  test('a leader whose messages arrive, but which receives none, is replaced within three seconds', async () => {
    const scene = await Scene.begin({ nodes: 5, shards: 8 })
    const { troupe } = scene.application()
    const writeEverywhere = (): Promise<unknown> =>
      scene.settled(Promise.all(Array.from({ length: 64 }, (_, at) => troupe.map(values).set(`k${at}`, 'x'))))
    await writeEverywhere()
    await scene.pass(1000)
    const { leader } = scene
    for (const node of scene.followers) scene.cluster.network.cut(node, leader)
    const began = scene.now
    await writeEverywhere()
    expect(scene.now - began).toBeLessThan(3000)
    scene.close()
  })

  test('a restarted node does not become leader before it has read its data, although its log is complete', async () => {
    const scene = await Scene.begin({ logBytes: 2 ** 21 })
    const { troupe } = scene.application()
    for (let at = 0; at < 60; at++) await scene.settled(troupe.map(values).set(`k${at}`, 'x'.repeat(100_000)))
    const preferred = scene.leader
    slowRestorations(1000)
    await scene.restart(preferred, 3000)
    for (let second = 0; second < 12; second++) {
      const found = await scene.settled(troupe.map(values).get('k1', { timeout: 900 }))
      expect(found?.value).toHaveLength(100_000)
      await scene.pass(1000)
    }
    scene.close()
  })

  test('if the disk of the preferred leader of a shard hangs, writes continue under another leader', async () => {
    const scene = await Scene.begin()
    const { troupe } = scene.application()
    await scene.settled(troupe.map(values).set('k', 'before'))
    const preferred = scene.leader
    await scene.restart(preferred, 5000)
    await scene.pass(1000)
    scene.cluster.storageOf(preferred).slowDown(FOR_EVER)
    await scene.pass(60_000)
    for (let second = 0; second < 20; second++) {
      const { receipt } = await scene.settled(troupe.map(values).set('k', 'after', { timeout: 2500 }))
      expect(receipt.guarantee).toBe('linearizable')
      await scene.pass(1000)
    }
    scene.close()
  })
})

test('a read on a node that still loads its data fails with an error that says so', async () => {
  const scene = await Scene.begin({ nodes: 1, logBytes: 2 ** 21 })
  const { troupe } = scene.application()
  for (let at = 0; at < 60; at++) await scene.settled(troupe.map(values).set(`k${at}`, 'x'.repeat(100_000)))
  slowRestorations(1000)
  await scene.restart(scene.leader, 1000)
  const refusal = {
    code: 'TIMEOUT',
    message: expect.stringContaining('the node is still loading the data of this shard'),
  }
  const calls = (['linearizable', 'local'] as const).map((read) =>
    troupe.map(values).get('k1', { timeout: 3000, read }),
  )
  const outcomes = await scene.settled(Promise.allSettled(calls))
  expect(outcomes).toMatchObject([{ reason: refusal }, { reason: refusal }])
  expect((await scene.settled(troupe.map(values).get('k1', { timeout: 60_000 })))?.value).toHaveLength(100_000)
  scene.close()
})

function originalOf<Type extends object, Name extends keyof Type>(type: Type, name: Name): Type[Name] {
  return type[name]
}

/** Makes a node busy for `ms` for each 256 KiB of a snapshot that it reads. */
function slowRestorations(ms: number): void {
  let running: Computer | undefined
  const defer = originalOf(Computer.prototype, 'defer')
  const runs = (computer: Computer): void => {
    running = computer
  }
  vi.spyOn(Computer.prototype, 'defer').mockImplementation(function (this: Computer, task) {
    defer.call(this, () => {
      runs(this)
      task()
    })
  })
  const beginRestore = originalOf(Shard.prototype, 'beginRestore')
  vi.spyOn(Shard.prototype, 'beginRestore').mockImplementation(function (this: Shard) {
    const restoration = beginRestore.call(this)
    return {
      push: (chunk) => {
        running?.spin((ms * chunk.length) / 2 ** 18)
        restoration.push(chunk)
      },
      finish: () => restoration.finish(),
    }
  })
}

describe('a follower', () => {
  test('the leader of a shard with a follower on a slow link deletes old log entries instead of filling its disk with them', async () => {
    const scene = await Scene.begin({ logBytes: 2 ** 20 })
    const { troupe } = scene.application()
    const { leader } = scene
    const [slow = leader] = scene.followers
    for (const node of scene.cluster.nodes) scene.cluster.storageOf(node).leaveRoom(12 * 2 ** 20)
    scene.cluster.network.slowDown(leader, slow, 500)
    for (let at = 0; at < 500; at++) await scene.settled(troupe.map(values).set(`${at % 10}`, 'x'.repeat(50_000)))
    expect(scene.cluster.isRunning(leader)).toBe(true)
    scene.close()
  })

  test('a follower that catches up after an outage does not present old values as new ones', async () => {
    const scene = await Scene.begin({ logBytes: 2 ** 26 })
    const { troupe } = scene.application()
    const [late = scene.leader] = scene.followers
    const { leader } = scene
    await scene.settled(troupe.map(values).set('tea', 'old'))
    await scene.pass(1000)
    scene.cluster.crash(late)
    for (let at = 0; at < 40; at++) await scene.settled(troupe.map(values).set(`${at}`, 'x'.repeat(100_000)))
    await scene.settled(troupe.map(values).set('tea', 'new'))
    await scene.pass(60_000)
    scene.cluster.network.slowDown(leader, late, 5000)
    scene.cluster.restart(late)
    const { troupe: near } = scene.application([late])
    const found: unknown[] = []
    for (const end = scene.now + 10_000; scene.now < end; await scene.pass(20)) {
      const read = near.map(values).get('tea', { read: { maxStaleness: 1000 }, timeout: 100 })
      found.push((await scene.settled(read.catch(() => undefined)))?.value)
    }
    expect(new Set(found)).toEqual(new Set([undefined, 'new']))
    scene.close()
  })

  test('a follower that needs a snapshot gets one, although the snapshot on the disk of its leader is damaged', async () => {
    const scene = await Scene.begin({ logBytes: 2 ** 20 })
    const { troupe } = scene.application()
    const { leader } = scene
    const [late = leader] = scene.followers
    scene.cluster.crash(late)
    await scene.pass(1000)
    for (let at = 0; at < 40; at++) await scene.settled(troupe.map(values).set(`${at}`, 'x'.repeat(100_000)))
    await scene.pass(3000)
    expect(scene.cluster.damage(leader, (file) => file.startsWith('snapshot-1-'))).toBeGreaterThan(0)
    scene.cluster.restart(late)
    await scene.pass(10_000)
    expect(scene.cluster.status(late)?.groups.find(({ shard }) => shard === 0)?.appliedIndex).toBeGreaterThan(40)
    scene.close()
  })
})

test('more reads than a connection can carry do not cost a leader its leadership, and all of them are answered', async () => {
  const scene = await Scene.begin({ shards: 4 })
  const { troupe } = scene.application()
  for (let at = 0; at < 16; at++) await scene.settled(troupe.map(values).set(`k${at}`, 'x'.repeat(16_000)))
  await scene.pass(10_000)
  const before = scene.cluster.elections.length
  const { troupe: near } = scene.application(scene.followers.slice(0, 1))
  const reads = Array.from({ length: 6000 }, (_, at) => near.map(values).get(`k${at % 16}`))
  expect((await scene.settled(Promise.all(reads))).every((found) => found?.value.length === 16_000)).toBe(true)
  await scene.pass(5000)
  expect(scene.cluster.elections).toHaveLength(before)
  scene.close()
})
