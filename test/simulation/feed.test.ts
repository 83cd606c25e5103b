/** Feeds in backups and migrations, and their first keys while a map changes. The workload `feed` has the faults. */

import { expect, onTestFinished, test } from 'vitest'
import { BrokerMove } from '../../src/api/runtime/migration/broker-move.ts'
import type { MapFeed } from '../../src/contract/contract.ts'
import { defineMap, defineQueue, defineTopic } from '../../src/entry/index.ts'
import { backUp, operator, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const stock = defineMap<number>('stock')
const jobs = defineQueue<number>('jobs', { limit: 1, single: true })
const changes = defineTopic<number>('changes', { partitions: 1 })

async function begin(shards: number): Promise<Scene> {
  const scene = await Scene.begin({ shards })
  onTestFinished(() => scene.close())
  return scene
}

async function feed(scene: Scene, to: MapFeed['to'], existing = false): Promise<void> {
  const { maps } = operator(scene).driver
  await scene.settled(Promise.resolve(maps.setFeed?.(stock.name, { to, existing, isOfEntities: false }, {})))
}

test('a restored cluster has the feed, and sends the records that waited for their target once', async () => {
  const old = await begin(SHARDS)
  await feed(old, jobs)
  const map = old.application().troupe.map(stock)
  await old.settled(Promise.all([1, 2, 3].map((count) => map.set('tea', count))))
  const copy = await restored(await backUp(old), {}, old.now)
  onTestFinished(() => copy.close())
  const { troupe } = copy.application()
  const seen: number[] = []
  troupe.queue(jobs).work(({ value }) => seen.push(value))
  await copy.pass(20_000)
  await copy.settled(troupe.map(stock).set('tea', 4))
  await copy.pass(1000)
  expect(seen).toEqual([1, 2, 3, 4])
})

test('a new feed sends each of many keys once, also one that changes before its turn', async () => {
  const scene = await begin(1)
  const { troupe } = scene.application()
  const map = troupe.map(stock)
  const keys = Array.from({ length: 3000 }, (_, at) => `k${1000 + at}`)
  await scene.settled(map.setMany(keys.map((key) => [key, 1])))
  await feed(scene, changes, true)
  await scene.settled(map.set('k3999', 2))
  const sent: string[] = []
  const read = async (): Promise<void> => {
    for await (const { records } of troupe.topic(changes).subscribe({ from: 'earliest' }))
      sent.push(...records.map(({ key, value }) => `${key} ${value}`))
  }
  read().catch(() => {})
  await scene.pass(20_000)
  expect(sent.toSorted()).toEqual([...keys.slice(0, -1).map((key) => `${key} 1`), 'k3999 2'])
})

test('a migration refuses to move the target of a feed to a broker', async () => {
  const scene = await begin(1)
  await feed(scene, jobs)
  const { driver, computer } = operator(scene)
  const side = { driver, label: 'here' }
  const time = { clock: computer, scheduler: computer, random: scene.cluster.fork() }
  const ports = { ...time, source: side, target: side, call: {}, onProgress() {} }
  const toBroker = async (): Promise<unknown> => (await BrokerMove.read(ports, { queues: ['jobs'], topics: [] })).plan()
  const error = await scene.settled(toBroker().catch((refusal: unknown) => refusal))
  expect(error).toMatchObject({ code: 'UNSUPPORTED', message: expect.stringContaining("feed to the queue 'jobs'") })
})

test('the sets of a map fail as soon as a record has found its target full, and pass once it has room', async () => {
  const scene = await begin(1)
  await feed(scene, jobs)
  const { troupe } = scene.application()
  for (const count of [1, 2]) await scene.settled(troupe.map(stock).set('tea', count))
  await scene.pass(500)
  for (const node of scene.cluster.nodes) await scene.restart(node, 100)
  await scene.pass(3000)
  await expect(scene.settled(troupe.map(stock).set('tea', 3))).rejects.toThrow("the target of the map's feed is full")
  const seen: number[] = []
  troupe.queue(jobs).work(({ value }) => seen.push(value))
  await scene.pass(5000)
  await scene.settled(troupe.map(stock).set('tea', 4))
  await scene.pass(1000)
  expect(seen).toEqual([1, 2, 4])
})

test("a write with `ack: 'leader'` waits for a majority only if its own map has a feed", async () => {
  const scene = await begin(1)
  await feed(scene, changes)
  const { troupe } = scene.application()
  const [other, options] = [troupe.map(defineMap('other')), { ack: 'leader', timeout: 200 } as const]
  await scene.settled(other.set('a', 0))
  scene.split([scene.leader])
  expect(await scene.settled(other.set('a', 1, options))).toMatchObject({ receipt: { copies: 1 } })
  await expect(scene.settled(troupe.map(stock).set('a', 1, options))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
})

test("a feed follows its queue into one shard, so that the queue's `concurrency` holds", async () => {
  const scene = await begin(4)
  await feed(scene, defineQueue('jobs'))
  const { troupe } = scene.application()
  let running = 0
  troupe.queue(defineQueue('jobs', { concurrency: 1 })).work(() => new Promise(() => running++), { concurrency: 9 })
  await scene.pass(6000)
  await scene.settled(troupe.map(stock).setMany(Array.from('abcdefghijkl', (key) => [key, 1])))
  await scene.pass(3000)
  expect(running).toBe(1)
})
