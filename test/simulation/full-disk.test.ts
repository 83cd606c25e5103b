import { expect, onTestFinished, test, vi } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineEntity } from '../../src/entry/index.ts'
import { Reclaimer } from '../../src/native/engine/cluster/snapshot/reclaimer.ts'
import { LoggedStore } from '../../src/native/engine/host/local-store.ts'
import { RESERVE_NAME } from '../../src/native/engine/host/reserve.ts'
import { Paxos } from '../../src/native/engine/protocol/paxos/paxos.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene, type SceneOptions } from './scene.ts'

const KB = 1024
const DISK_BYTES = 1024 * KB
const VALUE = 'x'.repeat(10 * KB)
const files = defineMap<string>('files')
const others = defineMap<string>('others')

async function begin(options: SceneOptions = {}): Promise<{ readonly scene: Scene; readonly troupe: Troupe }> {
  const scene = await Scene.begin({ diskBytes: DISK_BYTES, ...options })
  onTestFinished(() => scene.close())
  return { scene, troupe: scene.application().troupe }
}

async function write(scene: Scene, troupe: Troupe, count: number, map = files): Promise<void> {
  for (let at = 0; at < count; at++) await scene.settled(troupe.map(map).set(`${at}`, VALUE))
}

function outcomeOf(scene: Scene, call: Promise<unknown>): Promise<string> {
  return scene.settled(call).then(
    () => 'done',
    ({ code }) => code,
  )
}

/** The size of a node's files without its reserve. */
function dataBytes(scene: Scene, node: NodeId = scene.leader): number {
  return scene.cluster.storageOf(node).bytesOf((name) => !RESERVE_NAME.test(name))
}

test('a node whose disk another program keeps full restarts again and again, and frees one map while it keeps another', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  const { leader } = scene
  await write(scene, troupe, 12)
  await write(scene, troupe, 12, others)
  await scene.pass(2000)
  scene.cluster.storageOf(leader).crowd()
  for (let times = 0; times < 40; times++) await scene.restart(leader, 10)
  await scene.settled(troupe.map(files).clear())
  await scene.pass(30_000)
  expect(dataBytes(scene)).toBeLessThan(150 * KB)
  expect(await scene.count(others)).toBe(12)
})

test('a node refuses writes as soon as they draw on its reserve, and so keeps the room to delete a Paxos map', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  const paxos = troupe.map(defineMap<string>('paxos', { consensus: 'paxos' }))
  const keys: string[] = []
  const add = async (): Promise<string> => {
    const key = `${keys.length}`
    keys.push(key)
    return outcomeOf(scene, paxos.set(key, VALUE))
  }
  while (keys.length < 20) expect(await add()).toBe('done')
  // Fill the disk between two of the measurements that the node makes each second.
  await scene.pass(3500)
  scene.cluster.storageOf(scene.leader).crowd()
  let outcome = 'done'
  while (outcome === 'done') outcome = await add()
  expect(outcome).toBe('OVERLOADED')
  await scene.pass(3000)
  // After a restart, each deletion begins with a promise, which writes the register's value to the log again.
  await scene.restart(scene.leader, 10)
  await scene.pass(3000)
  expect(await outcomeOf(scene, Promise.all(keys.map((key) => paxos.delete(key))))).toBe('done')
})

test('a node without room for the promises that delete a Paxos map still frees its disk', async () => {
  const { scene, troupe } = await begin()
  const [follower = scene.leader] = scene.followers
  const paxos = troupe.map(defineMap<string>('paxos', { consensus: 'paxos' }))
  const keys = Array.from({ length: 25 }, (_, at) => `${at}`)
  for (const key of keys) await scene.settled(paxos.set(key, VALUE))
  await scene.pass(3000)
  // Leave the node a small reserve, as if its disk had become full before the reserve could grow.
  const storage = scene.cluster.storageOf(follower)
  const spared = storage.files.filter((name) => RESERVE_NAME.test(name)).slice(0, 4)
  storage.remove((name) => RESERVE_NAME.test(name) && !spared.includes(name))
  storage.crowd()
  // After a restart, each deletion begins with a promise.
  for (const node of scene.cluster.nodes) await scene.restart(node, 10)
  await scene.pass(3000)
  expect(await outcomeOf(scene, Promise.all(keys.map((key) => paxos.delete(key))))).toBe('done')
  await scene.pass(30_000)
  expect(dataBytes(scene, follower)).toBeLessThan(100 * KB)
})

test('an acceptor whose log waits for room keeps only a limited number of writes in its memory', async () => {
  const { scene } = await begin()
  const [follower = scene.leader] = scene.followers
  const paxos = scene.application([scene.leader]).troupe.map(defineMap<string>('paxos', { consensus: 'paxos' }))
  await scene.settled(paxos.set('first', ''))
  const storage = scene.cluster.storageOf(follower)
  storage.remove((name) => RESERVE_NAME.test(name))
  storage.crowd()
  const stored = vi.spyOn(LoggedStore.prototype, 'set')
  onTestFinished(() => stored.mockRestore())
  // The same key is deleted again and again, so that the other disks do not fill.
  const acceptorsOf = async (deletions: number): Promise<number> => {
    stored.mockClear()
    for (let at = 0; at < deletions; at++) await scene.settled(paxos.delete('k'.repeat(1000)))
    return new Set(stored.mock.contexts).size
  }
  expect([await acceptorsOf(1000), await acceptorsOf(100)]).toEqual([3, 2])
  // If this acceptor showed its outdated register, the others would try to repair it again and again.
  const sent = vi.spyOn(Paxos.prototype, 'send')
  onTestFinished(() => sent.mockRestore())
  await scene.settled(paxos.delete('first'))
  await scene.pass(20_000)
  expect(new Set(sent.mock.contexts.filter((_, at) => sent.mock.calls[at]?.[1].type === 'found')).size).toBe(2)
  storage.repair()
  await scene.pass(3000)
  expect(await acceptorsOf(1)).toBe(3)
})

test('a follower without room for the writes that it has missed gets a snapshot after their deletion', async () => {
  const { scene, troupe } = await begin()
  const [follower = scene.leader] = scene.followers
  scene.cluster.storageOf(follower).crowd()
  scene.cluster.crash(follower)
  await scene.pass(2000)
  await write(scene, troupe, 22)
  scene.cluster.restart(follower)
  await scene.pass(5000)
  await scene.settled(troupe.map(files).clear())
  await scene.pass(20_000)
  const applied = (node: NodeId) => scene.cluster.status(node)?.groups.map(({ appliedIndex }) => appliedIndex)
  expect(applied(follower)).toEqual(applied(scene.leader))
})

test('a node without room for the eventual writes that it has missed still restarts, and gets them once it has room', async () => {
  const { scene, troupe } = await begin()
  const [follower = scene.leader] = scene.followers
  const eventual = defineMap<string>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })
  scene.cluster.storageOf(follower).crowd()
  scene.cluster.crash(follower)
  await scene.pass(2000)
  for (let at = 0; at < 22; at++) await scene.settled(troupe.map(eventual).set(`${at}`, VALUE))
  for (const _ of [1, 2]) {
    await scene.restart(follower, 0)
    await scene.pass(10_000)
  }
  scene.cluster.storageOf(follower).repair()
  await scene.pass(20_000)
  const own = scene.application([follower]).troupe.map(eventual)
  for (let at = 0; at < 22; at++) expect((await scene.settled(own.get(`${at}`)))?.value).toBe(VALUE)
})

test('a node that has lost its reserve on a full disk serves reads, and writes again once there is room', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  const storage = scene.cluster.storageOf(scene.leader)
  await write(scene, troupe, 1)
  storage.remove((name) => RESERVE_NAME.test(name))
  storage.crowd()
  let outcome = 'done'
  for (let at = 0; at < 1000 && outcome === 'done'; at++)
    outcome = await outcomeOf(scene, troupe.map(files).delete('x'.repeat(1000), { timeout: 3000 }))
  expect(outcome).not.toBe('done')
  expect((await scene.settled(troupe.map(files).get('0')))?.value).toBe(VALUE)
  scene.cluster.storageOf(scene.leader).repair()
  await scene.pass(3000)
  await write(scene, troupe, 2)
})

test('a node whose log has taken all the room that it may still writes the small snapshot that frees it', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  const storage = scene.cluster.storageOf(scene.leader)
  const topic = troupe.topic(defineTopic<string>('events', { partitions: 1 }))
  for (let at = 0; at < 25; at++) await scene.settled(topic.publish(VALUE))
  await scene.pass(3000)
  // Leave the node a reserve that is too small for a snapshot of these records.
  const spared = storage.files.filter((name) => RESERVE_NAME.test(name)).slice(0, 4)
  storage.remove((name) => RESERVE_NAME.test(name) && !spared.includes(name))
  storage.crowd()
  await scene.restart(scene.leader, 10)
  const sweeps = vi.spyOn(Reclaimer.prototype, 'review').mockReturnValue()
  onTestFinished(() => sweeps.mockRestore())
  await scene.settled(topic.delete())
  const remove = () => outcomeOf(scene, troupe.map(files).delete('x'.repeat(1000), { timeout: 3000 }))
  while ((await remove()) === 'done');
  sweeps.mockRestore()
  await scene.pass(30_000)
  expect(dataBytes(scene)).toBeLessThan(50 * KB)
  expect(await remove()).toBe('done')
})

test('a program that starts on a full disk reads and deletes entities', async () => {
  const note = defineEntity('note', {
    state: () => ({ text: '' }),
    handlers: { write: (self, text: string) => void Object.assign(self.state, { text }) },
    queries: { length: (self) => self.state.text.length },
  })
  const { scene, troupe } = await begin({ nodes: 1 })
  const { cluster } = scene
  const host = (): Computer => {
    const computer = new Computer(cluster.queue, `host-${scene.now}`)
    const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
    createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [note] })
    return computer
  }
  const first = host()
  const ids = Array.from({ length: 20 }, (_, at) => `${at}`)
  for (const id of ids) await scene.settled(troupe.entity(note, id).write(VALUE))
  await scene.pass(2000)
  cluster.storageOf(scene.leader).crowd()
  cluster.abandon(first)
  await scene.pass(2000)
  host()
  await scene.pass(20_000)
  expect(await outcomeOf(scene, troupe.entity(note, 'new').write(VALUE))).toBe('OVERLOADED')
  expect(await scene.settled(troupe.entity(note, '0').length())).toBe(VALUE.length)
  for (const id of ids) expect(await scene.settled(troupe.entities(note).delete(id))).toBe(true)
  await scene.pass(30_000)
  expect(dataBytes(scene)).toBeLessThan(50 * KB)
})

test('a node with a reserve still stops when a sync fails', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  scene.cluster.storageOf(scene.leader).failNext()
  await expect(write(scene, troupe, 1)).rejects.toMatchObject({ code: 'DISK_FAILED' })
})

test('keys that are overwritten never fill a small disk', async () => {
  const { scene, troupe } = await begin({ nodes: 1 })
  for (let round = 0; round < 40; round++) await write(scene, troupe, 5)
  expect(scene.events.filter(({ type }) => type === 'disk-full')).toEqual([])
})

test.each([
  ['in memory', 5],
  ['in cold files', 4],
])(
  'a cleared map and expired records leave a disk with much room, without further writes (data %s)',
  async (_, seed) => {
    const { scene, troupe } = await begin({ nodes: 1, seed, diskBytes: 4 * DISK_BYTES, logBytes: 512 * KB })
    const topic = troupe.topic(defineTopic<string>('events', { partitions: 1, retention: 40_000 }))
    for (let at = 0; at < 45; at++) await scene.settled(topic.publish(VALUE))
    await write(scene, troupe, 45)
    await scene.pass(2000)
    await write(scene, troupe, 10, others)
    await scene.pass(10_000)
    const before = dataBytes(scene)
    await scene.settled(troupe.map(files).clear())
    await scene.pass(20_000)
    const cleared = dataBytes(scene)
    await scene.pass(50_000)
    expect(before - cleared).toBeGreaterThan(350 * KB)
    expect(cleared - dataBytes(scene)).toBeGreaterThan(350 * KB)
    expect(await scene.count(others)).toBe(10)
  },
)

test('a node that waits for a majority does not grow, and frees its log when the majority is back', async () => {
  const { scene, troupe } = await begin({ diskBytes: 256 * DISK_BYTES, logBytes: 16 * DISK_BYTES })
  const { leader, followers } = scene
  await write(scene, troupe, 1)
  for (const node of followers) scene.cluster.crash(node)
  // After its start, the node does not know which entries are committed. So it must keep them all.
  for (let times = 0; times < 2; times++) await scene.restart(leader, 10)
  // The first sweep begins a new segment. Its repetitions must not.
  await scene.pass(60_000)
  const before = dataBytes(scene, leader)
  await scene.pass(70_000)
  expect(dataBytes(scene, leader)).toBe(before)
  for (const node of followers) scene.cluster.restart(node)
  await scene.pass(40_000)
  expect(dataBytes(scene, leader)).toBeLessThan(before / 2)
})
