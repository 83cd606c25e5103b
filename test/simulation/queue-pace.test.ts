/** Priorities, rates and a message's own attempts in a cluster with several shards. */

import { expect, test } from 'vitest'
import { defineQueue, type TroupeQueue } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const mails = defineQueue<number>('mails')

/** Sends messages whose value is their priority, each with a key of its own. */
function sendMany(queue: TroupeQueue<number>, count: number, priority: number): Promise<unknown> {
  const send = (_: unknown, at: number): Promise<unknown> =>
    queue.send(priority, { key: `${priority}-${at}`, priority })
  return Promise.all(Array.from({ length: count }, send))
}

/** Starts a worker whose handlers take 20 ms. Returns the values in the order in which they begin. */
function startWorker(scene: Scene, concurrency: number, nodes = scene.cluster.nodes): number[] {
  const { troupe, computer } = scene.application(nodes)
  const begun: number[] = []
  const handle = ({ value }: { value: number }): Promise<void> => {
    begun.push(value)
    return new Promise((resolve) => computer.at(computer.now() + 20, resolve))
  }
  troupe.queue(mails).work(handle, { concurrency })
  return begun
}

test.each([
  [1, 1, 1],
  [3, 3, 1],
  [3, 3, 8],
  [3, 1, 8],
])(
  'with %i nodes, of which a worker knows %i, and a concurrency of %i, urgent messages overtake the backlog of all shards',
  async (nodes, known, concurrency) => {
    const scene = await Scene.begin({ nodes, shards: 8 })
    const queue = scene.application().troupe.queue(mails)
    await scene.settled(Promise.all([sendMany(queue, 250, 0), sendMany(queue, 40, 5), sendMany(queue, 40, 9)]))
    const begun = startWorker(scene, concurrency, scene.cluster.nodes.slice(0, known))
    await scene.until(scene.now + 60_000, () => begun.length >= 150)
    await scene.settled(queue.sendAll([7, 7, 7], { priority: 7 }))
    const sentAt = begun.length
    await scene.until(scene.now + 60_000, () => begun.length === 333)
    scene.close()
    const room = 4 + 3 * concurrency
    expect(begun).toHaveLength(333)
    expect(begun.lastIndexOf(9)).toBeLessThan(40 + room)
    expect(begun.lastIndexOf(5)).toBeLessThan(80 + room)
    expect(begun.lastIndexOf(7)).toBeLessThan(sentAt + 3 + room)
  },
)

test('ordinary messages of every shard get a share while urgent ones wait in another shard', async () => {
  const scene = await Scene.begin({ nodes: 3, shards: 6 })
  const queue = scene.application().troupe.queue(mails)
  await scene.settled(
    Promise.all([queue.sendAll(Array(1000).fill(9), { key: 'k', priority: 9 }), sendMany(queue, 12, 0)]),
  )
  const begun = startWorker(scene, 1)
  await scene.until(scene.now + 60_000, () => begun.length === 1012)
  scene.close()
  expect(begun.lastIndexOf(0)).toBeGreaterThan(100)
  expect(begun.lastIndexOf(0)).toBeLessThan(900)
})

test.each([1000, 4000, 10_000])(
  'no %i ms see more handlers begin than the rate allows, while messages wait in the worker and leaders crash',
  async (per) => {
    const scene = await Scene.begin({ nodes: 3 })
    const { troupe, computer } = scene.application()
    const queue = troupe.queue(defineQueue<number>('texts', { rate: { limit: 5, per } }))
    const times: number[] = []
    await scene.settled(queue.sendAll(Array.from({ length: 40 }, (_, at) => at)))
    const handle = ({ value }: { value: number }): Promise<void> => {
      times.push(scene.now)
      return new Promise((resolve) => computer.at(computer.now() + (value % 10 < 2 ? 2500 : 1), resolve))
    }
    queue.work(handle, { concurrency: 2, prefetch: 8 })
    for (const begun of [2, 10, 21]) {
      await scene.until(scene.now + 600_000, () => times.length >= begun)
      await scene.restart(scene.leader, 500)
    }
    await scene.until(scene.now + 600_000, () => times.length >= 40)
    scene.close()
    expect(times.length).toBeGreaterThanOrEqual(40)
    // The cluster's time is corrected by some milliseconds after a change of leader.
    expect(times.filter((time, at) => time - (times[at - 5] ?? Number.NEGATIVE_INFINITY) < per - 20)).toEqual([])
  },
)

test('when its worker crashes, a message follows its own attempts and backoff', async () => {
  const scene = await Scene.begin({ nodes: 1 })
  const queue = scene.application().troupe.queue(mails)
  const once = await scene.settled(queue.send(1, { maxAttempts: 1 }))
  const slow = await scene.settled(queue.send(2, { retry: 3_600_000 }))
  for (let crashes = 0; crashes < 4; crashes++) {
    const { troupe, computer } = scene.application()
    troupe.queue(mails).work(() => new Promise(() => {}), { concurrency: 2 })
    await scene.pass(1000)
    computer.powerOff()
    await scene.pass(60_000)
  }
  const found = await scene.settled(Promise.all([queue.inspect(once.id), queue.inspect(slow.id)]))
  scene.close()
  expect(found).toMatchObject([
    { state: 'dead', death: 'attempts', lastError: { name: 'WorkerLost' } },
    { state: 'delayed', attempts: 0 },
  ])
})
