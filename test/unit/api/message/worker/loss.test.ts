/** No call takes removed work for done, and no loop or option loses messages without a sign, on both drivers. */

import { describe, expect, test } from 'vitest'
import type { ChildOutcome } from '../../../../../src/api/message/flow.ts'
import type { ReceivedMessage, TroupeQueue } from '../../../../../src/api/message/queue/troupe-queue.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { SkippedRecords } from '../../../../../src/contract/contract.ts'
import { Log } from '../../../../../src/telemetry/log/log.ts'
import { memoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import { TestCluster } from '../../../native/engine/cluster/cluster.ts'
import { openWith } from '../open-with.ts'
import { openWorld, pass, planCron } from '../world.ts'

interface Stage {
  readonly troupe: Troupe
  readonly warnings: readonly string[]
  readonly now: () => number
  readonly pass: (duration: number) => Promise<void>
  /** Opens another Troupe with the same data. */
  readonly another: () => Troupe
}

async function onEngine(): Promise<Stage> {
  const cluster = new TestCluster(['n1'], 1)
  await cluster.run(3000)
  const warnings: string[] = []
  const log = new Log({ wallTime: () => 0 }, ({ message }) => warnings.push(message))
  const another = (): Troupe => {
    const driver = cluster.application(true)
    const clock = cluster.computerOf(driver)
    return createTroupe({ driver, clock, scheduler: clock, random: new SeededRandom(7), log })
  }
  return { troupe: another(), another, warnings, now: () => cluster.queue.wallTime(), pass: (ms) => cluster.run(ms) }
}

async function inMemory(): Promise<Stage> {
  const world = openWorld()
  return { ...world, now: () => world.time.wallTime(), another: () => world.troupe }
}

/** Lets time pass until the call has ended. */
async function done<Value>(stage: Stage, call: Promise<Value>): Promise<Value> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  call.then(end, end)
  for (let step = 0; step < 3000 && !isOver; step++) await stage.pass(10)
  return call
}

async function all<Value>(values: AsyncIterable<Value>, most = Number.POSITIVE_INFINITY): Promise<Value[]> {
  const found: Value[] = []
  for await (const value of values) if (found.push(value) >= most) break
  return found
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const jobs = defineQueue('jobs')
const REFUSED = { code: 'INVALID_ARGUMENT' }

describe.each([
  ['the memory driver', inMemory],
  ['the engine', onEngine],
])('on %s', (_, open) => {
  test.each<[string, (queue: TroupeQueue<unknown>) => Promise<unknown>]>([
    ['remove', (queue) => queue.remove({ deduplicate: 'order' })],
    ['purge', (queue) => queue.purge()],
    ['delete', (queue) => queue.delete()],
  ])('a request and a later `result` fail with NOT_FOUND after `%s` has taken the message', async (_name, end) => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    const request = queue.request(1, { deduplicate: 'order' }).catch((error: unknown) => error)
    await stage.pass(200)
    const id = (await done(stage, queue.inspect({ deduplicate: 'order' })))?.id ?? ''
    await done(stage, end(queue))
    expect(await done(stage, request)).toMatchObject({
      code: 'NOT_FOUND',
      outcome: 'unknown',
      details: { message: id },
    })
    await expect(done(stage, queue.result(id))).rejects.toMatchObject({ code: 'NOT_FOUND' })
  })

  test('a message that is done without a result is not taken for a removed one beside it', async () => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    const { id } = await done(stage, queue.send(1))
    await done(stage, queue.remove((await done(stage, queue.send(2))).id))
    queue.work(() => undefined)
    await expect(done(stage, queue.result(id))).rejects.toThrow('has no result for this message')
  })

  test('a request gets a result that its handler wants to keep for no time', async () => {
    const stage = await open()
    stage.troupe.queue(jobs).work((_message, context) => context.result(42, { retention: 0 }))
    expect(await done(stage, stage.troupe.queue(jobs).request(1, { deduplicate: 'one' }))).toBe(42)
    // A caller whose connection breaks reads the result later.
    await stage.pass(2000)
    expect(await done(stage, stage.troupe.queue(jobs).result({ deduplicate: 'one' }))).toBe(42)
  })

  test('`outcome` answers for a request without a result, and for a `sendAll` that was done in part', async () => {
    const stage = await open()
    const outcomeOf = async (call: Promise<unknown>): Promise<unknown> => {
      const { details } = (await done(
        stage,
        call.catch((error: unknown) => error),
      )) as { details: { operationId: string } }
      return done(stage, stage.troupe.outcome(details.operationId))
    }
    expect(await outcomeOf(stage.troupe.queue(jobs).request(1, { timeout: 300 }))).toBe('committed')
    expect(await outcomeOf(stage.troupe.queue(defineQueue('small', { limit: 1 })).sendAll([1, 2]))).toBe('unknown')
  })

  test('the loops of `deadLetters` and `peek` yield all messages', async () => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    await done(stage, Promise.all([queue.sendAll(numbers(101), { ttl: 1 }), queue.sendAll(numbers(102))]))
    await stage.pass(200)
    expect(await done(stage, all(queue.deadLetters()))).toHaveLength(101)
    expect(await done(stage, all(queue.peek()))).toHaveLength(102)
  })

  test("a flow's child is sent although a deleted dead letter had its deduplication id", async () => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    await done(stage, queue.send('old', { deduplicate: 'page', ttl: 1 }))
    await stage.pass(200)
    expect(await done(stage, queue.purge('dead'))).toBe(1)
    const books = stage.troupe.queue(defineQueue('books'))
    await done(
      stage,
      books.sendFlow(1, ({ send }) => send(jobs, 'new', { deduplicate: 'page' })),
    )
    let outcomes: readonly ChildOutcome[] = []
    books.work(async (_message, context) => {
      outcomes = await context.childOutcomes()
    })
    queue.work(({ value }, context) => context.result(value))
    await stage.pass(1000)
    expect(outcomes).toEqual([{ state: 'done', result: 'new' }])
  })

  test("a flow learns of a child that a handler's message has dropped only after all effects of the handler", async () => {
    const stage = await open()
    const small = defineQueue('small', { limit: 2, overflow: 'drop-oldest' })
    await done(
      stage,
      stage.troupe.queue(small).sendFlow('flow', ({ send }) => send(small, 'child', { ifDead: 'fail' })),
    )
    stage.troupe.queue(jobs).work((_message, { emit }) => {
      for (const value of [1, 2]) emit(small, value)
    })
    await done(stage, stage.troupe.queue(jobs).send(1))
    await stage.pass(500)
    const dead = await done(stage, all(stage.troupe.queue(small).deadLetters()))
    expect(dead.map(({ death }) => death)).toEqual(['overflow', 'overflow'])
  })

  test('a full queue deletes the dropped dead letter that was sent first', async () => {
    const stage = await open()
    const queue = stage.troupe.queue(defineQueue('small', { limit: 2, overflow: 'drop-oldest' }))
    const again = { deduplicate: { id: 'one', mode: 'requeue' } } as const
    for (const value of ['first', 'follower']) await done(stage, queue.send(value, again))
    for (const value of ['a', 'b', 'c', 'd']) await done(stage, queue.send(value))
    expect((await done(stage, all(queue.deadLetters()))).map(({ value }) => value)).toEqual(['follower', 'b'])
  })

  test.each(['replace', 'debounce'] as const)('with %s, a message follows the others of its key', async (mode) => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    const sync = { key: 'ann', deduplicate: { id: 'sync', mode } }
    await done(
      stage,
      Promise.all([queue.send('old', sync), queue.send('event', { key: 'ann' }), queue.send('new', sync)]),
    )
    const order: unknown[] = []
    queue.work(({ value }) => void order.push(value))
    await stage.pass(500)
    expect(order).toEqual(['event', 'new'])
  })

  test('a message cannot be moved behind the end of its `ttl`', async () => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    const { id } = await done(stage, queue.send(1, { ttl: 60_000 }))
    await expect(done(stage, queue.move(id, { at: stage.now() + 61_000 }))).rejects.toMatchObject(REFUSED)
    expect(await done(stage, queue.inspect(id))).toMatchObject({ state: 'waiting' })
    expect(await done(stage, queue.move(id, { at: stage.now() + 50_000 }))).toBe(true)
  })

  test('a schedule that can never fire is refused, but one that has ended can be set again', async () => {
    const stage = await open()
    const [at, value] = [stage.now() + 1000, 1]
    const set = (time: Parameters<Troupe['schedule']>[2], until?: number, id = 'a'): Promise<void> =>
      done(stage, stage.troupe.schedule(jobs, id, time, until === undefined ? { value } : { value, until }))
    await expect(set({ at: at / 1000 })).rejects.toMatchObject(REFUSED)
    await expect(set({ at }, at - 1)).rejects.toMatchObject(REFUSED)
    await expect(set({ every: 5000 }, at)).rejects.toMatchObject(REFUSED)
    await expect(set({ every: 10, from: at }, at - 1)).rejects.toMatchObject(REFUSED)
    await expect(set({ cron: '* * * * *' }, at / 1000)).rejects.toMatchObject(REFUSED)
    expect(await done(stage, stage.troupe.schedules.list())).toEqual([])
    await set({ at }, at)
    await set({ every: 500 }, at, 'b')
    await stage.pass(62_000)
    await set({ at }, at)
    await set({ every: 500 }, at, 'b')
    await expect(set({ at: at - 500 })).rejects.toMatchObject(REFUSED)
  })

  test('a group learns how many records the retention has deleted before it read them', async () => {
    const stage = await open()
    const topic = stage.troupe.topic(defineTopic('payments', { partitions: 1, maxRecords: 5 }))
    await done(stage, topic.reset('billing', 'earliest'))
    await done(stage, topic.publishAll(numbers(12)))
    const skipped: SkippedRecords[] = []
    const [batch] = await done(
      stage,
      all(topic.subscribe({ group: 'billing', onSkipped: (gap) => skipped.push(gap) }), 1),
    )
    expect(batch?.records[0]?.value).toBe(7)
    expect(skipped).toEqual([{ topic: 'payments', partition: 0, count: 7, next: 7n }])
    const onSkipped = (): Promise<void> => Promise.reject(new Error('no gaps'))
    await expect(done(stage, all(topic.subscribe({ group: 'billing', onSkipped }), 1))).rejects.toThrow('no gaps')
    await done(stage, all(topic.subscribe({ from: 'earliest' }), 1))
    expect(stage.warnings).toEqual([])
    await done(stage, all(topic.subscribe({ from: { offsets: new Map([[0, 0n]]) } }), 1))
    expect(stage.warnings).toEqual([expect.stringContaining("'payments' deleted 7 records before a subscription")])
    await expect(done(stage, all(topic.subscribe({ group: 'billing' }), 1))).rejects.toThrow('has deleted 7 records')
  })

  test('a page of `topic.peek` names the offset of the next record', async () => {
    const stage = await open()
    const topic = stage.troupe.topic(defineTopic('payments', { partitions: 1 }))
    await done(stage, topic.publishAll(numbers(101)))
    expect((await done(stage, topic.peek({ partition: 0 }))).next).toBe(100n)
    expect((await done(stage, topic.peek({ partition: 0, from: 1n }))).next).toBeUndefined()
  })

  test('the effects of a handler restore the rules of a queue and a topic that were deleted', async () => {
    const stage = await open()
    const small = defineQueue('small', { limit: 1, overflow: 'drop-oldest' })
    const events = defineTopic('events', { partitions: 1, maxRecords: 1 })
    stage.troupe.queue(jobs).work((_message, { emit, publish }) => {
      emit(small, 1)
      publish(events, 1)
    })
    await done(stage, stage.troupe.queue(jobs).request(1))
    const operator = stage.another()
    await done(stage, Promise.all([operator.queue(defineQueue('small')).delete(), operator.topic(events).delete()]))
    await stage.pass(11_000)
    for (const value of [1, 2, 3]) await done(stage, stage.troupe.queue(jobs).request(value))
    expect(await done(stage, operator.queue(defineQueue('small')).stats())).toMatchObject({ waiting: 1 })
    expect(await done(stage, operator.topic(events).partitions())).toMatchObject([{ records: 1 }])
  })

  test('a queue can be deleted right after its receiver has left with acknowledgements under way', async () => {
    const stage = await open()
    const queue = stage.troupe.queue(jobs)
    await done(stage, queue.sendAll(numbers(20)))
    const receive = async (): Promise<number> => {
      const held: ReceivedMessage<unknown>[] = []
      for await (const message of queue.receive({ prefetch: 20 })) {
        if (held.push(message) < 20) continue
        for (const each of held) each.acknowledge().catch(() => undefined)
        break
      }
      return queue.delete()
    }
    expect(await done(stage, receive())).toBe(0)
  })
})

test('options with which a message could only be lost are refused', async () => {
  const { troupe, time, pass: wait } = openWorld()
  const queue = troupe.queue(jobs)
  const late = { delay: 5000, ttl: 5000 }
  const calls = [
    queue.send(1, late),
    queue.send(1, { at: time.wallTime() + 5001, ttl: 5000 }),
    queue.request(1, late),
    queue.sendAll([1], late),
    queue.sendAll([1, 2], { deduplicate: 'same' }),
    queue.sendFlow(1, ({ send }) => send(jobs, 1, late)),
    queue.sendFlow(1, ({ send }) => send(jobs, 1, { delay: 5000 }), { ttl: 5000 }),
    troupe.transaction('home', 'ann', ({ emit }) => emit(jobs, 1, late)),
  ].map((call) => call.catch((error: unknown) => error))
  await wait(20_000)
  expect(await Promise.all(calls)).toMatchObject(calls.map(() => REFUSED))
  await queue.send(1, { delay: 4999, ttl: 5000 })
})

test('a table is not handed out in part when its Troupe closes', async () => {
  const { troupe } = openWorld()
  const vendor = { version: 1, vendor: 'test' } as const
  const validate = (value: unknown): { value: unknown } => {
    void troupe.close()
    return { value }
  }
  const schema = { '~standard': { ...vendor, validate } }
  await troupe.topic(defineTopic('prices', { partitions: 1 })).publishAll(numbers(300), { key: 'tea' })
  const table = troupe.topic(defineTopic('prices', { partitions: 1, schema })).table()
  await expect(table).rejects.toMatchObject({ code: 'CLOSED' })
})

describe('a burst that brings more messages than the credit', () => {
  function flooded(): { readonly queue: TroupeQueue<unknown>; readonly time: EventQueue } {
    const time = new EventQueue()
    const driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
    const facet = driver.queues
    const consume = facet.consume.bind(facet)
    facet.consume = (queue, options) => {
      // Pause the queue, so that the surplus is not delivered again.
      time.at(time.now() + 1, () => void facet.pause(queue.name, true, {}))
      return consume(queue, { ...options, credit: 5 })
    }
    return { queue: openWith(driver, time).queue(jobs), time }
  }

  test('`receive` gives the messages beyond its `prefetch` back', async () => {
    const { queue, time } = flooded()
    await queue.sendAll(numbers(5))
    let received = 0
    const loop = async (): Promise<void> => {
      for await (const _ of queue.receive({ prefetch: 2 })) if (++received === 1) await queue.pause()
    }
    void loop()
    await pass(time, 500)
    expect(received).toBe(2)
    expect(await queue.stats()).toMatchObject({ leased: 2, waiting: 3 })
  })

  test('a worker keeps its `concurrency`, and gives the other messages back', async () => {
    const { queue, time } = flooded()
    await queue.sendAll(numbers(5))
    let running = 0
    queue.work(
      () =>
        new Promise(() => {
          running++
        }),
      { concurrency: 2 },
    )
    await pass(time, 500)
    expect(running).toBe(2)
    expect(await queue.stats()).toMatchObject({ leased: 2, waiting: 3 })
  })
})
