import { Connection } from 'rabbitmq-client'
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { keepBytes } from '../../src/adapter/rabbitmq/body.ts'
import { type RabbitmqDriver, type RabbitmqOptions, rabbitmq } from '../../src/adapter/rabbitmq/rabbitmq.ts'
import { defineQueue, type QueueDefinition } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { FacetName, Feature } from '../../src/contract/contract.ts'
import { open } from '../../src/platform/open.ts'
import { MESSAGE } from '../../src/testing/conformance/scene.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, until } from '../process/os-process.ts'
import { conform } from './conform.ts'
import { AWAY, outlasting } from './denial.ts'
import { closedPort, ODD_PASSWORD, silentServer, warning } from './hosted.ts'
import { outputOfPage } from './page.ts'
import { hasRabbitmq, RabbitmqServer } from './rabbitmq-server.ts'
import { WeakLine } from './weak-line.ts'

/** The facets and features of a driver that RabbitMQ does not support. */
const LACKED: readonly (FacetName | Feature)[] = [
  ...(['expiry', 'atomics'] as const),
  ...([
    'maps',
    'watches',
    'locks',
    'elections',
    'leases',
    'peers',
    'eventualMaps',
    'registers',
    'transactions',
    'nodes',
  ] as const),
  ...(['queueAdmin', 'messages', 'flows', 'schedules', 'topicAdmin'] as const),
]

/** The most bytes of a message at the broker. Hosted brokers have such a limit. */
const MOST_BYTES = 2_000_000

const KILLED = defineQueue<number>('killed')

afterAll(endAll)

describe.skipIf(!hasRabbitmq)('the rabbitmq driver (these tests are skipped without RabbitMQ)', () => {
  let server: RabbitmqServer
  let driver: RabbitmqDriver
  const ends: (() => unknown)[] = []
  beforeAll(async () => {
    server = await RabbitmqServer.start(`max_message_size = ${MOST_BYTES}`)
    driver = rabbitmq(server.address)
    // RabbitMQ 3.10 loses a queue if it is killed in the first moments after the queue was created.
    await (await connect()).queue(KILLED).send(-1)
  })
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end()
  })
  afterAll(async () => {
    await driver?.close()
    await server?.end()
  })

  async function connect(options?: RabbitmqOptions, address = server.address) {
    const troupe = await open({ driver: rabbitmq(address, options) })
    ends.push(() => troupe.close())
    return troupe
  }

  /** Returns an address whose connections outlast `control`, which can block the event loop for many heartbeats. */
  const patient = (): string => `${server.address}?heartbeat=600`

  /** Connects as another program, which uses the client of RabbitMQ directly. */
  function program(): Connection {
    const connection = new Connection(server.address)
    connection.on('error', () => undefined)
    ends.push(() => connection.close())
    return connection
  }

  /** Works off a queue, and returns the values in the order of their handlers. */
  async function values<Value>(queue: QueueDefinition<Value>, options?: RabbitmqOptions): Promise<Value[]> {
    const seen: Value[] = []
    const troupe = await connect(options)
    troupe.queue(queue).work(({ value }) => void seen.push(value))
    return seen
  }

  conform({ driver: () => driver, connect: () => rabbitmq(server.address), lacked: LACKED })

  test('the program of the guide page about RabbitMQ runs', async () => {
    const output = await outputOfPage('rabbitmq', { addresses: { 'amqp://127.0.0.1:5672': server.address } })
    expect(output).toBe('to ann@example.com\n')
  })

  test('messages that other programs send to RabbitMQ are read as JSON, as text or as bytes, with their headers', async () => {
    const foreign = defineQueue<unknown>('foreign')
    const troupe = await connect()
    const seen: unknown[] = []
    troupe.queue(foreign).work(({ value, headers }) => void seen.push([value, headers]))
    const publisher = program().createPublisher({ confirm: true, queues: [{ queue: 'foreign', passive: true }] })
    ends.push(() => publisher.close())
    await until(() =>
      publisher.send('foreign', { from: 'Java' }).then(
        () => true,
        () => false,
      ),
    )
    const headers = { traceparent: '00-1', count: 3, tags: ['a'] }
    await publisher.send({ routingKey: 'foreign', headers }, Buffer.from('{"from":"pika"}'))
    await publisher.send('foreign', '12')
    await publisher.send('foreign', Buffer.from([0xff, 0xfe]))
    await until(() => seen.length === 4)
    expect(seen).toEqual([
      [{ from: 'Java' }, {}],
      [{ from: 'pika' }, { traceparent: '00-1', count: '3', tags: '["a"]' }],
      ['12', {}],
      [new Uint8Array([0xff, 0xfe]), {}],
    ])
  })

  test("with `codec: 'json'`, other programs can read messages in RabbitMQ, and values that JSON would change are refused", async () => {
    const queue = (await connect({ codec: 'json' })).queue(defineQueue<unknown>('to-others'))
    await queue.send({ to: 'Java', at: [1, null] }, { headers: { traceparent: '00-2' } })
    const message = await program().basicGet('to-others')
    expect(message?.body).toEqual({ to: 'Java', at: [1, null] })
    expect(message).toMatchObject({ contentType: 'application/json', durable: true, headers: { traceparent: '00-2' } })
    await expect(queue.send(new Map())).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
  })

  test('a message that another program has sent to RabbitMQ keeps its bytes in later attempts, and as a dead letter', async () => {
    const troupe = await connect()
    const numbers = defineQueue<unknown>('numbers', { maxAttempts: 2, retry: () => 0 })
    const attempts: number[] = []
    troupe.queue(numbers).work(({ attempt }) => {
      attempts.push(attempt)
      throw new Error('no')
    })
    await troupe.queue(numbers).send(1)
    const channel = await program().acquire()
    ends.push(() => channel.close())
    await channel.confirmSelect()
    const body = '{ "id": 12345678901234567890 }'
    const envelope = { routingKey: 'numbers', contentType: 'application/json' }
    await channel.basicPublish(envelope, Buffer.from(body))
    await until(() => attempts.length === 4)
    keepBytes(channel)
    const letters: string[] = []
    const read = async (): Promise<readonly string[]> => {
      const letter = await channel.basicGet({ queue: 'numbers.dead', noAck: true })
      if (letter !== undefined) letters.push(String(letter.body))
      return letters
    }
    await expect.poll(read).toContain(body)
  })

  test('a dead letter in RabbitMQ says why its message died, and a worker can handle it like any other message', async () => {
    const troupe = await connect()
    const mail = defineQueue<string>('letters', { maxAttempts: 2, retry: () => 100 })
    const attempts: number[] = []
    troupe.queue(mail).work(({ attempt }) => {
      attempts.push(attempt)
      throw new Error('no such address')
    })
    await troupe.queue(mail).send('hello')
    const letters: unknown[] = []
    troupe.queue(defineQueue<string>('letters.dead')).work(({ value, headers }) => void letters.push([value, headers]))
    await until(() => letters.length > 0)
    expect(attempts).toEqual([1, 2])
    const error = expect.stringContaining('no such address')
    expect(letters).toEqual([['hello', { 'troupe-death': 'attempts', 'troupe-error': error }]])
  })

  test('a RabbitMQ queue that exists with other arguments is refused with CONFLICT, by `send` and by a worker', async () => {
    await program().queueDeclare({ queue: 'taken', durable: true, arguments: { 'x-queue-type': 'quorum' } })
    const queue = (await connect()).queue(defineQueue<string>('taken'))
    await expect(queue.send('a')).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(queue.work(() => undefined).ended).rejects.toMatchObject({ code: 'CONFLICT' })
  })

  test('a worker continues after somebody has deleted its RabbitMQ queue, and the next `send` creates the queue again', async () => {
    const jobs = defineQueue<string>('deleted')
    const seen = await values(jobs)
    const queue = (await connect()).queue(jobs)
    await queue.send('before')
    await until(() => seen.includes('before'))
    await program().queueDelete('deleted')
    await queue.send('after')
    await until(() => seen.length > 1)
    expect(seen).toEqual(['before', 'after'])
  })

  test('a delayed message arrives even if somebody deletes the RabbitMQ exchange that routes it', async () => {
    const jobs = defineQueue<string>('delayed')
    const seen = await values(jobs)
    const queue = (await connect()).queue(jobs)
    await queue.send('before', { delay: 50 })
    await until(() => seen.includes('before'))
    await program().exchangeDelete({ exchange: 'troupe.delay.0' })
    await queue.send('after', { delay: 50 })
    await until(() => seen.includes('after'))
    expect(seen).toEqual(['before', 'after'])
  })

  test('when a connection to RabbitMQ is closed, its unsettled messages are handled again, and late results of the first handlers have no effect', async () => {
    const jobs = defineQueue<number>('closed')
    const troupe = await connect()
    const runs: number[] = []
    let isOpen = false
    const handler = async ({ value }: { readonly value: number }): Promise<void> => {
      runs.push(value)
      await until(() => isOpen)
    }
    troupe.queue(jobs).work(handler, { concurrency: 10 })
    await Promise.all(Array.from({ length: 10 }, (_, at) => troupe.queue(jobs).send(at)))
    await until(() => runs.length === 10)
    server.control('close_all_connections', 'test')
    isOpen = true
    await until(() => runs.length === 20)
    await troupe.queue(jobs).send(10)
    await until(() => runs.includes(10))
    expect(runs).toHaveLength(21)
  })

  test('acknowledgements to RabbitMQ leave out an earlier message whose handler still runs', async () => {
    const jobs = defineQueue<number>('overtaken', { order: 'none' })
    const troupe = await connect()
    const runs: number[] = []
    const committed = new Set<number>()
    await troupe.queue(jobs).sendAll([0, 1, 2, 3, 4])
    const isAgain = (): boolean => runs.filter((value) => value === 2).length > 1
    troupe.queue(jobs).work(
      async ({ value }, context) => {
        runs.push(value)
        if (value === 2) await until(isAgain)
        else await context.commit().then(() => committed.add(value))
      },
      { concurrency: 10 },
    )
    await until(() => committed.size === 4)
    server.control('close_all_connections', 'test')
    await until(isAgain)
    expect(runs.toSorted((a, b) => a - b)).toEqual([0, 1, 2, 2, 3, 4])
  })

  test('a subscription whose connection to RabbitMQ was closed continues after its last record, and misses none', async () => {
    const prices = defineTopic<number>('prices', { partitions: 2 })
    const reading = (await connect()).topic(prices)
    const seen: number[] = []
    const following = (async () => {
      for await (const { records } of reading.subscribe({ from: 'earliest' })) {
        seen.push(...records.map(({ value }) => value))
        if (seen.length >= 1000) return
      }
    })()
    const values = Array.from({ length: 1000 }, (_, at) => at)
    await (await connect()).topic(prices).publishAll(values.slice(0, 500))
    await until(() => seen.length > 100)
    server.control('close_all_connections', 'test')
    await (await connect()).topic(prices).publishAll(values.slice(500))
    await following
    expect(seen.sort((a, b) => a - b)).toEqual(values)
  })

  test('when the leader of a RabbitMQ stream dies, the records on their way and later ones are stored once and in order', async () => {
    const troupe = await connect({}, patient())
    const [other, led] = ['other', 'led'].map((name) => troupe.topic(defineTopic<number>(name, { partitions: 1 })))
    // The confirmations of a channel count the records of all its streams, but those of a leader only its own.
    for (let value = 0; value < 10; value++) await other?.publish(value)
    await led?.publish(0)
    server.killLeader('led-0', 3)
    await Promise.all([1, 2, 3].map((value) => led?.publish(value, { timeout: 180_000 })))
    for (let value = 4; value < 10; value++) await led?.publish(value)
    const seen: number[] = []
    for await (const { records } of led?.subscribe({ from: 'earliest' }) ?? []) {
      seen.push(...records.map(({ value }) => value))
      if (seen.includes(9)) break
    }
    expect(seen).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9])
  })

  test('while RabbitMQ is out of memory, `send` fails at its timeout with an error that says so, and workers continue', async () => {
    const jobs = defineQueue<number>('blocked')
    const queue = (await connect({}, patient())).queue(jobs)
    await queue.send(1)
    server.control('set_vm_memory_high_watermark', '0')
    ends.push(() => server.control('set_vm_memory_high_watermark', '0.4'))
    const refused = async (): Promise<unknown> => queue.send(2, { timeout: 500 }).catch((error: unknown) => error)
    expect(await refused()).toMatchObject({ code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('blocked') })
    expect(await refused()).toMatchObject({ code: 'TIMEOUT', message: expect.stringContaining('blocked') })
    const seen: number[] = []
    const worker = await connect({}, patient())
    worker.queue(jobs).work(({ value }) => void seen.push(value))
    await until(() => seen.includes(1))
    const sent = queue.send(3, { timeout: 300_000 })
    server.control('set_vm_memory_high_watermark', '0.4')
    await sent
    await until(() => seen.includes(3))
    expect(seen).toEqual([1, 2, 3])
  })

  test('when a connection to RabbitMQ falls silent, its calls end in time, and a worker continues over a new connection', async () => {
    const line = await WeakLine.to(server.address.replace('amqp:', 'http:'))
    ends.push(() => line.close())
    const jobs = defineQueue<number>('silent')
    const weak = (await connect({}, line.address.replace('http:', 'amqp:'))).queue(jobs)
    const seen: number[] = []
    weak.work(({ value }) => void seen.push(value))
    await weak.send(1)
    await until(() => seen.includes(1))
    line.silence()
    await expect(weak.send(2, { timeout: 200 })).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    await (await connect()).queue(jobs).send(3)
    await until(() => seen.includes(3))
    await weak.send(4)
  })

  test('a worker and a subscription in RabbitMQ outlast a denial, and report it', async () => {
    const permit = (pattern: string): string =>
      `rabbit_auth_backend_internal:set_permissions(<<"app">>, <<"/">>, <<".*">>, <<".*">>, <<"${pattern}">>, <<"test">>)`
    server.control(
      'eval',
      `rabbit_auth_backend_internal:add_user(<<"app">>, <<"secret">>, <<"test">>), ${permit('.*')}.`,
    )
    const line = await WeakLine.to(server.address.replace('amqp:', 'http:'))
    ends.push(() => line.close())
    const survivors = await outlasting({
      loops: ['worker', 'subscription'],
      denied: rabbitmq(line.address.replace('http:', 'amqp:'), { username: 'app', password: 'secret' }),
      other: rabbitmq(patient()),
      deny() {
        server.control('eval', `${permit('^$')}.`)
        // RabbitMQ checks the rights of a consumer only when it begins.
        line.cut()
      },
      allow: () => server.control('eval', `${permit('.*')}.`),
    })
    expect(survivors).toEqual(['worker', 'subscription'])
  })

  test('a user with the rights of the guide and an odd password can use queues, retries, topics and groups', async () => {
    const [, pattern] = /'(.*)'/.exec(blocks('docs/reference/engines/rabbitmq.md', 'text').join('')) ?? []
    server.control('add_user', 'least', ODD_PASSWORD)
    server.control('set_permissions', 'least', ...Array.from({ length: 3 }, () => pattern ?? ''))
    const login = `least:${encodeURIComponent(ODD_PASSWORD)}`
    const troupe = await connect({}, server.address.replace('guest:guest', login))
    const mail = troupe.queue(defineQueue<string>('shop.mail', { maxAttempts: 2, retry: () => 100 }))
    mail.work(() => Promise.reject(new Error('no')))
    await mail.send('hello')
    const letters: string[] = []
    troupe.queue(defineQueue<string>('shop.mail.dead')).work(({ value }) => void letters.push(value))
    const orders = troupe.topic(defineTopic<string>('shop.orders', { partitions: 1 }))
    await orders.publish('first')
    for await (const batch of orders.subscribe({ group: 'billing', from: 'earliest' })) {
      await batch.commit()
      break
    }
    await until(() => letters.includes('hello'))
    await expect(troupe.queue(defineQueue('other')).send(1)).rejects.toMatchObject({ code: 'FORBIDDEN' })
  })

  test('without streams, as on Amazon MQ, queues work, a new topic is refused, and one that exists causes a warning', async () => {
    const [known, fresh] = [defineTopic<number>('known', { partitions: 1 }), defineTopic<number>('fresh')]
    await (await connect()).topic(known).publish(1)
    const troupe = await connect({ streams: false })
    await troupe.queue(defineQueue('streamless')).send(1, { delay: 100 })
    const refusal = { code: 'UNSUPPORTED', message: expect.stringContaining('Amazon MQ') }
    await expect(troupe.topic(fresh).publish(1)).rejects.toMatchObject(refusal)
    for (const options of [{}, { group: 'g' }])
      await expect(troupe.topic(fresh).subscribe(options)[Symbol.asyncIterator]().next()).rejects.toMatchObject(refusal)
    const warned = warning('TROUPE_RABBITMQ')
    await troupe.topic(known).publish(2)
    expect(await warned).toContain("'known'")
  })

  test('at the limits of a virtual host for queues and connections, calls reject with OVERLOADED', async () => {
    server.control(
      'eval',
      `rabbit_vhost:add(<<"small">>, <<"test">>),
      rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<"small">>, <<".*">>, <<".*">>, <<".*">>, <<"test">>),
      rabbit_vhost_limit:parse_set(<<"small">>, "{\\"max-queues\\": 0, \\"max-connections\\": 1}", <<"test">>).`,
    )
    const troupe = await connect({}, `${server.address}/small`)
    await expect(troupe.queue(defineQueue('more')).send(1)).rejects.toMatchObject({ code: 'OVERLOADED' })
    const refusal = () => connect({}, `${server.address}/small`).catch((error: unknown) => error)
    await expect.poll(refusal).toMatchObject({ code: 'OVERLOADED' })
  })

  test('a message beyond the size limit of RabbitMQ rejects with TOO_LARGE, also among others', async () => {
    const sender = rabbitmq(server.address)
    ends.push(() => sender.close())
    const send = (bytes: number) =>
      sender.queues.send({ name: 'sized' }, { ...MESSAGE, payload: new Uint8Array(bytes) }, {})
    await send(1)
    const [, large] = await Promise.allSettled([send(1), send(MOST_BYTES + 1000)])
    expect(large).toMatchObject({ reason: { code: 'TOO_LARGE', message: expect.stringContaining(`${MOST_BYTES}`) } })
    await send(1)
  })

  test('a program opens while a node of RabbitMQ is down or hangs, and learns of a wrong password then', async () => {
    const [down, silent] = [`amqp://${await closedPort()}`, `amqp://${await silentServer()}`]
    const drivers = Array.from({ length: 4 }, () => rabbitmq([silent, down, server.address]))
    ends.push(() => Promise.all(drivers.map((each) => each.close())))
    await Promise.all(drivers.map(async (each) => each.connect?.({ timeout: 60_000 })))
    const refusal = () =>
      open({ driver: rabbitmq([server.address, down, down, down], { password: 'guess' }) }).catch(
        (error: unknown) => error,
      )
    await expect.poll(refusal).toMatchObject({ code: 'UNAUTHENTICATED' })
  })

  test('the health says when RabbitMQ is away', async () => {
    const line = await WeakLine.to(server.address.replace('amqp:', 'http:'))
    const troupe = await connect({}, line.address.replace('http:', 'amqp:'))
    line.close()
    expect(await troupe.health({ timeout: 100 })).toEqual(AWAY)
  })

  test('a reader that begins at a time gets the new records of other programs, whatever their `timestamp` is', async () => {
    const topic = (await connect()).topic(defineTopic<string>('stamped', { partitions: 1 }))
    await topic.publish('old')
    const from = { time: Date.now() + 1 }
    const channel = await program().acquire()
    await channel.confirmSelect()
    await channel.basicPublish({ routingKey: 'stamped-0', timestamp: 1 }, 'theirs')
    await channel.close()
    await topic.publish('ours')
    const batches = topic.subscribe({ from })[Symbol.asyncIterator]()
    expect((await batches.next()).value?.records[0]?.value).toBe('theirs')
    await batches.return?.()
  })

  test('`open` rejects if RabbitMQ refuses the login or does not answer, and the password function is called for each connection', async () => {
    const refused = open({ driver: rabbitmq(server.address, { password: 'guess' }) })
    await expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await expect(open({ driver: rabbitmq('amqp://127.0.0.1:1') })).rejects.toMatchObject({ code: 'UNREACHABLE' })
    let asked = 0
    const password = async (): Promise<string> => {
      asked++
      return 'guest'
    }
    const troupe = await connect({ username: 'guest', password })
    troupe.queue(defineQueue('asked')).work(() => undefined)
    await until(() => asked === 2)
  })

  test('when RabbitMQ is killed, no confirmed message is lost, and workers go on after its return', async () => {
    const queue = (await connect()).queue(KILLED)
    const seen = await values(KILLED)
    const confirmed: number[] = []
    let isOver = false
    // If the test fails, the closed Troupe refuses each message at once, and the loop would block the process.
    ends.push(async () => {
      isOver = true
    })
    const sending = (async () => {
      for (let value = 0; !isOver; value++) {
        await queue.send(value, { timeout: 1000 }).then(
          () => confirmed.push(value),
          () => undefined,
        )
      }
    })()
    await until(() => seen.length > 100)
    await server.kill()
    await server.restart()
    const count = seen.length
    await until(() => seen.length > count + 100)
    isOver = true
    await sending
    await until(() => confirmed.every((value) => seen.includes(value)))
    expect(confirmed.length).toBeGreaterThan(200)
  })
})
