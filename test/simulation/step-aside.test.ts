import { expect, onTestFinished, test, vi } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue } from '../../src/entry/index.ts'
import { EventualMaps } from '../../src/native/engine/cluster/eventual/eventual-maps.ts'
import { Transport } from '../../src/native/engine/cluster/node/contact/transport.ts'
import { RESERVE_NAME } from '../../src/native/engine/host/reserve.ts'
import { findProblems } from '../../src/tool/server/diagnosis/problems.ts'
import { Fleet } from '../workload/fleet.ts'
import { Scene, type SceneOptions, SPREAD } from './scene.ts'

const KB = 1024
const VALUE = 'x'.repeat(10 * KB)
const files = defineMap<string>('files')
const paxos = defineMap<string>('paxos', { consensus: 'paxos' })
const eventual = defineMap<string>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })

const mapsOf = (troupe: Troupe) => [troupe.map(files), troupe.map(paxos), troupe.map(eventual)]

/** Starts three nodes with reserves of 512 KiB, and a program that uses only the leader. That node's disk will fill. */
async function begin(options: SceneOptions & { readonly spares?: number } = {}) {
  const scene = Scene.unfounded({ diskBytes: 4096 * KB, shards: 3, ...options })
  onTestFinished(() => scene.close())
  scene.cluster.settings = { choosesRoles: options.spares !== undefined }
  await scene.pass(5000)
  const { leader: full, followers } = scene
  const [second = full, third = full] = followers
  const { troupe } = scene.application([full])
  await write(scene, troupe, 1, 'first')
  const fleet = new Fleet(scene.cluster)
  const spares = Array.from({ length: options.spares ?? 0 }, () => fleet.start())
  if (spares.length > 0) await scene.pass(5000)
  return { scene, troupe, fleet, spares, full, second, third, disk: scene.cluster.storageOf(full) }
}

/** Writes so many keys of each kind of map. */
async function write(scene: Scene, troupe: Troupe, keys: number, value = VALUE): Promise<void> {
  for (let at = 0; at < keys; at++)
    await scene.settled(Promise.all(mapsOf(troupe).map((map) => map.set(`${at}`, value))))
}

function codesOf(scene: Scene, calls: readonly Promise<unknown>[]): Promise<readonly string[]> {
  return scene.settled(Promise.all(calls.map((call) => call.then(() => 'done').catch(({ code }) => code))))
}

function memberOf(scene: Scene, node: NodeId) {
  return scene.cluster.status(scene.leader)?.members.find((member) => member.node === node)
}

test.each([
  ['hub', {}],
  ['leader of some shards', SPREAD],
])('a full %s steps aside, serves its program through the others, restarts, and catches up', async (_, options) => {
  const { scene, troupe, full, second, third, disk } = await begin(options)
  const reserve = (): number => disk.bytesOf((name) => RESERVE_NAME.test(name))
  disk.crowd()
  for (let round = 0; round < 10; round++) {
    await write(scene, troupe, 20, `${round}${VALUE}`)
    await scene.pass(2000)
    if (round % 3 === 2) await scene.restart(full, 100)
  }
  const read = async (): Promise<readonly unknown[]> => {
    const found = [troupe.map(files).get('19', { read: 'local' }), troupe.map(eventual).get('19')]
    return (await scene.settled(Promise.all(found))).map((entry) => entry?.value[0])
  }
  expect(await read()).toEqual(['9', '9'])
  expect(scene.cluster.status(full)?.groups.map(({ leader }) => leader)).not.toContain(full)
  expect(reserve()).toBeGreaterThan(256 * KB)

  disk.repair()
  await scene.pass(15_000)
  expect(memberOf(scene, full)).toMatchObject({ state: 'up' })
  scene.cluster.crash(second)
  await scene.pass(3000)
  await write(scene, troupe, 1)
  expect((await scene.settled(troupe.map(paxos).get('19')))?.value[0]).toBe('9')
  scene.cluster.crash(third)
  await scene.pass(3000)
  expect(await read()).toEqual(['9', '9'])
})

test('the status and the doctor name a node that stands aside, and the cluster counts as writable', async () => {
  const { scene, troupe, full, disk } = await begin()
  disk.crowd()
  await write(scene, troupe, 20)
  await scene.restart(full, 100)
  await scene.pass(2000)
  const status = await scene.settled(troupe.cluster.status())
  expect(status.members.filter(({ isDiskFull }) => isDiskFull)).toMatchObject([{ node: full, state: 'up' }])
  expect(findProblems({ status, events: [], queues: [] })).toMatchObject([
    { code: 'DISK_FULL', message: expect.stringContaining(`${full} has a full disk, and stands aside`) },
  ])
  expect(await scene.settled(troupe.health())).toEqual({ isReady: true, isWritable: true, reasons: [] })
  const everywhere = troupe.map(files).set('a', 'b', { ack: 'all' })
  await expect(scene.settled(everywhere)).rejects.toThrow(`the disk of node ${full} is full`)
})

test('a full majority refuses all kinds of writes and takes deletions, although one node is far behind', async () => {
  const { scene, troupe, second, disk } = await begin()
  disk.crowd()
  await write(scene, troupe, 30)
  await scene.pass(3000)
  scene.cluster.storageOf(second).crowd()
  await scene.pass(15_000)
  const maps = mapsOf(troupe)
  const writes = maps.map((map) => map.set('a', 'b'))
  expect(await codesOf(scene, writes)).toEqual(['OVERLOADED', 'OVERLOADED', 'OVERLOADED'])
  const deletions = maps.map((map) => map.delete('29'))
  expect(await codesOf(scene, deletions)).toEqual(['done', 'done', 'done'])
  expect(await scene.settled(troupe.health())).toMatchObject({ isReady: true, isWritable: false })
  scene.cluster.storageOf(second).repair()
  await scene.pass(2000)
  await write(scene, troupe, 1)
})

test('when the leader dies, a full node takes what it has missed from its reserve, so that reads and deletions go on', async () => {
  const { scene, troupe, full, disk } = await begin()
  disk.crowd()
  await scene.pass(2000)
  await write(scene, troupe, 5)
  const { leader } = scene
  scene.cluster.crash(leader)
  await scene.pass(3000)
  const refused = scene.settled(troupe.map(files).set('a', 'b'))
  await expect(refused).rejects.toThrow(`the disk of node ${full} is full and node ${leader} is down`)
  for (const map of mapsOf(troupe)) {
    expect((await scene.settled<{ value: string } | undefined>(map.get('4')))?.value).toBe(VALUE)
    await scene.settled<unknown>(map.delete('4'))
  }
  await scene.settled(troupe.map(eventual).set('a', 'b'))
  scene.cluster.restart(leader)
  await scene.pass(3000)
  await write(scene, troupe, 5)
})

test('a node stays full while its room is too small for what it has missed, and catches up after a deletion', async () => {
  const { scene, troupe, full, disk } = await begin({ shards: 1, logBytes: 256 * KB })
  disk.crowd()
  for (let at = 0; at < 130; at++) await scene.settled(troupe.map(files).set(`${at % 125}`, VALUE))
  for (let at = 0; at < 200; at++) {
    await scene.settled(troupe.map(files).set('0', VALUE))
    await scene.pass(50)
  }
  disk.repair()
  disk.leaveRoom(600 * KB)
  await scene.pass(5000)
  scene.events.length = 0
  await scene.pass(30_000)
  expect(memberOf(scene, full)).toMatchObject({ isDiskFull: true })
  expect(scene.events.filter(({ type }) => type.startsWith('disk'))).toEqual([])
  await scene.settled(troupe.map(files).clear())
  await scene.pass(30_000)
  await scene.settled(troupe.map(files).set('a', 'b', { ack: 'all' }))
})

test('a node gets the large payloads that it has missed', async () => {
  const { scene, troupe, disk } = await begin()
  const queue = troupe.queue(defineQueue<string>('large'))
  const pieces = (node: NodeId): number => scene.cluster.storageOf(node).bytesOf((name) => name.startsWith('piece'))
  disk.crowd()
  for (let at = 0; at < 80; at++) await scene.settled(queue.send(VALUE))
  disk.repair()
  await scene.pass(15_000)
  for (const node of scene.cluster.nodes) expect(pieces(node)).toBeGreaterThan(80 * VALUE.length)
})

test('a leader offers its entries to a full node only every few seconds', async () => {
  const { scene, troupe, full, disk } = await begin({ shards: 1 })
  disk.crowd()
  await write(scene, troupe, 20)
  const sent = vi.spyOn(Transport.prototype, 'send')
  onTestFinished(() => sent.mockRestore())
  await scene.pass(10_000)
  const offers = sent.mock.calls.filter(([to, , one]) => to === full && one.type === 'append' && one.entries.length > 0)
  expect(offers.length).toBeLessThan(6)
})

test('the eventual writes of a program keep their order while its node steps aside and returns', async () => {
  const { scene, troupe, disk } = await begin({ delayMs: 10 })
  const map = troupe.map(eventual)
  const writes: Promise<unknown>[] = []
  for (let at = 0; at < 3000; at++) {
    if (at === 100) disk.crowd()
    if (at === 800) disk.repair()
    writes.push(map.set('a', `${at}`).then(async () => Number((await map.get('a'))?.value) >= at))
    await scene.pass(4)
  }
  expect(await scene.settled(Promise.all(writes))).not.toContain(false)
  const start = scene.now
  await scene.settled(map.get('a'))
  expect(scene.now - start).toBeLessThan(30)
})

test('a full node does not repeat an eventual write whose answer is lost', async () => {
  const { scene, troupe, second, third, disk } = await begin()
  disk.crowd()
  await scene.pass(2000)
  const asked = vi.spyOn(EventualMaps.prototype, 'request')
  onTestFinished(() => asked.mockRestore())
  const written = troupe.map(eventual).set('a', 'b')
  await scene.until(scene.now + 1000, () => asked.mock.calls.length > 0)
  scene.cluster.crash(asked.mock.contexts[0] === scene.leaderless(second).eventual ? second : third)
  expect(await codesOf(scene, [written])).toEqual(['OUTCOME_UNKNOWN'])
  await scene.settled(troupe.map(eventual).set('a', 'c'))
})

test('no eventual write of a full node fails when the member that takes them stops in order', async () => {
  const { scene, troupe, fleet, second, third, disk } = await begin({ delayMs: 10 })
  disk.crowd()
  await scene.pass(2000)
  const asked = vi.spyOn(EventualMaps.prototype, 'request')
  onTestFinished(() => asked.mockRestore())
  await scene.settled(troupe.map(eventual).set('a', 'b'))
  const helper = asked.mock.contexts[0] === scene.leaderless(second).eventual ? second : third
  fleet.stop(helper)
  const writes = []
  for (; scene.cluster.isRunning(helper); await scene.pass(4))
    writes.push(Promise.allSettled([troupe.map(eventual).set(`${writes.length}`, 'b')]))
  const outcomes = (await scene.settled(Promise.all(writes))).map(([{ status }]) => status)
  expect(new Set(outcomes)).toEqual(new Set(['fulfilled']))
})

test('a watch of an eventual map fails when its node misses a change, and the next one follows another node', async () => {
  const { scene, troupe, disk } = await begin()
  const map = troupe.map(eventual)
  const watch = async (): Promise<unknown> => {
    const next = map
      .watch()
      [Symbol.asyncIterator]()
      .next()
      .catch(({ code }) => code)
    await scene.pass(100)
    disk.crowd()
    await scene.pass(2000)
    await scene.settled(map.set('a', VALUE.repeat(10)))
    return scene.settled(next)
  }
  expect(await watch()).toBe('COMPACTED')
  expect(await watch()).toMatchObject({ value: { key: 'a' } })
})

test('while a node stands aside, the cluster makes a backup, adds a node, and removes the full one', async () => {
  const { scene, troupe, full, second, disk } = await begin()
  disk.crowd()
  await write(scene, troupe, 20)
  const operator = scene.application([second])
  const backUp = async (): Promise<void> => {
    for await (const _ of scene.cluster.connect(operator.computer, [second]).backups.blocks());
  }
  await scene.settled(backUp())
  const added = scene.cluster.roster.add()
  await scene.pass(20_000)
  expect((await scene.settled(scene.application([added]).troupe.map(eventual).get('19')))?.value).toBe(VALUE)
  await scene.settled(operator.troupe.cluster.removeNode(full, { timeout: 60_000 }))
  expect(memberOf(scene, full)).toBeUndefined()
})

test('a node that stands aside stops in order without waiting for room', async () => {
  const { scene, troupe, full, disk } = await begin()
  disk.crowd()
  await write(scene, troupe, 20)
  const start = scene.now
  await scene.settled(new Promise<void>((stopped) => scene.cluster.shutDown(full, 25_000, stopped)))
  expect(scene.now - start).toBeLessThan(3000)
})

test('a stand-by takes the vote of a node that stays full, so that the cluster outlasts a further failure', async () => {
  const { scene, troupe, fleet, full, second, disk } = await begin({ spares: 1 })
  disk.crowd()
  await write(scene, troupe, 20)
  await scene.pass(5000)
  expect(memberOf(scene, full)?.role).toBe('standby')
  fleet.kill(second)
  await scene.pass(3000)
  await write(scene, troupe, 5)
})

test('no replica is ready while a dead node and a full one leave a shard without reads', async () => {
  const { scene, troupe, fleet, disk } = await begin({ spares: 2, shards: 1 })
  disk.crowd()
  await write(scene, troupe, 40)
  fleet.kill(scene.leader)
  // After the second pause, the cluster has chosen a spare, which cannot get its vote.
  for (const pause of [3000, 35_000]) {
    await scene.pass(pause)
    await expect(scene.settled(troupe.map(files).get('0', { timeout: 1000 }))).rejects.toMatchObject({
      code: expect.stringMatching(/TIMEOUT|NO_QUORUM/),
    })
    for (const node of scene.cluster.nodes)
      expect(await scene.settled(scene.application([node]).troupe.health())).toMatchObject({ isReady: false })
  }
  disk.repair()
  await scene.pass(15_000)
  expect(await scene.settled(troupe.health())).toMatchObject({ isReady: true, isWritable: true })
})

test('full spares refuse no write', async () => {
  const { scene, troupe, spares } = await begin({ spares: 3 })
  for (const node of spares) scene.cluster.storageOf(node).crowd()
  await scene.pass(2000)
  await write(scene, troupe, 1)
  await write(scene, scene.application(spares.slice(-1)).troupe, 1)
  expect(await scene.settled(troupe.health())).toMatchObject({ isWritable: true })
})

test('with automatic roles, the cluster stays writable while one node is full and another stops in order', async () => {
  const { scene, troupe, fleet, second, disk } = await begin({ spares: 0 })
  disk.crowd()
  await write(scene, troupe, 20)
  fleet.stop(second)
  await scene.pass(5000)
  await write(scene, troupe, 5)
  expect(await scene.settled(troupe.health())).toEqual({ isReady: true, isWritable: true, reasons: [] })
})

test('a node whose disk fills before it has its whole reserve still learns where new shards are', async () => {
  const scene = Scene.unfounded({ diskBytes: 4096 * KB, shards: 3 })
  onTestFinished(() => scene.close())
  await scene.pass(1500)
  const [full = scene.leader] = scene.followers
  scene.cluster.storageOf(full).crowd()
  await scene.pass(3000)
  scene.cluster.crash(full)
  const ranged = defineMap<string>('ranged', { sharding: 'range' })
  const { cluster } = scene.application([scene.leader]).troupe
  for (const key of 'dhmq') await scene.settled(cluster.split(ranged, key))
  scene.cluster.restart(full)
  await scene.pass(5000)
  expect(await codesOf(scene, [scene.application([full]).troupe.map(ranged).set('z', 'b')])).toEqual(['done'])
})

test('a full node notices within a second that it has room again', async () => {
  const { scene, troupe, full, disk } = await begin()
  disk.crowd()
  await write(scene, troupe, 20)
  await scene.restart(full, 100)
  await scene.pass(5000)
  expect(memberOf(scene, full)).toHaveProperty('isDiskFull')
  disk.repair()
  await scene.pass(1050)
  expect(memberOf(scene, full)).not.toHaveProperty('isDiskFull')
})
