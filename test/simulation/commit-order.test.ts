/** The messages of commits keep their order, and the keys of a commit end together. */

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  type Transaction,
} from '../../src/entry/index.ts'
import { CommitAttempt } from '../../src/native/client/commit/attempt.ts'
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

const double = defineWorkflow('double', async (_, number: number) => 2 * number)
const doubling = defineWorkflow('doubling', (run, length: number) =>
  Promise.all(Array.from({ length }, (_, at) => run.child(double, at))),
)

function open(): Troupe {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, 'program')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  return createTroupe({
    driver: cluster.connect(computer, cluster.nodes),
    ...ports,
    entities: [teller],
    workflows: [telling, double, doubling],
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

async function valuesOf(messages: AsyncIterable<{ readonly value: unknown }>): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const { value } of messages) values.push(value)
  return values
}

function sendFlow(troupe: Troupe, name: string, number: number): Promise<unknown> {
  const flows = troupe.queue(defineQueue<number>('flows'))
  return flows.sendFlow(
    number,
    (children) => {
      for (const key of KEYS) children.send(jobs, number, { key })
    },
    { name },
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

test('a full queue refuses only the commits of its own shard, and keeps the order of the others', LONG, async () => {
  const { troupe } = scene.application()
  const small = defineQueue<string>('small', { limit: 1, placement: 'seats' })
  await scene.settled(troupe.queue(small).send('first', { key: 'a' }))
  const [sent, refused] = [['first'], [] as unknown[]]
  for (const key of KEYS) {
    const sending = troupe.transaction('seats', key, (t) => {
      t.set(seats, key, 1)
      t.emit(small, key, { key: 'a' })
    })
    await scene.settled(sending).then(
      () => sent.push(key),
      ({ code }) => refused.push(code),
    )
  }
  await scene.pass(500)
  expect(sent.length).toBeGreaterThan(2)
  expect(new Set(refused)).toEqual(new Set(['FULL']))
  expect(await scene.settled(valuesOf(troupe.queue(small).peek()))).toEqual(sent)
  expect(await scene.count(seats)).toBe(sent.length - 1)
})

test(
  'a burst of commits with one message key takes a few rounds for each shard, not for each commit',
  LONG,
  async () => {
    const programs = [0, 1].map(() => scene.application().troupe)
    const send = (troupe: Troupe, number: number): Promise<void> =>
      troupe.transaction('seats', `${number}`, (t) => t.emit(jobs, number, { key: 'hot' }))
    const numbers = Array.from({ length: 100 }, (_, at) => at)
    const began = scene.now
    await scene.settled(Promise.all(programs.flatMap((troupe) => numbers.map((number) => send(troupe, number)))))
    expect(scene.now - began).toBeLessThan(5000)
    await scene.pass(500)
    expect(await scene.settled(valuesOf(open().queue(jobs).peek()))).toHaveLength(200)
  },
)

test('the letters of workflows need no two-phase commit', LONG, async () => {
  const prepare = vi.spyOn(CommitAttempt.prototype, 'prepare')
  onTestFinished(() => prepare.mockRestore())
  const started = await scene.settled(open().workflow(doubling).start(KEYS.length))
  expect(await scene.settled(started.result())).toEqual([0, 2, 4, 6, 8, 10])
  expect(prepare).not.toHaveBeenCalled()
})

test('a flow whose name exists sends no keyed child, and holds no key', LONG, async () => {
  const { troupe } = scene.application()
  for (const number of [0, 1]) await scene.settled(sendFlow(troupe, 'same', number))
  const began = scene.now
  await scene.settled(Promise.all(KEYS.map((key) => troupe.queue(jobs).send(2, { key }))))
  expect(scene.now - began).toBeLessThan(1000)
  expect((await scene.settled(lines(troupe))).slice(0, KEYS.length)).toEqual(Array(KEYS.length).fill([0, 2]))
})

test('no later message overtakes a keyed child of a flow, although its queue was full', LONG, async () => {
  const { troupe } = scene.application()
  const small = defineQueue<string>('small', { limit: 2, placement: 'seats' })
  const [queue, flows] = [troupe.queue(small), troupe.queue(defineQueue<number>('flows', { placement: 'seats' }))]
  const run = async (): Promise<void> => {
    const fillers = await Promise.all([queue.send('x', { key: 'a' }), queue.send('y', { key: 'a' })])
    await flows.sendFlow(0, (children) => children.send(small, 'child', { key: 'a' }), { key: 'b' })
    await Promise.all(fillers.map(({ id }) => queue.remove(id)))
    await queue.send('later', { key: 'a' })
  }
  await scene.settled(run())
  await scene.pass(2000)
  expect(await scene.settled(valuesOf(queue.peek()))).toEqual(['child', 'later'])
})

test('a commit with a fence and a scan names its limit, which is one lower', LONG, async () => {
  const { troupe } = scene.application()
  const lock = await scene.settled(troupe.lock('guard'))
  const commit = (messages: number): Promise<void> =>
    troupe.transaction(
      async (t) => {
        await t.scan(seats)
        for (let number = 0; number < messages; number++) t.emit(jobs, number)
      },
      { fence: lock },
    )
  await scene.settled(commit(1021))
  await expect(scene.settled(commit(1022))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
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
