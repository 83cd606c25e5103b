import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { pass, planCron } from '../../../api/message/world.ts'
import { TestApi } from '../api.ts'
import { openApiWorld } from '../cluster-api.ts'

/** @param aheadMs how far the server's clock is ahead of the engine's */
async function open(aheadMs = 0): Promise<{ readonly api: TestApi; readonly time: EventQueue }> {
  const time = new EventQueue()
  const clock = { now: () => time.now(), wallTime: () => time.wallTime() - aheadMs }
  const driver = memoryDriver({}, { clock, scheduler: time, planCron })
  return { api: await TestApi.open(time, { driver }), time }
}

const mails = defineQueue('mails')

test.each([
  ['POST /api/queue/purge', '&what=dead'],
  ['POST /api/queue/redrive', ''],
] as const)('%s with `shown` leaves the letters that have died since they were counted', async (place, what) => {
  const { api, time } = await open()
  const queue = api.troupe.queue(mails)
  await queue.send('older, but dies later', { ttl: 100 })
  await queue.sendAll([1, 2, 3], { ttl: 1 })
  await pass(time, 10)
  const { total, shown } = await api.get('GET /api/selection', '?queue=mails&what=dead')
  await queue.send('newer', { ttl: 1 })
  await pass(time, 200)
  expect([total, await api.get(place, `?queue=mails&shown=${shown}${what}`)]).toEqual([3, { changed: 3 }])
  const left: unknown[] = []
  for await (const { value } of queue.deadLetters()) left.push(value)
  expect(left).toEqual(['older, but dies later', 'newer'])
})

test('removing and deleting with `shown` leave the messages that were sent since they were counted', async () => {
  const { api } = await open()
  const queue = api.troupe.queue(mails)
  await queue.sendAll([1, 2])
  await queue.send(3, { delay: 5000 })
  const { total, shown } = await api.get('GET /api/selection', '?queue=mails&what=all')
  const { id } = await queue.send('newer')
  expect((await api.ask(`POST /api/queue/delete?queue=mails&shown=${shown}`)).status).toBe(409)
  const purge = `?queue=mails&what=all&shown=${shown}`
  expect([total, await api.get('POST /api/queue/purge', `${purge}&limit=1`)]).toEqual([3, { changed: 1 }])
  expect(await api.get('POST /api/queue/purge', purge)).toEqual({ changed: 2 })
  expect(await queue.inspect(id)).toMatchObject({ value: 'newer' })
  const again = await api.get('GET /api/selection', '?queue=mails&what=all')
  expect(await api.get('POST /api/queue/delete', `?queue=mails&shown=${again.shown}`)).toEqual({ changed: 1 })
})

test('a retry does not take a message from the worker that has got it meanwhile', async () => {
  const { api, time } = await open()
  const queue = api.troupe.queue(mails)
  const { id } = await queue.send(1)
  queue.work(() => new Promise(() => undefined))
  await pass(time, 10)
  expect(await api.get('POST /api/queue/retry', `?queue=mails&id=${id}`)).toEqual({ changed: 0 })
})

test('the server refuses a body with too many levels or parts before it parses the body', async () => {
  const api = await TestApi.open()
  const put = (body: string): Promise<unknown> => api.ask('PUT /api/value?map=m&key=k', { body })
  // These bodies have no end, so a parser would report a syntax error.
  const deep = { error: { message: expect.stringContaining('128 levels') } }
  expect(await put('['.repeat(1000))).toMatchObject({ status: 400, body: deep })
  expect(await put(`[${'[],'.repeat(500_000)}`)).toMatchObject({ status: 413 })
  expect(await put(JSON.stringify(`"${'['.repeat(1000)}`))).toMatchObject({ status: 200 })
  expect(await put(`${'{"$map":[[1,'.repeat(100)}1${']]}'.repeat(100)}`)).toMatchObject({ status: 200 })
})

test('the server refuses a query parameter with two values', async () => {
  const { api } = await open()
  expect((await api.ask('PUT /api/value?map=m&key=a&key=b', { body: 1 })).status).toBe(400)
})

test.for([60_000, -60_000])(
  'a quick count names only earlier messages, although the server is %i ms ahead',
  {
    tags: 'long',
  },
  async (aheadMs) => {
    const { api, time } = await open(aheadMs)
    const queue = api.troupe.queue(mails)
    const die = (length: number) => queue.sendAll(Array.from({ length }), { ttl: 1 }).then(() => pass(time, 10))
    await die(1001)
    const selection = '?queue=mails&what=dead&reason=expired'
    const all = await api.get('GET /api/selection', '?queue=mails&what=all&quick=true')
    const { total, shown, next } = await api.get('GET /api/selection', `${selection}&quick=true`)
    expect([all.total, all.next, total]).toEqual([1001, undefined, 0])
    await die(2)
    expect(await api.get('GET /api/selection', `${selection}&shown=${shown}&after=${next}`)).toEqual({
      total: 1001,
      shown,
    })
    expect((await api.ask(`POST /api/queue/delete?queue=mails&shown=${all.shown}`)).status).toBe(409)
    expect(await api.get('POST /api/queue/purge', `${selection}&shown=${shown}`)).toEqual({ changed: 1001 })
  },
)

test('after a quick count, a new message keeps its queue from deletion, although an older one has gone', {
  tags: 'long',
}, async () => {
  const { serve, settled, cluster } = await openApiWorld()
  const api = await serve('n1')
  const queue = api.troupe.queue(mails)
  const old = await settled(queue.send('old', { key: 'ann' }))
  await settled(Promise.all(Array.from({ length: 1000 }, (_, at) => queue.send(at, { key: `${at}` }))))
  const { shown } = await settled(api.get('GET /api/selection', '?queue=mails&what=all&quick=true'))
  const deletion = () => settled(api.ask(`POST /api/queue/delete?queue=mails&shown=${shown}`))
  expect(shown).toMatch(/^until/)
  await settled(queue.remove(old.id))
  await cluster.run(10)
  for (const options of [{ key: 'ann' }, { key: 'bob', delay: 3_600_000 }]) {
    const { id } = await settled(queue.send('new', options))
    expect((await deletion()).status).toBe(409)
    await settled(queue.remove(id))
  }
  expect((await deletion()).body).toEqual({ changed: 1000 })
})

test("a retry delivers a delayed message now, although the server's clock is ahead", async () => {
  const { api, time } = await open(60_000)
  const queue = api.troupe.queue(mails)
  const { id } = await queue.send(1, { delay: 3_600_000 })
  await api.get('POST /api/queue/retry', `?queue=mails&id=${id}`)
  await pass(time, 10)
  expect(await queue.stats()).toMatchObject({ waiting: 1 })
})

test('with `key`, the routes list, count, send back and remove only the messages of exactly that key', async () => {
  const { api, time } = await open()
  const queue = api.troupe.queue(mails)
  for (const key of ['a', 'ab', '']) {
    await queue.sendAll([1, 2], { key })
    await queue.send(3, { key, ttl: 1 })
  }
  await pass(time, 10)
  const ofA = '?queue=mails&key=a'
  expect(await api.get('GET /api/queue', ofA)).toMatchObject({ waiting: 2, dead: 1 })
  for (const order of ['id', 'time'])
    expect(await api.get('GET /api/messages', `${ofA}&order=${order}`)).toMatchObject({
      items: [{ key: 'a' }, { key: 'a' }],
      total: 2,
    })
  expect(await api.get('POST /api/queue/redrive', ofA)).toEqual({ changed: 1 })
  const { total, shown } = await api.get('GET /api/selection', `${ofA}&what=all`)
  expect([total, await api.get('POST /api/queue/purge', `${ofA}&what=all&shown=${shown}`)]).toEqual([3, { changed: 3 }])
  await expect(api.get('POST /api/queue/purge', '?queue=mails&key=&what=all')).rejects.toThrow('at least 1 character')
  expect(await queue.purge('all', { key: '' })).toBe(3)
  expect(await api.get('POST /api/queue/purge', `${ofA}&what=dead`)).toEqual({ changed: 0 })
  expect(await queue.stats()).toMatchObject({ waiting: 2, dead: 1 })
})
