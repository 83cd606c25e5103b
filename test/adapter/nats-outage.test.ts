import { type AddressInfo, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, afterEach, describe, expect, test } from 'vitest'
import { type NatsOptions, nats } from '../../src/adapter/nats/nats.ts'
import type { NatsWarning } from '../../src/adapter/nats/streams.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import { DEFAULT_QUEUE_RULES } from '../../src/contract/model/rules.ts'
import { open } from '../../src/platform/open.ts'
import { MESSAGE } from '../../src/testing/conformance/scene.ts'
import { endAll, until } from '../process/os-process.ts'
import { AWAY, outlasting } from './denial.ts'
import { hasNats, hasNatsVersion, NatsServer, type NatsServerOptions } from './nats-server.ts'
import { WeakLine } from './weak-line.ts'

const jobs = defineQueue<string>('jobs', { order: 'none', lease: 2000 })

afterAll(endAll)

describe.skipIf(!hasNats)('failures of NATS (these tests are skipped without nats-server)', () => {
  const ends: (() => unknown)[] = []
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })

  async function start(options?: NatsServerOptions): Promise<NatsServer> {
    const server = await NatsServer.start(options)
    ends.push(() => server.end())
    return server
  }

  async function connect(address: string, options: NatsOptions = { durability: 'os' }) {
    const troupe = await open({ driver: nats(address, options) })
    ends.push(() => troupe.close())
    return troupe
  }

  /** Works on `jobs`, and returns what has come. */
  function work(troupe: Awaited<ReturnType<typeof connect>>): string[] {
    const done: string[] = []
    const worker = troupe.queue(jobs).work(async ({ value }) => void done.push(value))
    ends.push(() => worker.close())
    return done
  }

  test('when NATS is killed and restarted, a worker continues, and a `send` that was waiting succeeds', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    const done = work(troupe)
    await troupe.queue(jobs).send('before')
    await until(() => done.includes('before'))
    // A message whose acknowledgement is still on its way would come again.
    await expect.poll(() => server.ask('STREAM.INFO.troupe-queues-jobs')).toMatchObject({ state: { messages: 0 } })
    await server.kill()
    const sent = troupe.queue(jobs).send('meanwhile', { timeout: 60_000 })
    await sleep(500)
    await server.restart()
    await sent
    await until(() => done.includes('meanwhile'))
    expect(done).toEqual(['before', 'meanwhile'])
  })

  test.for(['succeeds', 'throws', 'has a short lease'])(
    'a full worker goes on if NATS forgets a delivery that %s',
    async (end) => {
      const server = await start()
      const brief = defineQueue<string>('jobs', { order: 'none', lease: 900 })
      const queue = (await connect(server.address)).queue(end === 'has a short lease' ? brief : jobs)
      const done: string[] = []
      const forget = async () => {
        const { config } = await server.ask('CONSUMER.INFO.troupe-queues-jobs.workers')
        await server.ask('CONSUMER.DELETE.troupe-queues-jobs.workers')
        await server.ask('CONSUMER.CREATE.troupe-queues-jobs.workers', { stream_name: 'troupe-queues-jobs', config })
        if (end === 'throws') throw new Error('no')
      }
      for (const value of ['first', 'second', 'third']) await queue.send(value)
      const worker = queue.work(({ value }) => (done.push(value) === 1 ? forget() : undefined), { prefetch: 1 })
      ends.push(() => worker.close())

      await expect.poll(() => done).toContain('third')
    },
  )

  test('a dead letter has the same bytes as the message, even if another program has sent it to NATS', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    const numbers = defineQueue<unknown>('numbers', { order: 'none', retry: () => 'reject' })
    const worker = troupe.queue(numbers).work(() => {
      throw new Error('no')
    })
    ends.push(() => worker.close())
    await troupe.queue(numbers).send(1)
    const body = '{ "id": 12345678901234567890 }'
    await server.publish('troupe.queues.numbers', body)
    const stored = async (seq: number): Promise<string> => {
      const { message } = await server.ask('STREAM.MSG.GET.troupe-queues-numbers=2Edead', { seq })
      return Buffer.from(message?.data ?? '', 'base64').toString()
    }
    await expect.poll(() => stored(2).catch(() => undefined)).toBe(body)
  })

  test('the driver creates a stream or consumer again that was deleted in NATS, and prints a warning that names its queue', async () => {
    const server = await start()
    const warnings: NatsWarning[] = []
    const onWarning = (warning: NatsWarning): void => void warnings.push(warning)
    const troupe = await connect(server.address, { durability: 'os', onWarning })
    const done = work(troupe)
    await troupe.queue(jobs).send('first')
    await until(() => done.includes('first'))
    await server.ask('CONSUMER.DELETE.troupe-queues-jobs.workers')
    await until(() => warnings.length === 1)
    await troupe.queue(jobs).send('second')
    await until(() => done.includes('second'))
    await server.ask('STREAM.DELETE.troupe-queues-jobs')
    await troupe.queue(jobs).send('third')
    await until(() => done.includes('third'))
    expect(warnings.map(({ recreated, name }) => [recreated, name])).toEqual([
      ['consumer', 'jobs'],
      ['stream', 'jobs'],
    ])
  })

  test('a send to NATS rejects with CONFLICT if the reply comes from another program, and not from the stream of the queue', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    await troupe.queue(jobs).send('first')
    await server.ask('STREAM.DELETE.troupe-queues-jobs')
    await server.answer('troupe.queues.jobs', 'hello')
    const sent = troupe.queue(jobs).send('second')
    await expect(sent).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('troupe.queues.jobs'),
    })
  })

  test('a send to NATS rejects with OUTCOME_UNKNOWN if the answer to its first attempt is lost and the second attempt is refused', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    await troupe.queue(jobs).send('first')
    await server.ask('STREAM.DELETE.troupe-queues-jobs')
    await server.answer('troupe.queues.jobs', '{"error":{"err_code":10077,"description":"full"}}', 1)
    await expect(troupe.queue(jobs).send('second')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  })

  test('five programs that use a queue in NATS for the first time at the same moment share its messages', async () => {
    const server = await start()
    const troupes = await Promise.all(Array.from({ length: 5 }, () => connect(server.address)))
    const done = troupes.map(work)
    const sent = Array.from({ length: 50 }, (_, at) => `${at}`)
    await Promise.all(sent.map((value, at) => troupes[at % 5]?.queue(jobs).send(value)))
    await until(() => done.flat().length >= sent.length)
    expect(done.flat().sort()).toEqual(sent.sort())
  })

  test('if a queue definition changes the lease time in NATS, the new time also applies to messages that already wait', async () => {
    const server = await start()
    const driver = nats(server.address, { durability: 'os' })
    ends.push(() => driver.close())
    const queueWith = (leaseMs: number) => ({ name: 'changing', rules: { ...DEFAULT_QUEUE_RULES, leaseMs } })
    const take = async (leaseMs: number): Promise<number | undefined> => {
      const consumer = driver.queues.consume(queueWith(leaseMs), { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
      const { value } = await consumer.next()
      await consumer.return?.()
      return value?.leaseMs
    }
    await driver.queues.send(queueWith(60_000), MESSAGE, {})
    expect([await take(60_000), await take(1000)]).toEqual([60_000, 1000])
  })

  test('a worker does not acknowledge a message whose lease expired while the handler blocked the event loop', async () => {
    const server = await start()
    const driver = nats(server.address, { durability: 'os' })
    ends.push(() => driver.close())
    const queue = { name: 'blocked', rules: { ...DEFAULT_QUEUE_RULES, leaseMs: 500 } }
    await driver.queues.send(queue, MESSAGE, {})
    const messages = driver.queues.consume(queue, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    const first = (await messages.next()).value
    for (const from = performance.now(); performance.now() < from + 600;);
    await expect(first?.acknowledge({})).rejects.toMatchObject({ code: 'FENCED' })
    expect((await messages.next()).value).toMatchObject({ id: first?.id, attempt: 2 })
    await messages.return?.()
  })

  test('a message in NATS whose lease expires at each attempt becomes a dead letter after its last attempt', async () => {
    const server = await start()
    const driver = nats(server.address, { durability: 'os' })
    ends.push(() => driver.close())
    const queue = { name: 'silent', rules: { ...DEFAULT_QUEUE_RULES, leaseMs: 500, maxAttempts: 2 } }
    await driver.queues.send(queue, MESSAGE, {})
    const messages = driver.queues.consume(queue, { consumer: 'c', credit: 3 })[Symbol.asyncIterator]()
    for (const attempt of [1, 2]) expect((await messages.next()).value).toMatchObject({ attempt })
    const waiting = messages.next()
    const letters = driver.queues.consume({ name: 'silent.dead' }, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    const letter = (await letters.next()).value
    expect(letter?.headers).toMatchObject({ 'troupe-death': 'attempts', 'troupe-attempts': '2' })
    await Promise.all([letters.return?.(), messages.return?.(), waiting])
  })

  test('a worker, a subscription and a group in NATS outlast a denial, and report it', async () => {
    const [all, none] = ['{ publish: ">", subscribe: ">" }', '{ publish: "none", subscribe: "none" }']
    const users = `{ user: other, password: secret }, { user: app, password: secret, permissions: ${all} }`
    const server = await start({ lines: [`authorization { users: [${users}] }`] })
    const survivors = await outlasting({
      loops: ['worker', 'subscription', 'group'],
      denied: nats(server.address, { durability: 'os', username: 'app', password: 'secret' }),
      other: nats(server.address, { durability: 'os', username: 'other', password: 'secret' }),
      deny: () => server.change(all, none),
      allow: () => server.change(none, all),
    })
    expect(survivors).toEqual(['worker', 'subscription', 'group'])
  })

  test.each([{ max_msgs: 10 }, { max_bytes: 2000 }, { max_msgs_per_subject: 10 }])(
    'if an operator gives the stream of a queue the limit %j, `send` rejects with FULL, and no message is lost',
    async (limit) => {
      const server = await start()
      const [one, two] = [await connect(server.address), await connect(server.address)]
      await one.queue(jobs).send('first')
      const { config } = await server.ask('STREAM.INFO.troupe-queues-jobs')
      await server.ask('STREAM.UPDATE.troupe-queues-jobs', { ...config, ...limit })
      // A round trip lets the announcement of the new limit arrive.
      await one.queue(jobs).stats()
      const send = async (at: number): Promise<string> => {
        await (at % 2 === 0 ? one : two).queue(jobs).send(`${at}`, { timeout: 60_000 })
        return `${at}`
      }
      const results = await Promise.allSettled(Array.from({ length: 40 }, (_, at) => send(at)))
      const refusals = results.flatMap((result) => (result.status === 'rejected' ? [result.reason.code] : []))
      expect(new Set(refusals)).toEqual(new Set(['FULL']))
      const sent = ['first', ...results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))]
      const done = work(one)
      await until(() => done.length === sent.length)
      expect(done.toSorted()).toEqual(sent.toSorted())
      await one.queue(jobs).send('later')
    },
  )

  test('a worker gets the bytes of another program from NATS, whatever the first one is, and the health says when NATS is away', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    const done = work(troupe)
    await troupe.queue(jobs).send('ours')
    const values = [[1, 7], [2, 6, 97, 110, 110], [0, 1], []].map((bytes) => Uint8Array.from(bytes))
    for (const value of values) await server.publish('troupe.queues.jobs', value)
    await until(() => done.length > 1)
    expect(done[1]).toEqual(values[0])
    await until(async () => (await troupe.queue(jobs).stats()).leased === 0 && done.length > values.length)
    expect(done).toEqual(['ours', ...values])
    await server.kill()
    expect(await troupe.health({ timeout: 100 })).toEqual(AWAY)
  })

  test('a worker leaves a server of NATS that is cut off from its cluster', async () => {
    const [cutOff, healthy] = [await start({ jetstream: ['enabled: false'] }), await start()]
    await cutOff.answer('$JS.API.>', '{"error":{"err_code":10008,"description":"temporarily unavailable"}}')
    const line = await WeakLine.to(cutOff.address)
    const driver = nats(line.address.replace('http', 'nats'), { durability: 'os' })
    ends.push(
      () => line.close(),
      () => driver.close(),
    )
    await expect(driver.connect?.({ timeout: 60_000 })).rejects.toMatchObject({ code: 'NO_QUORUM' })
    line.leadTo(healthy.address)
    const { id } = await (await connect(healthy.address)).queue(jobs).send('there')
    const messages = driver.queues.consume(jobs, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    expect((await messages.next()).value).toMatchObject({ id })
  })

  test('`open` rejects if NATS refuses the login, and the password function is called for each connection', async () => {
    const server = await start({ lines: ['authorization { user: app, password: secret }'] })
    await expect(connect(server.address)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    let calls = 0
    const password = async (): Promise<string> => {
      calls++
      return 'secret'
    }
    const troupe = await connect(server.address, { durability: 'os', username: 'app', password })
    await server.kill()
    await server.restart()
    await troupe.queue(jobs).send('after')
    expect(calls).toBe(2)
  })

  test('`open` rejects unless NATS writes messages to the disk before it confirms them, and names the setting', async () => {
    const server = await start({ jetstream: [] })
    const refusal = { code: 'UNSUPPORTED', message: expect.stringContaining('`sync_interval') }
    await expect(connect(server.address, {})).rejects.toMatchObject(refusal)
    await expect(connect(server.address, { monitor: server.monitor })).rejects.toMatchObject(refusal)
    const synced = await start()
    const troupe = await connect(synced.address, { monitor: synced.monitor })
    expect((await troupe.queue(jobs).send('a')).receipt.durability).toBe('disk')
  })

  test('`open` rejects if nobody answers at the address of NATS, and if another program answers there', async () => {
    const other = createServer((socket) => socket.end('hello\r\n'))
    await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve))
    const address = `nats://127.0.0.1:${(other.address() as AddressInfo).port}`
    const refused = async (): Promise<void> =>
      expect(nats(address, { durability: 'os' }).connect?.({ timeout: 500 })).rejects.toMatchObject({
        code: 'UNREACHABLE',
      })
    await refused()
    await new Promise((resolve) => other.close(resolve))
    await refused()
  })

  test.skipIf(!hasNatsVersion('2.9'))(
    'on NATS 2.9 all calls of queues work, except that a delayed message is refused with an error that names the version it needs',
    async () => {
      const server = await start({ version: '2.9', jetstream: [] })
      const troupe = await connect(server.address)
      const done = work(troupe)
      await troupe.queue(jobs).send('now')
      await until(() => done.includes('now'))
      const later = troupe.queue(jobs).send('later', { delay: 1000 })
      await expect(later).rejects.toMatchObject({ code: 'UNSUPPORTED', message: expect.stringContaining('2.12') })
    },
  )

  test("with `codec: 'json'`, programs without Troupe can send messages to a queue in NATS, and read those of Troupe", async () => {
    const server = await start()
    const troupe = await connect(server.address, { durability: 'os', codec: 'json' })
    const orders = troupe.queue(defineQueue<{ id: number }>('orders', { order: 'none' }))
    const heard = await server.listen('troupe.queues.orders')
    await orders.send({ id: 1 }, { headers: { traceparent: '00-1' } })
    expect(await heard.first).toEqual(['{"id":1}', '00-1'])
    await server.publish('troupe.queues.orders', '{"id":2}')
    const values: unknown[] = []
    for await (const message of orders.receive()) {
      values.push(message.value)
      await message.acknowledge()
      if (values.length === 2) break
    }
    expect(values).toEqual([{ id: 1 }, { id: 2 }])
  })

  test('a subscription to a topic in NATS reads each record once and in order, although NATS is killed and restarted', async () => {
    const server = await start()
    const troupe = await connect(server.address)
    const numbers = troupe.topic(defineTopic<number>('numbers', { partitions: 1 }))
    const read: number[] = []
    const reading = (async () => {
      for await (const { records } of numbers.subscribe({ from: 'earliest' })) {
        if (read.push(...records.map(({ value }) => value)) >= 40) break
      }
    })()
    for (let number = 0; number < 40; number++) {
      if (number === 20) await server.kill()
      if (number === 20) await server.restart()
      await numbers.publish(number)
    }
    await reading
    expect(read).toEqual(Array.from({ length: 40 }, (_, number) => number))
  })

  test('after a topic in NATS was deleted and created again, a subscription reads the new topic from its first record', async () => {
    const server = await start()
    const troupe = await connect(server.address, { durability: 'os', onWarning: () => undefined })
    const names = troupe.topic(defineTopic<string>('names', { partitions: 1 }))
    const read = async (from: 'earliest' | 'latest'): Promise<string | undefined> => {
      for await (const { records } of names.subscribe({ from })) return records[0]?.value
      return undefined
    }
    for (const name of ['a', 'b', 'c']) await names.publish(name)
    const later = read('latest')
    await until(async () => (await server.ask('CONSUMER.NAMES.troupe-topics-names')).total === 1)
    await server.ask('STREAM.DELETE.troupe-topics-names')
    const earliest = read('earliest')
    await names.publish('new')
    expect(await Promise.all([later, earliest])).toEqual(['new', 'new'])
  })

  test('a worker fails with CONFLICT if the NATS stream that is named like its queue stores other subjects', async () => {
    const server = await start()
    await server.ask('STREAM.CREATE.troupe-queues-jobs', { name: 'troupe-queues-jobs', subjects: ['other'] })
    const worker = (await connect(server.address)).queue(jobs).work(() => undefined)
    await expect(worker.ended).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  test('when a connection to NATS falls silent, the driver replaces it: each message is stored once, and the worker continues', async () => {
    const server = await start()
    const line = await WeakLine.to(server.address)
    ends.push(() => line.close())
    const weak = await connect(line.address.replace('http', 'nats'))
    const done = work(weak)
    await weak.queue(jobs).send('before')
    await until(() => done.includes('before'))
    // If the acknowledgement were lost in the silence, the message would rightly be delivered again.
    while ((await weak.queue(jobs).stats()).leased > 0) await sleep(20)
    line.silence()
    await weak.queue(jobs).send('meanwhile', { timeout: 60_000 })
    await until(() => done.includes('meanwhile'))
    await sleep(3000)
    expect(done).toEqual(['before', 'meanwhile'])
  })
})
