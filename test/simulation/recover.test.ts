import { afterEach, expect, test } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap, defineQueue } from '../../src/index.ts'
import { Scene } from './scene.ts'

const map = defineMap<number>('m')
const queue = defineQueue<number>('q')
let scene: Scene

afterEach(() => scene.close())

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
    for (const key of keys.slice(1)) await scene.settled(troupe.splitMap(events, key))
    await scene.pass(1000)
    const node = cluster.nodes[kept] as NodeId
    const { groups } = await scene.settled(troupe.status())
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
    for (const key of keys.slice(1)) await scene.settled(later.mergeMap(events, key))
    expect(await scene.settled(later.maps())).toEqual([{ name: events.name, keys: 5, kind: 'strong' }])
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
      await scene.settled(troupe.splitMap(events, 'm'))
      await scene.pass(1000)
    }
    troupe[`${type}Map`](events, 'm', { timeout: 700 }).catch(() => {})
    await scene.pass(ms)
    const node = cluster.nodes[kept] as NodeId
    for (const other of cluster.nodes) cluster.crash(other)
    await scene.pass(1000)
    await cluster.recover(node)
    cluster.restart(node)
    const later = scene.application([node]).troupe
    for (const key of ['a', 'z']) await scene.settled(later.map(events).set(key, 2))
    await scene.settled(later.mergeMap(events, 'm'))
    for (const key of ['c', 'x']) await scene.settled(later.splitMap(events, key))
    expect(await scene.settled(later.maps())).toEqual([{ name: events.name, keys: 2, kind: 'strong' }])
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
    await scene.settled(troupe.splitMap(events, 'm'))
    if (type === 'split') await scene.settled(troupe.mergeMap(events, 'm'))
    await scene.pass(3000)
    cluster.cut(node, far)
    cluster.cut(far, node)
    await scene.settled(troupe[`${type}Map`](events, 'm', { timeout: 1500 }).catch(() => {}))
    await scene.pass(500)
    for (const other of cluster.nodes) cluster.crash(other)
    await scene.pass(1000)
    await cluster.recover(node)
    cluster.restart(node)
    const later = scene.application([node]).troupe
    expect((await scene.settled(later.map(events).get('a')))?.value).toBe(1)
    await scene.settled(later.map(events).set('z', 2))
    await scene.settled(later.mergeMap(events, 'm'))
    for (const key of ['c', 'x']) await scene.settled(later.splitMap(events, key))
    expect((await scene.settled(later.map(events).get('z')))?.value).toBe(2)
    expect(await scene.settled(later.maps())).toEqual([{ name: events.name, keys: 2, kind: 'strong' }])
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

test('a node of the lost cluster does not join the recovered one by itself, even if it has lost its charter (the list of members)', async () => {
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
