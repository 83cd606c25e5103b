/** The messages of commits keep their order, and the keys of a commit end together. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { defineEntity, defineMap, defineQueue, defineTopic, defineWorkflow, type Transaction } from '../../src/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

const LONG = { tags: 'long' } as const
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const jobs = defineQueue<number>('jobs')
const news = defineTopic<number>('news', { partitions: 4 })
const seats = defineMap<number>('seats')
let scene: Scene

beforeEach(async () => {
  scene = await Scene.begin({ shards: 4, delayMs: 20 })
})
afterEach(() => scene.close())

function tell(to: Pick<Transaction, 'emit' | 'publish'>, number: number): void {
  for (const key of KEYS) {
    to.emit(jobs, number, { key })
    to.publish(news, number, { key })
  }
}

const teller = defineEntity('teller', {
  state: () => ({}),
  handlers: { tell: (self, number: number) => tell(self, number) },
})
const telling = defineWorkflow('telling', async (run, number: number) => {
  await run.step('tell', (step) => tell(step, number))
})

function open(): Troupe {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'program')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  return createTroupe({
    driver: cluster.connect(computer, cluster.nodes),
    ...ports,
    entities: [teller],
    workflows: [telling],
  })
}

/** Returns the values of each key of the queue, and then of each key of the topic. */
async function lines(troupe: Troupe): Promise<unknown[][]> {
  const [messages, records] = [[], []] as [{ key: string; value: unknown }[], { key: string; value: unknown }[]]
  for await (const { key, value } of troupe.queue(jobs).peek()) messages.push({ key, value })
  for (const partition of [0, 1, 2, 3]) records.push(...(await troupe.topic(news).peek({ partition })))
  return [messages, records].flatMap((all) =>
    KEYS.map((key) => all.filter((one) => one.key === key).map(({ value }) => value)),
  )
}

const COMMITS: Readonly<Record<string, (troupe: Troupe, number: number) => Promise<unknown>>> = {
  transaction: (troupe, number) => troupe.transaction((t) => tell(t, number)),
  entity: (troupe, number) => troupe.entity(teller, `${number}`).tell(number),
  handler: async (troupe, number) => {
    const tasks = troupe.queue(defineQueue<number>(`tasks-${number}`))
    await tasks.send(number)
    await new Promise((resolve) => {
      tasks.work((_, context) => {
        tell(context, number)
        return context.commit().then(resolve)
      })
    })
  },
  workflow: async (troupe, number) => (await troupe.workflow(telling).start(number)).result(),
}

test.each(Object.keys(COMMITS))(
  'no later commit or plain call overtakes any keyed message of a %s',
  LONG,
  async (kind) => {
    const troupe = open()
    const plain = (number: number): Promise<unknown> =>
      Promise.all(
        KEYS.flatMap((key) => [troupe.queue(jobs).send(number, { key }), troupe.topic(news).publish(number, { key })]),
      )
    const run = async (): Promise<void> => {
      for (const number of [0, 3]) {
        for (const next of [number, number + 1]) await COMMITS[kind]?.(troupe, next)
        await plain(number + 2)
      }
    }
    await scene.settled(run())
    expect(await scene.settled(lines(troupe))).toEqual(Array(2 * KEYS.length).fill([0, 1, 2, 3, 4, 5]))
  },
)

test('the messages of concurrent transactions follow the order of their changes of a key', LONG, async () => {
  const programs = [0, 1, 2, 3].map(() => scene.application().troupe)
  const next = async (t: Transaction): Promise<void> => {
    const number = (await t.get(seats, 'next')) ?? 0
    t.set(seats, 'next', number + 1)
    tell(t, number)
  }
  await scene.settled(Promise.all(programs.map((troupe, at) => troupe.transaction('seats', KEYS[at] ?? '', next))))
  await scene.pass(500)
  expect(await scene.settled(lines(scene.application().troupe))).toEqual(Array(2 * KEYS.length).fill([0, 1, 2, 3]))
})

test('a full queue in any shard refuses the whole transaction', LONG, async () => {
  const { troupe } = scene.application()
  const small = defineQueue<number>('small', { limit: 1 })
  await scene.settled(troupe.queue(small).send(0, { key: 'a' }))
  for (const key of KEYS) {
    const sending = troupe.transaction('seats', key, (t) => {
      t.set(seats, key, 1)
      t.emit(small, 1, { key: 'a' })
    })
    await expect(scene.settled(sending)).rejects.toMatchObject({ code: 'FULL' })
  }
  expect(await scene.count(seats)).toBe(0)
})

test('the keys of a transaction end together, although all nodes stop right after its commit', LONG, async () => {
  const { troupe } = scene.application()
  const holdAll = (t: Transaction): void => {
    for (const key of KEYS) t.set(seats, key, 1, { ttl: 60_000 })
  }
  await scene.settled(troupe.transaction(holdAll))
  const answeredAt = scene.now
  for (const node of scene.cluster.nodes) scene.cluster.crash(node)
  await scene.pass(5000)
  for (const node of scene.cluster.nodes) scene.cluster.restart(node)
  await scene.settled(troupe.map(seats).getMany(KEYS))
  const began = scene.now
  const found = await scene.settled(Promise.all(KEYS.map((key) => troupe.map(seats).get(key))))
  const ends = found.map((entry) => began + (entry?.ttl ?? Number.NaN))
  expect(Math.max(...ends)).toBeLessThanOrEqual(answeredAt + 60_000)
  expect(Math.max(...ends) - Math.min(...ends)).toBeLessThan(scene.now - began)
})
