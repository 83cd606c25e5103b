import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineMap, defineQueue, defineTopic, type Troupe } from '../../src/entry/index.ts'
import { TestCluster } from '../unit/native/engine/cluster/cluster.ts'
import { Scene } from './scene.ts'
import { WorkCounter } from './work-counter.ts'

const FEW = 10
const MANY = 100
const REPEATS = 10

const map = defineMap<number>('own')
const jobs = defineQueue<number>('own')
const events = defineTopic<number>('own')

/** Things that a test creates, and that the measured calls do not use. */
const THINGS: Readonly<Record<string, (troupe: Troupe, at: number) => unknown>> = {
  'watches of other keys': (troupe, at) => follow(troupe.map(map).watch({ prefix: `other-${at}` })),
  'queues with an idle worker': (troupe, at) => troupe.queue(defineQueue(`other-${at}`)).work(() => {}),
  'readers of other topics': (troupe, at) => follow(troupe.topic(defineTopic(`other-${at}`)).subscribe()),
  'locks that others hold': (troupe, at) => troupe.lock(`other-${at}`, { ttl: 3_600_000 }),
  'schedules of next year': (troupe, at) =>
    troupe.schedule(defineQueue<string>('later'), `yearly-${at}`, { cron: '0 0 1 1 *' }, { value: 'a year' }),
  'queues that were deleted': async (troupe, at) => {
    const queue = troupe.queue(defineQueue(`gone-${at}`))
    await queue.send(at)
    await queue.delete()
  },
}

const CALLS: Readonly<Record<string, (troupe: Troupe) => Promise<unknown>>> = {
  'a write': (troupe) => troupe.map(map).set('key', 1),
  'a request to a queue': (troupe) => troupe.queue(jobs).request(1),
  'a record': (troupe) => troupe.topic(events).publish(1),
  'a lock that is taken and released': async (troupe) => (await troupe.lock('own')).release(),
}

async function follow(values: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of values);
}

let counter: WorkCounter
beforeAll(async () => {
  counter = await WorkCounter.start()
})
afterAll(() => counter.stop())

test('a call takes hardly more processor time beside a hundred unrelated watches, queues and locks than beside ten', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const { troupe } = scene.application()
  const other = scene.application().troupe
  troupe.queue(jobs).work(({ value }, { result }) => result(value))
  const addUpTo = async (from: number, until: number): Promise<void> => {
    for (let at = from; at < until; at++) for (const add of Object.values(THINGS)) void add(other, at)
    await scene.pass(5000)
  }
  const measure = async (): Promise<Record<string, number>> => {
    const found: Record<string, number> = {}
    for (const [name, call] of Object.entries(CALLS)) {
      await scene.settled(call(troupe))
      const costs: number[] = []
      for (let left = REPEATS; left > 0; left--) costs.push(await counter.of(() => scene.settled(call(troupe))))
      // Take the median, because the simulation itself compares whole states now and then.
      found[name] = costs.sort((a, b) => a - b)[REPEATS / 2] ?? Number.NaN
    }
    return found
  }
  await addUpTo(0, FEW)
  const few = await measure()
  await addUpTo(FEW, MANY)
  const many = await measure()
  const growth = Object.keys(CALLS).map((name) => [name, (many[name] ?? 0) / (few[name] ?? 0)] as const)

  expect(growth.filter(([, factor]) => !(factor < 1.5))).toEqual([])
  scene.close()
})

test('an idle Raft group runs at most 10 blocks of code a second on each of its three nodes', async () => {
  const seconds = 60
  const workWith = async (groups: number): Promise<number> => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'], groups)
    await cluster.run(seconds * 1000)
    return counter.of(() => cluster.run(seconds * 1000))
  }
  const [few, many] = [await workWith(FEW), await workWith(FEW + MANY)]
  expect((many - few) / (3 * MANY * seconds)).toBeLessThan(10)
})
