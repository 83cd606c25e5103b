import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { TroupeError } from '../../src/base/error.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap, defineQueue, type Troupe } from '../../src/entry/index.ts'
import { replaceDamagedManifest } from '../../src/native/engine/cluster/node/join/manifest.ts'
import { planRecovery, type Recovery } from '../../src/native/engine/cluster/rescue/recovery-plan.ts'
import { examineDirectory, openData } from '../../src/native/engine/cluster/rescue/repair-directory.ts'
import { ManifestFile } from '../../src/native/engine/host/directory/data-directory.ts'
import { LOCAL_GROUP } from '../../src/native/engine/host/local-log.ts'
import { toPromise } from '../../src/native/engine/host/port.ts'
import { ORIGIN } from '../../src/native/engine/protocol/core.ts'
import { Scene } from './scene.ts'

const map = defineMap<number>('m')
const queue = defineQueue<number>('q')
let scene: Scene

afterEach(() => scene.close())

/** Stops all nodes, and returns what `troupe recover` says about one. */
async function planOf(node: NodeId): Promise<Recovery> {
  let plan: Recovery | undefined
  for (const each of scene.cluster.nodes) scene.cluster.crash(each)
  await scene.cluster.storageOf(node).whileStopped(async (disk) => {
    plan = await planRecovery({ disk, salt: 1 })
  })
  return required(plan, 'a plan')
}

/** Stops all nodes, and lets one go on alone. Returns an application of that node. */
async function recovered(node: NodeId): Promise<Troupe> {
  for (const each of scene.cluster.nodes) scene.cluster.crash(each)
  await scene.cluster.recover(node)
  scene.cluster.restart(node)
  return scene.application([node]).troupe
}

test('after most nodes are lost, an operator can let one node continue as a cluster of its own, with its data and another identity', async () => {
  scene = await Scene.begin({ shards: 4 })
  const { cluster } = scene
  const { troupe } = scene.application()
  for (let at = 0; at < 20; at++) await scene.settled(troupe.map(map).set(`k${at}`, at))
  await scene.settled(troupe.queue(queue).send(7))
  await scene.pass(500)
  const [node] = scene.followers as [NodeId]
  for (const other of cluster.nodes) cluster.crash(other)
  await cluster.recover(node)
  cluster.restart(node)
  await scene.pass(5000)
  const status = cluster.status(node)
  expect(status?.members.map((member) => member.node)).toEqual([node])
  expect(new Set(status?.groups.map(({ leader }) => leader))).toEqual(new Set([node]))
  const later = scene.application([node]).troupe
  expect((await scene.settled(later.map(map).get('k19')))?.value).toBe(19)
  expect((await scene.settled(later.queue(queue).stats())).waiting).toBe(1)
  await scene.settled(later.map(map).set('k20', 20))
  await scene.restart(node, 100)
  expect((await scene.settled(later.map(map).get('k20')))?.value).toBe(20)
})

test.each([0, 2, 4])(
  'range shards of which the recovered node %i has no copy begin empty, and the others keep their keys',
  async (kept) => {
    scene = await Scene.begin({ nodes: 5 })
    const { cluster } = scene
    const { troupe } = scene.application()
    const events = defineMap<number>('events', { sharding: 'range' })
    const keys = ['a', 'c', 'e', 'g', 'i']
    for (const key of keys) await scene.settled(troupe.map(events).set(key, 1))
    for (const key of keys.slice(1)) await scene.settled(troupe.cluster.split(events, key))
    await scene.pass(1000)
    const node = cluster.nodes[kept] as NodeId
    const { groups } = await scene.settled(troupe.cluster.status())
    const isLost = (key: string): boolean =>
      groups.some(({ from, replicas }) => from?.key === (key === 'a' ? '' : key) && !replicas.includes(node))
    expect(keys.some(isLost)).toBe(true)
    for (const other of cluster.nodes) cluster.crash(other)
    await cluster.recover(node)
    cluster.restart(node)
    await scene.pass(5000)
    const later = scene.application([node]).troupe
    const values = keys.map(async (key) => (await later.map(events).get(key))?.value)
    expect(await scene.settled(Promise.all(values))).toEqual(keys.map((key) => (isLost(key) ? undefined : 1)))
    for (const key of keys) await scene.settled(later.map(events).set(key, 2))
    for (const key of keys.slice(1)) await scene.settled(later.cluster.merge(events, key))
    expect(await scene.settled(later.cluster.maps())).toEqual([{ name: events.name, keys: 5, kind: 'strong' }])
  },
)

test.each([
  ['split', 4, 230],
  ['merge', 4, 180],
] as const)(
  'if a %s had not ended when most nodes were lost, the recovered node %i serves and moves all keys',
  async (type, kept, ms) => {
    scene = await Scene.begin({ nodes: 5, delayMs: 3 })
    const { cluster } = scene
    const { troupe } = scene.application()
    const events = defineMap<number>('events', { sharding: 'range' })
    for (const key of ['a', 'z']) await scene.settled(troupe.map(events).set(key, 1))
    if (type === 'merge') {
      await scene.settled(troupe.cluster.split(events, 'm'))
      await scene.pass(1000)
    }
    troupe.cluster[type](events, 'm', { timeout: 700 }).catch(() => {})
    await scene.pass(ms)
    const node = cluster.nodes[kept] as NodeId
    for (const other of cluster.nodes) cluster.crash(other)
    await scene.pass(1000)
    await cluster.recover(node)
    cluster.restart(node)
    const later = scene.application([node]).troupe
    for (const key of ['a', 'z']) await scene.settled(later.map(events).set(key, 2))
    await scene.settled(later.cluster.merge(events, 'm'))
    for (const key of ['c', 'x']) await scene.settled(later.cluster.split(events, key))
    expect(await scene.settled(later.cluster.maps())).toEqual([{ name: events.name, keys: 2, kind: 'strong' }])
  },
)

const LINKS = ['n1', 'n2', 'n3'].flatMap((node, _, all) => all.flatMap((far) => (far === node ? [] : [[node, far]])))

test.each(
  ['split', 'merge'].flatMap((type) => LINKS.map((link) => [type, ...link] as ['split' | 'merge', NodeId, NodeId])),
)(
  'after a %s of which %s has missed the entries from %s, a recovery from that node gives each key one owner',
  async (type, node, far) => {
    scene = await Scene.begin({ delayMs: 1 })
    const { cluster } = scene
    const { troupe } = scene.application()
    const events = defineMap<number>('events', { sharding: 'range' })
    for (const key of ['a', 'z']) await scene.settled(troupe.map(events).set(key, 1))
    await scene.settled(troupe.cluster.split(events, 'm'))
    if (type === 'split') await scene.settled(troupe.cluster.merge(events, 'm'))
    await scene.pass(3000)
    cluster.network.cut(node, far)
    cluster.network.cut(far, node)
    await scene.settled(troupe.cluster[type](events, 'm', { timeout: 1500 }).catch(() => {}))
    await scene.pass(500)
    for (const other of cluster.nodes) cluster.crash(other)
    await scene.pass(1000)
    const { lostKeys } = await planOf(node)
    const later = await recovered(node)
    expect((await scene.settled(later.map(events).get('a')))?.value).toBe(1)
    const isThere = (await scene.settled(later.map(events).get('z'))) !== undefined
    expect(isThere || lostKeys.some(({ from }) => from.key === 'm')).toBe(true)
    await scene.settled(later.map(events).set('z', 2))
    await scene.settled(later.cluster.merge(events, 'm'))
    for (const key of ['c', 'x']) await scene.settled(later.cluster.split(events, key))
    expect((await scene.settled(later.map(events).get('z')))?.value).toBe(2)
    expect(await scene.settled(later.cluster.maps())).toEqual([{ name: events.name, keys: 2, kind: 'strong' }])
  },
)

const flags = defineMap<number>('flags', { consensus: 'paxos' })
const visits = defineMap('visits', { consistency: 'eventual', merge: crdt.counter() })

test('a node that continues alone after most nodes are lost keeps its Paxos registers and eventually consistent maps', async () => {
  scene = await Scene.begin()
  const { cluster } = scene
  const { troupe } = scene.application()
  await scene.settled(troupe.map(flags).set('a', 1))
  await scene.settled(troupe.map(visits).change('page', (count) => count.add(2)))
  await scene.pass(500)
  const [node] = scene.followers as [NodeId]
  for (const other of cluster.nodes) cluster.crash(other)
  await cluster.recover(node)
  cluster.restart(node)
  await scene.pass(5000)
  const later = scene.application([node]).troupe
  expect((await scene.settled(later.map(flags).get('a')))?.value).toBe(1)
  await scene.settled(later.map(flags).set('b', 2))
  expect((await scene.settled(later.map(visits).get('page')))?.value).toBe(2)
})

test('a node of the lost cluster does not join the recovered one by itself, even if it has lost its manifest (the list of members)', async () => {
  scene = await Scene.begin()
  const { cluster } = scene
  const [node, other] = scene.followers as [NodeId, NodeId]
  for (const each of cluster.nodes) cluster.crash(each)
  await cluster.recover(node)
  cluster.restart(node)
  await scene.pass(3000)
  cluster.damageDisk(other, (file) => file === 'charter')
  cluster.restart(other)
  await expect(scene.pass(10_000)).rejects.toMatchObject({
    code: 'WRONG_CLUSTER',
    message: expect.stringContaining('To let the node join as a new one, empty its data directory'),
  })
  expect(cluster.status(node)?.members.map((member) => member.node)).toEqual([node])
})

const [N1, N2] = ['n1', 'n2'] as [NodeId, NodeId]

test('`recover` shows earlier positions and an earlier last write for a node that has missed writes, although it ran last', async () => {
  scene = await Scene.begin()
  const { cluster } = scene
  const { troupe } = scene.application()
  await scene.settled(troupe.map(map).set('a', 1))
  await scene.pass(500)
  cluster.crash(N1)
  await scene.settled(troupe.map(map).set('b', 1))
  const ahead = await planOf(N2)
  await scene.restart(N1, 1000)
  const behind = await planOf(N1)
  expect([behind.kept, ahead.kept]).toEqual([[0], [0]])
  expect(Date.parse(behind.lastWrite)).toBeLessThan(Date.parse(ahead.lastWrite))
  expect(behind.positions[1]?.index).toBeLessThan(ahead.positions[1]?.index ?? 0)
})

test('`recover` does not count the shards that a new node was still copying as kept', async () => {
  scene = await Scene.begin({ shards: 4 })
  const { troupe } = scene.application()
  await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 65_536 }))
  const texts = troupe.map(defineMap<string>('texts'))
  const written = await scene.settled(
    Promise.all(Array.from({ length: 60 }, (_, at) => texts.set(`k${at}`, 'x'.repeat(40_000)))),
  )
  const { id } = scene.cluster.roster.create()
  scene.cluster.restart(id)
  await scene.pass(3000)
  const { groups } = await scene.settled(troupe.cluster.status())
  expect(groups.filter(({ shard, move }) => shard !== 'meta' && move !== undefined)).not.toEqual([])
  const { kept } = await planOf(id)
  const later = (await recovered(id)).map(defineMap<string>('texts'))
  const reads = written.flatMap(({ receipt }, at) => (kept.includes(Number(receipt.shard)) ? later.get(`k${at}`) : []))
  expect((await scene.settled(Promise.all(reads))).filter((found) => found === undefined)).toEqual([])
})

test('`repair` names a damaged range shard, and `recover` names its keys', async () => {
  scene = await Scene.begin({ delayMs: 1 })
  const { cluster } = scene
  const { troupe } = scene.application()
  const events = defineMap<string>('events', { sharding: 'range' })
  await scene.settled(troupe.map(events).set('z', 'marked value'))
  await scene.settled(troupe.cluster.split(events, 'm'))
  await scene.pass(1000)
  expect(await planOf(N1)).toMatchObject({ kept: [0, 1, 2], lostKeys: [] })
  await cluster.storageOf(N1).whileStopped(async (disk) => {
    for (const name of disk.list().filter((file) => file.startsWith('log-'))) {
      const file = disk.open(name)
      const at = Buffer.from(file.read(0, file.size)).lastIndexOf('marked value')
      if (at >= 0) disk.flip(name, at)
    }
    expect(await examineDirectory({ disk, salt: 1 })).toMatchObject({ lost: [{ shard: 2 }] })
  })
  expect(await planOf(N1)).toMatchObject({ partial: [2], lostKeys: [{ from: { key: 'm' } }] })
})

test('a recovered node lacks the register writes that it has missed, and does not give out their revisions again', async () => {
  scene = await Scene.begin()
  const map = scene.application([N2]).troupe.map(flags)
  await scene.settled(map.set('a', 1))
  await scene.pass(500)
  scene.cluster.crash(N1)
  await scene.settled(map.set('missed', 1))
  let last = 0n
  for (const value of [2, 3, 4]) last = (await scene.settled(map.set('a', value))).revision
  await scene.restart(N1, 1000)
  expect(await planOf(N1)).toMatchObject({ registers: 1 })
  const later = (await recovered(N1)).map(flags)
  expect(await scene.settled(later.get('missed'))).toBeUndefined()
  expect((await scene.settled(later.set('a', 5))).revision).toBeGreaterThan(last)
})

test('registers work after a recovery from a node whose store of registers was lost', async () => {
  scene = await Scene.begin()
  await scene.settled(scene.application().troupe.map(flags).set('a', 1))
  await scene.pass(500)
  scene.cluster.crash(N1)
  await scene.cluster.storageOf(N1).whileStopped(async (disk) => {
    const { log } = await openData({ disk, salt: 1 })
    log.stage(LOCAL_GROUP.paxos, { type: 'snapshot', position: ORIGIN, chain: 0 })
    await toPromise((done) => log.commit(done))
  })
  const later = (await recovered(N1)).map(flags)
  await scene.settled(later.set('a', 2))
  expect((await scene.settled(later.get('a')))?.value).toBe(2)
})

test('a node that has missed writes goes on alone from its snapshot', async () => {
  scene = await Scene.begin({ logBytes: 64 * 1024 })
  const texts = scene.application().troupe.map(defineMap<string>('texts'))
  for (let at = 0; at < 100; at++) await scene.settled(texts.set(`k${at}`, 'x'.repeat(1000)))
  await scene.pass(3000)
  scene.cluster.crash(N1)
  await scene.settled(texts.set('missed', ''))
  const later = await recovered(N1)
  expect(await scene.settled(later.cluster.maps())).toMatchObject([{ keys: 100 }])
})

test('`recover` refuses a node that has joined, but does not know the shards yet', async () => {
  scene = await Scene.begin({ delayMs: 5 })
  const site = scene.cluster.roster.create()
  scene.cluster.restart(site.id)
  await scene.until(scene.now + 5000, () => site.running?.node.isFounded === true)
  await scene.pass(3)
  await expect(planOf(site.id)).rejects.toMatchObject({ message: expect.stringContaining('has not got any data') })
})

test('`recover` does not call a node empty whose file `charter` was damaged', async () => {
  scene = await Scene.begin()
  await scene.settled(scene.application().troupe.map(map).set('a', 1))
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  const read = () => {
    throw new TroupeError('DATA_DAMAGED', 'the file is damaged')
  }
  await scene.cluster.storageOf(N1).whileStopped(async (disk) => {
    await replaceDamagedManifest(Object.assign(new ManifestFile(disk), { read }), true)
  })
  await expect(planOf(N1)).rejects.toMatchObject({ message: expect.stringContaining('has lost its file `charter`') })
})
