import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { TraceStore } from '../../../../src/telemetry/trace/store.ts'
import { makeToken } from '../../../../src/tool/server/access/token.ts'
import { failureAnswer } from '../../../../src/tool/server/http/failure.ts'
import { streamAnswer } from '../../../../src/tool/server/http/stream.ts'
import { healthAnswer } from '../../../../src/tool/server/route/health.ts'
import type { Page } from '../../../../src/tool/server/schema/answer/basic.ts'
import type { QueueItem } from '../../../../src/tool/server/schema/answer/queues.ts'
import { openServices } from '../../../../src/tool/server/service/services.ts'
import { ConsoleFiles } from '../../../../src/tool/telemetry/console-files.ts'
import { VirtualTime } from '../../native/client/world.ts'
import { TestApi } from './api.ts'

let api: TestApi
beforeEach(async () => {
  api = await TestApi.open()
})
afterEach(() => api.close())

const bearer = (token: string) => ({ headers: { authorization: `Bearer ${token}` } })

describe('tokens', () => {
  test('the HTTP server refuses a request without a token, with a changed token or with an expired one', async () => {
    const ended = makeToken({ grants: ['admin'], until: Date.now() - 1 }, api.signer)
    const whole = api.token('admin')
    const changed = `${api.token('read').split('.')[0]}.${whole.split('.')[1]}`
    for (const authorization of ['', 'Basic YTpi', 'Bearer', 'Bearer x', `Bearer ${ended}`, `Bearer ${changed}`]) {
      expect(await api.ask('GET /api/cluster', { headers: { authorization } })).toMatchObject({
        status: 401,
        headers: { 'www-authenticate': 'Bearer' },
        body: { error: { code: 'UNAUTHENTICATED' } },
      })
    }
  })

  test('a token can allow access to all data of one kind, to one name, or to all names with the same beginning', async () => {
    for (const name of ['orders/eu', 'orders/us', 'mails']) await api.troupe.queue(defineQueue(name)).send(1)
    const seen = async (grant: string): Promise<unknown> => {
      const { status, body } = await api.ask('GET /api/queues', bearer(api.token(grant)))
      return status === 200 ? (body as Page<QueueItem>).items.map(({ queue }) => queue) : status
    }
    expect(await seen('admin')).toEqual(['mails', 'orders/eu', 'orders/us'])
    expect(await seen('read')).toEqual(['mails', 'orders/eu', 'orders/us'])
    expect(await seen('read:queue:orders/*')).toEqual(['orders/eu', 'orders/us'])
    expect(await seen('read:queue:mails')).toEqual(['mails'])
    expect(await seen('read:map')).toBe(403)
    expect(await seen('write:queue')).toBe(403)
  })

  test('access to maps and queues that Troupe itself uses also needs a right on the cluster', {
    tags: 'long',
  }, async () => {
    await api.troupe.map(defineMap('troupe/latch')).set('a', 1)
    const statusOf = async (place: string, ...grants: readonly string[]): Promise<number> =>
      (await api.ask(place, { ...bearer(api.token(...grants)), body: { value: 1 } })).status
    for (const [place, grant] of [
      ['POST /api/records?topic=troupe/audit', 'write:topic'],
      ['PUT /api/value?map=troupe/once&key=a', 'write:map'],
    ] as const) {
      expect(await statusOf(place, grant)).toBe(403)
      expect(await statusOf(place, grant, 'read:cluster')).toBe(403)
      expect(await statusOf(place, 'admin:cluster')).toBe(403)
      expect(await statusOf(place, grant, 'admin:cluster')).toBe(200)
    }
    expect(await statusOf('GET /api/value?map=troupe/latch&key=a', 'read:map')).toBe(403)
    expect(await statusOf('GET /api/value?map=troupe/latch&key=a', 'read:map', 'read:cluster')).toBe(200)
    const listed = await api.ask('GET /api/maps?filter=troupe/', bearer(api.token('read:map')))
    expect(listed.body).toEqual({ items: [], total: 0 })
  })

  test('a token for a namespace reaches its data, and neither other data nor the cluster', async () => {
    const shop = bearer(makeToken({ grants: ['admin'], namespace: 'shop' }, api.signer))
    const users = defineMap('users')
    await api.troupe.map(users).set('ann', 'of nobody')
    await api.ask('PUT /api/value?map=users&key=bob', { ...shop, body: 7 })
    expect((await api.ask('GET /api/entries?map=users', shop)).body).toMatchObject({ items: [{ key: 'bob' }] })
    expect((await api.within('shop').map(users).get('bob'))?.value).toBe(7)
    expect((await api.ask('GET /api/maps', shop)).body).toMatchObject({ items: [{ map: 'users', keys: 1 }] })
    expect((await api.get('GET /api/entries', '?map=users')).items).toHaveLength(1)
    expect((await api.ask('GET /api/value?map=shop~users&key=ann', shop)).status).toBe(400)
    for (const place of ['GET /api/cluster', 'GET /api/logs', 'GET /api/traces', 'GET /metrics'])
      expect([place, (await api.ask(place, shop)).status]).toEqual([place, 403])
    expect(() => makeToken({ grants: ['read:cluster'], namespace: 'shop' }, api.signer)).toThrow('about its data')
  })

  test('a message that was received in one namespace cannot be settled in another', async () => {
    const shop = bearer(makeToken({ grants: ['admin'], namespace: 'shop' }, api.signer))
    await api.troupe.queue(defineQueue('jobs')).send(1)
    const { messages } = await api.get('POST /api/receive', '?queue=jobs')
    const body = { receipt: messages[0]?.receipt ?? '', outcome: 'acknowledge' }
    expect((await api.ask('POST /api/settle?queue=jobs', { ...shop, body })).status).toBe(409)
    expect((await api.ask('POST /api/settle?queue=jobs', { body })).status).toBe(200)
  })

  test('a stream of the HTTP API ends when its token ends', async () => {
    const time = new VirtualTime()
    const timed = await time.until(TestApi.open(time))
    const token = makeToken({ grants: ['admin'], until: time.wallTime() + 60_000 }, timed.signer)
    const { body } = await time.until(timed.send('GET /api/watch?map=users', bearer(token)))
    let end: unknown
    const read = async (): Promise<void> => {
      for await (const line of body as AsyncIterable<string>) expect(line).toMatch(/^:/)
    }
    void read().then(
      () => (end = 'ended'),
      (error: unknown) => (end = error),
    )
    await time.advance(59_000)
    expect(end).toBeUndefined()
    await time.advance(1_000)
    expect(end).toMatchObject({ code: 'UNAUTHENTICATED' })
    await time.until(timed.close())
  })

  test('a token with an unknown right, or for an unknown kind of data, cannot be made', () => {
    for (const grant of ['all', 'read:queues', 'read:queue:', '']) {
      expect(() => api.token(grant)).toThrow(/a grant must be RIGHT/)
    }
  })
})

describe('requests of browsers', () => {
  test('the HTTP server refuses to serve the console under a host name that it does not know', async () => {
    for (const host of ['127.0.0.1:7480', 'localhost:7480', '[::1]:7480', 'ops.example.org']) {
      expect(await api.ask('GET /', { headers: { host } })).toMatchObject({ status: 200 })
    }
    for (const host of ['10.1.2.3:7480', 'rebound.example', '127.0.0.1.example', '']) {
      expect(await api.ask('GET /', { headers: { host } })).toMatchObject({
        status: 403,
        body: { error: { code: 'FORBIDDEN' } },
      })
    }
  })

  test('a page of another site cannot use the API, even with a token', async () => {
    const other = [
      { origin: 'https://evil.example' },
      { origin: 'null' },
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site', origin: 'http://127.0.0.1:7480' },
    ]
    for (const headers of other) expect(await api.ask('GET /api/queues', { headers })).toMatchObject({ status: 403 })
    const own = [
      { origin: 'http://127.0.0.1:7480' },
      { origin: 'https://ops.example.org' },
      { 'sec-fetch-site': 'same-origin', origin: 'https://behind-a-proxy.example' },
    ]
    for (const headers of own) expect(await api.ask('GET /api/queues', { headers })).toMatchObject({ status: 200 })
  })
})

describe('health', () => {
  test('/live and /ready need no token, and answer under any name', async () => {
    const probe = { headers: { authorization: '', host: '10.1.2.3:7480' } }
    expect(await api.ask('GET /live', probe)).toMatchObject({ status: 200 })
    expect(await api.ask('HEAD /ready', probe)).toMatchObject({ status: 200, body: { state: 'ready' } })
    api.health = { state: 'starting' }
    expect(await api.ask('GET /live', probe)).toMatchObject({ status: 200 })
    expect(await api.ask('GET /ready', probe)).toMatchObject({ status: 503, body: { state: 'starting' } })
  })
})

test('requests for `/live` and `/ready`, and no others, tell a node that a load balancer watches it', async () => {
  let asked = 0
  const ports = {
    health: () => {
      asked++
      return { state: 'ready' } as const
    },
    services: () => {
      throw new Error('the node is still starting')
    },
  }
  const { signal } = new AbortController()
  expect(await healthAnswer({ path: '/api/queues', signal }, ports)).toBeUndefined()
  expect(asked).toBe(0)
  expect(await healthAnswer({ path: '/ready', signal }, ports)).toMatchObject({ status: 503 })
  expect(asked).toBe(1)
})

test('a node on the minority side of a partition is not ready, and says why and what it still accepts', async () => {
  const accepts = { strong: 'none', stale: 'all', staleMs: 4000, eventual: true, paxos: false } as const
  const status = { ...(await api.troupe.cluster.status()), accepts }
  const troupe = {
    cluster: { status: async () => status },
    health: async () => ({ isReady: false, reasons: ['NO_QUORUM'] }),
  }
  const services = () => Object.create(null, { troupe: { value: troupe } })
  const { signal } = new AbortController()
  const answer = await healthAnswer({ path: '/ready', signal }, { health: () => ({ state: 'ready' }), services })
  expect(answer).toMatchObject({
    status: 503,
    body: expect.stringContaining('"state":"unavailable","reason":"NO_QUORUM"'),
  })
  expect(answer).toMatchObject({ body: expect.stringContaining(`"accepts":${JSON.stringify(accepts)}`) })
})

test('if an HTTP request is refused for a reason that may end soon, the answer says when to try again', () => {
  const refused = failureAnswer(new TroupeError('NO_QUORUM', 'no majority'))
  expect(refused).toMatchObject({ status: 503, headers: { 'retry-after': '1' } })
  expect(failureAnswer(new TroupeError('CONFLICT', 'changed')).headers).not.toHaveProperty('retry-after')
})

describe('GET /api/queues', () => {
  test('the HTTP API sorts all queues and not only those of a page, and compares numbers as numbers', async () => {
    for (const [name, count] of [
      ['a', 9],
      ['b', 10],
      ['c', 1],
    ] as const) {
      await api.troupe.queue(defineQueue(name)).sendAll(Array.from({ length: count }, () => 0))
    }
    expect(await api.get('GET /api/queues', '?sort=waiting&order=desc&limit=2')).toMatchObject({
      total: 3,
      items: [
        { queue: 'b', waiting: 10 },
        { queue: 'a', waiting: 9 },
      ],
    })
    expect((await api.get('GET /api/queues', '?sort=waiting&order=desc&limit=2&offset=2')).items).toHaveLength(1)
  })

  test('the HTTP API refuses a misspelt parameter and suggests the right name', async () => {
    const message = expect.stringContaining("did you mean 'filter'?")
    expect(await api.ask('GET /api/queues?filtr=a')).toMatchObject({ status: 400, body: { error: { message } } })
  })
})

test('the HTTP API answers an unknown path with status 404, and names the allowed methods for a wrong one', async () => {
  expect(await api.ask('GET /api/nothing')).toMatchObject({ status: 404, body: { error: { code: 'NOT_FOUND' } } })
  const message = expect.stringContaining('it has GET')
  expect(await api.ask('DELETE /api/queues')).toMatchObject({ status: 405, body: { error: { message } } })
})

test('if a watch fails while its HTTP client reads slowly, the stream ends without an unhandled rejection', async () => {
  const time = new VirtualTime()
  const unhandled: unknown[] = []
  const note = (reason: unknown): void => void unhandled.push(reason)
  process.on('unhandledRejection', note)
  const { body } = streamAnswer(failingAfter('first'), {
    clock: time,
    scheduler: time,
  })
  const lines = (body as AsyncIterable<string>)[Symbol.asyncIterator]()
  await lines.next()
  expect((await lines.next()).value).toBe('data: "first"\n\n')
  await time.settle()
  process.off('unhandledRejection', note)
  expect(unhandled).toEqual([])
  expect((await lines.next()).value).toBe(
    ': failed {"error":{"code":"COMPACTED","message":"the changes are gone"}}\n\n',
  )
  await expect(lines.next()).rejects.toThrow('the changes are gone')
})

async function* failingAfter(event: string): AsyncGenerator<string> {
  yield event
  throw new TroupeError('COMPACTED', 'the changes are gone')
}

test('the HTTP API starts even if its node does not answer the first requests of the server', async () => {
  const time = new VirtualTime()
  let asked = 0
  const status = async (): Promise<unknown> => {
    asked++
    if (asked < 3) throw new TroupeError('TIMEOUT', 'no answer')
    return { answeredBy: 'n1' }
  }
  const troupe = { cluster: { status }, topic: () => ({}) } as unknown as Troupe
  const ports = {
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
  }
  const opened = openServices(ports, {
    troupe,
    within: () => troupe,
    room: troupe,
    isClient: false,
    store: new TraceStore(),
    series: () => ({ times: [], series: [] }),
    health: () => ({ state: 'ready' }),
  })
  expect((await time.until(opened)).nodes.self).toBe('n1')
})

test('a bundled application serves the console from the folder next to the bundle, and no other folder', {
  tags: 'long',
}, async () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-console-'))
  for (const path of ['build/server/console/page.js', 'build/console/private.js', 'dist/console/private.js']) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), '')
  }
  const bundled = new ConsoleFiles(pathToFileURL(join(root, 'build/server/telemetry-thread.js')).href)
  expect(await statusOf(bundled, '/page.js')).toBe(200)
  expect(await statusOf(bundled, '/private.js')).toBeUndefined()
  rmSync(root, { recursive: true })
  const own = new ConsoleFiles(new URL('../../../../src/tool/telemetry-thread.ts', import.meta.url).href)
  expect(await statusOf(own, '/openapi.json')).toBe(200)
})

async function statusOf(files: ConsoleFiles, path: string): Promise<number | undefined> {
  const { signal } = new AbortController()
  const request = { method: 'GET', path, query: new URLSearchParams(), header: () => undefined, arrivedAt: '' }
  const answer = await files.answer({ ...request, signal, lasting: signal, body: async () => new Uint8Array() })
  return answer?.status
}
