/** Tests how work moves away from a program that stops or dies. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import {
  defineActor,
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
} from '../../src/entry/index.ts'
import { keepRoundsInPrograms } from './own-rounds.ts'
import { Replica } from './replica.ts'
import { Scene } from './scene.ts'

let scene: Scene
beforeEach(async () => {
  scene = await Scene.begin()
})
afterEach(() => scene.close())

async function durationOf(call: Promise<unknown>): Promise<number> {
  const began = scene.now
  await scene.settled(call)
  return scene.now - began
}

/** Starts a program whose handlers and steps take a given time, and note its name. */
async function owner(name: string, runs: string[] = []) {
  const replica = new Replica(scene, name)
  const work = async (id: string, duration: number): Promise<string> => {
    runs.push(`${id} in ${name}`)
    await replica.sleep(duration)
    return name
  }
  const entity = defineEntity('log', {
    state: () => ({ names: [] as string[] }),
    handlers: { add: async (self, duration: number) => void self.state.names.push(await work(self.id, duration)) },
    queries: { names: (self) => self.state.names },
  })
  const workflow = defineWorkflow('steps', async (run, duration: number) => [
    await run.step('first', () => work(run.id, duration)),
    await run.step('second', () => name),
  ])
  const troupe = replica.open({ entities: [entity], workflows: [workflow] })
  await scene.pass(1000)
  return { replica, troupe, entity: (id: string) => troupe.entity(entity, id), runs: troupe.workflow(workflow) }
}

test('a draining program hands over each entity of a shard as soon as it is idle, and runs no handler twice', async () => {
  const runs: string[] = []
  const old = await owner('old', runs)
  const calls = [old.entity('slow').add(8000), old.entity('medium').add(3000)]
  const next = await owner('next', runs)
  const drained = old.troupe.drain()
  expect(await durationOf(next.entity('idle').add(0))).toBeLessThan(200)
  expect(await durationOf(next.entity('slow').names())).toBeLessThan(50)
  expect(await durationOf(next.entity('medium').add(0))).toBeLessThan(2200)
  await scene.settled(Promise.all([next.entity('slow').add(0), drained, ...calls]))
  expect(runs).toEqual(['slow in old', 'medium in old', 'idle in next', 'medium in next', 'slow in next'])
  expect(await scene.settled(next.entity('slow').names())).toEqual(['old', 'next'])
})

test.for(['drains', 'dies'])('a busy entity has one owner if the next owner of its shard %s too', async (end) => {
  const old = await owner('old')
  void old.entity('slow').add(9000)
  const second = await owner('second')
  void old.troupe.drain()
  await scene.pass(500)
  void second.entity('other').add(3000)
  const third = await owner('third')
  if (end === 'dies') second.replica.kill()
  else void second.troupe.drain()
  expect(await durationOf(third.entity('idle').add(0))).toBeLessThan(end === 'dies' ? 1500 : 200)
  await scene.settled(third.entity('slow').add(0))
  expect(await scene.settled(third.entity('slow').names())).toEqual(['old', 'third'])
})

test('a busy entity of a draining program answers the queries of a program that starts later', async () => {
  const old = await owner('old')
  void old.entity('slow').add(9000)
  await owner('next')
  void old.troupe.drain()
  await scene.pass(500)
  expect(await durationOf((await owner('late')).entity('slow').names())).toBeLessThan(50)
})

test('a draining program that is suspended loses its busy entity, and cannot commit its handler later', async () => {
  const old = await owner('old')
  old
    .entity('slow')
    .add(4000)
    .catch(() => {})
  const next = await owner('next')
  void old.troupe.drain()
  await scene.pass(500)
  old.replica.computer.pause()
  await scene.pass(1500)
  expect(await durationOf(next.entity('slow').add(0))).toBeLessThan(100)
  old.replica.computer.resume()
  await scene.pass(10_000)
  await scene.settled(next.entity('slow').add(0))
  expect(await scene.settled(next.entity('slow').names())).not.toContain('old')
})

test('a long step ends in the draining program and takes signals, while other runs of its shard go on', async () => {
  const steps: string[] = []
  const old = await owner('old', steps)
  await scene.settled(old.runs.start(15_000, { id: 'slow' }))
  const next = await owner('next', steps)
  const result = next.runs.run('slow').result()
  void old.troupe.drain()
  expect(await durationOf(next.runs.start(0, { id: 'quick' }).then((run) => run.result()))).toBeLessThan(300)
  expect(await durationOf(next.runs.run('slow').signal('hello'))).toBeLessThan(100)
  expect(await scene.settled(result)).toEqual(['old', 'next'])
  expect(steps).toEqual(['slow in old', 'quick in next'])
})

const events = defineTopic<number>('events', { partitions: 4 })

/** Starts a member of a group. Each record says how long it takes. */
async function member(name: string, read: string[], node?: Scene['leader']) {
  const replica = new Replica(scene, name, node)
  const troupe = replica.open()
  const loop = async (): Promise<void> => {
    for await (const batch of troupe.topic(events).subscribe({ group: 'all', signal: troupe.signal })) {
      for (const { value } of batch.records) {
        await replica.sleep(value)
        read.push(`${value} by ${name}`)
      }
      await batch.commit()
    }
  }
  const ended = loop()
  await scene.pass(500)
  return { replica, troupe, ended }
}

test('a draining member gives its idle partitions away at once, and the last one when it has committed', async () => {
  const read: string[] = []
  const topic = scene.application().troupe.topic(events)
  const old = await member('old', read)
  await scene.settled(topic.publish(3000))
  await member('next', read)
  const drained = old.troupe.drain()
  for (const value of [1, 2, 3, 4]) await scene.settled(topic.publish(value))
  await scene.pass(100)
  expect(read.splice(0).sort()).toEqual(['1 by next', '2 by next', '3 by next'])
  await scene.settled(Promise.all([drained, old.ended]))
  await scene.pass(100)
  expect(read).toEqual(['3000 by old', '4 by next'])
})

test.for(['stops', 'dies'])(
  'a member with a blocked event loop keeps its partitions if their leader %s',
  async (end) => {
    const read: string[] = []
    const old = await member('old', read)
    await scene.settled(old.troupe.topic(events).publish(200))
    await scene.pass(50)
    void old.replica.computer.block(4000)
    if (end === 'dies') scene.cluster.crash(scene.leader)
    else scene.cluster.redeploy(scene.leader, 1000)
    await member('next', read)
    await scene.pass(8000)
    expect(read).toEqual(['200 by old'])
  },
)

test('a member that is killed just before its leader stops loses its partitions within 1.5 s', async () => {
  const read: string[] = []
  const old = await member('old', read)
  const next = await member('next', read)
  old.replica.kill()
  await scene.pass(400)
  scene.cluster.redeploy(scene.leader, 1000)
  for (const value of [1, 2, 3, 4]) await scene.settled(next.troupe.topic(events).publish(value))
  await scene.pass(1000)
  expect(read).toHaveLength(4)
})

test('a blocked worker keeps its message through a rolling restart, and a hung one only for its lease', async () => {
  const jobs = defineQueue<number>('jobs', { lease: 10_000 })
  const { troupe } = scene.application()
  const handled: number[] = []
  for (const duration of [6000, 60_000]) {
    const busy = new Replica(scene, `busy-${duration}`)
    busy
      .open()
      .queue(jobs)
      .work(() => busy.sleep(1000))
    await scene.settled(troupe.queue(jobs).send(duration))
    await scene.pass(300)
    void busy.computer.block(duration)
    const worker = troupe.queue(jobs).work(({ value }) => void handled.push(value))
    for (const wait of [2500, 20_000]) {
      scene.cluster.redeploy(scene.leader, 500)
      await scene.pass(wait)
    }
    busy.kill()
    await scene.settled(worker.close())
  }
  expect(handled).toEqual([60_000])
})

test('the next leader delivers no message again that a blocked worker has, and serves other queues at once', async () => {
  const [slow, other] = [defineQueue('slow'), defineQueue('other')]
  const [busy, idle] = [new Replica(scene, 'busy'), scene.application().troupe]
  const handled: unknown[] = []
  busy
    .open()
    .queue(slow)
    .work(() => busy.sleep(3000))
  await scene.settled(Promise.all([idle.queue(slow).send('slow'), idle.queue(other).send('other')]))
  await scene.pass(500)
  void busy.computer.block(800)
  scene.cluster.redeploy(scene.leader, 1000)
  await scene.pass(100)
  for (const queue of [slow, other]) idle.queue(queue).work(({ value }) => void handled.push(value))
  await scene.pass(300)
  expect(handled).toEqual(['other'])
  await scene.pass(5000)
  expect(handled).toEqual(['other'])
})

test('a killed program loses its claim on a computed value at once, and its lock only after the ttl', async () => {
  const pages = defineMap('pages')
  const replica = new Replica(scene, 'old')
  const [old, next] = [replica.open(), scene.application().troupe]
  void old.map(pages).remember('page', () => replica.sleep(5000))
  await scene.settled(old.lock('report', { ttl: 6000 }))
  await scene.pass(200)
  replica.kill()
  expect(await durationOf(next.map(pages).remember('page', () => 1))).toBeLessThan(1000)
  expect(await durationOf(next.lock('report'))).toBeGreaterThan(4500)
})

test('an actor beside a leader that is only cut off loses its name before another one gets it', async () => {
  const actor = defineActor('one', { state: () => ({}), handlers: {} })
  const { troupe } = scene.application([scene.leader])
  const name = await scene.settled(troupe.spawn(actor).then((ref) => troupe.actors.register('one', ref)))
  await scene.pass(500)
  const taken = scene.application(scene.followers.slice(0, 1)).troupe.lock(name.name, { timeout: 30_000 })
  scene.split([scene.leader])
  await scene.settled(taken)
  expect(name.signal.aborted).toBe(true)
})

test.for(['a client', 'the hub', 'a guest of a follower'])(
  '%s that dies at any moment of a commit holds its keys for less than 1.5 s',
  async (victim) => {
    scene.close()
    keepRoundsInPrograms()
    scene = await Scene.begin({ shards: 4 })
    const [accounts, keys] = [defineMap('accounts'), ['a', 'b', 'c', 'd', 'e']]
    const map = scene.application().troupe.map(accounts)
    const pauses: number[] = []
    for (let moment = 1; moment <= 10; moment++) {
      const node = scene.leader
      const replica = new Replica(
        scene,
        `old-${moment}`,
        { 'the hub': node, 'a guest of a follower': scene.followers[0] }[victim],
      )
      const troupe = replica.open()
      await scene.pass(500)
      void troupe.transaction((t) => void keys.map((key) => t.set(accounts, key, moment)))
      await scene.pass(moment)
      if (victim === 'the hub') replica.kill()
      else scene.cluster.abandon(replica.computer)
      await scene.pass(20)
      const values = Promise.all(keys.map((key) => map.get(key)))
      pauses.push(await durationOf(values))
      expect(new Set((await values).map((entry) => entry?.value)).size).toBe(1)
      scene.cluster.restart(node)
      if (victim === 'the hub') await scene.pass(8000)
    }
    expect(Math.max(...pauses)).toBeGreaterThan(150)
    expect(Math.max(...pauses)).toBeLessThan(1400)
  },
)

test('a quiet watch goes on at a leader that has begun with a snapshot', async () => {
  scene.close()
  scene = await Scene.begin({ logBytes: 64 * 1024 })
  const { troupe } = scene.application()
  const [quiet, busy] = [troupe.map(defineMap('quiet')), troupe.map(defineMap('busy'))]
  const change = quiet.watch()[Symbol.asyncIterator]().next()
  for (let round = 0; round < 50; round++) await scene.settled(busy.set('a', 'x'.repeat(8000)))
  await scene.pass(1000)
  for (const node of scene.followers) await scene.restart(node, 100)
  scene.cluster.crash(scene.leader)
  expect(await scene.settled(Promise.all([change, quiet.set('a', 1)]))).toMatchObject([{ value: { key: 'a' } }, {}])
})
