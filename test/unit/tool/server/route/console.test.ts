import { expect, test, vi } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineEntity } from '../../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { type MemoryDriver, memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { makeToken } from '../../../../../src/tool/server/access/token.ts'
import type { ChangedSome } from '../../../../../src/tool/server/schema/answer/queues.ts'
import { Tasks } from '../../../../../src/tool/server/service/tasks.ts'
import { pass, planCron } from '../../../api/message/world.ts'
import { TestApi } from '../api.ts'

async function open(): Promise<{ readonly api: TestApi; readonly time: EventQueue; readonly driver: MemoryDriver }> {
  const time = new EventQueue()
  const driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
  return { api: await TestApi.open(time, { driver }), time, driver }
}

const mails = defineQueue<string>('mails', { maxAttempts: 1 })

function fail({ value }: { readonly value: string }): never {
  throw Object.assign(new Error(value), { code: 'SMTP' })
}

test('errors that differ only in ids and addresses have one cause, by which an action selects them', async () => {
  const { api, time } = await open()
  const queue = api.troupe.queue(mails)
  await queue.sendAll(['no ann@a.org in 12', 'no bob@b.example.org in 7f3a', 'HTTP 503 for 1', 'HTTP 404 for 1'])
  const worker = queue.work(fail)
  await pass(time, 100)
  await worker.close()
  const { items } = await api.get('GET /api/causes', '?queue=mails&payloads=true')
  expect(items.map(({ count, message }) => [count, message])).toEqual([
    [2, 'no … in …'],
    [1, 'HTTP 503 for 1'],
    [1, 'HTTP 404 for 1'],
  ])
  const selection = `?queue=mails&cause=${items[0]?.cause}`
  const hidden = [
    await api.get('GET /api/causes', '?queue=mails'),
    await api.get('GET /api/messages', `${selection}&state=dead`),
  ]
  expect(hidden).toMatchObject([{ total: 3 }, { total: 2, items: [{ errorKind: 'Error SMTP' }, {}] }])
  expect(JSON.stringify(hidden)).not.toMatch(/ann@|HTTP/)
  expect(await api.get('POST /api/queue/redrive', selection)).toEqual({ changed: 2 })
})

/** Returns the causes of four errors, which have two ids and two status codes. */
async function causesOf(errorOf: (status: number, id: number) => Error) {
  const { api, time } = await open()
  const queue = api.troupe.queue(defineQueue<[number, number]>('calls', { maxAttempts: 1 }))
  for (const status of [503, 429]) for (const id of [404, 117]) await queue.send([status, id])
  queue.work(({ value }) => Promise.reject(errorOf(...value)))
  await pass(time, 100)
  return (await api.get('GET /api/causes', '?queue=calls&payloads=true')).items
}

test.each([
  '% for order … of v2',
  'the bank answered % for order …',
  'order …: % Try Later',
  'HTTP/1.1 % after … ms',
  'POST https://a.org/orders/…: %',
  '{"statusCode":%,"id":…}',
  'mail … was refused (%)',
  'Stripe API: % for order …',
  'unexpected % from the bank for order …',
  'upstream % for order …',
  'status %: items[…] is missing',
  'status %: User … Not Found',
  'status %: no such id: …',
  'status %: failed with … errors',
])('the cause `%s` keeps its status code, and loses its ids', async (text) => {
  const withStatus = (status: number): string => text.replace('%', `${status}`)
  const causes = await causesOf((status, id) => new Error(withStatus(status).replace('…', `${id}`)))
  expect(causes.map(({ message }) => message)).toEqual([503, 429].map(withStatus))
})

test.each<(status: number) => object>([
  (status) => ({ status }),
  (statusCode) => ({ response: { statusCode } }),
  (httpStatusCode) => ({ cause: { $metadata: { httpStatusCode } } }),
])('a cause has the status code in the members of its errors (%#)', async (membersOf) => {
  const causes = await causesOf((status) => Object.assign(new Error('refused'), membersOf(status)))
  expect(causes.map(({ errorKind }) => errorKind)).toEqual(['Error 503', 'Error 429'])
})

test('`valueLimit` cuts the values in lists of messages and records, and a single message stays whole', async () => {
  const api = await TestApi.open()
  const value = 'x'.repeat(1000)
  const { id } = await api.troupe.queue(mails).send(value)
  await api.troupe.topic(defineTopic('clicks', { partitions: 1 })).publish(value)
  const cut = { items: [{ valueStart: '"xxx', valueCharacters: 1002 }] }
  expect(await api.get('GET /api/messages', '?queue=mails&payloads=true&valueLimit=4')).toMatchObject(cut)
  expect(await api.get('GET /api/records', '?topic=clicks&payloads=true&valueLimit=4')).toMatchObject(cut)
  expect(await api.get('GET /api/message', `?queue=mails&id=${id}&payloads=true`)).toMatchObject({ value })
})

test('a flow and each of its children show the same tree, without the queues that the token may not read', async () => {
  const { api, time } = await open()
  const [books, pages] = [defineQueue('books'), defineQueue<number>('pages')]
  const shop = api.within('shop')
  const flow = await shop.queue(books).sendFlow('atlas', (children) => {
    children.send(pages, 1)
    children.send(mails, 'bounced')
    children.send(pages, 2, { delay: 60_000 })
  })
  await shop.queue(books).sendFlow('other', (children) => children.send(pages, 3, { delay: 60_000 }))
  shop.queue(pages).work((_, context) => context.result('page'))
  shop.queue(mails).work(fail)
  await pass(time, 100)
  const tree = async (query: string, ...grants: string[]): Promise<unknown> => {
    const authorization = `Bearer ${makeToken({ grants, namespace: 'shop' }, api.signer)}`
    return (await api.ask(`GET /api/flow?payloads=true&${query}`, { headers: { authorization } })).body
  }
  const whole = await tree(`queue=books&id=${flow.id}`, 'read')
  const children = [
    { queue: 'pages', state: 'done', value: 'page' },
    { queue: 'mails', state: 'dead', errorKind: 'Error SMTP' },
    { queue: 'pages', state: 'delayed' },
  ]
  expect(whole).toMatchObject({ queue: 'books', id: flow.id, children })
  for await (const { id } of shop.queue(mails).deadLetters())
    expect(await tree(`queue=mails&id=${id}`, 'read')).toEqual(whole)
  expect(await tree(`queue=books&id=${flow.id}`, 'read:queue:books')).toMatchObject({
    children: [{ state: 'done' }, { state: 'unknown' }, { state: 'unknown' }],
  })
  await shop.close()
})

test('the server shows the state, events and timers of entities without their definition', async () => {
  const { api, time, driver } = await open()
  const cart = defineEntity('cart', {
    placement: 'shop',
    timerAttempts: 1,
    state: () => ({ items: 0 }),
    apply: (state, added: number) => ({ items: state.items + added }),
    handlers: {
      add: (self, added: number): void => {
        self.apply(added)
        self.setTimer('remind', { delay: 60_000, input: ['mail'] })
        self.setTimer('charge', { delay: 1 })
      },
      remind: (_, way: string): string => way,
      charge: (): void => fail({ value: 'declined' }),
    },
  })
  const shop = createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7), entities: [cart] })
  const added = Promise.all(['a', 'b'].map((id) => shop.entity(cart, id).add(2)))
  await pass(time, 10_000)
  await added
  expect(await api.get('GET /api/entity-types')).toMatchObject({
    items: [{ entity: 'cart@shop', stored: 2, failedTimers: 2 }],
  })
  expect(await api.get('GET /api/entities', '?entity=cart@shop&limit=1')).toMatchObject({ next: 'a' })
  expect(await api.get('GET /api/entities', '?entity=cart@shop&after=a')).toMatchObject({ items: [{ id: 'b' }] })
  expect(await api.get('GET /api/entity', '?entity=cart@shop&id=a&payloads=true')).toMatchObject({
    state: { items: 0 },
    events: [2],
    timers: [
      { name: 'remind', at: expect.any(Number), input: ['mail'], hasFailed: false },
      { name: 'charge', hasFailed: true, message: expect.any(String) },
    ],
  })
  expect(await api.get('GET /api/entity', '?entity=cart@shop&id=a')).not.toHaveProperty('state')
  for (const missing of ['entities?entity=carts', 'entity?entity=cart@shop&id=c'])
    expect((await api.ask(`GET /api/${missing}`)).status).toBe(404)
})

test('an action in the background goes on after its client has gone, and the audit has all its changes', async () => {
  const { api, time, driver } = await open()
  const queue = api.troupe.queue(mails)
  await queue.sendAll(Array.from({ length: 1200 }, String), { ttl: 1 })
  await pass(time, 10)
  // Each step takes longer than a request works.
  const { messages } = driver
  if (messages === undefined) throw new Error('the memory driver must show single messages')
  const redrive = messages.redrive.bind(messages)
  messages.redrive = async (...given) => {
    await new Promise<void>((over) => time.at(time.now() + 3000, over))
    return redrive(...given)
  }
  await queue.pause()
  const gone = AbortSignal.abort()
  const asked = api.ask('POST /api/queue/redrive?queue=mails&limit=1100&background=true', { signal: gone })
  await pass(time, 3500)
  expect((await asked).body).toEqual({ changed: 500, task: expect.any(String) })
  const listed = (): Promise<unknown> => api.get('GET /api/tasks', '?queue=mails')
  expect(await listed()).toMatchObject({ items: [{ state: 'running', changed: 500, total: 1100 }] })
  await pass(time, 10_000)
  expect(await listed()).toMatchObject({ items: [{ state: 'done', changed: 1100 }] })
  expect((await api.get('GET /api/audit')).items.map(({ changed }) => changed)).toEqual([1100])
})

test('a task can be stopped only in its own queue and namespace, and tells why it has failed', async () => {
  const time = new EventQueue()
  const tasks = new Tasks('n1', { clock: time, random: new SeededRandom(1) })
  const place = { namespace: 'shop', queue: 'mails' }
  const start = async (later: (signal: AbortSignal) => Promise<unknown>): Promise<string> => {
    const portion = async ({ changed }: ChangedSome, signal: AbortSignal): Promise<ChangedSome> => {
      if (changed > 0) await later(signal)
      return { changed: 1, next: 'more' }
    }
    return (await tasks.start({ ...place, action: 'purge', portion })).task ?? ''
  }
  const endless = await start((signal) => new Promise((over) => signal.addEventListener('abort', over)))
  await start(() => Promise.reject(new TroupeError('NO_QUORUM', 'no leader')))
  expect([tasks.stop({ ...place, namespace: '' }, endless), tasks.stop(place, endless)]).toEqual([false, true])
  await tasks.endOf(endless)
  expect(tasks.list(place)).toMatchObject([
    { state: 'stopped', changed: 2 },
    { state: 'failed', changed: 1, error: { code: 'NO_QUORUM' } },
  ])
  await pass(time, 601_000)
  expect(tasks.list(place)).toEqual([])
})

test('a failed task counts the changes that only its error tells', async () => {
  const tasks = new Tasks('n1', { clock: new EventQueue(), random: new SeededRandom(1) })
  const outage = new TroupeError('NO_QUORUM', 'no leader', { details: { changed: 7 } as never })
  const portion = async ({ changed }: ChangedSome) => (changed > 0 ? Promise.reject(outage) : { changed: 1, next: '' })
  const { task = '' } = await tasks.start({ namespace: '', workflow: 'order', action: 'kill', portion })
  expect(await tasks.endOf(task)).toEqual({ changed: 7, error: 'NO_QUORUM' })
})

test('the server takes back its own text of a large number', async () => {
  const api = await TestApi.open()
  const map = api.troupe.map(defineMap('files'))
  const value = { size: 2 ** 60, sizes: [-(2 ** 64), 0.1 + 0.2, 1e21], text: ',1152921504606847000' }
  await map.set('a', value)
  const { body } = await api.send('GET /api/value?map=files&key=a')
  await api.get('PUT /api/value', '?map=files&key=b', /"value":(.*)}/.exec(body as string)?.[1])
  expect((await map.get('b'))?.value).toEqual(value)
})

test('a search of the logs covers all that the nodes keep, and its pages reach the oldest event', async () => {
  const api = await TestApi.open()
  const events = Array.from(
    { length: 231 },
    (_, time) =>
      ({
        time,
        level: 'warn',
        node: 'n1',
        module: 'disk',
        code: 'SLOW',
        message: time === 0 ? 'The first' : 'another',
      }) as const,
  )
  vi.spyOn(api.troupe.cluster, 'events').mockImplementation(async ({ limit = 200 } = {}) => ({
    events: events.slice(-limit),
    next: '',
    silent: [],
  }))
  expect(await api.get('GET /api/logs', '?filter=the+FIRST')).toMatchObject({ total: 1, items: [{ time: 0 }] })
  expect(await api.get('GET /api/logs', '?offset=230')).toMatchObject({ total: 231, items: [{ time: 0 }] })
})

/** Returns the counts and the kinds of the causes of these errors, without payloads. */
async function kindsOf(...errors: readonly Error[]) {
  const { api, time } = await open()
  const queue = api.troupe.queue(defineQueue<number>('calls', { maxAttempts: 1 }))
  await queue.sendAll([...errors.keys()])
  queue.work(({ value }) => Promise.reject(errors[value]))
  await pass(time, 100)
  return (await api.get('GET /api/causes', '?queue=calls')).items.map(({ count, errorKind }) => [count, errorKind])
}

const coded = (code: string, message: string): Error => Object.assign(new Error(message), { code })
const fetchFailed = (cause: Error): Error => new TypeError('fetch failed', { cause })

test('causes tell `fetch failed` apart by its inner error, also with payloads hidden', async () => {
  const unknown = ['a.org', 'b.org'].map((host) => coded('ENOTFOUND', `getaddrinfo ENOTFOUND ${host}`))
  const inner = [
    ...unknown,
    coded('CERT_HAS_EXPIRED', 'certificate has expired'),
    new Error('bad port'),
    new Error('redirect'),
  ]
  expect(await kindsOf(...inner.map(fetchFailed))).toEqual([
    [2, 'TypeError ENOTFOUND'],
    [1, 'TypeError CERT_HAS_EXPIRED'],
    [1, 'TypeError'],
    [1, 'TypeError'],
  ])
})

test('each refused port is a cause, whatever its host', async () => {
  const refused = ['10.0.0.1:5432', '::1:5432', '10.0.0.1:6379'].map((to) =>
    coded('ECONNREFUSED', `connect ECONNREFUSED ${to}`),
  )
  expect(await kindsOf(...refused)).toEqual([
    [2, 'Error ECONNREFUSED port 5432'],
    [1, 'Error ECONNREFUSED port 6379'],
  ])
})

test.each([
  ['user "%" has no address', 1],
  ["can't find '%'", 1],
  ["Cannot read properties of undefined (reading '%')", 2],
  ['relation "%" does not exist', 2],
  ['{"error": "%", "retry": false}', 2],
])('quoted names in `%s` make %i causes of two errors', async (text, causes) => {
  expect(await kindsOf(...['bob', 'Ann Lee'].map((name) => new Error(text.replace('%', name))))).toHaveLength(causes)
})

test('the newest records of a topic come from all partitions, also across gaps in their offsets', async () => {
  const { api, time } = await open()
  const topic = api.troupe.topic(defineTopic<number>('clicks', { partitions: 8 }))
  for (let at = 0; at < 40; at++) {
    await topic.publish(at, { key: at < 10 ? `user-${at}` : 'gone' })
    await pass(time, 1)
  }
  await Promise.all([topic.purge({ key: 'gone' }), pass(time, 100)])
  const reading = api.get('GET /api/records/newest', '?topic=clicks&limit=7&payloads=true')
  const [{ items }] = await Promise.all([reading, pass(time, 100)])
  expect(items.map(({ value }) => value)).toEqual([9, 8, 7, 6, 5, 4, 3])
})
