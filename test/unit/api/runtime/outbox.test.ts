import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue, type SendOptions } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { EngineMeasures } from '../../../../src/api/runtime/engine-measures.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { defineWorkflow } from '../../../../src/api/workflow/definition/define.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { pause } from '../../../../src/call/pause.ts'
import type { QueueAdmin } from '../../../../src/contract/contract.ts'
import { EnginePair } from './engine-pair.ts'

const counts = defineMap<number>('counts')
const jobs = defineQueue<unknown>('jobs', { maxAttempts: 3 })
const local = defineQueue<number>('local')
const events = defineTopic<unknown>('events', { partitions: 2 })
const outbox = defineQueue('troupe/outbox/broker')

function emit(troupe: Troupe, value: unknown, options: SendOptions = {}): Promise<void> {
  return troupe.transaction(async (t) => t.emit(jobs, value, options))
}

function failing(code: ConstructorParameters<typeof TroupeError>[0]): () => never {
  return () => {
    throw new TroupeError(code, 'the broker says no')
  }
}

describe('a commit that sends to another engine', () => {
  test('the other engine gets the message and the record as they were sent, with their rules', async () => {
    const pair = new EnginePair()
    const troupe = pair.open()
    await troupe.transaction(async (t) => {
      t.set(counts, 'a', 1)
      t.emit(jobs, new Map([[1, 2]]), { key: 'k', headers: { h: '1' } })
      t.publish(events, 'e', { key: 'x'.repeat(4000), headers: { h: '2' } })
    })
    await pair.pass(10)
    expect(pair.values).toEqual([new Map([[1, 2]]), 'e'])
    expect(pair.arrived).toMatchObject([
      { queue: { name: 'jobs', rules: jobs.rules }, message: { key: 'k', delay: 0, ttl: Number.POSITIVE_INFINITY } },
      { topic: { name: 'events', rules: events.rules }, key: 'x'.repeat(4000) },
    ])
    expect(pair.arrived.map((each) => (each.type === 'send' ? each.message : each).headers)).toEqual([
      { h: '1' },
      { h: '2' },
    ])
    expect(await troupe.queue(outbox).stats()).toMatchObject({ waiting: 0, leased: 0 })
  })

  test('the record that deletes a key of a compacted topic arrives without a payload', async () => {
    const pair = new EnginePair({ lacks: [] })
    const prices = defineTopic<number | null>('prices', { compact: true })
    await pair.open().transaction(async (t) => t.publish(prices, null, { key: 'tea' }))
    await pair.pass(10)
    expect(pair.arrived).toMatchObject([{ key: 'tea', payload: new Uint8Array(0) }])
  })

  test('a transaction that fails sends nothing', async () => {
    const pair = new EnginePair()
    const failed = pair.open().transaction(async (t) => {
      t.emit(jobs, 1)
      throw new Error('no')
    })
    await expect(failed).rejects.toThrow('no')
    await pair.pass(1000)
    expect(pair.arrived).toEqual([])
  })

  test('a commit is refused if the other engine lacks a feature or could not store the message', async () => {
    const pair = new EnginePair({
      checkOutgoing: (effect) => effect.type === 'send' && effect.message.payload.length > 99 && failing('TOO_LARGE')(),
    })
    const troupe = pair.open()
    const commit = (value: string, options: SendOptions): Promise<void> =>
      troupe.transaction(async (t) => {
        t.set(counts, 'a', 1)
        t.emit(jobs, value, options)
      })
    await expect(commit('', { priority: 1 })).rejects.toMatchObject({
      details: { driver: 'broker', feature: 'queues.priority' },
    })
    await expect(commit('x'.repeat(100), {})).rejects.toMatchObject({ code: 'TOO_LARGE' })
    const compacted = troupe.transaction(async (t) => t.publish(defineTopic('t', { compact: true }), 1, { key: 'k' }))
    await expect(compacted).rejects.toMatchObject({ details: { feature: 'topics.compact' } })
    expect(await troupe.map(counts).get('a')).toBeUndefined()
  })

  test('a delayed message waits in the outbox, also for an engine without delays, and its `ttl` counts meanwhile', async () => {
    const pair = new EnginePair({ lacks: ['queues.delay'] })
    await emit(pair.open(), 1, { delay: 5000, ttl: 8000 })
    await pair.pass(4990)
    expect(pair.arrived).toEqual([])
    await pair.pass(20)
    expect(pair.arrived).toMatchObject([{ message: { delay: 0, ttl: 3000 } }])
  })

  test('messages that debounce each other meet in their queue', async () => {
    const pair = new EnginePair()
    const troupe = pair.open()
    const handled: unknown[] = []
    troupe.queue(jobs).work(({ value }) => void handled.push(value))
    for (const value of [1, 2]) {
      await emit(troupe, value, { delay: 1000, deduplicate: { id: 'd', mode: 'debounce' } })
      await pair.pass(500)
    }
    await pair.pass(5000)
    expect(handled).toEqual([2])
  })

  test('messages of different keys travel together, and those of one key one after the other', async () => {
    const pair = new EnginePair()
    pair.before = () => pause({ clock: pair.time, scheduler: pair.time }, 100)
    await pair.open().transaction(async (t) => {
      for (let at = 0; at < 200; at++) t.emit(jobs, at, { key: `${at % 100}` })
    })
    await pair.pass(150)
    expect(new Set(pair.values)).toEqual(new Set(Array.from({ length: 100 }, (_, at) => at)))
    await pair.pass(100)
    expect(pair.arrived).toHaveLength(200)
  })

  test('a namespace has its own outbox, which only its programs relay', async () => {
    const pair = new EnginePair()
    const silent = { ...pair.broker, getsRelayed: false }
    await emit(pair.open({ namespace: 'shop' }, { queues: silent }), 1)
    pair.open()
    await pair.pass(1000)
    expect(pair.arrived).toEqual([])
    const shop = pair.open({ namespace: 'shop' })
    await pair.pass(10)
    expect(pair.arrived).toMatchObject([{ queue: { name: 'shop~jobs' } }])
    expect((await shop.cluster.queues()).map(({ name }) => name)).toEqual(['jobs', 'troupe/outbox/broker'])
  })
})

describe('an outbox whose engine fails', () => {
  test.for(['ping', 'status'])(
    'a program is ready within a second while its broker answers no %s, and not while its locks are away',
    async (question) => {
      const pair: EnginePair = new EnginePair({
        [question]: ({ timeout = 0 }) =>
          pause({ clock: pair.time, scheduler: pair.time }, timeout).then(failing('UNREACHABLE')),
      })
      // PostgreSQL has no status, so the driver has that of Kafka.
      Reflect.deleteProperty(pair.store, 'status')
      const began = pair.time.now()
      expect(await pair.during(pair.open().health())).toMatchObject({ isReady: true, isWritable: false })
      expect(pair.time.now() - began).toBeLessThan(1000)
      const locks = { ...pair.store, name: 'locks', ping: async () => failing('UNREACHABLE')() }
      expect((await pair.during(pair.open({}, { queues: pair.broker, locks }).health())).isReady).toBe(false)
    },
  )

  test.each(['UNREACHABLE', 'OUTCOME_UNKNOWN', 'FORBIDDEN', 'FULL'] as const)(
    'after minutes of %s, which health reports, each message arrives in the order of its key',
    async (code) => {
      const pair = new EnginePair()
      const troupe = pair.open()
      pair.before = failing(code)
      for (const value of [1, 2, 3]) await emit(troupe, value, { key: 'k' })
      await pair.pass(130_000)
      const { isReady, isWritable, reasons } = await troupe.health()
      expect([isReady, isWritable]).toEqual([true, false])
      expect(reasons).toEqual([
        expect.stringMatching(`^${code}: the outbox 'troupe/outbox/broker'.*the broker says no`),
      ])
      const { waiting, delayed, leased, dead } = await troupe.queue(outbox).stats()
      expect([waiting + delayed + leased, dead]).toEqual([3, 0])
      expect(pair.warnings.filter((text) => text.includes('outbox'))).toHaveLength(3)
      pair.before = () => undefined
      await pair.pass(16_000)
      expect(pair.values).toEqual([1, 2, 3])
      expect((await troupe.health()).reasons).toEqual([])
    },
  )

  test("a message's own attempts and backoff count in its queue, and not in the outbox", async () => {
    const pair = new EnginePair()
    pair.before = failing('FULL')
    await emit(pair.open(), 1, { maxAttempts: 1, retry: 5, headers: { h: '1' } })
    await pair.pass(10_000)
    pair.before = () => undefined
    await pair.pass(16_000)
    const headers = { h: '1', 'troupe-max-attempts': '1', 'troupe-retry': '5 1 5 0' }
    expect(pair.arrived).toMatchObject([{ message: { headers } }])
  })

  test('a refused message holds up only its key, until an operator removes it', async () => {
    const pair = new EnginePair()
    const troupe = pair.open()
    pair.before = (effect) => effect.type === 'send' && effect.message.headers.bad && failing('TOO_LARGE')()
    await emit(troupe, 'bad', { key: 'a', headers: { bad: '1' } })
    await emit(troupe, 'behind', { key: 'a' })
    await emit(troupe, 'other', { key: 'b' })
    await pair.pass(1000)
    expect(pair.values).toEqual(['other'])
    const [reason = ''] = (await troupe.health()).reasons
    await troupe.queue(outbox).remove(/the message (\S+),/.exec(reason)?.[1] ?? '')
    await pair.pass(20_000)
    expect(pair.values).toEqual(['other', 'behind'])
    expect((await troupe.health()).reasons).toEqual([])
  })

  test('the metrics have the depth of an outbox while its broker does not answer', async () => {
    const pair = new EnginePair()
    const ports = { clock: pair.time, scheduler: pair.time }
    const queueAdmin = { ...pair.store.queueAdmin, queues: failing('UNREACHABLE') } as unknown as QueueAdmin
    const others = new EngineMeasures({ maps: pair.store, queues: { ...pair.broker, queueAdmin } }, ports)
    const usage = () => ({ residentBytes: 1, cpuSeconds: 1 })
    const troupe = pair.open({ metrics: { memories: [], origin: {}, usage, others } })
    await emit(troupe, 1, { delay: 60_000 })
    const { body } = await pair.during(troupe.metrics())
    expect(body).toContain('troupe_queue_messages{queue="troupe/outbox/broker",state="delayed"} 1\n')
    expect(body).toContain('troupe_engine_answered{kind="queue"} 0\n')
  })

  test('another program relays a message whose relay hangs', async () => {
    const pair = new EnginePair()
    pair.before = () => new Promise(() => {})
    await emit(pair.open(), 1)
    await pair.pass(10)
    pair.before = () => undefined
    pair.open()
    await pair.pass(16_000)
    expect(pair.values).toEqual([1])
  })
})

describe('the end of a program with an outbox', () => {
  const slow = (pair: EnginePair) => () => pause({ clock: pair.time, scheduler: pair.time }, 200)

  test.each([
    ['drain', 20],
    ['close', 3],
  ] as const)('`%s` waits until the other engine has the last %d messages of a key', async (method, count) => {
    const pair = new EnginePair()
    const troupe = pair.open()
    pair.before = slow(pair)
    for (let at = 0; at < count; at++) await emit(troupe, at, { key: 'k' })
    await pair.during(troupe[method]())
    expect(pair.values).toEqual(Array.from({ length: count }, (_, at) => at))
  })

  test('a drain ends at its deadline, and the next program relays the rest', async () => {
    const pair = new EnginePair()
    const troupe = pair.open()
    pair.before = slow(pair)
    for (let at = 0; at < 20; at++) await emit(troupe, at, { key: 'k' })
    const began = pair.time.now()
    await pair.during(troupe.drain({ timeout: 500 }))
    expect(pair.time.now() - began).toBeLessThan(550)
    pair.open()
    await pair.pass(5000)
    expect([...new Set(pair.values)]).toEqual(Array.from({ length: 20 }, (_, at) => at))
  })

  test.each(['UNREACHABLE', 'FORBIDDEN'] as const)('a drain does not wait for an engine that says %s', async (code) => {
    const pair = new EnginePair()
    const troupe = pair.open()
    pair.before = failing(code)
    for (const value of [1, 2]) await emit(troupe, value, { key: 'k' })
    const began = pair.time.now()
    await pair.during(troupe.drain({ timeout: 30_000 }))
    expect(pair.time.now() - began).toBeLessThan(1000)
  })
})

describe('a program whose queues are in a broker', () => {
  test('entities with timers and workflows run in the engine of maps, and send to the broker', async () => {
    const cart = defineEntity('cart', {
      state: () => 0,
      handlers: {
        add: (self) => self.setTimer('remind', { delay: 100 }),
        remind: (self) => self.publish(events, 'reminder'),
      },
    })
    const order = defineWorkflow('order', async (run) => {
      await run.sleep(500)
      await run.step('ship', (step) => step.emit(jobs, 'parcel'))
    })
    const pair = new EnginePair({ lacks: ['queues.effects', 'queues.order', 'queues.delay', 'queues.limit'] })
    const troupe = pair.open({ entities: [cart], workflows: [order] })
    await pair.during(troupe.entity(cart, 'a').add())
    await pair.during(troupe.workflow(order).start(undefined))
    await pair.pass(3000)
    expect(pair.values).toEqual(['reminder', 'parcel'])
  })

  test('a schedule fires through the outbox, and is listed, paused and removed under its own names', async () => {
    const pair = new EnginePair()
    const troupe = pair.open({ namespace: 'shop' })
    await troupe.schedule(jobs, 'tick', { every: 1000 }, { value: 7, headers: { h: '1' } })
    await pair.pass(2500)
    expect(pair.values).toEqual([7, 7])
    const [listed] = await troupe.schedules.list()
    expect(listed).toMatchObject({ queue: 'jobs', id: 'tick', value: 7, lastFiring: expect.stringMatching(/^tick@/) })
    expect(listed?.headers).toEqual({ h: '1' })
    const headers = { h: '1', 'troupe-firing': listed?.lastFiring }
    expect(pair.arrived[1]).toMatchObject({ queue: { name: 'shop~jobs' }, message: { key: 'tick', headers } })
    expect(await troupe.schedules.pause(jobs, 'tick')).toBe(true)
    await pair.pass(2000)
    expect(pair.arrived).toHaveLength(2)
    expect([await troupe.schedules.remove(jobs, 'tick'), await troupe.schedules.list()]).toEqual([true, []])
  })

  test('a schedule follows its queue to the broker and back when a program sets it', async () => {
    const pair = new EnginePair()
    for (const queues of [{ other: pair.broker }, { jobs: pair.broker }, { other: pair.broker }]) {
      const troupe = pair.open({}, { queues })
      await troupe.schedule(jobs, 'tick', { every: 1000 }, { value: 7 })
      const kept = (await pair.store.schedules.schedules({})).map(({ queue }) => queue)
      expect(kept).toEqual(['jobs' in queues ? outbox.name : 'jobs'])
    }
  })

  test('a schedule is refused if it would have to know when a message in the broker is done', async () => {
    const troupe = new EnginePair({ lacks: ['queues.order'] }).open()
    for (const overlap of ['skip', 'replace', 'ordered'] as const) {
      const set = troupe.schedule(jobs, 'tick', { every: 1000 }, { value: 7, overlap })
      await expect(set).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    }
    await troupe.schedule(jobs, 'tick', { every: 1000 }, { value: 7 })
  })

  test("calls in the application's own transaction go through the outbox, and cannot acknowledge in the broker", async () => {
    const pair = new EnginePair()
    const troupe = pair.open()
    await troupe.queue(jobs).send(0)
    await troupe.queue(outbox).pause()
    pair.isWithin = true
    await troupe.queue(jobs).send(1)
    const published = await troupe.topic(events).publish(2)
    expect(() => published.offset).toThrow('after your transaction has committed')
    for await (const message of troupe.queue(jobs).receive()) {
      await expect(message.acknowledge()).rejects.toMatchObject({ code: 'UNSUPPORTED' })
      break
    }
    pair.isWithin = false
    expect(pair.values).toEqual([0])
    await troupe.queue(outbox).resume()
    await pair.pass(10)
    expect(pair.values.map(Number).sort((a, b) => a - b)).toEqual([0, 1, 2])
  })
})

describe('`drivers.queues` with the names of queues', () => {
  test('only the named queues move, and the others keep all features and can emit to them', async () => {
    const pair = new EnginePair()
    const troupe = pair.open({}, { queues: { jobs: pair.broker } })
    troupe.queue(local).work(({ value }, context) => [context.emit(jobs, value), context.result('done')])
    expect(await pair.during(troupe.queue(local).request(1, { priority: 9 }))).toBe('done')
    await troupe.queue(defineQueue('jobs', { placement: 'p' })).send(2)
    await pair.pass(10)
    expect(pair.values.map(Number).sort((a, b) => a - b)).toEqual([1, 2])
    await expect(troupe.queue(jobs).send(1, { priority: 9 })).rejects.toMatchObject({ details: { driver: 'broker' } })
    const names = (await troupe.cluster.queues()).map(({ name }) => name)
    expect(names).toEqual(['jobs', 'jobs@p', 'local', 'troupe/outbox/broker'])
  })

  test('a request or a flow that needs a queue of the broker is refused before anything is sent', async () => {
    const pair = new EnginePair()
    const troupe = pair.open({}, { queues: { jobs: pair.broker } })
    await expect(troupe.queue(jobs).request(1)).rejects.toMatchObject({ code: 'UNSUPPORTED' })
    const flow = troupe.queue(local).sendFlow(1, (children) => children.send(jobs, 2))
    await expect(flow).rejects.toThrow("needs the queues 'local' and 'jobs' in one engine")
    await troupe.queue(local).sendFlow(1, (children) => children.send(local, 2))
    expect(pair.arrived).toEqual([])
  })

  test.each([
    [{ 'no name': 1 }, 'a key of `drivers.queues`'],
    [{ 'troupe/timer/cart': 1 }, 'a queue of your application'],
    [{ jobs: 'amqp://broker' }, '`drivers.queues.jobs` must be a driver'],
    [{}, '`drivers.queues` must be a driver'],
  ])('the option %j is refused', (queues, message) => {
    expect(() => new EnginePair().open({}, { queues: queues as never })).toThrow(message)
  })
})
