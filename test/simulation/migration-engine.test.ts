/** Migrates a simulated cluster while its shards split, its outboxes are stuck, and its programs go on writing. */

import { expect, onTestFinished, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { MovedItem } from '../../src/contract/contract.ts'
import { defineEntity, defineMap, defineQueue } from '../../src/entry/index.ts'
import type { LogEvent } from '../../src/telemetry/log/event.ts'
import { Log } from '../../src/telemetry/log/log.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import {
  all,
  bytes,
  CALL,
  endOf,
  movedKey,
  OTHER,
  outgoing,
  queueOf,
  textOf,
  World,
} from '../conformance/migration-world.ts'
import { backUp, operator, reading } from './backup-scene.ts'
import { MigratedScene } from './migrated-scene.ts'
import { Scene, type SceneOptions } from './scene.ts'

const ranged = defineMap<number>('sorted', { sharding: 'range' })
const RANGED = 'sorted@+range'
const JOBS = queueOf('jobs')

async function begin(options: SceneOptions = {}): Promise<{ scene: Scene; world: World }> {
  const scene = await Scene.begin({ shards: 2, ...options })
  onTestFinished(() => scene.close())
  return { scene, world: await World.enter(new MigratedScene(scene)) }
}

test('a cluster takes a queue with a limit of keys, and stores the limit', async () => {
  const { scene, world } = await begin()
  const rules = { ...JOBS.rules, attemptMs: 500, keyLimit: 3 }
  await scene.settled(world.mark('filling'))
  await scene.settled(world.load({ type: 'queue', name: 'jobs', rules, isPaused: false }))
  const [queue] = await scene.settled(world.migration.queues(CALL))
  expect([queue?.rules?.attemptMs, queue?.rules?.keyLimit]).toEqual([500, 3])
})

test('invalid marks and items are refused, and change nothing', async () => {
  const { scene, world } = await begin()
  const mark = { state: 'frozen', step: 1, other: OTHER, note: '' } as const
  const marks = [
    world.migration.mark(['queue '], mark, CALL),
    world.migration.mark(['queue a'], { ...mark, state: 'filling' }, CALL),
    world.migration.mark(['engine'], { ...mark, step: 0 }, CALL),
    world.migration.mark(['engine'], { ...mark, note: 'n'.repeat(65_537) }, CALL),
  ]
  expect(new Set(await scene.settled(Promise.all(marks.map(endOf))))).toEqual(new Set(['INVALID_ARGUMENT']))
  await scene.settled(world.mark('filling'))
  const items: MovedItem[] = [
    { type: 'floor', number: 2n ** 53n },
    movedKey('plain', 'k'.repeat(4097), '1'),
    world.message('jobs', 'a', { priority: 10 }),
    { type: 'partition', topic: 'events', partition: 1024, first: 0n, end: 1n },
  ]
  for (const item of items) expect(await scene.settled(endOf(world.load(item)))).toBe('INVALID_ARGUMENT')
  expect(await scene.settled(world.migration.queues(CALL))).toEqual([])
})

test('a shard that a split creates has the mark, takes loads, and reports its changes', async () => {
  const { scene, world } = await begin()
  const { troupe } = scene.application()
  await scene.settled(world.mark('filling'))
  const { position } = await scene.settled(world.migration.changes(undefined, CALL))
  const keys = Array.from({ length: 40 }, (_, at) => `k${at + 10}`)
  const loadAll = async (): Promise<void> => {
    for (const key of keys) await world.load(movedKey(RANGED, key, '1'))
  }
  await scene.settled(Promise.all([loadAll(), troupe.cluster.split(ranged, 'k20')]))
  expect(await scene.settled(world.keys(RANGED))).toEqual(keys.map((key) => `${key}=1`))
  const changes = await scene.settled(world.migration.changes(position, CALL))
  expect(new Set(changes.keys.map(({ key }) => key))).toEqual(new Set(keys))
  await scene.settled(Promise.all([world.mark('moved'), troupe.cluster.split(ranged, 'k30')]))
  await scene.settled(troupe.cluster.split(ranged, 'k40'))
  const writes = keys.map((key) => endOf(troupe.map(ranged).set(key, 2)))
  expect(new Set(await scene.settled(Promise.all(writes)))).toEqual(new Set(['MIGRATED']))
})

test('a map whose changes the shard has forgotten is named as a whole', async () => {
  const { scene, world } = await begin({ shards: 1 })
  await scene.settled(world.mark('filling'))
  const { position } = await scene.settled(world.migration.changes(undefined, CALL))
  const value = new Uint8Array(100_000)
  const large = Array.from({ length: 50 }, (_, at) => movedKey('large', `k${at}`, '', { value }))
  await scene.settled(world.load(...large, movedKey('small', 'a', '1')))
  const changes = await scene.settled(world.migration.changes(position, CALL))
  expect([changes.maps, changes.keys.at(-1)]).toEqual([['large'], { map: 'small', key: 'a' }])
  const found = await scene.settled(world.migration.find(large, CALL))
  expect(found.map((key) => key.value?.length)).toEqual(large.map(() => value.length))
})

test('messages that a full queue has kept in the outboxes arrive before the freeze ends', async () => {
  const { scene, world } = await begin({ shards: 3 })
  const queue = queueOf('jobs', { limit: 1, order: 'none' })
  const commit = (key: string): Promise<string> => {
    const send = { type: 'send', queue, message: outgoing(key, { key: 'k' }) } as const
    return endOf(world.program.transactions.commit({ map: 'plain', key }, [send], CALL))
  }
  const committed = (await scene.settled(Promise.all(Array.from('abcdefghi', commit)))).filter((end) => end === 'done')
  await scene.pass(1000)
  expect(await scene.settled(world.messages('jobs'))).toHaveLength(1)
  await scene.settled(world.mark('frozen', 'queue jobs'))
  expect(committed.length).toBeGreaterThan(2)
  expect(await scene.settled(world.messages('jobs'))).toHaveLength(committed.length)
})

test('thousands of messages come in the order of their key, in which a replaced one is last', async () => {
  const { scene, world } = await begin({ shards: 1, nodes: 1 })
  const send = (text: string, id?: string): Promise<unknown> => {
    const deduplication = id === undefined ? undefined : ({ id, mode: 'replace', window: 0 } as const)
    return world.program.queues.send(JOBS, outgoing(text, { key: 'k', deduplication }), CALL)
  }
  const texts = Array.from({ length: 2500 }, (_, at) => `${at}`)
  await scene.settled(Promise.all([send('old', 'id'), ...texts.map((text) => send(text)), send('new', 'id')]))
  await scene.settled(world.mark('frozen', 'queue jobs'))
  const messages = await scene.settled(world.messages('jobs'))
  expect(messages.map(({ payload }) => textOf(payload))).toEqual([...texts, 'new'])
})

test("a write with `ack: 'leader'` is acknowledged only if the mark lets it pass", async () => {
  const { scene, world } = await begin({ shards: 1, delayMs: 20 })
  await scene.settled(world.mark('open'))
  const writes: Promise<string | undefined>[] = []
  const marked = world.mark('moved')
  for (let at = 0; at < 100; at++) {
    const write = world.program.maps.writeWithAck?.('plain', `k${at}`, bytes('1'), { ...CALL, ack: 'leader' })
    writes.push(
      Promise.resolve(write).then(
        () => `k${at}=1`,
        () => undefined,
      ),
    )
    await scene.pass(2)
  }
  await scene.settled(marked)
  const acknowledged = (await scene.settled(Promise.all(writes))).filter((key) => key !== undefined)
  expect(acknowledged.length).toBeLessThan(100)
  expect(await scene.settled(world.keys('plain'))).toEqual(acknowledged.toSorted())
})

test('writes that do not wait for each other keep their order through cancelled freezes', async () => {
  const { scene, world } = await begin({ shards: 1, delayMs: 10 })
  const sends: Promise<unknown>[] = []
  let isOver = false
  const freezeOften = async (): Promise<void> => {
    for (let round = 0; round < 6; round++) {
      await world.mark('frozen')
      await world.mark('open')
      await world.engine.sleep(250)
    }
    isOver = true
  }
  await scene.settled(world.mark('open'))
  const freezing = freezeOften()
  while (!isOver) {
    sends.push(world.program.queues.send(JOBS, outgoing(`${sends.length}`, { key: 'k' }), CALL))
    await scene.pass(8)
  }
  await scene.settled(Promise.all([freezing, ...sends]))
  const messages = await scene.settled(world.messages('jobs'))
  expect(messages.map(({ payload }) => Number(textOf(payload)))).toEqual([...sends.keys()])
})

test('workers, entities and caches of a program learn of the move, and log it only a few times', async () => {
  const { scene, world } = await begin()
  const counter = defineEntity('counter', { state: () => 0, handlers: { read: ({ state }) => state } })
  const cached = defineMap<number>('cached', { cache: true })
  const computer = new Computer(scene.cluster.queue, 'old-program')
  const events: LogEvent[] = []
  const log = new Log({ wallTime: () => 0 }, (event) => void events.push(event))
  const driver = scene.cluster.connect(computer, scene.cluster.nodes)
  const ports = { clock: computer, scheduler: computer, random: scene.cluster.fork() }
  const troupe = createTroupe({ driver, ...ports, log, entities: [counter] })
  const ended = endOf(troupe.queue(defineQueue('jobs')).work(() => {}).ended)
  await scene.settled(troupe.map(cached).set('a', 1))
  await scene.settled(Promise.all([troupe.map(cached).get('a'), troupe.entity(counter, 'a').read()]))
  await scene.settled(world.mark('moved'))
  await scene.pass(60_000)
  const calls = [ended, endOf(troupe.map(cached).get('a')), endOf(troupe.entity(counter, 'a').read())]
  expect(await scene.settled(Promise.all(calls))).toEqual(['MIGRATED', 'MIGRATED', 'MIGRATED'])
  expect(events.filter(({ message }) => message.includes(OTHER)).length).toBeGreaterThan(0)
  expect(events.length).toBeLessThan(10)
})

test('the backup of a cluster that has moved restores as an open one, which can migrate', async () => {
  const { scene, world } = await begin()
  await scene.settled(world.program.maps.set('plain', 'a', bytes('1'), CALL))
  await scene.settled(world.mark('moved'))
  const file = reading(await backUp(scene))
  const next = await begin()
  await next.scene.settled(next.world.mark('open'))
  await next.scene.settled(operator(next.scene).driver.backups.restore(file))
  expect(await next.scene.settled(next.world.get('plain', 'a'))).toBe('1')
  expect((await next.scene.settled(next.world.migration.marks(CALL))).get('engine')).toMatchObject({ step: 1 })
  await next.scene.settled(next.world.mark('frozen'))
  expect(await next.scene.settled(all(next.world.migration.keys('plain', CALL)))).toHaveLength(1)
})
