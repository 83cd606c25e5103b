import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import type { PeekOptions } from '../../../../../src/api/message/queue/troupe-queue.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { storageOf } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { TopicNames } from '../../../../../src/tool/server/service/topic-names.ts'
import { openWorld } from '../../../api/message/world.ts'
import { TestApi } from '../api.ts'

const ONE = { partitions: 1 }
let api: TestApi
beforeEach(async () => {
  api = await TestApi.open()
})
afterEach(() => api.close())

const failure = (code: string) => ({ error: { code } })

describe('maps', () => {
  const users = defineMap('users')

  test('the HTTP API accepts a value in the form in which it has returned the value', async () => {
    const value = { id: 9_007_199_254_740_993n, born: new Date(0), tags: new Set(['a']), raw: Uint8Array.of(1, 2) }
    await api.troupe.map(users).set('a/b %2F?#…', value)
    const address = `?${new URLSearchParams({ map: 'users', key: 'a/b %2F?#…' })}`
    const { value: json, revision } = await api.get('GET /api/value', address)
    await api.get('PUT /api/value', `${address}&ifRevision=${revision}`, json)
    expect((await api.troupe.map(users).get('a/b %2F?#…'))?.value).toStrictEqual(value)
  })

  test('the HTTP API reads a body in UTF-16, and refuses one in Windows-1252', async () => {
    const api = await TestApi.open()
    const place = 'PUT /api/value?map=users&key=zoe'
    expect(await api.ask(place, { body: Buffer.from('\ufeff"Zoë"', 'utf16le') })).toMatchObject({ status: 200 })
    expect(await api.get('GET /api/value', '?map=users&key=zoe')).toMatchObject({ value: 'Zoë' })
    const refused = await api.ask(place, { body: Buffer.from('"Zo\xeb"', 'latin1') })
    expect(refused).toMatchObject({ status: 400, body: { error: { code: 'INVALID_ARGUMENT' } } })
    expect(JSON.stringify(refused.body)).toContain('the body is not UTF-8 after')
  })

  test('the HTTP API takes a date without a time zone as UTC, and refuses a day that does not exist', async () => {
    const api = await TestApi.open()
    const place = 'PUT /api/value?map=users&key=born'
    expect(await api.ask(place, { body: { $date: '2026-01-31 12:00' } })).toMatchObject({ status: 200 })
    const { value } = await api.get('GET /api/value', '?map=users&key=born')
    expect(value).toEqual({ $date: '2026-01-31T12:00:00.000Z' })
    expect(await api.ask(place, { body: { $date: '2026-02-30' } })).toMatchObject({ status: 400 })
  })

  test('a write through the HTTP API with an outdated revision fails with CONFLICT and changes nothing', async () => {
    await api.troupe.map(users).set('ann', 1)
    const outdated = await api.ask('PUT /api/value?map=users&key=ann&ifRevision=0', { body: 2 })
    expect(outdated).toMatchObject({ status: 409, body: failure('CONFLICT') })
    expect((await api.get('GET /api/value', '?map=users&key=ann')).value).toBe(1)
    expect(await api.ask('GET /api/value?map=users&key=bob')).toMatchObject({ status: 404, body: failure('NOT_FOUND') })
  })

  test('the HTTP API lists values in conflict, and a write with their context replaces all of them', async () => {
    const notes = api.troupe.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    for (const key of ['a', 'b']) for (const value of ['milk', 'tea']) await notes.set(key, value)
    const { items, next } = await api.get('GET /api/conflicts', '?map=notes&payloads=true&limit=1')
    expect(next).toBe('a')
    expect(items[0]?.values.map(({ value }) => value)).toEqual(['tea', 'milk'])
    const address = `?${new URLSearchParams({ map: 'notes', kind: 'eventual', key: 'a', context: items[0]?.context ?? '' })}`
    await api.get('PUT /api/value', address, '"tea and milk"')
    expect((await notes.get('a'))?.values).toEqual(['tea and milk'])
    const { items: left } = await api.get('GET /api/conflicts', '?map=notes')
    expect(left).toMatchObject([{ key: 'b', values: [{ isDeletion: false }, { isDeletion: false }] }])
    expect(left[0]?.values[0]).not.toHaveProperty('value')
  })

  test('the HTTP API shows all values of a key, keeps conditions, and reaches only the map that is named', async () => {
    const api = await TestApi.open()
    const notes = api.troupe.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    await notes.set('a', 'read')
    const { context = '' } = (await notes.get('a')) ?? {}
    await notes.set('a', 'unread')
    const all = { value: 'unread', others: ['read'] }
    expect(await api.get('GET /api/value', '?map=notes&kind=eventual&key=a')).toMatchObject(all)
    expect((await api.get('GET /api/entries', '?map=notes&kind=eventual&payloads=true')).items).toMatchObject([all])
    for (const place of ['notes@shop&kind=eventual', 'notes&kind=eventual&ifRevision=0']) {
      expect(await api.ask(`PUT /api/value?key=a&map=${place}`, { body: 2 })).toMatchObject({ status: 400 })
      expect(await api.ask(`DELETE /api/value?key=a&map=${place}`)).toMatchObject({ status: 400 })
    }
    expect((await api.get('GET /api/entries', '?map=notes&payloads=true')).items).toMatchObject([all])
    await api.get('PUT /api/value', `?map=notes&kind=eventual&key=a&context=${context}`, '"new"')
    expect((await notes.get('a'))?.values).toEqual(['new', 'unread'])
  })

  test('the HTTP API lists each key of a map with the given prefix once, and shows values only if the request asks for them', async () => {
    const keys = ['a', 'b/1', 'b/2', 'b/3', 'c']
    for (const key of keys) await api.troupe.map(users).set(key, `value of ${key}`)
    const first = await api.get('GET /api/entries', '?map=users&prefix=b/&limit=2')
    expect(first).toMatchObject({ items: [{ key: 'b/1' }, { key: 'b/2' }], next: 'b/2' })
    expect(JSON.stringify(first)).not.toContain('value of')
    const second = await api.get('GET /api/entries', `?map=users&prefix=b/&limit=2&after=${first.next}&payloads=true`)
    expect(second).toMatchObject({ items: [{ key: 'b/3', value: 'value of b/3' }] })
    expect(second.next).toBeUndefined()
    expect((await api.get('GET /api/maps')).items).toContainEqual({ map: 'users', keys: 5, kind: 'strong' })
  })

  test('the list of maps names the target of a feed', async () => {
    const to = { kind: 'queue', name: 'changes', rules: undefined } as const
    await storageOf(api.troupe).driver.maps.setFeed?.('users', { to, existing: false, isOfEntities: false }, {})
    await api.troupe.map(users).set('ann', 'Ann')
    const feed = { kind: 'queue', target: 'changes' }
    expect((await api.get('GET /api/maps')).items).toContainEqual({ map: 'users', keys: 1, kind: 'strong', feed })
  })

  test('clearing a map through the HTTP API answers with the number of its keys', async () => {
    for (const key of ['a', 'b']) await api.troupe.map(users).set(key, 1)
    expect(await api.get('POST /api/map/clear', '?map=users')).toEqual({ changed: 2 })
    expect((await api.get('GET /api/maps')).items).not.toContainEqual(expect.objectContaining({ map: 'users' }))
  })

  test('a watch through the HTTP API shows a change that happens after its stream has begun', async () => {
    const stop = new AbortController()
    const { body, headers } = await api.send('GET /api/watch?map=users&payloads=true', { signal: stop.signal })
    expect(headers['content-type']).toBe('text/event-stream')
    const lines = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
    await lines.next()
    const change = lines.next()
    await api.troupe.map(users).set('ann', 'new')
    expect((await change).value).toMatch(/^data: \{"type":"set","key":"ann","revision":"\d+","value":"new"\}\n\n$/)
    stop.abort()
    await lines.return?.()
  })
})

describe('queues', () => {
  const jobs = defineQueue('jobs/eu', { maxAttempts: 1 })

  test('a program in another language sends, receives and settles messages over HTTP', async () => {
    const { id } = await api.get('POST /api/messages', '?queue=jobs/eu', {
      value: { n: 1 },
      key: 'k',
      headers: { h: '1' },
    })
    const { messages } = await api.get('POST /api/receive', '?queue=jobs/eu&wait=20000')
    expect(messages).toMatchObject([{ id, key: 'k', value: { n: 1 }, headers: { h: '1' }, attempt: 1 }])
    expect(await api.get('POST /api/receive', '?queue=jobs/eu&wait=0')).toEqual({ messages: [] })
    const receipt = messages[0]?.receipt
    await api.get('POST /api/settle', '?queue=jobs/eu', { receipt, outcome: 'extend', lease: 60_000 })
    const elsewhere = await api.ask('POST /api/settle?queue=other', { body: { receipt, outcome: 'acknowledge' } })
    expect(elsewhere).toMatchObject({ status: 409, body: failure('FENCED') })
    await api.get('POST /api/settle', '?queue=jobs/eu', { receipt, outcome: 'acknowledge' })
    const again = await api.ask('POST /api/settle?queue=jobs/eu', { body: { receipt, outcome: 'acknowledge' } })
    expect(again).toMatchObject({ status: 409, body: failure('FENCED') })
    expect(await api.get('GET /api/queue', '?queue=jobs/eu')).toMatchObject({ waiting: 0, leased: 0, consumers: 0 })
  })

  test('a message whose HTTP answer does not reach the client goes back to the queue at once, without a counted attempt', async () => {
    await api.troupe.queue(jobs).send(1)
    const lost = await api.ask('POST /api/receive?queue=jobs/eu&wait=20000')
    lost.undo?.()
    const { messages } = await api.get('POST /api/receive', '?queue=jobs/eu&wait=20000')
    expect(messages).toMatchObject([{ value: 1, attempt: 1 }])
  })

  test('an HTTP client that hangs up while it waits for messages takes none', async () => {
    await api.troupe.queue(jobs).send(1, { delay: 50 })
    const gone = new AbortController()
    const waiting = api.ask('POST /api/receive?queue=jobs/eu&wait=20000', { signal: gone.signal })
    gone.abort(new Error('gone'))
    await waiting
    expect(await api.get('POST /api/receive', '?queue=jobs/eu&wait=20000')).toMatchObject({
      messages: [{ attempt: 1 }],
    })
  })

  test('an action on dead letters changes exactly those that the list with the same filter shows', async () => {
    for (const key of ['eu/1', 'eu/2', 'us/1']) await api.troupe.queue(jobs).send(key, { key })
    for (const _ of [1, 2, 3]) {
      const { messages } = await api.get('POST /api/receive', '?queue=jobs/eu&wait=20000')
      const body = { receipt: messages[0]?.receipt, outcome: 'reject', error: 'secret reason' }
      await api.get('POST /api/settle', '?queue=jobs/eu', body)
    }
    const hidden = await api.get('GET /api/messages', '?queue=jobs/eu&state=dead&filter=eu/&limit=1')
    expect(hidden).toMatchObject({ total: 2, items: [{ death: 'rejected' }] })
    expect(JSON.stringify(hidden)).not.toContain('secret reason')
    const shown = await api.get('GET /api/messages', `?queue=jobs/eu&state=dead&after=${hidden.next}&payloads=true`)
    expect(JSON.stringify(shown)).toContain('secret reason')
    const secret = await api.get('GET /api/messages', '?queue=jobs/eu&state=dead&error=SECRET&filter=us')
    expect(secret).toMatchObject({ total: 1 })
    expect(await api.get('POST /api/queue/purge', '?queue=jobs/eu&what=dead&error=harmless')).toEqual({ changed: 0 })
    expect(await api.get('POST /api/queue/redrive', '?queue=jobs/eu&filter=eu/')).toEqual({ changed: 2 })
    const left = await api.get('GET /api/messages', '?queue=jobs/eu&state=dead')
    expect(left).toMatchObject({ total: 1, items: [{ key: 'us/1' }] })
    expect(await api.get('POST /api/queue/retry', `?queue=jobs/eu&id=${left.items[0]?.id}`)).toEqual({ changed: 1 })
    expect(await api.get('GET /api/queue', '?queue=jobs/eu')).toMatchObject({ waiting: 3, dead: 0 })
  })

  test('a schedule is listed with its next times in its own time zone', async () => {
    const time = { cron: '0 3 * * *', timeZone: 'Europe/Berlin' }
    await api.troupe.schedule(jobs, 'nightly', time, { value: 1 })
    const { schedules } = await api.get('GET /api/queue', '?queue=jobs/eu')
    expect(schedules).toMatchObject([{ id: 'nightly', rule: time, isPaused: false }])
    const hours = schedules[0]?.next.map((at) => new Date(at).toLocaleString('en', { ...time, hour: 'numeric' }))
    expect(hours).toEqual(['3 AM', '3 AM', '3 AM', '3 AM', '3 AM'])
  })
})

describe('topics', () => {
  test('the HTTP API publishes records, and reads them by their offsets', async () => {
    await api.troupe.topic(defineTopic('events', { partitions: 1 })).publish('a')
    const published = await api.get('POST /api/records', '?topic=events', { value: { $bigint: '5' }, key: 'k' })
    expect(published).toEqual({ partition: 0, offset: 1 })
    const { items } = await api.get('GET /api/records', '?topic=events&offset=1&payloads=true')
    expect(items).toMatchObject([{ offset: 1, key: 'k', value: { $bigint: '5' } }])
    expect((await api.get('GET /api/topics')).items).toMatchObject([{ topic: 'events', partitions: 1, records: 2 }])
    expect(await api.get('GET /api/topic', '?topic=events')).toMatchObject({ partitions: [{ first: 0, end: 2 }] })
  })
})

test('the HTTP API deletes a consumer group with members only by force', async () => {
  const topic = api.troupe.topic(defineTopic('orders', ONE))
  await topic.publish(1)
  const ended = topic.subscribe({ group: 'billing' })[Symbol.asyncIterator]()
  await ended.next()
  const place = '?topic=orders&group=billing'
  expect(await api.ask(`POST /api/group/delete${place}`)).toMatchObject({ status: 409, body: failure('CONFLICT') })
  expect(await api.get('POST /api/group/delete', `${place}&force=true`)).toEqual({ changed: 1 })
  await expect(ended.next()).rejects.toMatchObject({ code: 'CLOSED' })
})

test('the HTTP server asks the nodes for the list of topics only once when several records are published soon after each other', async () => {
  const { troupe, time, pass } = openWorld()
  await troupe.topic(defineTopic('events', { partitions: 3 })).publish('a')
  const topics = vi.spyOn(troupe.cluster, 'topics')
  const names = new TopicNames(troupe, { clock: time, scheduler: time })
  const publish = (value: string) =>
    Promise.all([names.use({}, async (find) => troupe.topic(await find('events')).publish(value)), pass(0)])
  for (const value of ['b', 'c', 'd']) await publish(value)
  expect(topics).toHaveBeenCalledTimes(1)
  await pass(5_000)
  await publish('e')
  expect(topics).toHaveBeenCalledTimes(2)
  await troupe.close()
})

describe('pages', () => {
  const large = 'x'.repeat(1_000_000)

  test.each<['entries' | 'messages' | 'records', string, string, (troupe: Troupe, n: number) => Promise<unknown>]>([
    ['entries', 'map=large', 'after', (troupe, n) => troupe.map(defineMap('large')).set(`${n}`, large)],
    ['messages', 'queue=large', 'after', (troupe) => troupe.queue(defineQueue('large')).send(large)],
    ['records', 'topic=large', 'offset', (troupe) => troupe.topic(defineTopic('large', ONE)).publish(large)],
  ])('a page of large %s ends after 4 MiB, and `next` leads to the others', async (list, name, parameter, add) => {
    for (let n = 0; n < 6; n++) await add(api.troupe, n)
    const first = await api.get(`GET /api/${list}`, `?${name}&payloads=true`)
    const second = await api.get(`GET /api/${list}`, `?${name}&payloads=true&${parameter}=${first.next}`)
    expect([first.items.length, second.items.length, second.next]).toEqual([5, 1, undefined])
    expect((await api.get(`GET /api/${list}`, `?${name}`)).items).toHaveLength(6)
  })

  test('a filter of messages examines at most 100,000 of them for each page, and the next page continues from there', {
    tags: 'long',
  }, async () => {
    const message = { key: '', state: 'waiting', attempts: 0, sentAt: 0, dueAt: 0, priority: 0, headers: {} }
    const all = Array.from({ length: 100_000 }, (_, at) => ({ ...message, id: `${at}` }))
    all.push({ ...message, id: '100000', key: 'wanted' })
    async function* peek({ after = '-1', limit = 0 }: PeekOptions) {
      yield* all.slice(Number(after) + 1, Number(after) + 1 + limit)
    }
    vi.spyOn(api.troupe, 'queue').mockReturnValue({ peek, stats: async () => ({ consumers: [] }) } as never)
    const first = await api.get('GET /api/messages', '?queue=jobs&filter=wanted')
    expect(first).toMatchObject({ items: [], total: 0, isTotalMinimum: true })
    const second = await api.get('GET /api/messages', `?queue=jobs&filter=wanted&after=${first.next}`)
    expect(second).toMatchObject({ items: [{ key: 'wanted' }], total: 1 })
    expect([second.isTotalMinimum, second.next]).toEqual([undefined, undefined])
  })
})

describe('locks', () => {
  test('an HTTP client holds a lock until it releases it', async () => {
    const { receipt, token } = await api.get('POST /api/lock/acquire', '?lock=nightly')
    expect((await api.get('GET /api/locks')).items).toMatchObject([{ lock: 'nightly', holders: [{ token }] }])
    expect(await api.ask('POST /api/lock/acquire?lock=nightly')).toMatchObject({ status: 409, body: failure('LOCKED') })
    await api.get('POST /api/lock/extend', `?lock=nightly&receipt=${receipt}&ttl=5000`)
    await api.get('POST /api/lock/release', `?lock=nightly&receipt=${receipt}`)
    await api.get('POST /api/lock/acquire', '?lock=nightly')
  })
})

describe('the audit', () => {
  test('the audit log has an entry without payloads for each action of an administrator, also for one that has failed', async () => {
    await api.get('PUT /api/value', '?map=users&key=ann', '"secret"')
    await api.get('POST /api/queue/purge', '?queue=jobs')
    await api.ask('PUT /api/value?map=users&key=ann&ifRevision=0', { body: '"secret"' })
    const { items, total } = await api.get('GET /api/audit')
    expect(total).toBe(3)
    expect(items).toMatchObject([
      { action: 'PUT /api/value', name: 'users', by: 'owner', error: 'CONFLICT' },
      { action: 'POST /api/queue/purge', name: 'jobs', changed: 0 },
      { action: 'PUT /api/value', name: 'users' },
    ])
    expect(JSON.stringify(items)).not.toContain('secret')
    expect((await api.get('GET /api/audit', '?offset=1&limit=1')).items).toMatchObject([{ name: 'jobs' }])
  })
})

describe('the live stream', () => {
  test('the live stream of the HTTP API begins with an answer for each requested route, and says why a route has failed', {
    tags: 'long',
  }, async () => {
    await api.troupe.queue(defineQueue('jobs')).send(1)
    const stop = new AbortController()
    const gets = ['queues?limit=1', 'queues?limt=1', 'live?get=queues'].map((get) => `get=${encodeURIComponent(get)}`)
    const { body } = await api.send(`GET /api/live?${gets.join('&')}`, { signal: stop.signal })
    const events = new Map<string, unknown>()
    for await (const piece of body as AsyncIterable<string>) {
      if (!piece.startsWith('data: ')) continue
      const { get, answer } = JSON.parse(piece.slice('data: '.length))
      events.set(get, answer)
      if (events.size === 3) break
    }
    stop.abort()
    expect(events.get('queues?limit=1')).toMatchObject({ total: 1, items: [{ queue: 'jobs', waiting: 1 }] })
    expect(events.get('queues?limt=1')).toMatchObject(failure('INVALID_ARGUMENT'))
    expect(events.get('live?get=queues')).toMatchObject(failure('INVALID_ARGUMENT'))
  })
})
