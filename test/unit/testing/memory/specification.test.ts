import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { defineMap, defineQueue, defineTopic, memoryDriver, open, type Troupe } from '../../../../src/entry/index.ts'

let troupe: Troupe
beforeEach(async () => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setImmediate', 'clearImmediate', 'Date', 'performance'],
    now: Date.UTC(2030, 0, 1),
  })
  troupe = await open({ driver: memoryDriver() })
})
afterEach(async () => {
  await troupe.close()
  vi.useRealTimers()
})
const pass = (duration: number): Promise<unknown> => vi.advanceTimersByTimeAsync(duration)
const codeOf = (promise: Promise<unknown>): Promise<unknown> =>
  promise.then(
    () => 'done',
    (error: { code: unknown }) => error.code,
  )

describe('a second message with a deduplication id', () => {
  test.each(['requeue', 'replace', 'debounce'] as const)(
    'with the deduplication mode %s, a message that is sent again under its deduplication id is delivered after the first one',
    async (mode) => {
      const syncs = troupe.queue(defineQueue<string>('syncs'))
      const ran: string[] = []
      syncs.work(({ value }) => void ran.push(value))
      for (const value of ['first', 'last']) {
        await syncs.send(value, { deduplicate: { id: 'tenant', mode } })
        await pass(100)
      }
      expect(ran).toEqual(['first', 'last'])
    },
  )

  test('with the deduplication mode `replace`, a waiting message gets the key and value of the new one, and keeps its id', async () => {
    const orders = troupe.queue(defineQueue('orders'))
    const sent = []
    for (const key of ['hamburg', 'ulm'])
      sent.push(await orders.send(key, { key, deduplicate: { id: 'o', mode: 'replace' } }))
    expect(sent[1]?.id).toBe(sent[0]?.id)
    expect(await orders.inspect(String(sent[0]?.id))).toMatchObject({ key: 'ulm', value: 'ulm' })
  })
})

test('if a queue has two definitions, the later one sets its limit, even for later messages that are sent with the earlier one', async () => {
  const [small, large] = [2, 100].map((limit) => troupe.queue(defineQueue('jobs', { limit })))
  const codes = []
  for (const queue of [small, small, large, small]) codes.push(await codeOf(queue?.send('job') ?? Promise.reject()))
  expect(codes).toEqual(['done', 'done', 'done', 'done'])
})

test('a flow is sent to a full queue if the definition that its second child uses raises the limit of the queue', async () => {
  const flows = troupe.queue(defineQueue('flows'))
  const [small, large] = [1, 100].map((limit) => defineQueue('jobs', { limit }))
  if (small === undefined || large === undefined) throw new RangeError('there are two definitions')
  await troupe.queue(small).send('job')
  const sending = flows.sendFlow('flow', (children) => {
    for (const queue of [small, large]) children.send(queue, 'child')
  })
  expect(await codeOf(sending)).toBe('done')
})

test('workers that share a name are counted as one consumer', async () => {
  const jobs = troupe.queue(defineQueue('jobs'))
  for (const consumer of ['mail', 'mail', 'print']) jobs.work(() => {}, { consumer })
  await pass(100)
  expect((await jobs.stats()).consumers.map(({ consumer }) => consumer)).toEqual(['mail', 'print'])
})

test('a queue appears in the list once it has options or a message, and not when a worker only waits for it', async () => {
  const jobs = troupe.queue(defineQueue('jobs'))
  jobs.work(() => {})
  await pass(100)
  expect(await troupe.cluster.queues()).toEqual([])
  await jobs.send('job')
  expect((await troupe.cluster.queues()).map(({ name }) => name)).toEqual(['jobs'])
})

test('when a full queue is deleted, a `send` that waits for room succeeds, and its message is in the new queue of that name', async () => {
  const jobs = troupe.queue(defineQueue('jobs', { limit: 1, overflow: 'block' }))
  await jobs.send('old')
  const sending = jobs.send('new')
  await pass(100)
  expect(await jobs.delete()).toBe(1)
  await sending
  expect((await jobs.stats()).waiting).toBe(1)
})

test('a `send` that waits for room goes on waiting when another definition of the queue says that full queues refuse messages', async () => {
  const [blocking, plain, refusing] = [{ limit: 1, overflow: 'block' } as const, {}, { limit: 2 }].map((options) =>
    troupe.queue(defineQueue('jobs', options)),
  )
  const send = (queue = plain): Promise<unknown> => codeOf(queue?.send('job', { timeout: 1000 }) ?? Promise.reject())
  expect(await send(blocking)).toBe('done')
  const waiting = send()
  await pass(500)
  expect(await send(refusing)).toBe('done')
  await pass(500)
  expect(await waiting).toBe('TIMEOUT')
})

test('the statistics of all queues say which of them are full', async () => {
  await troupe.queue(defineQueue('full', { limit: 1 })).send('job')
  await troupe.queue(defineQueue('roomy', { limit: 2 })).send('job')
  const stats = await troupe.cluster.queueStats()
  expect(stats.map(({ name, isFull }) => [name, isFull])).toEqual([
    ['full', true],
    ['roomy', false],
  ])
})

test('a flow may send two children to a queue that has room for one', async () => {
  const pages = defineQueue<number>('pages', { limit: 1 })
  const books = troupe.queue(defineQueue<string>('books'))
  await books.sendFlow('atlas', ({ send }) => {
    for (const page of [1, 2]) send(pages, page)
  })
  const done: unknown[] = []
  troupe.queue(pages).work(({ value }) => void done.push(value))
  books.work(({ value }) => void done.push(value))
  await pass(1000)
  expect(done).toEqual([1, 2, 'atlas'])
})

test('if a subscription of a consumer group names an offset beyond the end, only this subscription fails, and not the other member', async () => {
  const orders = troupe.topic(defineTopic('orders', { partitions: 1 }))
  await orders.publish('order')
  const ending = new AbortController()
  const read = async (options: object): Promise<void> => {
    for await (const _ of orders.subscribe({ group: 'billing', ...options }));
  }
  const first = codeOf(read({ signal: ending.signal }))
  await pass(10)
  expect(await codeOf(read({ from: { offsets: new Map([[0, 7n]]) } }))).toBe('INVALID_ARGUMENT')
  ending.abort(Object.assign(new Error('stopped'), { code: 'STOPPED' }))
  expect(await first).toBe('STOPPED')
})

test('a schedule counts a time as missed when its queue is full', async () => {
  const jobs = defineQueue<number>('jobs', { limit: 1 })
  await troupe.queue(jobs).send(1)
  await troupe.schedule(jobs, 'soon', { at: Date.now() + 300 }, { value: 2 })
  await pass(1000)
  expect((await troupe.queue(jobs).stats()).waiting).toBe(1)
  expect(await troupe.schedules.list()).toMatchObject([{ missedCount: 1, lastFiring: undefined }])
})

test("a handler can change a map with the placement of the handler's queue, and any other map", async () => {
  const [totals, near] = [defineMap('totals'), defineMap('near', { placement: 'home' })]
  const orders = troupe.queue(defineQueue('orders', { placement: 'home', maxAttempts: 1 }))
  for (const map of [totals, near]) {
    const worker = orders.work((_, { set }) => set(map, 'ann', 1))
    await orders.send(1, { key: 'ann' })
    await pass(100)
    await worker.close()
  }
  expect((await orders.stats()).dead).toBe(0)
  for (const map of [totals, near]) expect(await troupe.map(map).get('ann')).toMatchObject({ value: 1 })
})

test('sending to a new queue with an outdated fencing token is refused, and the queue does not exist afterwards', async () => {
  const jobs = troupe.queue(defineQueue('jobs'))
  const lock = await troupe.lock('first')
  await lock.release()
  const fence = { name: lock.name, token: lock.token - 1n }
  expect(await codeOf(jobs.send('job', { fence }))).toBe('FENCED')
  expect(await troupe.cluster.queues()).toEqual([])
})

test('when a flow sends its children, a waiting worker gets the one with the highest priority first', async () => {
  const jobs = defineQueue<string>('jobs')
  const ran: string[] = []
  troupe.queue(jobs).work(({ value }) => void ran.push(value))
  const sending = troupe.queue(defineQueue('flows')).sendFlow('flow', (children) => {
    children.send(jobs, 'later')
    children.send(jobs, 'first', { priority: 9 })
  })
  await pass(100)
  await sending
  expect(ran).toEqual(['first', 'later'])
})

test('when a handler sends several messages, a waiting worker gets the one with the highest priority first', async () => {
  const [sources, jobs] = [defineQueue('sources'), defineQueue<string>('jobs')]
  const ran: string[] = []
  troupe.queue(jobs).work(({ value }) => void ran.push(value))
  troupe.queue(sources).work((_, { emit }) => {
    emit(jobs, 'later')
    emit(jobs, 'first', { priority: 9 })
  })
  await troupe.queue(sources).send('source')
  await pass(100)
  expect(ran).toEqual(['first', 'later'])
})

test('a message above 1 MiB is refused with the deduplication mode `requeue`, and accepted with the other modes', async () => {
  const uploads = troupe.queue(defineQueue<string>('uploads'))
  const codes = (['requeue', 'replace'] as const).map((mode) =>
    codeOf(uploads.send('x'.repeat(2 ** 20), { deduplicate: { id: 'u', mode } })),
  )
  expect(await Promise.all(codes)).toEqual(['INVALID_ARGUMENT', 'done'])
})

test('if a queue definition keeps dead letters for a shorter time, older ones are deleted, even if another definition is set right after it', async () => {
  const [brief, long] = [{ retention: 1000 }, {}].map((deadLetter) =>
    troupe.queue(defineQueue('jobs', { maxAttempts: 1, deadLetter })),
  )
  if (brief === undefined || long === undefined) throw new RangeError('there are two definitions')
  const worker = long.work(() => {
    throw new Error('it fails')
  })
  await long.send('job')
  await pass(5000)
  const before = (await long.stats()).dead
  await worker.close()
  await Promise.all([brief.send('next'), long.send('last')])
  expect([before, (await long.stats()).dead]).toEqual([1, 0])
})

test('if a handler sends so many messages to its own full queue that its own message is dropped, that message does not become a dead letter', async () => {
  const jobs = defineQueue<string>('jobs', { limit: 1, overflow: 'drop-oldest' })
  const ran: string[] = []
  troupe.queue(jobs).work(({ value }, { emit }) => {
    ran.push(value)
    if (value === 'first') emit(jobs, 'last')
  })
  await troupe.queue(jobs).send('first')
  await pass(100)
  expect([ran, (await troupe.queue(jobs).stats()).dead]).toEqual([['first', 'last'], 0])
})

test('a message that a consumer gives back is delivered before messages that were sent after it', async () => {
  const jobs = troupe.queue(defineQueue<string>('jobs'))
  for (const value of ['first', 'second', 'third']) await jobs.send(value)
  for await (const message of jobs.receive()) {
    await message.release()
    break
  }
  const ran: string[] = []
  jobs.work(({ value }) => void ran.push(value))
  await pass(100)
  expect(ran).toEqual(['first', 'second', 'third'])
})

test('if a worker gives back a message, its key gets its turn before messages of other keys that were sent later', async () => {
  const jobs = troupe.queue(defineQueue<string>('jobs'))
  await jobs.send('first', { key: 'ann' })
  await jobs.send('second', { key: 'ann' })
  for await (const message of jobs.receive()) {
    await jobs.send('third')
    await message.release()
    break
  }
  const ran: string[] = []
  jobs.work(({ value }) => void ran.push(value))
  await pass(100)
  expect(ran).toEqual(['first', 'third', 'second'])
})

test('a flow or a handler can send a duplicate to a full queue, because a duplicate needs no room', async () => {
  const pages = defineQueue<string>('pages', { limit: 1 })
  const books = troupe.queue(defineQueue<string>('books', { maxAttempts: 1 }))
  const page = { deduplicate: { id: 'page' } }
  await troupe.queue(pages).send('page', page)
  await books.sendFlow('atlas', ({ send }) => send(pages, 'page', page))
  await books.send('novel')
  books.work((_, { emit }) => emit(pages, 'page', page))
  await pass(100)
  const { waiting, delayed, dead } = await books.stats()
  expect([waiting, delayed, dead]).toEqual([0, 1, 0])
  expect((await troupe.queue(pages).stats()).waiting).toBe(1)
})

test('a subscription to a pattern does not get records that are older than the retention of their topic', async () => {
  await troupe.topic(defineTopic<string>('orders.eu', { retention: 1000 })).publish('old')
  await pass(5000)
  const lines: unknown[] = []
  const reading = troupe.subscribe('orders.*', { from: 'earliest' })[Symbol.asyncIterator]()
  void reading.next().then(({ value }) => lines.push(value))
  await pass(100)
  expect(lines).toEqual([])
})

test('if the offsets of a consumer group have expired, it begins where a `reset` says', async () => {
  const orders = troupe.topic(defineTopic<string>('orders', { partitions: 1 }))
  for (const value of ['first', 'second', 'third']) await orders.publish(value)
  const read = async (): Promise<unknown> => {
    const batches = orders.subscribe({ group: 'billing', retention: 1000, batch: 1 })[Symbol.asyncIterator]()
    const { value: batch } = await batches.next()
    await batches.return?.()
    return batch?.records[0]?.value
  }
  expect(await read()).toBe('first')
  expect(await orders.groups()).toHaveLength(1)
  await pass(2000)
  expect(await orders.groups()).toEqual([])
  await orders.reset('billing', { offsets: new Map([[0, 2n]]) })
  expect(await read()).toBe('third')
})

test('when the `order` of a queue is changed, messages that already wait are delivered in the new order', async () => {
  const [ordered, free] = (['key', 'none'] as const).map((order) =>
    troupe.queue(defineQueue<string>('jobs', { order })),
  )
  if (ordered === undefined || free === undefined) throw new RangeError('there are two definitions')
  for (const [value, priority] of [
    ['usual', 0],
    ['urgent', 9],
  ] as const)
    await ordered.send(value, { key: 'k', priority })
  const ran: string[] = []
  free.work(({ value }) => void ran.push(value), { concurrency: 1 })
  await pass(100)
  expect(ran).toEqual(['urgent', 'usual'])
})

test('if a message expires while it waits for an earlier one of its key, it is not delivered', async () => {
  const syncs = troupe.queue(defineQueue<string>('syncs'))
  const ran: string[] = []
  await syncs.send('first', { deduplicate: { id: 'tenant', mode: 'requeue' } })
  await syncs.send('second', { deduplicate: { id: 'tenant', mode: 'requeue' }, ttl: 1000 })
  await pass(2000)
  syncs.work(({ value }) => void ran.push(value))
  await pass(100)
  expect(ran).toEqual(['first'])
  expect((await syncs.stats()).dead).toBe(1)
})

test.each([
  { priority: 0, order: ['first', 'emitted', 'second'] },
  { priority: 9, order: ['first', 'second', 'emitted'] },
])(
  'an emitted message comes before the next one of the handled key, unless that has a higher priority ($priority)',
  async ({ priority, order }) => {
    const jobs = defineQueue<string>('jobs', { single: true })
    const ran: string[] = []
    await troupe.queue(jobs).sendAll(['first', 'second'], { key: 'eve', priority })
    troupe.queue(jobs).work(({ value }, context) => {
      ran.push(value)
      if (value === 'first') context.emit(jobs, 'emitted')
    })
    await pass(100)
    expect(ran).toEqual(order)
  },
)
