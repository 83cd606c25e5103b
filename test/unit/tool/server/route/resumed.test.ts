/** Streams that clients resume, and the history of a queue. */

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { required } from '../../../../../src/base/assert.ts'
import { type EntityWorld, openWorld } from '../../../api/entity/world.ts'
import { TestApi } from '../api.ts'

let world: EntityWorld
let api: TestApi
let over: AbortController
beforeEach(async () => {
  world = openWorld()
  over = new AbortController()
  api = await world.until(TestApi.open(world.time, { driver: world.driver, seed: 1000 }))
})
afterEach(() => over.abort())

const get: TestApi['get'] = (...given) => world.until(api.get(...given))
const JOBS = '?queue=jobs'

/** Opens a stream, and returns a function that reads its next event. */
async function follow(address: string, lastId?: string) {
  const headers = lastId === undefined ? {} : { 'last-event-id': lastId }
  const { body } = await world.until(api.send(`GET /api/${address}`, { signal: over.signal, headers }))
  const pieces = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
  return async () => {
    let text = ':'
    while (text.startsWith(':')) text = (await world.until(pieces.next())).value
    const field = (name: string) => new RegExp(`^${name}: (.*)$`, 'm').exec(text)?.[1]
    return { id: field('id'), event: field('event'), data: JSON.parse(field('data') ?? '') }
  }
}

/** Sends a message, and lets an HTTP worker settle it. */
async function handle(value: unknown, ...settlements: readonly object[]): Promise<void> {
  await get('POST /api/messages', JOBS, { value })
  const [message] = (await get('POST /api/receive', JOBS)).messages
  for (const each of settlements) await get('POST /api/settle', JOBS, { receipt: message?.receipt, ...each })
  await world.pass(1_000)
}

async function keepHistory(): Promise<void> {
  world.open().queue(defineQueue('jobs', { history: true }))
  await world.pass(100)
}

test('a watch goes on after the last id of its client, and tells a client with a foreign id to begin anew', async () => {
  const users = api.troupe.map(defineMap('users'))
  const first = await follow('watch?map=users&resume=true')
  expect(await first()).toMatchObject({ event: 'reset', data: { reason: 'new' } })
  await world.until(users.set('ann', 1))
  const { id } = await first()
  await world.until(users.set('bob', 2n))
  const second = await follow('watch?map=users&payloads=true', id)
  expect(await second()).toMatchObject({ event: undefined, data: { key: 'bob', value: { $bigint: '2' } } })
  expect(await (await follow('watch?map=users', 'nonsense'))()).toMatchObject({ data: { reason: 'unknown' } })
})

test('a client that loses the stream of a topic before its first record misses none', async () => {
  const events = api.troupe.topic(defineTopic('events', { partitions: 2 }))
  await world.until(events.publish('old'))
  const { id } = await (await follow('records/watch?topic=events'))()
  const huge = Array.from({ length: 40 }).reduce<unknown>((part) => [part, part], 'x'.repeat(1_000))
  await world.until(events.publishAll(['a', huge, 'c'], { key: 'k' }))
  expect(await (await follow('records/watch?topic=events', 't1.0.0'))()).toMatchObject({ data: { reason: 'unknown' } })
  const next = await follow('records/watch?topic=events&payloads=true', id)
  expect([await next(), await next(), await next()].map(({ data }) => data)).toMatchObject([
    { value: 'a' },
    { unreadable: expect.stringContaining('JSON') },
    { value: 'c' },
  ])
})

test.each(['records/watch?topic=none', 'queue/events?queue=none', 'queue/history?queue=none'])(
  'GET /api/%s is refused with status 404',
  async (address) => {
    expect(await world.until(api.ask(`GET /api/${address}`))).toMatchObject({ status: 404 })
  },
)

test("the events of a queue show an HTTP worker's start, progress and result", async () => {
  await keepHistory()
  const { id } = await (await follow(`queue/events${JOBS}`))()
  await handle(1, { outcome: 'extend', lease: 9_000, progress: 0.5 }, { outcome: 'acknowledge', result: 'fine' })
  const next = await follow(`queue/events${JOBS}&payloads=true`, id)
  expect([await next(), await next(), await next()].map(({ data }) => data)).toMatchObject([
    { type: 'started', consumer: 'http', attempt: 1 },
    { type: 'progress', progress: 0.5 },
    { type: 'completed', result: 'fine' },
  ])
  const hidden = await follow(`queue/events${JOBS}`, id)
  expect(JSON.stringify([await hidden(), await hidden(), await hidden()])).not.toContain('fine')
})

test('a client searches the history of a queue page by page, and gets payloads only if it asks for them', async () => {
  await keepHistory()
  await handle('ann', { outcome: 'acknowledge', result: 'a long result' })
  await handle('bob', { outcome: 'reject', error: { name: 'ValueError', message: 'secret' } })
  const history = (query: string) => get('GET /api/queue/history', `${JOBS}&${query}`)
  const first = await history('limit=1')
  expect(first.items).toMatchObject([{ state: 'dead', errorKind: 'ValueError' }])
  expect(JSON.stringify(first)).not.toMatch(/secret|bob/)
  const second = await history(`after=${first.next}&payloads=true&valueLimit=7`)
  expect(second).toEqual({ items: [expect.objectContaining({ value: 'ann', resultStart: '"a long' })] })
  expect((await history('text=LONG&payloads=true')).items).toMatchObject([{ result: 'a long result' }])
  expect((await history('state=completed&error=secret')).items).toEqual([])
})

test('a live page that names a stream gets an error, and the server keeps no subscription for it', async () => {
  await get('POST /api/records', '?topic=orders', { value: 1 })
  const subscribe = vi.spyOn(required(world.driver.topics, 'topics'), 'subscribe')
  const next = await follow(`live?get=${encodeURIComponent('records/watch?topic=orders')}`)
  expect((await next()).data).toMatchObject({ answer: { error: { code: 'INVALID_ARGUMENT' } } })
  await world.pass(2_500)
  const ends = subscribe.mock.calls.map(([, { signal }]) => signal?.aborted)
  expect(new Set(ends)).toEqual(new Set([true]))
})
