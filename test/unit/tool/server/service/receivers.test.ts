import { expect, onTestFinished, test, vi } from 'vitest'
import { historyTopicsOf } from '../../../../../src/api/message/history.ts'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { DeliveredMessage } from '../../../../../src/native/client/queue/delivered.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { makeToken } from '../../../../../src/tool/server/access/token.ts'
import { Receivers } from '../../../../../src/tool/server/service/receivers.ts'
import { openWorld, planCron } from '../../../api/message/world.ts'
import { VirtualTime } from '../../../native/client/world.ts'
import { TestApi } from '../api.ts'
import { openApiWorld } from '../cluster-api.ts'

/** A server whose client has done two of `count` jobs in quick succession, so that the server keeps its consumer. */
async function busyWorker(count: number, { nodes = ['n1'], ...options }: QueueOptions & { nodes?: string[] } = {}) {
  const { cluster, serve, settled } = await openApiWorld(nodes)
  const api = await serve('n1')
  const queue = api.troupe.queue(defineQueue('jobs', options))
  const opened = vi.spyOn(Object.getPrototypeOf(queue), 'receive').mockClear()
  const key = options.perKey && { key: 'ann' }
  await settled(Promise.all(Array.from({ length: count }, (_, at) => queue.send(at, key))))
  const receive = async (more = '') => (await settled(api.get('POST /api/receive', `?queue=jobs${more}`))).messages
  const settle = (messages: readonly { readonly receipt: string }[], outcome = 'acknowledge') =>
    settled(
      api.get('POST /api/messages/settle', '?queue=jobs', {
        settlements: messages.map(({ receipt }) => ({ receipt, outcome })),
      }),
    )
  for (const _ of [1, 2]) await settle(await receive())
  await cluster.run(5)
  return { cluster, settled, api, queue, opened, receive, settle, stats: () => settled(queue.stats()) }
}

test.each([1, 3])('a client that asks again at once needs no new consumer, with %i nodes', async (count) => {
  const { receive, settle, opened, stats } = await busyWorker(12, { nodes: ['n1', 'n2', 'n3'].slice(0, count) })
  for (let left = 10; left > 0; left--) {
    const messages = await receive()
    expect(messages).toMatchObject([{ attempt: 1 }])
    await settle(messages)
  }
  expect(opened).toHaveBeenCalledTimes(2)
  expect(await stats()).toMatchObject({ waiting: 0, leased: 0 })
})

test('a kept consumer takes no message while its client works, and the client has its whole lease', async () => {
  const { cluster, receive, settle, opened, stats } = await busyWorker(6)
  const messages = await receive('&lease=60s')
  await cluster.run(59_000)
  expect(await stats()).toMatchObject({ waiting: 3, leased: 1, consumers: [{ consumer: 'http' }] })
  expect(await settle(messages)).toEqual({ changed: 1, failed: [] })
  await receive()
  expect(opened).toHaveBeenCalledTimes(2)
})

test('if the client does not ask again, its next message goes back after 100 ms without an attempt or an event', async () => {
  const { cluster, settled, api, queue, stats } = await busyWorker(3, { history: true })
  expect(await stats()).toMatchObject({ waiting: 0, leased: 1 })
  await cluster.run(100)
  expect(await stats()).toMatchObject({ waiting: 1, leased: 0, consumers: [] })
  expect(await settled(Array.fromAsync(queue.peek()))).toMatchObject([{ attempts: 0 }])
  const { events } = historyTopicsOf('jobs', { count: 1, age: 1, bytes: 1 })
  const { partitions } = await settled(api.get('GET /api/topic', `?topic=${events.name}`))
  // Each of the two jobs has started and completed.
  expect(partitions.reduce((sum, { records }) => sum + records, 0)).toBe(4)
})

const rate = { limit: 3, per: '1h' } as const
test.each([{ rate }, { perKey: { rate } }])('a client that pauses loses no place of the rate %j', async (options) => {
  const { cluster, receive } = await busyWorker(3, options)
  await cluster.run(200)
  expect(await receive('&wait=0')).toMatchObject([{ attempt: 1 }])
})

test('a purge by a program removes the reserved message', async () => {
  const { settled, queue, receive } = await busyWorker(3)
  expect(await settled(queue.purge())).toBe(1)
  expect(await receive('&wait=0')).toEqual([])
})

test('a request does not fail if the server learns too late that its message was purged', async () => {
  const { queue, receive } = await busyWorker(3)
  const extend = vi.spyOn(DeliveredMessage.prototype, 'extend')
  extend.mockImplementationOnce(async function (this: DeliveredMessage, lease, options) {
    await queue.purge()
    return this.extend(lease, options)
  })
  onTestFinished(() => extend.mockRestore())
  expect(await receive('&wait=0')).toEqual([])
})

test('if the lease of one message cannot begin, the request fails, and all its messages go back at once', async () => {
  const { cluster, receive, stats } = await busyWorker(4)
  const extend = vi
    .spyOn(DeliveredMessage.prototype, 'extend')
    .mockRejectedValueOnce(new TroupeError('TIMEOUT', 'late'))
  onTestFinished(() => extend.mockRestore())
  await expect(receive('&limit=3')).rejects.toThrow('TIMEOUT')
  await cluster.run(5)
  expect(await stats()).toMatchObject({ waiting: 2, leased: 0, consumers: [] })
})

test('a client that pauses between its requests leaves no consumer behind', async () => {
  const { cluster, receive, settle, stats } = await busyWorker(5)
  await cluster.run(200)
  await settle(await receive())
  await cluster.run(5)
  expect(await stats()).toMatchObject({ waiting: 2, leased: 0, consumers: [] })
})

test('a message that its client releases, or lets expire, does not return to the kept consumer', async () => {
  const { cluster, receive, settle, stats } = await busyWorker(3)
  await settle(await receive(), 'release')
  await cluster.run(5)
  expect(await stats()).toMatchObject({ waiting: 1, leased: 0, consumers: [] })
  expect(await receive('&lease=1000')).toMatchObject([{ attempt: 1 }])
  await cluster.run(1_010)
  expect(await stats()).toMatchObject({ waiting: 1, leased: 0, consumers: [] })
  expect(await receive()).toMatchObject([{ attempt: 2 }])
})

test('a client that settles a part of its batch and goes on working keeps no further message', async () => {
  const { cluster, receive, settle, stats } = await busyWorker(10)
  const batch = await receive('&limit=3')
  await settle(batch.slice(0, 2))
  await cluster.run(110)
  expect(await stats()).toMatchObject({ waiting: 5, leased: 1 })
  expect(await settle(batch.slice(2))).toEqual({ changed: 1, failed: [] })
  await cluster.run(5)
  expect(await stats()).toMatchObject({ waiting: 5, leased: 0, consumers: [] })
})

test('a request with another limit gets the message that has waited for the client', async () => {
  const { receive } = await busyWorker(3)
  expect(await receive('&limit=5&wait=0')).toMatchObject([{ attempt: 1 }])
})

test('a kept consumer serves only its own name, queue and namespace, and only tokens with the right', async () => {
  const { api, settled, receive, stats } = await busyWorker(4)
  const ask = (query: string, token: string) =>
    settled(api.ask(`POST /api/receive?wait=0&${query}`, { headers: { authorization: `Bearer ${token}` } }))
  const other = makeToken({ grants: ['consume'], namespace: 'shop' }, api.signer)
  const answers = await Promise.all([
    ask('queue=jobs', other),
    ask('queue=mails', api.token('consume')),
    ask('queue=jobs', api.token('consume:queue:mails')),
  ])
  expect(answers).toMatchObject([{ body: { messages: [] } }, { body: { messages: [] } }, { status: 403 }])
  await receive('&consumer=ann')
  expect((await stats()).consumers).toContainEqual(expect.objectContaining({ consumer: 'ann', unsettled: 1 }))
})

test.each(['pause', 'purge', 'delete'])(
  'the action %s reaches the message that waits for the next request',
  async (action) => {
    const { api, settled, receive } = await busyWorker(3)
    expect(await settled(api.ask(`POST /api/queue/${action}?queue=jobs`))).toMatchObject({ body: { changed: 1 } })
    expect(await receive('&wait=0')).toEqual([])
  },
)

test('a server that drains keeps no consumer, and its clients still settle their messages', async () => {
  const { cluster, api, receive, settle, stats } = await busyWorker(5)
  const messages = await receive()
  api.health = { state: 'stopping' }
  expect(await settle(messages)).toEqual({ changed: 1, failed: [] })
  await cluster.run(5)
  expect(await stats()).toMatchObject({ waiting: 2, leased: 0, consumers: [] })
})

test('a client that hangs up while it waits ends its consumer', async () => {
  const { cluster, api, settled, stats } = await busyWorker(2)
  const gone = new AbortController()
  const asked = api.ask('POST /api/receive?queue=jobs', { signal: gone.signal })
  await cluster.run(5)
  gone.abort(new Error('the client has closed the connection'))
  await settled(asked)
  await cluster.run(5)
  expect(await stats()).toMatchObject({ consumers: [] })
})

test('on a broker, each request has a consumer of its own', async () => {
  const time = new VirtualTime()
  const driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
  const api = await time.until(TestApi.open(time, { driver: Object.assign(driver, { name: 'sqs' }) }))
  const consume = vi.spyOn(driver.queues, 'consume')
  for (const _ of [1, 2, 3]) await time.until(api.get('POST /api/receive', '?queue=jobs&wait=0'))
  expect(consume).toHaveBeenCalledTimes(3)
  await time.until(api.close())
})

test('a server keeps at most 1,000 consumers', { tags: 'long' }, async () => {
  const { troupe, time, pass } = openWorld()
  const receivers = new Receivers({ clock: time, scheduler: time }, () => false)
  const { signal } = new AbortController()
  const how = { queue: 'jobs', wait: 1000, limit: 1, lease: 1000, consumer: 'http', signal, lasting: signal }
  for (const count of [1, 1100]) {
    const asked = Array.from({ length: count }, () => receivers.receive(troupe, '', how))
    await pass(1010)
    await Promise.all(asked)
  }
  expect(receivers.kept.size).toBe(1000)
  await pass(100)
  expect((await troupe.queue(defineQueue('jobs')).stats()).consumers).toEqual([])
})
