import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { defineQueue, type HistoryOptions, type QueueOptions } from '../../../../../src/entry/index.ts'
import { all, testJobs } from '../../../../job-cases.ts'
import { openWorld } from '../world.ts'

testJobs(async (run) => {
  const { driver, time, pass } = openWorld()
  const program = async () => createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7) })
  await run({ program, pass: () => pass(50) })
})

/** A queue that has finished a message each second. Every third one is a dead letter. */
async function finished(count: number, history: QueueOptions['history'] = true) {
  const world = openWorld()
  const queue = world.troupe.queue(
    defineQueue<{ n: number; tags: Set<string> }>('jobs', { history, retry: () => 'reject' }),
  )
  queue.work(({ value: { n } }, { result }) => {
    if (n % 3 === 0) throw new Error(`no ink for page ${n}`)
    result(`Invoice-${n}`)
  })
  const began = world.time.wallTime()
  for (let n = 0; n < count; n++) {
    await queue.send(
      { n, tags: new Set([`tag${n}`]) },
      { key: `k${n % 2}`, headers: { half: n < 3 ? 'first' : 'second' } },
    )
    await world.pass(1000)
  }
  const numbers = async (options?: HistoryOptions) =>
    (await all(queue.history(options))).map(({ value }) => (value as { n: number }).n)
  return { ...world, queue, numbers, began }
}

describe('the history', () => {
  test.each<[string, HistoryOptions, number[]]>([
    ['state', { state: 'dead' }, [3, 0]],
    ['key', { key: 'k1', limit: 2 }, [5, 3]],
    ['a text in the value', { text: 'TAG4' }, [4]],
    ['a text in the result', { text: 'invoice-2' }, [2]],
    ['a text in the error', { text: 'page 3' }, [3]],
    ['error', { error: 'INK' }, [3, 0]],
    ['header', { headers: { half: 'first' } }, [2, 1, 0]],
    ['a function', { filter: ({ result }) => result === 'Invoice-1' }, [1]],
  ])('is searched by %s', async (_, options, expected) => {
    expect(await (await finished(6)).numbers(options)).toEqual(expected)
  })

  test('is searched by id and by time, and continues after a cursor', async () => {
    const { queue, numbers, began } = await finished(6)
    const [, { id, cursor } = { id: '', cursor: '' }] = await all(queue.history())
    expect(await numbers({ id })).toEqual([4])
    expect(await numbers({ after: cursor, limit: 2 })).toEqual([3, 2])
    expect(await numbers({ finishedAfter: began + 1000, finishedBefore: began + 3000 })).toEqual([2, 1])
  })

  test('keeps exactly its `count` over several pages, and nothing beyond its `age`', async () => {
    const { numbers, pass } = await finished(120, { maxMessages: 105, retention: 200_000 })
    expect(await numbers()).toEqual(Array.from({ length: 105 }, (_, at) => 119 - at))
    await pass(197_500)
    expect(await numbers()).toEqual([119, 118])
  })

  test('leaves out a value above 64 KiB, and says so', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(defineQueue<Uint8Array>('films', { history: true, retry: () => 'reject' }))
    queue.work(({ key }) => (key === 'bad' ? Promise.reject(new Error('no codec')) : undefined))
    for (const bytes of [70_000, 2_000_000])
      for (const key of ['good', 'bad']) await queue.send(new Uint8Array(bytes), { key })
    await pass(1)
    const entries = await all(queue.history())
    expect(entries.map(({ value, isTruncated }) => [value, isTruncated])).toEqual(Array(4).fill([undefined, true]))
  })

  test('is not found for a queue without one, or after `history: false`', async () => {
    const { troupe, pass } = await finished(1)
    await expect(all(troupe.queue(defineQueue('other')).events())).rejects.toThrow('history: true')
    troupe.queue(defineQueue('jobs', { history: false }))
    await pass(1)
    await expect(all(troupe.queue(defineQueue('jobs')).history())).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  test('refuses malformed options, and a driver that reports no deaths', async () => {
    const { queue, driver, time } = await finished(0)
    expect(() => defineQueue('jobs', { history: { maxMessages: 0 } })).toThrow('history.maxMessages')
    expect(() => defineQueue('jobs', { history: 5 as never })).toThrow('true, false or an object')
    expect(() => queue.history({ after: 'x' })).toThrow('cursor')
    expect(() => queue.events({ from: '-1' })).toThrow('cursor')
    const broker = { name: 'broker', queues: driver.queues, close: async () => {} }
    const troupe = createTroupe({ driver: broker, clock: time, scheduler: time, random: new SeededRandom(7) })
    expect(() => troupe.queue(defineQueue('jobs', { history: true }))).toThrow('cannot keep the history')
    expect(() => troupe.queue(defineQueue('jobs')).onDeadLetter(() => {})).toThrow('does not report dead letters')
  })
})

describe('a stream of events', () => {
  test('begins with the next event, and ends while it waits', async () => {
    const { queue, pass } = await finished(1)
    const events = queue.events()[Symbol.asyncIterator]()
    const first = events.next()
    await pass(1)
    const { id } = await queue.send({ n: 1, tags: new Set() })
    await pass(1)
    expect((await first).value).toMatchObject({ type: 'started', id, attempt: 1, consumer: 'worker' })
    expect((await events.next()).value).toMatchObject({ type: 'completed', id, result: 'Invoice-1' })
    const waiting = events.next()
    await events.return?.()
    expect((await waiting).done).toBe(true)
  })

  test('fails if the events after its cursor are gone', async () => {
    const { queue, pass } = await finished(2)
    await pass(2 * 3_600_000)
    await queue.send({ n: 1, tags: new Set() })
    await pass(1)
    await expect(all(queue.events({ from: '0' }))).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})

describe('a result', () => {
  test('is checked by the schema of the definition', async () => {
    const { troupe } = openWorld()
    const queue = troupe.queue(defineQueue('totals', { result: z.number() }))
    queue.work(({ value }, { result }) => result(value as number))
    expect(await queue.request(7)).toBe(7)
    await expect(queue.request('seven')).rejects.toMatchObject({ code: 'VALIDATION', outcome: 'unknown' })
  })
})

test('a backfill follows a cron expression in its time zone, and refuses a wrong range before it sends anything', async () => {
  const { troupe } = openWorld()
  const reports = defineQueue('reports')
  await troupe.schedule(reports, 'nightly', { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }, { value: 1 })
  const backfill = (from: number, until: number) => troupe.schedules.backfill(reports, 'nightly', { from, until })
  await expect(backfill(2000, 1000)).rejects.toThrow('must not be after')
  await expect(backfill(0, 1002 * 86_400_000)).rejects.toThrow('at most 1000 times')
  expect((await troupe.queue(reports).stats()).waiting).toBe(0)
  const times = [Date.UTC(2020, 2, 28, 2), Date.UTC(2020, 2, 29, 1)]
  expect(await backfill(Date.UTC(2020, 2, 28, 2), Date.UTC(2020, 2, 30))).toEqual(times)
})
