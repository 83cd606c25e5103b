import { describe, expect, test } from 'vitest'
import type { TroupeError } from '../../../../../src/base/error.ts'
import type { NamedQueue, OutgoingMessage, QueueRules, Queues } from '../../../../../src/contract/contract.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'
import { RULES } from './rules.ts'

const NO_ERROR = new TextEncoder().encode('{}')

function queueOf(rules: Partial<QueueRules>): NamedQueue {
  return { name: 'jobs', rules: { ...RULES, ...rules } }
}

function messageOf(text: string, key: string): OutgoingMessage {
  const plain = { headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  return { ...plain, key, payload: new TextEncoder().encode(text) }
}

interface Step {
  readonly key: string
  readonly number: number
}

/** Many applications that work on one queue, each message for a while. */
class Workforce {
  readonly cluster: TestCluster = new TestCluster(['n1', 'n2', 'n3'])
  /** The messages that were begun, in order, and those that were finished at least once. */
  readonly begun: Step[] = []
  readonly done = new Map<string, Step>()
  readonly #workers: CompleteDriver[] = []
  readonly #queue: NamedQueue
  readonly #sender: Queues

  constructor(rules: Partial<QueueRules>) {
    this.#queue = queueOf(rules)
    this.#sender = this.cluster.application(true).queues
  }

  /** Sends `count` messages of each key. */
  async send(keys: number, count: number): Promise<void> {
    for (let number = 0; number < count; number++) {
      const sent = Array.from({ length: keys }, (_, key) =>
        this.#sender.send(this.#queue, messageOf(String(number), `k${key}`), {}),
      )
      let isDone = false
      void Promise.all(sent).then(() => {
        isDone = true
      })
      while (!isDone) await this.cluster.run(5)
    }
  }

  hire(count: number, credit: number, workMs: number): void {
    for (let at = 0; at < count; at++) {
      const worker = this.cluster.application(at % 2 === 0)
      this.#workers.push(worker)
      void this.#work(worker, credit, workMs)
    }
  }

  /** Kills the oldest worker with its unsettled messages. */
  killOne(): void {
    const worker = this.#workers.shift()
    if (worker !== undefined) this.cluster.kill(worker)
  }

  async finish(count: number): Promise<number> {
    const { queue } = this.cluster
    const begin = queue.now()
    while (this.done.size < count && queue.now() < begin + 600_000) await this.cluster.run(50)
    return queue.now() - begin
  }

  async #work(driver: CompleteDriver, credit: number, workMs: number): Promise<void> {
    const { queue } = this.cluster
    const computer = this.cluster.computerOf(driver)
    for await (const delivered of driver.queues.consume(this.#queue, { consumer: 'worker', credit })) {
      const { key } = delivered
      const step = { key, number: Number(new TextDecoder().decode(delivered.payload)) }
      this.begun.push(step)
      computer.at(queue.now() + workMs, () => {
        this.done.set(`${key}.${step.number}`, step)
        // A worker that was too late, or gets no answer, leaves the message to the next one.
        void delivered.acknowledge({}).catch(() => {})
      })
    }
  }
}

const KEYS = 1000
const MESSAGES = 6000

/** Kills and replaces a worker every two seconds, and crashes one node. */
function disturb(force: Workforce): { cancel: () => void } {
  const { queue } = force.cluster
  let isOver = false
  const crash = (number: number): void => {
    if (isOver) return
    force.killOne()
    force.hire(1, 1, 20)
    if (number === 3) force.cluster.crash('n3')
    queue.at(queue.now() + 2000, () => crash(number + 1))
  }
  queue.at(queue.now() + 2000, () => crash(1))
  const cancel = (): void => {
    isOver = true
  }
  return { cancel }
}

/** Messages that were begun out of their key's order. The last one of a key may be begun again. */
function outOfOrder(begun: readonly Step[]): readonly Step[] {
  const newest = new Map<string, number>()
  return begun.filter(({ key, number }) => {
    const before = newest.get(key) ?? -1
    newest.set(key, number)
    return number !== before && number !== before + 1
  })
}

describe('a queue with many workers', () => {
  test('a thousand keys of a queue stay in order while workers and a node crash, and 16 workers are over 8 times as fast as with one key', {
    tags: 'long',
  }, async () => {
    const one = new Workforce({})
    await one.send(1, 40)
    one.hire(16, 1, 20)
    const alone = (await one.finish(40)) / 40
    const many = new Workforce({})
    await many.send(KEYS, MESSAGES / KEYS)
    many.hire(16, 1, 20)
    const crashes = disturb(many)
    const together = (await many.finish(MESSAGES)) / MESSAGES
    crashes.cancel()
    for (const { begun } of [one, many]) expect(outOfOrder(begun)).toEqual([])
    expect([one.done.size, many.done.size]).toEqual([40, MESSAGES])
    // The unsettled messages of killed workers were begun again, and few others.
    expect(many.begun.length).toBeGreaterThan(MESSAGES)
    expect(many.begun.length).toBeLessThan(MESSAGES + 200)
    expect(alone / together).toBeGreaterThan(8)
  })
})

test.each(['dies', 'is redriven'] as const)(
  'of 10,000 messages only the 100 that fail become dead letters, and `redrive` returns all of them, if a node crashes while a message %s',
  { tags: 'long' },
  async (when) => {
    const cluster = new TestCluster(['n1', 'n2', 'n3'])
    const { queues, queueAdmin, messages } = cluster.application(true)
    const queue = queueOf({ maxAttempts: 2 })
    const poison = (number: number): boolean => number % 100 === 7
    const settled = { good: new Set<number>(), bad: new Set<number>(), count: 0 }
    const refusals: string[] = []
    let isPoisonous = true
    for (let number = 0; number < 10_000; number += 500) {
      for (let at = number; at < number + 500; at++) void queues.send(queue, messageOf(String(at), `k${at % 97}`), {})
      await cluster.run(200)
    }
    void (async () => {
      for await (const delivered of queues.consume(queue, { consumer: 'worker', credit: 256 })) {
        const number = Number(new TextDecoder().decode(delivered.payload))
        const isBad = poison(number) && isPoisonous
        settled[isBad ? 'bad' : 'good'].add(number)
        settled.count++
        const answer = isBad ? delivered.retry(0, NO_ERROR, {}) : delivered.acknowledge({})
        void answer.catch((error: TroupeError) => refusals.push(error.code))
      }
    })()
    for (let round = 0; round < 2000 && settled.bad.size < 50; round++) await cluster.run(5)
    if (when === 'dies') cluster.crash('n3')
    const dead = async (): Promise<number> => {
      const stats = queueAdmin.stats('jobs', {})
      await cluster.run(2000)
      const { waiting, delayed, leased, dead } = await stats
      return waiting + delayed + leased === 0 ? dead : -1
    }
    while ((await dead()) < 0) expect(cluster.queue.now()).toBeLessThan(600_000)
    expect([settled.good.size, settled.bad.size, await dead()]).toEqual([9900, 100, 100])
    isPoisonous = false
    const redriven = messages.redrive('jobs', { limit: 1_000_000, reason: 'attempts' }, { timeout: 60_000 })
    if (when === 'is redriven') {
      await cluster.run(1)
      cluster.crash('n3')
    }
    await cluster.run(10_000)
    // The caller may not learn the number if the leader of a shard was lost.
    const told = await redriven.catch((error: TroupeError) => error.outcome)
    expect(when === 'dies' ? told : 100).toBe(100)
    if (told !== 100) {
      void messages.redrive('jobs', { limit: 1_000_000, reason: 'attempts' }, {})
      await cluster.run(5000)
    }
    expect([settled.good.size, await dead()]).toEqual([10_000, 0])
    // Messages that the crashed node had delivered were delivered again by another one.
    expect(refusals.filter((code) => code !== 'FENCED')).toEqual([])
  },
)
