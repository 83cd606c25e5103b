import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import Fastify from 'fastify'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { required } from '../../../src/base/assert.ts'
import { troupeConsole, troupePlugin } from '../../../src/entry/fastify.ts'
import { type Authorized, createHandler, type HandlerOptions } from '../../../src/entry/http.ts'
import { defineMap, defineQueue, memoryDriver, open, type Troupe } from '../../../src/entry/index.ts'

const prices = defineMap<unknown>('prices')
const TEA = '/api/value?map=prices&key=tea'
const ANN = { name: 'Änn "<b>', grants: ['admin'] }

let troupe: Troupe
let user: Authorized
let warnings: string[]
let closings: (() => unknown)[]
let url: string

const authorize = (): Authorized => user
const stored = async (): Promise<unknown> => (await troupe.map(prices).get('tea'))?.value
const get = (path: string, headers = {}): Promise<Response> => fetch(url + path, { headers })
const json = async (path: string): Promise<unknown> => (await get(path)).json()

/** Unlike `fetch`, this keeps the path as it is, and sends the body in chunks. */
async function statusOfPut(path: string, body: string): Promise<unknown> {
  const sent = request(url, { method: 'PUT', path: `/ops${path}`, headers: { 'content-type': 'application/json' } })
  sent.write(body)
  const [answer] = await once(sent.end(), 'response')
  return answer.resume().statusCode
}

function become(next: Authorized): void {
  user = next
}

function put(body: string, headers = {}): Promise<Response> {
  return fetch(url + TEA, { method: 'PUT', body, headers: { 'content-type': 'application/json', ...headers } })
}

async function listen(listener: RequestListener): Promise<Server> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  closings.push(() => server.close().closeAllConnections())
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/ops`
  return server
}

function mount(options: Partial<HandlerOptions<IncomingMessage>> = {}): Promise<Server> {
  return listen(createHandler(troupe, { path: '/ops/', authorize, ...options }))
}

async function openTroupe(options: { namespace?: string } = {}): Promise<void> {
  const note = (...parts: unknown[]): void => void warnings.push(JSON.stringify(parts))
  const logger = { debug: () => {}, info: () => {}, warn: note, error: note }
  const opened = await open({ driver: memoryDriver(), logger, logLevel: 'warn', ...options })
  closings.push(() => opened.close())
  troupe = opened
}

beforeEach(async () => {
  ;[user, warnings, closings] = [ANN, [], []]
  await openTroupe()
})

afterEach(async () => {
  vi.useRealTimers()
  for (const close of closings.reverse()) await close()
})

const SERVERS = {
  'node:http': () => mount(),
  Express: () => listen(express().use('/ops', createHandler(troupe, { authorize }))),
  'Express with a JSON parser': () =>
    listen(express().use(express.json({ strict: false }), createHandler(troupe, { path: '/ops', authorize }))),
  'Express with a raw parser': () =>
    listen(express().use('/ops', express.raw({ type: '*/*' }), createHandler(troupe, { path: '/ops', authorize }))),
  'Express with a text parser': () =>
    listen(express().use('/ops', express.text({ type: '*/*' }), createHandler(troupe, { authorize }))),
  Fastify: async () => {
    const app = Fastify()
    await app.register(troupePlugin, { troupe }).register(troupeConsole, { prefix: '/:place', authorize })
    closings.push(() => app.close())
    url = `${await app.listen({ host: '127.0.0.1', port: 0 })}/ops`
  },
}

describe.each(Object.entries(SERVERS))('the handler on %s', { tags: 'long' }, (_, serve) => {
  beforeEach(async () => {
    await serve()
  })

  test('the page is served with and without a trailing slash, and names its user', async () => {
    for (const path of ['', '/', '?from=mail']) {
      const answer = await get(path, { 'sec-fetch-site': 'cross-site' })
      const [, named = ''] = /name="troupe-user" content="([^"]*)"/.exec(await answer.text()) ?? []
      expect([JSON.parse(decodeURIComponent(named)), answer.headers.get('cache-control')]).toEqual([ANN, 'no-store'])
    }
  })

  test('a body arrives unchanged, and a number that would be rounded is refused', async () => {
    for (const value of [{ tea: ['grün', 1.5] }, '5', 5]) {
      expect((await put(JSON.stringify(value))).status).toBe(200)
      expect(await stored()).toEqual(value)
    }
    for (const rounded of ['[9007199254740993]', '[1e999]']) expect((await put(rounded)).status).toBe(400)
  })

  test('a stream delivers its events, and ends when the program retires', async () => {
    await troupe.queue(defineQueue('emails')).send('ann')
    const reader = (await get('/api/live?get=queues')).body?.pipeThrough(new TextDecoderStream()).getReader()
    for (let text = ''; !text.includes('emails');) text += required((await reader?.read())?.value, 'an event')
    await troupe.retire({ notice: 0 })
    while ((await reader?.read())?.done === false);
    expect((await get('/api/queues')).status).toBe(200)
  })

  test('a request without a user gets nothing', async () => {
    user = undefined
    const answers = await Promise.all([put('1'), ...['', '/api/queues', '/metrics', '/ready'].map((path) => get(path))])
    expect([answers.map(({ status }) => status), await stored()]).toEqual([[401, 401, 401, 401, 401], undefined])
  })
})

describe('the mounted handler', { tags: 'long' }, () => {
  test.each([
    [undefined, '`authorize` must be a function that decides who may do what'],
    [{ authorize: true }, '`authorize` must be a function'],
    [{ authorize, path: 'ops' }, "`path` must be a path such as '/ops'"],
    [{ authorize, origins: ['*'] }, 'an origin without a path'],
    [{ authorise: authorize }, "did you mean 'authorize'"],
  ])('createHandler refuses the options %o', (options, message) => {
    expect(() => createHandler(troupe, options as never)).toThrow(message)
  })

  test('a path that only begins like that of the handler belongs to the application', async () => {
    await mount()
    expect((await get('-other/api/queues')).status).toBe(404)
  })

  test("no other spelling of a path gets past the application's own check of it", async () => {
    const guarded = express().use('/ops/api/value', (_, response) => void response.sendStatus(403))
    await listen(guarded.use('/ops', createHandler(troupe, { authorize })))
    const paths = ['/api/value', '/api/%76alue', '/api%2Fvalue', '/x/../api/value', '/api\\value']
    const statuses = await Promise.all(paths.map((path) => statusOfPut(`${path}?map=prices&key=tea`, '1')))
    expect([statuses, await stored()]).toEqual([[403, 400, 400, 400, 400], undefined])
  })

  test('JSON without a length is not stored as a string behind a text parser', async () => {
    await SERVERS['Express with a text parser']()
    expect([await statusOfPut(TEA, '{"price":1}'), await stored()]).toEqual([400, undefined])
  })

  test('a user has only the given grants, and the refusal names the missing one', async () => {
    await mount()
    user = { name: 'bob', grants: ['read'] }
    expect((await get('/api/queues')).status).toBe(200)
    const message = "the user 'bob' lacks a grant: the application must give this user write:map:prices"
    expect(await (await put('1')).json()).toEqual({ error: { code: 'FORBIDDEN', message } })
  })

  test('the audit names administrators and people with a cookie, and only counts programs with smaller rights', async () => {
    await mount()
    await put('1')
    user = { name: 'bob', grants: ['write'] }
    await put('2', { cookie: 'session=bob' })
    user = { name: 'robot', grants: ['write'] }
    await put('3')
    user = ANN
    expect(await json('/api/audit')).toMatchObject({
      items: [{ by: 'robot', count: 1 }, { by: 'bob', key: 'tea' }, { by: ANN.name }],
    })
  })

  test.each([
    [{ 'sec-fetch-site': 'cross-site', origin: 'https://other.example' }, 403],
    [{ 'sec-fetch-site': 'same-site', origin: 'https://blog.shop.example' }, 403],
    [{ origin: 'http://127.0.0.1:1' }, 403],
    [{ origin: 'null' }, 403],
    [{ 'sec-fetch-site': 'same-origin', origin: 'https://behind-a-proxy.example' }, 200],
    [{ origin: 'http://shop.example' }, 200],
  ])('a request with a cookie and the headers %o gets status %d', async (headers, status) => {
    await mount({ origins: ['http://shop.example'] })
    const all = { cookie: 'session=ann', ...headers }
    expect([(await put('1', all)).status, (await get('/api/queues', all)).status]).toEqual([status, status])
    expect(await stored()).toBe(status === 200 ? 1 : undefined)
  })

  test('a script of another site cannot read the page, which names the user', async () => {
    await mount()
    expect((await get('/', { 'sec-fetch-site': 'cross-site', origin: 'https://other.example' })).status).toBe(403)
  })

  test("a page with the server's own origin may write without HTTPS", async () => {
    await mount()
    expect((await put('1', { origin: new URL(url).origin })).status).toBe(200)
  })

  test.each([
    [() => true, 'must be undefined, or a user'],
    [() => ({ name: 'ann' }), 'grants must be an array'],
    [() => ({ grants: ['admin'] }), 'name must be a text'],
    [() => ({ name: 'ann', grants: ['root'] }), 'a grant must be'],
    [() => Promise.reject(new Error('the database is away')), 'Error at '],
  ])('a faulty authorize (%s) refuses the request, and only the log has the cause', async (faulty, cause) => {
    await mount({ authorize: faulty as never })
    const answer = await put('1')
    expect([answer.status, await stored(), warnings]).toEqual([500, undefined, [expect.stringContaining(cause)]])
    expect(await answer.text()).not.toContain(cause)
    expect(warnings.join()).not.toContain('the database is away')
  })

  test.each([401, 403])('an error of authorize with the status %d is a plain refusal', async (status) => {
    await mount({ authorize: () => Promise.reject(Object.assign(new Error('no'), { status })) })
    expect([(await put('1')).status, warnings]).toEqual([status, []])
  })

  test("a user reaches the Troupe's namespace, and the cluster only by a grant that names it", async () => {
    await openTroupe({ namespace: 'shop' })
    await mount()
    await put('1')
    expect([await stored(), (await get('/api/audit')).status]).toEqual([1, 403])
    user = { ...ANN, grants: ['admin', 'read:cluster'] }
    expect(await json('/api/audit')).toMatchObject({ items: [{ name: 'shop~prices' }] })
  })

  test('the console has the traces of a program on another engine', async () => {
    await mount()
    await troupe.trace('checkout', () => troupe.map(prices).set('tea', 1))
    await expect.poll(async () => JSON.stringify(await json('/api/traces'))).toContain('checkout')
  })

  test('requests after the end of the Troupe get status 503', async () => {
    await mount()
    await troupe.close()
    expect([(await put('1')).status, (await get('/ready')).status, warnings]).toEqual([503, 503, []])
  })

  test.each([
    ['its user loses a grant', {}, 5_000, () => become({ ...ANN, grants: ['read'] })],
    ['its user logs out', {}, 5_000, () => become(undefined)],
    ['its server closes', {}, 5_000, (server: Server) => void server.close()],
    ['its cookie was checked a minute ago', { cookie: 'session=ann' }, 60_000, () => {}],
  ])('a stream ends when %s', async (_, headers, time, change) => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] })
    await openTroupe()
    const server = await mount()
    const answer = await get('/api/live?get=queues', headers)
    change(server)
    await vi.advanceTimersByTimeAsync(time + 1_000)
    expect(await answer.text()).toContain(': begun')
  })
})
