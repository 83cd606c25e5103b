/** Runs dead-letter hooks and histories on a simulated cluster. */

import { expect, onTestFinished, test } from 'vitest'
import { defineQueue } from '../../src/entry/index.ts'
import { all, listening, type Stage, testJobs, until } from '../job-cases.ts'
import { backUp, restored, SHARDS } from './backup-scene.ts'
import { Scene, type SceneOptions } from './scene.ts'

async function perform(run: (stage: Stage, scene: Scene) => Promise<void>, options: SceneOptions = {}): Promise<void> {
  const scene = await Scene.begin({ shards: 3, ...options })
  const { queue } = scene.cluster
  const pass = (): Promise<void> => new Promise((resolve) => void queue.at(queue.now() + 50, () => resolve()))
  try {
    await scene.settled(run({ program: async () => scene.application().troupe, pass }, scene))
  } finally {
    scene.close()
  }
}

testJobs(perform)

test('the hook of a flow runs when a child that it needs has died in another shard', () =>
  perform(async (stage) => {
    const [books, pages] = [defineQueue<string>('books'), defineQueue<number>('pages', { retry: () => 'reject' })]
    const troupe = await stage.program()
    const told: string[] = []
    troupe.queue(books).onDeadLetter(({ id, lastError }) => void told.push(`${id} ${lastError?.message}`))
    await listening(stage, troupe, 'hook/books')
    troupe.queue(pages).work(() => Promise.reject(new Error('no ink')))
    const { id } = await troupe
      .queue(books)
      .sendFlow('atlas', ({ send }) => send(pages, 1, { ifDead: 'fail', key: 'x' }))
    await until(stage, () => told.length > 0)
    expect(told).toEqual([expect.stringMatching(new RegExp(`^${id} .*no ink`))])
  }))

test('each message has one entry in the history, although every node restarts from its snapshots meanwhile', async () => {
  const scene = await Scene.begin({ shards: 3, logBytes: 32_768 })
  const jobs = defineQueue<number>('jobs', { history: true, retry: () => 'reject' })
  const queue = scene.application().troupe.queue(jobs)
  await scene.pass(1000)
  const sent = await scene.settled(queue.sendAll(Array.from({ length: 120 }, (_, at) => at)))
  const { queue: time } = scene.cluster
  queue.work(async ({ value }) => {
    await new Promise<void>((resolve) => void time.at(time.now() + 100, () => resolve()))
    if (value % 3 === 0) throw new Error('no ink')
  })
  for (const node of scene.cluster.nodes) {
    await scene.pass(3000)
    await scene.restart(node, 2000)
  }
  await scene.pass(60_000)
  const entries = await scene.settled(all(queue.history()))
  expect(entries.map(({ id }) => id).sort()).toEqual(sent.map(({ id }) => id).sort())
  expect(entries.filter(({ state }) => state === 'dead')).toHaveLength(40)
  scene.close()
})

test('a burst of acknowledgements whose entries exceed the outbox all succeed, and each has its entry', async () => {
  const scene = await Scene.begin({ shards: 3 })
  onTestFinished(() => scene.close())
  const queue = scene.application().troupe.queue(defineQueue<number>('jobs', { history: true, single: true }))
  await scene.settled(queue.sendAll(Array.from({ length: 100 }, () => 1)))
  const acknowledgeAll = async (): Promise<void> => {
    const held = []
    for await (const message of queue.receive({ prefetch: 100 })) {
      if (held.push(message) < 100) continue
      await Promise.all(
        held.map((each) => each.acknowledge({ effects: ({ result }) => result(new Uint8Array(60_000)) })),
      )
      return
    }
  }
  await scene.settled(acknowledgeAll())
  await scene.pass(1000)
  expect(await scene.settled(all(queue.history()))).toHaveLength(100)
})

test('the deletion of a queue right after a burst of acknowledgements leaves no entry in its history', async () => {
  const scene = await Scene.begin({ shards: 3, delayMs: 5 })
  onTestFinished(() => scene.close())
  const [jobs, count] = [defineQueue<number>('jobs', { history: true, single: true }), 1800]
  const queue = scene.application().troupe.queue(jobs)
  await scene.settled(queue.sendAll(Array.from({ length: count }, () => 1)))
  const acknowledgeAll = async (): Promise<void> => {
    const held = []
    for await (const message of queue.receive({ prefetch: count })) {
      if (held.push(message) < count) continue
      await Promise.all(held.map((each) => each.acknowledge()))
      return
    }
  }
  await scene.settled(acknowledgeAll().then(() => queue.delete()))
  await scene.pass(2000)
  expect(await scene.settled(all(scene.application().troupe.queue(jobs).history({ limit: 1 })))).toEqual([])
})

test('a queue with a history can be deleted while other messages wait in an outbox for room', async () => {
  const scene = await Scene.begin({ shards: 3 })
  onTestFinished(() => scene.close())
  const { troupe } = scene.application()
  const full = defineQueue<number>('full', { single: true, limit: 1 })
  const sources = troupe.queue(defineQueue<number>('sources'))
  sources.work((_, context) => context.emit(full, 1))
  await scene.settled(Promise.all(Array.from({ length: 12 }, (_, at) => sources.send(1, { key: `${at}` }))))
  const queue = troupe.queue(defineQueue<number>('jobs', { history: true }))
  await scene.pass(1000)
  await scene.settled(queue.delete())
  await expect(scene.settled(all(troupe.queue(defineQueue('jobs')).history()))).rejects.toThrow('keeps no history')
})

test('a backup has the history and the waiting notices, and a paused restoration still calls the hook', async () => {
  const scene = await Scene.begin({ shards: SHARDS })
  const queue = scene.application().troupe.queue(defineQueue('jobs', { history: true }))
  const hook = queue.onDeadLetter(() => {})
  await scene.pass(1000)
  await scene.settled(hook.close())
  const { id } = await scene.settled(queue.send('late', { ttl: 100 }))
  await scene.pass(1000)
  const copy = await restored(await backUp(scene), { pausesQueues: true })
  const tool = copy.application().troupe.queue(defineQueue('jobs'))
  const told: string[] = []
  tool.onDeadLetter((letter) => void told.push(letter.id))
  await copy.pass(5000)
  expect(told).toEqual([id])
  await copy.settled(
    copy
      .application()
      .troupe.queue(defineQueue('jobs', { history: true }))
      .send('new', { ttl: 500 }),
  )
  await copy.pass(5000)
  expect(await copy.settled(all(tool.history()))).toMatchObject([{ value: 'new' }, { id, value: 'late' }])
  scene.close()
  copy.close()
})
