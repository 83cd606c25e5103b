/** The cases of dead-letter hooks, histories and manual firings, which every engine that has them must pass. */

import { expect, test } from 'vitest'
import {
  type DeadLetter,
  defineMap,
  defineQueue,
  defineTopic,
  fixedDelay,
  type QueueEvent,
  slowDown,
  type Troupe,
} from '../src/entry/index.ts'

export interface Stage {
  /** Opens a further program on the engine. */
  program(): Promise<Troupe>
  /** Lets some time pass. */
  pass(): Promise<void>
}

type Case = (stage: Stage) => Promise<void>

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

export async function until(stage: Pick<Stage, 'pass'>, isSo: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await isSo())) await stage.pass()
}

/** Waits until each of these notice queues has a reader. */
export async function listening(
  stage: Pick<Stage, 'pass'>,
  troupe: Troupe,
  ...names: readonly string[]
): Promise<void> {
  for (const name of names) {
    const notices = troupe.queue(defineQueue(`troupe/dead/${name}`))
    await until(stage, async () => (await notices.stats()).consumers.length > 0)
  }
}

const CASES: Readonly<Record<string, Case>> = {
  'a handler that slows down holds its key in all programs, and its worker returns what it has fetched': async (
    stage,
  ) => {
    const jobs = defineQueue<string>('throttled', { order: 'none', maxAttempts: 1 })
    const [queue, other] = [(await stage.program()).queue(jobs), (await stage.program()).queue(jobs)]
    await queue.sendAll(['a1', 'a2', 'a3'], { key: 'a' })
    const seen: string[] = []
    const counts = () => queue.stats({ key: 'a' })
    const handle = async ({ key, value }: { key: string; value: string }): Promise<void> => {
      seen.push(value)
      if (key !== 'a') return
      await until(stage, async () => (await counts()).leased === 3)
      throw slowDown('1h')
    }
    queue.work(handle, { prefetch: 5, onFailure: () => void seen.push('failure') })
    await until(stage, async () => seen.length > 0 && (await counts()).leased === 0)
    other.work(handle)
    await other.request('b1', { key: 'b', timeout: '1m' })
    expect(seen).toEqual(['a1', 'b1'])
    expect(await counts()).toMatchObject({ waiting: 3, held: 3, delayed: 0, dead: 0 })
    const held = await all(queue.peek({ state: 'waiting' }))
    expect(held.find(({ value }) => value === 'a1')).toMatchObject({ attempts: 0, lastError: { name: 'SlowDown' } })
  },
  '`stats` shows a hold of any length with its end, and `resume` delivers the held message first': async (stage) => {
    const troupe = await stage.program()
    const key = 'é'.repeat(400)
    for (const [scope, heldKey] of [['key', key] as const, ['all', ''] as const]) {
      const queue = troupe.queue(defineQueue<number>(`held-${scope}`, { maxAttempts: 1 }))
      await queue.sendAll([1, 2], { key })
      await queue.send(3, { key, delay: '1h' })
      const seen: number[] = []
      queue.work(({ value }) => (seen.push(value) === 1 ? Promise.reject(slowDown('900d', { scope })) : undefined))
      await until(stage, async () => (await queue.stats()).held === 2)
      const sentAt = (await all(queue.peek()))[0]?.sentAt ?? 0
      const listed = (await troupe.cluster.queueStats()).find(({ name }) => name === queue.name)
      for (const stats of [await queue.stats(), await queue.stats({ key }), listed]) {
        const days = stats?.holds?.map((hold) => [hold.key, Math.round(((hold.until ?? 0) - sentAt) / 86_400_000)])
        expect([stats?.held, days]).toEqual([2, [[heldKey, 900]]])
      }
      expect((await queue.stats({ key: 'other' })).holds?.length).toBe(scope === 'all' ? 1 : undefined)
      await queue.resume(scope === 'key' ? { key } : {})
      await until(stage, () => seen.length === 3)
      expect(seen).toEqual([1, 1, 2])
      expect(await queue.stats()).not.toHaveProperty('holds')
    }
  },
  '`resume` without a key ends the holds of all keys, but no pause of a key': async (stage) => {
    const queue = (await stage.program()).queue(defineQueue<string>('held-keys'))
    const seen: string[] = []
    await queue.pause({ key: 'paused' })
    for (const key of ['paused', 'a', 'é'.repeat(400)]) await queue.send(key, { key })
    queue.work(({ key }) => (seen.push(key) <= 2 ? Promise.reject(slowDown(Number.POSITIVE_INFINITY)) : undefined))
    await until(stage, async () => (await queue.stats()).held === 3)
    await queue.pause()
    expect((await queue.stats()).held).toBe(3)
    await queue.resume()
    await until(stage, () => seen.length === 4)
    expect(await queue.stats()).toMatchObject({ held: 1, holds: [{ key: 'paused' }] })
  },
  'a job emits its successor to its own key, even if the key or the queue is beyond its limit': async (stage) => {
    const [sender, troupe] = [await stage.program(), await stage.program()]
    const limits = [{ perKey: { limit: 1 } }, { limit: 2 }, { perKey: { limit: 2 }, overflow: 'drop-oldest' }] as const
    for (const [at, options] of limits.entries()) {
      await sender.queue(defineQueue(`pages-${at}`, { perKey: { limit: 2 } })).sendAll([10, 20], { key: 'a' })
      const pages = defineQueue<number>(`pages-${at}`, options)
      const seen: number[] = []
      troupe.queue(pages).work(({ value }, { emit }) => {
        seen.push(value)
        if (value % 10 === 0) emit(pages, value + 1, { key: 'a' })
      })
      await until(stage, () => seen.length >= 4)
      expect(seen).toEqual([10, 20, 11, 21])
    }
  },
  'one of two hooks runs once for each dead letter, whatever killed it': async (stage) => {
    const jobs = defineQueue<string>('causes', {
      maxAttempts: 1,
      lease: 300,
      limit: 1,
      overflow: 'drop-oldest',
      single: true,
    })
    const [troupe, other] = [await stage.program(), await stage.program()]
    const queue = troupe.queue(jobs)
    const told: DeadLetter<string>[] = []
    for (const each of [troupe, other]) each.queue(jobs).onDeadLetter((letter) => void told.push(letter))
    await listening(stage, troupe, 'hook/causes')
    const ids = [(await queue.send('dropped', { key: 'ann', headers: { from: 'shop' } })).id]
    ids.push((await queue.send('expired', { ttl: 200 })).id)
    await until(stage, () => told.length === 2)
    ids.push((await queue.send('rejected')).id)
    for await (const message of queue.receive()) {
      if (message.value === 'rejected') {
        await message.reject(new RangeError('too heavy'))
        ids.push((await queue.send('lost')).id)
        continue
      }
      await until(stage, () => told.length === 4)
      break
    }
    told.sort((one, next) => ids.indexOf(one.id) - ids.indexOf(next.id))
    expect(told).toMatchObject([
      { id: ids[0], value: 'dropped', death: 'overflow', key: 'ann', headers: { from: 'shop' }, lastError: undefined },
      { id: ids[1], value: 'expired', death: 'expired', attempts: 0 },
      { id: ids[2], value: 'rejected', death: 'rejected', lastError: { name: 'RangeError', message: 'too heavy' } },
      { id: ids[3], value: 'lost', death: 'attempts', attempts: 1, lastError: { name: 'WorkerLost' } },
    ])
    expect((await queue.stats()).dead).toBe(4)
  },

  'a death waits for the next hook, also if its dead letter is purged, and a hook that throws commits once': async (
    stage,
  ) => {
    const jobs = defineQueue<string>('later', { retry: () => 'reject' })
    const failures = defineMap<number>('failures')
    const troupe = await stage.program()
    const queue = troupe.queue(jobs)
    const first = queue.onDeadLetter(() => {})
    await listening(stage, troupe, 'hook/later')
    await first.close()
    queue.work(() => Promise.reject(new Error('no ink')))
    const { id } = await queue.send('report', { key: 'ann' })
    await until(stage, async () => (await queue.purge('dead')) === 1)
    queue.onDeadLetter((letter, { set, attempt }) => {
      set(failures, `${letter.id} ${attempt}`, attempt)
      if (attempt === 1) throw new Error('the database is away')
    })
    await until(stage, async () => (await troupe.map(failures).get(`${id} 2`)) !== undefined)
    expect(await troupe.map(failures).get(`${id} 1`)).toBeUndefined()
  },

  '`onFailure` learns of its own failure once, and of a death that another consumer caused': async (stage) => {
    const jobs = defineQueue<string>('told', { maxAttempts: 1 })
    const troupe = await stage.program()
    const queue = troupe.queue(jobs)
    await queue.send('foreign')
    const receiving = queue.receive()[Symbol.asyncIterator]()
    const { value: foreign } = await receiving.next()
    const told: string[] = []
    queue.work(() => Promise.reject(new Error('no ink')), {
      onFailure: ({ message }, { value }) => told.push(`${value}: ${message}`),
    })
    await listening(stage, troupe, 'failure/told')
    await queue.send('own')
    await until(stage, () => told.length === 1)
    await foreign.reject(new Error('no paper'))
    const notices = troupe.queue(defineQueue('troupe/dead/failure/told'))
    const isRead = async (): Promise<boolean> => notices.stats().then(({ waiting, leased }) => waiting + leased === 0)
    await until(stage, async () => told.length > 1 && (await isRead()))
    expect(told).toEqual(['own: no ink', 'foreign: no paper'])
    expect((await troupe.cluster.queues()).filter(({ name }) => name.endsWith('told'))).toMatchObject([
      { name: 'told' },
    ])
    await receiving.return?.()
  },

  'a worker whose definition lacks the option `history` records its messages too': async (stage) => {
    const troupe = await stage.program()
    const queue = troupe.queue(defineQueue<number>('shared', { history: true }))
    const plain = (await stage.program()).queue(defineQueue<number>('shared'))
    await until(stage, () => all(plain.history()).then(Boolean, () => false))
    await queue.sendAll([1, 2, 3])
    let handled = 0
    const worker = plain.work(() => handled++, { concurrency: 3 })
    await until(stage, () => handled === 3)
    await worker.drain()
    for (let round = 0; round < 100 && (await all(queue.history())).length < 3; round++) await stage.pass()
    expect((await all(queue.history())).map(({ value }) => value).sort((a, b) => Number(a) - Number(b))).toEqual([
      1, 2, 3,
    ])
  },

  'a tool without the definition reads the history and the events, and its own work is recorded too': async (stage) => {
    const jobs = defineQueue<{ to: string }, number>('mails', { history: true, maxAttempts: 2, retry: fixedDelay(0) })
    const troupe = await stage.program()
    const queue = troupe.queue(jobs)
    const tool = (await stage.program()).queue(defineQueue('mails', { keepRules: true }))
    await listening(stage, troupe, 'history/mails')
    const finished = (count: number): Promise<void> =>
      until(stage, async () => (await all(tool.history()).catch(() => [])).length === count)
    const worker = queue.work(async ({ value }, context) => {
      if (value.to === 'nobody') throw new Error('no address')
      await context.progress(50)
      context.result(7)
    })
    const done = await queue.send({ to: 'ann' }, { key: 'a' })
    await finished(1)
    const dead = await queue.send({ to: 'nobody' })
    await finished(2)
    await worker.close()
    await queue.send({ to: 'bob' })
    for await (const message of tool.receive({ consumer: 'python' })) {
      await message.acknowledge()
      break
    }
    await finished(3)
    expect(await all(tool.history())).toMatchObject([
      { state: 'completed', value: { to: 'bob' }, consumer: 'python', result: undefined },
      { id: dead.id, state: 'dead', death: 'attempts', attempts: 2, error: { message: 'no address' } },
      { id: done.id, key: 'a', state: 'completed', value: { to: 'ann' }, result: 7, attempts: 1, isTruncated: false },
    ])
    const events: QueueEvent[] = []
    for await (const event of tool.events({ from: 'earliest' })) if (events.push(event) === 10) break
    const typesOf = (id: string): string[] => events.filter((event) => event.id === id).map(({ type }) => type)
    expect(typesOf(done.id).sort()).toEqual(['completed', 'progress', 'started'])
    expect(typesOf(dead.id).sort()).toEqual(['dead', 'failed', 'failed', 'started', 'started'])
    for await (const event of tool.events({ from: events[3]?.cursor ?? '' })) {
      expect(event).toEqual(events[4])
      break
    }
  },

  'deleting a queue deletes its history and its notice queues': async (stage) => {
    const troupe = await stage.program()
    const queue = troupe.queue(defineQueue('gone', { history: true }))
    const tool = troupe.queue(defineQueue('gone'))
    const worker = queue.work(() => {}, { onFailure: () => {} })
    await queue.send(1)
    await until(stage, async () => (await all(tool.history()).catch(() => [])).length === 1)
    await worker.close()
    await until(stage, () =>
      queue.delete().then(
        () => true,
        () => false,
      ),
    )
    await expect(all(tool.history())).rejects.toMatchObject({ code: 'NOT_FOUND' })
    expect((await troupe.cluster.topics()).filter(({ name }) => name.endsWith('gone'))).toEqual([])
  },

  'a pattern of topics reads no history and no events': async (stage) => {
    const troupe = await stage.program()
    const queue = troupe.queue(defineQueue('users.joined', { history: true }))
    queue.work(() => {})
    await queue.send('private')
    await until(stage, async () => (await all(queue.history())).length === 1)
    await troupe.topic(defineTopic('web.joined', { partitions: 1 })).publish('public')
    const batches = troupe.subscribe('*.joined', { from: 'earliest' })[Symbol.asyncIterator]()
    const topics = [(await batches.next()).value.topic]
    await troupe.topic(defineTopic('app.joined', { partitions: 1 })).publish('public')
    topics.push((await batches.next()).value.topic)
    await batches.return?.()
    expect(topics).toEqual(['web.joined', 'app.joined'])
  },

  'a hook runs again after another program has deleted its queue': async (stage) => {
    const jobs = defineQueue<string>('again', { retry: () => 'reject' })
    const [troupe, tool] = [await stage.program(), await stage.program()]
    const queue = troupe.queue(jobs)
    const first = queue.onDeadLetter(() => {})
    await listening(stage, troupe, 'hook/again')
    await first.close()
    const notices = tool.queue(defineQueue('troupe/dead/hook/again'))
    await until(stage, async () => (await notices.stats()).consumers.length === 0)
    await tool.queue(jobs).delete()
    const told: unknown[] = []
    queue.onDeadLetter(({ value }) => void told.push(value))
    await listening(stage, troupe, 'hook/again')
    expect((await tool.cluster.queues()).map(({ name }) => name)).toContain(notices.name)
    queue.work(() => Promise.reject(new Error('no ink')))
    await queue.send('report')
    await until(stage, () => told.length > 0)
    expect(told).toEqual(['report'])
  },

  'a backfill leaves out the times at which the schedule has fired itself': async (stage) => {
    const ticks = defineQueue<string>('ticks')
    const troupe = await stage.program()
    await troupe.schedule(ticks, 'often', { every: 1000 }, { value: 'tick' })
    const seen: number[] = []
    troupe.queue(ticks).work((_, { dueAt = 0 }) => void seen.push(dueAt))
    await until(stage, () => seen.length > 0)
    const [at = 0] = seen
    expect(await troupe.schedules.backfill(ticks, 'often', { from: at - 1001, until: at + 1 })).toEqual([at - 1000])
  },

  'a trigger and a backfill send the message of a schedule, and its handler gets the due time': async (stage) => {
    const [day, from] = [86_400_000, Date.UTC(2100, 0, 1, 3)]
    const reports = defineQueue<string>('reports')
    const troupe = await stage.program()
    await troupe.schedule(reports, 'nightly', { every: day, from }, { value: 'full' })
    const seen: (number | undefined)[] = []
    troupe.queue(reports).work(({ value }, { dueAt }) => {
      if (value === 'full') seen.push(dueAt)
    })
    const times = [1, 2, 3].map((date) => Date.UTC(2020, 0, date, 3))
    const range = { from: Date.UTC(2020, 0, 1, 3), until: Date.UTC(2020, 0, 3, 3) }
    expect(await troupe.schedules.backfill(reports, 'nightly', { ...range, until: range.from })).toEqual([times[0]])
    expect(await troupe.schedules.backfill(reports, 'nightly', range)).toEqual(times.slice(1))
    const sent = await Promise.all([1, 2].map(() => troupe.schedules.trigger(reports, 'nightly')))
    expect(new Set(sent.map((each) => each?.id)).size).toBe(2)
    await until(stage, () => seen.length === 5)
    expect(seen.slice(0, 3)).toEqual(times)
    expect(seen[3]).toBeGreaterThan(range.until)
    expect(await troupe.schedules.nextFirings(reports, 'nightly', { count: 1 })).toEqual([from])
    expect(await troupe.schedules.trigger(reports, 'other')).toBeUndefined()
  },
}

/** @param perform runs a case on an engine, and closes its programs */
export function testJobs(perform: (run: Case) => Promise<void>): void {
  for (const [name, run] of Object.entries(CASES)) test(name, () => expect(perform(run)).resolves.toBeUndefined())
}
