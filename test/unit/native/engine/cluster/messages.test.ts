import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Delivery, NamedQueue, OutgoingMessage, QueueRules } from '../../../../../src/contract/contract.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

const bytes = (text: string) => new TextEncoder().encode(text)
const text = (content: Uint8Array) => new TextDecoder().decode(content)

function queueOf(rules: Partial<QueueRules> = {}): NamedQueue {
  return { name: 'jobs', rules: { ...RULES, ...rules } }
}

function message(content: string, more: Partial<OutgoingMessage> = {}): OutgoingMessage {
  const plain = { key: '', headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  return { ...plain, payload: bytes(content), ...more }
}

/** Hands each message to `handle`, which settles it. */
async function consume(
  driver: CompleteDriver,
  queue: NamedQueue,
  { credit, signal }: { readonly credit: number; readonly signal?: AbortSignal },
  handle: (message: Delivery) => unknown,
): Promise<void> {
  const options = { consumer: 'worker', credit, ...(signal === undefined ? {} : { signal }) }
  try {
    for await (const delivered of driver.queues.consume(queue, options)) void handle(delivered)
  } catch (error) {
    if (signal?.aborted !== true) throw error
  }
}

describe('a queue of a cluster', () => {
  test.each([true, false])(
    'every message is delivered once if nothing fails (connected to all nodes: %s)',
    async (direct) => {
      const cluster = new TestCluster(['n1', 'n2', 'n3'])
      const driver = cluster.application(direct)
      const got: string[] = []
      for (let at = 0; at < 50; at++) {
        void driver.queues.send(queueOf(), message(`m${at}`, at % 2 === 0 ? { key: `k${at % 7}` } : {}), {})
      }
      void consume(driver, queueOf(), { credit: 8 }, async (delivered) => {
        got.push(text(delivered.payload))
        await delivered.acknowledge({})
      })
      await cluster.run(5000)
      expect(got.sort()).toEqual(Array.from({ length: 50 }, (_, at) => `m${at}`).sort())
      const stats = driver.queueAdmin.stats('jobs', {})
      await cluster.run(100)
      expect(await stats).toMatchObject({ waiting: 0, delayed: 0, leased: 0 })
    },
  )

  test('a consumer that accepts one message at a time gets the messages of all shards, one after the other', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    const got: string[] = []
    let most = 0
    let now = 0
    for (let at = 0; at < 30; at++) void driver.queues.send(queueOf(), message(`m${at}`, { key: `k${at}` }), {})
    await cluster.run(3000)
    void consume(driver, queueOf(), { credit: 1 }, async (delivered) => {
      now++
      most = Math.max(most, now)
      got.push(text(delivered.payload))
      await delivered.acknowledge({})
      now--
    })
    await cluster.run(5000)
    expect(got.length).toBe(30)
    expect(most).toBeLessThanOrEqual(2)
  })

  // While credit moves between two shards, both may use it. So a consumer may hold more messages for a moment, but a
  // worker runs no more handlers than it allows.
  test('a worker runs no more handlers at once than its `concurrency`, whichever shards the messages are in', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    const computer = cluster.computerOf(driver)
    const random = cluster.random.fork()
    const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random })
    const queue = troupe.queue(defineQueue<number>('jobs'))
    for (let at = 0; at < 60; at++) void queue.send(at, { key: `k${at}` })
    await cluster.run(3000)
    let now = 0
    let most = 0
    let handled = 0
    queue.work(
      async () => {
        most = Math.max(most, ++now)
        await new Promise<void>((resolve) => void computer.at(computer.now() + 20, resolve))
        now--
        handled++
      },
      { concurrency: 1, prefetch: 0 },
    )
    await cluster.run(10_000)
    expect([handled, most]).toEqual([60, 1])
  })

  test('a delayed message is delivered within 250 ms of its time, even without other traffic', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    await cluster.run(2000)
    let deliveredAt = 0
    const sentAt = cluster.queue.now()
    void driver.queues.send(queueOf(), message('later', { delay: 30_000 }), {})
    void consume(driver, queueOf(), { credit: 4 }, async (delivered) => {
      deliveredAt = cluster.queue.now()
      await delivered.acknowledge({})
    })
    await cluster.run(40_000)
    expect(deliveredAt - sentAt).toBeGreaterThanOrEqual(30_000)
    expect(deliveredAt - sentAt).toBeLessThan(30_250)
  })

  test('a message that is not acknowledged in time is delivered again, and the late acknowledgement of the first consumer is refused', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    const attempts: number[] = []
    const late: unknown[] = []
    const queue = queueOf({ leaseMs: 1000 })
    void driver.queues.send(queue, message('slow'), {})
    let first: Delivery | undefined
    void consume(driver, queue, { credit: 4 }, async (delivered) => {
      attempts.push(delivered.attempt)
      if (first === undefined) first = delivered
      else {
        await first.acknowledge({}).catch((error: { code: string }) => late.push(error.code))
        await delivered.acknowledge({})
      }
    })
    await cluster.run(10_000)
    expect(attempts).toEqual([1, 2])
    expect(late).toEqual(['FENCED'])
    expect(first?.lost.aborted).toBe(true)
  })

  test('a retried message is delivered with the next attempt number, and later messages of its key wait for it', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const driver = cluster.application(true)
    const got: string[] = []
    for (const content of ['a1', 'a2']) void driver.queues.send(queueOf(), message(content, { key: 'a' }), {})
    void consume(driver, queueOf(), { credit: 4 }, async (delivered) => {
      got.push(`${text(delivered.payload)} ${delivered.attempt}`)
      if (delivered.attempt === 1 && text(delivered.payload) === 'a1') await delivered.retry(500, bytes('no'), {})
      else await delivered.acknowledge({})
    })
    await cluster.run(6000)
    expect(got).toEqual(['a1 1', 'a1 2', 'a2 1'])
  })

  test('when a consumer ends or its driver closes, its unsettled messages go to other consumers at once', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const [one, two] = [cluster.application(true), cluster.application(false)]
    const got: string[] = []
    void one.queues.send(queueOf(), message('m'), {})
    const abort = new AbortController()
    void consume(one, queueOf(), { credit: 4, signal: abort.signal }, (delivered) =>
      got.push(`one ${delivered.attempt}`),
    )
    await cluster.run(4000)
    const ended = consume(two, queueOf(), { credit: 4 }, (delivered) => got.push(`two ${delivered.attempt}`)).catch(
      ({ code }: { code: string }) => code,
    )
    await cluster.run(1000)
    expect(got).toEqual(['one 1'])
    abort.abort()
    await cluster.run(50)
    expect(got).toEqual(['one 1', 'two 1'])
    void consume(one, queueOf(), { credit: 4 }, (delivered) => got.push(`one ${delivered.attempt}`))
    await cluster.run(100)
    void two.close()
    await cluster.run(50)
    expect(got).toEqual(['one 1', 'two 1', 'one 1'])
    expect(await ended).toBe('CLOSED')
  })

  test('a new leader delivers an unsettled message again, and refuses the settlement of the first delivery', async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
    const driver = cluster.application(false)
    const got: Delivery[] = []
    void driver.queues.send(queueOf(), message('m'), {})
    void consume(driver, queueOf(), { credit: 4 }, (delivered) => got.push(delivered))
    await cluster.run(4000)
    expect(got.length).toBe(1)
    const leader = cluster.nodes[0]?.status().groups.find(({ shard }) => shard === 0)?.leader
    cluster.nodes.find(({ settings }) => settings.node === leader)?.drain(100, () => {})
    await cluster.run(3000)
    expect(got.length).toBe(2)
    expect(got[0]?.lost.aborted).toBe(true)
    const done = got[1]?.acknowledge({})
    await cluster.run(1000)
    await done
  })

  test.each([5, 100, 400])(
    'when nodes drain one after the other, workers finish handlers of %i ms, and no message runs twice',
    { tags: 'long' },
    async (handling) => {
      const cluster = new TestCluster(['n1', 'n2', 'n3'], 3)
      const driver = cluster.application(true)
      const runs = new Map<string, number>()
      let sent = 0
      const send = (): void => {
        void driver.queues.send(queueOf(), message(`m${sent}`, { key: `k${sent++}` }), {})
        if (sent < 1200) cluster.queue.at(cluster.queue.now() + 12, send)
      }
      send()
      void consume(driver, queueOf(), { credit: 100 }, (delivered) => {
        const name = text(delivered.payload)
        runs.set(name, (runs.get(name) ?? 0) + 1)
        cluster.queue.at(cluster.queue.now() + handling, () => void delivered.acknowledge({}).catch(() => {}))
      })
      await cluster.run(4000)
      for (const node of cluster.nodes) {
        const ledBefore = node.status().groups.filter(({ leader }) => leader === node.settings.node)
        node.drain(25_000, () => {})
        await cluster.run(3000)
        const led = node.status().groups.filter(({ leader }) => leader === node.settings.node)
        expect([ledBefore.length > 0, led.length]).toEqual([true, 0])
      }
      await cluster.run(8000)
      expect(runs.size).toBe(1200)
      expect([...runs].filter(([, count]) => count > 1)).toEqual([])
    },
  )

  test('a node that leads a shard for the second time can deliver a message again that it delivered as leader before', {
    tags: 'long',
  }, async () => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'], 1)
    const driver = cluster.application(true)
    let newest: Delivery | undefined
    void driver.queues.send(queueOf(), message('m'), {})
    void consume(driver, queueOf(), { credit: 4 }, (delivered) => {
      newest = delivered
    })
    await cluster.run(4000)
    const led = new Set<unknown>()
    const leaderOf = (at: number) => cluster.nodes[at]?.status().groups.find(({ shard }) => shard === 0)?.leader
    // The preferred leader is suspended three times, and one of the two other nodes leads meanwhile. So one of them
    // leads at least twice.
    for (let round = 0; round < 3; round++) {
      const leader = cluster.nodes.findIndex(({ settings }) => settings.node === leaderOf(0))
      cluster.computers[leader]?.pause()
      await cluster.run(6000)
      led.add(leaderOf((leader + 1) % 3))
      expect(newest?.lost.aborted).toBe(false)
      cluster.computers[leader]?.resume()
      await cluster.run(6000)
    }
    expect(led.size).toBeLessThan(3)
    expect(newest?.lost.aborted).toBe(false)
  })
})
