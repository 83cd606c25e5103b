import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import type { TroupeQueue } from '../../../../../src/api/message/queue/troupe-queue.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../../src/api/message/retry.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { openWith } from '../open-with.ts'
import { openWorld } from '../world.ts'

const Email = z.object({ to: z.string() })
const emails = defineQueue('emails', { schema: Email, retry: fixedDelay(1000), maxAttempts: 3 })
const texts = defineQueue<string>('texts', { retry: fixedDelay(1000), maxAttempts: 3 })

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const collected: Item[] = []
  for await (const item of items) collected.push(item)
  return collected
}

describe('sending', () => {
  test('sending a value that does not fit the schema fails with the issues, and sends nothing', async () => {
    const { troupe } = openWorld()
    const queue = troupe.queue(emails)
    const issues = [expect.objectContaining({ path: ['to'] })]
    const sent = queue.send({ to: 7 } as unknown as { to: string })
    await expect(sent).rejects.toMatchObject({ code: 'VALIDATION', details: { issues } })
    expect((await queue.stats()).waiting).toBe(0)
  })

  test('`send` refuses an unknown option or a wrong value, and sends nothing', async () => {
    const queue = openWorld().troupe.queue(texts)
    await expect(queue.send('a', { dely: 5 } as object)).rejects.toThrow("did you mean 'delay'?")
    await expect(queue.send('a', { priority: 10 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(queue.send('a', { delay: 1, at: 5 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(queue.send(Symbol.iterator as unknown as string)).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
    await expect(queue.send(new Uint8Array(256 * 1024 * 1024) as unknown as string)).rejects.toMatchObject({
      code: 'TOO_LARGE',
    })
    expect((await queue.stats()).waiting).toBe(0)
  })

  test('sending on a driver without queues fails with UNSUPPORTED', async () => {
    const { driver } = openWorld()
    const send = openWith({ name: 'plain', maps: driver.maps, close: () => driver.close() })
      .queue(texts)
      .send('a')
    await expect(send).rejects.toMatchObject({ code: 'UNSUPPORTED', details: { driver: 'plain', facet: 'queues' } })
  })

  test('a message can carry the headers of another one, without those that the engine added', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    const seen: Readonly<Record<string, string>>[] = []
    queue.work(({ headers }) => void seen.push(headers))
    const headers = {
      traceparent: '00-1',
      'troupe-parent': '[0,"flow","q"]',
      'troupe-large': '9.9',
      'troupe-firing': 'a@1',
    }
    await queue.send('on', { headers })
    await pass(1)
    expect(seen).toEqual([{ traceparent: '00-1', 'troupe-firing': 'a@1' }])
  })

  test('a message whose time is in the past is delivered at once, and one whose time is in the future is not delivered early', async () => {
    const { troupe, time, pass } = openWorld()
    const seen: string[] = []
    troupe.queue(texts).work(({ value }) => void seen.push(`${value} at ${time.now()}`), { concurrency: 4 })
    await troupe.queue(texts).send('late', { at: time.wallTime() - 5000 })
    await troupe.queue(texts).send('soon', { delay: 30_000 })
    await pass(29_999)
    expect(seen).toEqual(['late at 0'])
    await pass(1)
    expect(seen).toEqual(['late at 0', 'soon at 30000'])
    const years = 5 * 365 * 86_400_000
    await troupe.queue(texts).send('far', { delay: years })
    await pass(years - 1)
    expect(seen).toHaveLength(2)
    await pass(1)
    expect(seen).toHaveLength(3)
  })
})

describe('a worker', () => {
  test('while a message waits for its retry, a worker handles messages of other keys, and no later ones of its key', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    await queue.sendAll(['a1', 'a2', 'a3'], { key: 'a' })
    await queue.sendAll(['b1', 'b2'], { key: 'b' })
    const done: string[] = []
    let failures = 1
    queue.work(
      ({ value }) => {
        if (value === 'a1' && failures-- > 0) throw new Error('not yet')
        done.push(value)
      },
      { concurrency: 8 },
    )
    await pass(999)
    expect(done).toEqual(['b1', 'b2'])
    await pass(1)
    expect(done).toEqual(['b1', 'b2', 'a1', 'a2', 'a3'])
  })

  test('a message that the retry policy rejects becomes a dead letter at once', async () => {
    const { troupe, pass } = openWorld()
    const retry = (error: unknown) => (error instanceof RangeError ? 'reject' : 10)
    const queue = troupe.queue(defineQueue<string>('classes', { retry }))
    await queue.send('x')
    queue.work(() => Promise.reject(new RangeError('never')))
    await pass(5)
    expect(await collect(queue.deadLetters())).toMatchObject([{ death: 'rejected', attempts: 1 }])
  })

  test('a worker extends the lease of a message while its handler runs', async () => {
    const { troupe, driver, time, pass } = openWorld()
    const queue = troupe.queue(defineQueue<string>('slow', { lease: 1000 }))
    await queue.send('x')
    let runs = 0
    queue.work(async () => {
      runs += 1
      await new Promise<void>((resolve) => void time.at(time.now() + 10_000, resolve))
    })
    await pass(9999)
    expect([runs, (await queue.stats()).leased]).toEqual([1, 1])
    await pass(1)
    expect((await driver.queueAdmin.stats('slow', {})).leased).toBe(0)
  })

  test('when a worker drains, its handlers finish, messages that wait in it go back to the queue, and an abandoned handler counts as a failed attempt', async () => {
    const { troupe, time, pass } = openWorld()
    const queue = troupe.queue(texts)
    await queue.sendAll(['quick', 'endless', 'waiting 1', 'waiting 2'])
    const signals: AbortSignal[] = []
    const worker = queue.work(
      async ({ value }, { signal }) => {
        signals.push(signal)
        const duration = value === 'quick' ? 100 : 1e9
        await new Promise<void>((resolve) => void time.at(time.now() + duration, resolve))
      },
      { concurrency: 2, prefetch: 2 },
    )
    await pass(10)
    const draining = worker.drain({ timeout: 5000 })
    await pass(6000)
    expect(await draining).toEqual({ finished: 1, released: 2, abandoned: 1 })
    expect(signals.map(({ aborted }) => aborted)).toEqual([false, true])
    expect(await queue.stats()).toMatchObject({ waiting: 3, leased: 0, consumers: [] })
  })

  test('a worker drains with its Troupe, and its handlers can use the Troupe until the last one is done', async () => {
    const { troupe, time, pass } = openWorld()
    const queue = troupe.queue(texts)
    await queue.sendAll(['first', 'second'])
    const aborted: boolean[] = []
    const worker = queue.work(
      async ({ value }, { signal, set }) => {
        await new Promise<void>((resolve) => void time.at(time.now() + 100, resolve))
        await troupe.map(defineMap<string>('seen')).set('by call', value)
        set(defineMap('seen'), 'by commit', value)
        aborted.push(signal.aborted)
      },
      { concurrency: 1, prefetch: 1 },
    )
    await pass(10)
    let facts: unknown
    const draining = troupe.drain({ timeout: Number.POSITIVE_INFINITY }).then(() => 'drained')
    time.at(time.now() + 95, () => {
      facts = [troupe.signal.aborted, aborted]
    })
    await pass(1000)
    expect(facts).toEqual([true, [false]])
    expect(await draining).toBe('drained')
    expect(await worker.drain()).toEqual({ finished: 1, released: 1, abandoned: 0 })
  })

  test('a worker ends at once when its Troupe closes, even while it drains', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    await queue.send('endless')
    const reasons: unknown[] = []
    const worker = queue.work(
      (_, { signal }) =>
        new Promise(() => {
          signal.addEventListener('abort', () => reasons.push(signal.reason))
        }),
    )
    await pass(10)
    const both = [worker.drain(), worker.drain(), troupe.drain()]
    await pass(10)
    await troupe.close()
    expect(await Promise.all(both)).toMatchObject([{ abandoned: 1 }, { abandoned: 1 }, undefined])
    expect(reasons.length).toBe(1)
  })

  test('if a handler goes on after its commit, its signal aborts when the worker ends', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    await queue.send('a')
    const reasons: unknown[] = []
    const worker = queue.work(async (_message, context) => {
      await context.commit()
      await new Promise<void>((resolve) => {
        context.signal.addEventListener('abort', () => {
          reasons.push(context.signal.reason)
          resolve()
        })
      })
    })
    await pass(10)
    expect([reasons, await queue.stats()]).toMatchObject([[], { waiting: 0, leased: 0 }])
    await worker.close()
    expect(reasons).toMatchObject([{ message: 'the worker has ended' }])
  })

  test('a message that does not fit the schema goes back to the queue for 30 s, then becomes a dead letter with the issues', async () => {
    const { troupe, pass } = openWorld()
    await troupe.queue(defineQueue<unknown>('emails')).send({ to: 5 })
    await troupe.queue(emails).send({ to: 'ann' })
    const seen: string[] = []
    troupe.queue(emails).work(({ value }) => void seen.push(value.to))
    await pass(1)
    expect(seen).toEqual(['ann'])
    expect(await troupe.queue(emails).stats()).toMatchObject({ delayed: 1, dead: 0 })
    await pass(40_000)
    const [dead] = await collect(troupe.queue(emails).deadLetters())
    expect(dead).toMatchObject({ death: 'validation', value: { to: 5 } })
    expect(dead?.lastError).toMatchObject({ code: 'VALIDATION', issues: [{ path: ['to'] }] })
  })

  test('a worker ends without an error when the Troupe closes', async () => {
    const { troupe } = openWorld()
    const worker = troupe.queue(texts).work(() => undefined)
    await troupe.close()
    await expect(worker.ended).resolves.toBeUndefined()
  })
})

describe('a worker of batches', () => {
  const jobs = defineQueue<number>('jobs', { retry: fixedDelay(1000), maxAttempts: 3 })

  test('a batch handler starts when its batch is full or the first message has waited long enough', async () => {
    const { troupe, time, pass } = openWorld()
    const queue = troupe.queue(jobs)
    await queue.sendAll([1, 2, 3, 4, 5])
    const batches: string[] = []
    queue.workBatches(
      (messages) => void batches.push(`${messages.map(({ value }) => value).join()} at ${time.now()}`),
      {
        size: 2,
        linger: 50,
      },
    )
    await pass(49)
    expect(batches).toEqual(['1,2 at 0', '3,4 at 0'])
    await pass(1)
    expect(batches[2]).toBe('5 at 50')
    await pass(1000)
    await queue.send(6)
    await pass(49)
    await queue.send(7)
    await pass(0)
    expect(batches[3]).toBe('6,7 at 1099')
    expect(await queue.stats()).toMatchObject({ waiting: 0, leased: 0, dead: 0 })
  })

  test('in a batch, single messages can fail without their effects, while the others are acknowledged', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    const next = defineQueue<number>('next')
    const [, second] = await queue.sendAll([1, 2, 3])
    const seen: string[] = []
    const failures: string[] = []
    queue.workBatches(
      (messages, context) => {
        seen.push(messages.map(({ value, attempt }) => `${value}#${attempt}`).join())
        for (const message of messages) {
          context.of(message).emit(next, message.value)
          if (message.value === 2 && message.attempt === 1) context.fail(message, new Error('not two'))
        }
      },
      { size: 3, onFailure: ({ message }) => failures.push(message) },
    )
    await pass(100)
    expect(await queue.stats()).toMatchObject({ delayed: 1, leased: 0 })
    expect((await queue.inspect(second?.id ?? ''))?.lastError).toMatchObject({ message: 'not two' })
    expect((await collect(troupe.queue(next).peek())).map(({ value }) => value)).toEqual([1, 3])
    await pass(2000)
    expect([seen, failures]).toEqual([['1#1,2#1,3#1', '2#2'], ['not two']])
  })

  test('when a batch handler throws, all messages that it has not committed fail; a batch has at most one message of each key', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    await queue.sendAll([1, 2], { key: 'k' })
    await queue.sendAll([3])
    const seen: number[][] = []
    queue.workBatches(
      async (messages, context) => {
        seen.push(messages.map(({ value }) => value))
        for (const message of messages) if (message.value === 3) await context.of(message).commit()
        if (seen.length === 1) throw undefined
      },
      { size: 10 },
    )
    await pass(999)
    expect(await queue.stats()).toMatchObject({ waiting: 1, delayed: 1, leased: 0 })
    await pass(2000)
    expect(seen).toEqual([[1, 3], [1], [2]])
  })

  test('a worker of batches refuses malformed options by name, and gives waiting messages back when it drains', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    expect(() => queue.workBatches(() => undefined, { size: 0 })).toThrow('`size` must be an integer from 1 to')
    await queue.sendAll([1, 2, 3])
    const worker = queue.workBatches(() => undefined, { size: 10, linger: 1000 })
    await pass(10)
    expect(await worker.drain()).toEqual({ finished: 0, released: 3, abandoned: 0 })
    expect(await queue.stats()).toMatchObject({ waiting: 3, consumers: [] })
  })
})

describe('emitting in a handler', () => {
  /** Its handlers change the key of `sums` that equals the key of their message. */
  const placed = defineQueue<string>('placed', { placement: 'p' })
  const next = defineQueue<number>('next', { placement: 'p' })
  const sums = defineMap<number>('sums', { placement: 'p' })
  const events = defineTopic<string>('events')

  test('everything that a handler changes through its context happens together with the acknowledgement, and the last change of a key counts', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(placed)
    const { id } = await queue.send('x', { key: 'k' })
    queue.work((_, context) => {
      context.emit(next, 1)
      context.set(sums, 'k', 1)
      context.set(sums, 'k', 2)
      context.publish(events, 'done')
      context.result({ ok: true })
    })
    await pass(1)
    expect((await troupe.map(sums).get('k'))?.value).toBe(2)
    expect((await troupe.queue(next).stats()).waiting).toBe(1)
    expect(await queue.inspect(id)).toMatchObject({ state: 'done', result: { ok: true } })
    expect((await troupe.topic(events).groups()).length).toBe(0)
  })

  test('a handler that publishes null to a compacted topic deletes the key', async () => {
    const { troupe, pass } = openWorld()
    const names = defineTopic<string | null>('names', { compact: true })
    await troupe.topic(names).publish('Ann', { key: 'a' })
    const table = await troupe.topic(names).table()
    expect(table.get('a')).toBe('Ann')
    await troupe.queue(texts).send('x')
    troupe.queue(texts).work((_, context) => context.publish(names, null, { key: 'a' }))
    await pass(1)
    expect(table.size).toBe(0)
    await table.close()
  })

  test('when a handler throws, none of the messages and changes that it has made through its context take effect', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    const { id } = await queue.send('x')
    queue.work((_, context) => {
      for (let at = 0; at < 3; at++) context.emit(next, at)
      context.set(sums, 'k', 1)
      throw new Error('after three')
    })
    await pass(1)
    expect((await troupe.queue(next).stats()).waiting).toBe(0)
    expect(await troupe.map(sums).get('k')).toBeUndefined()
    expect((await queue.inspect(id))?.attempts).toBe(1)
  })

  test('an emitted value that does not fit its schema fails the attempt', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(texts)
    const { id } = await queue.send('x')
    queue.work((_, context) => context.emit(emails, { to: 1 } as unknown as { to: string }))
    await pass(1)
    expect((await queue.inspect(id))?.lastError).toMatchObject({ code: 'VALIDATION' })
  })
})

describe('dead letters', () => {
  async function threeDead(): Promise<{ queue: TroupeQueue<string>; pass: (duration: number) => Promise<void> }> {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(defineQueue<string>('poison', { retry: () => 'reject' }))
    await queue.sendAll(['a', 'b', 'c'])
    const worker = queue.work(() => Promise.reject(new Error('no')))
    await pass(1)
    await worker.close()
    return { queue, pass }
  }

  test('redrive sends back a limited number of dead letters, with their attempts reset to 0', async () => {
    const { queue } = await threeDead()
    expect(await queue.redrive({ limit: 2 })).toBe(2)
    expect(await queue.stats()).toMatchObject({ waiting: 2, dead: 1 })
    expect((await collect(queue.peek())).map(({ value, attempts }) => [value, attempts])).toEqual([
      ['a', 0],
      ['b', 0],
    ])
  })

  test('redrive sends back the dead letters that a filter selects', async () => {
    const { queue } = await threeDead()
    expect(await queue.redrive({ filter: ({ value }) => value !== 'b' })).toBe(2)
    expect((await collect(queue.deadLetters())).map(({ value }) => value)).toEqual(['b'])
  })

  test('redrive refuses an asynchronous filter, which would accept every dead letter', async () => {
    const { queue } = await threeDead()
    const later = (async ({ value }: { value: unknown }) => value === 'b') as unknown as () => boolean
    await expect(queue.redrive({ filter: later })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect((await queue.stats()).dead).toBe(3)
  })

  test('`redrive` with a rate sends each dead letter back once, even if the message becomes a dead letter again meanwhile', async () => {
    const { queue, pass } = await threeDead()
    const tries: string[] = []
    queue.work(({ value }) => {
      tries.push(value)
      throw new Error('still no')
    })
    const redriven = queue.redrive({ rate: { limit: 1, per: 1000 } })
    await pass(20_000)
    expect(await redriven).toBe(3)
    expect(tries).toEqual(['a', 'b', 'c'])
  })

  test('with `keepRules`, a tool can redrive dead letters without changing the options of their queue, and they return to their old places in their key', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(defineQueue<string>('poison', { retry: () => 'reject', limit: 3 }))
    await queue.sendAll(['a', 'b'], { key: 'k' })
    const worker = queue.work(() => Promise.reject(new Error('no')))
    await pass(1)
    await worker.close()
    await queue.send('c', { key: 'k' })
    const tool = troupe.queue(defineQueue<string>('poison', { keepRules: true }))
    expect(await tool.redrive({ filter: ({ value }) => value === 'b' })).toBe(1)
    expect((await collect(tool.peek())).map(({ value }) => value)).toEqual(['b', 'c'])
    await tool.send('d')
    await expect(tool.send('e')).rejects.toMatchObject({ code: 'FULL' })
    expect(() => defineQueue('poison', { keepRules: true, limit: 5 })).toThrow('`limit` cannot be')
  })

  test('redriven messages return no faster than the given rate', async () => {
    const { queue, pass } = await threeDead()
    const redriven = queue.redrive({ rate: { limit: 1, per: 1000 } })
    await pass(1500)
    expect((await queue.stats()).dead).toBe(1)
    await pass(5000)
    expect(await redriven).toBe(3)
  })
})

test('sendAll sends nothing if its iterable throws', async () => {
  const { troupe } = openWorld()
  const queue = troupe.queue(texts)
  function* broken(): Generator<string> {
    yield 'a'
    throw new Error('no more')
  }
  await expect(queue.sendAll(broken())).rejects.toThrow('no more')
  expect((await queue.stats()).waiting).toBe(0)
})

test('in a `receive` loop the program acknowledges messages itself, and messages that it has not settled go back to the queue when the loop ends', async () => {
  const { troupe } = openWorld()
  const queue = troupe.queue(texts)
  await queue.sendAll(['a', 'b', 'c'])
  for await (const message of queue.receive({ prefetch: 3 })) {
    if (message.value === 'b') break
    await message.acknowledge()
    await expect(message.acknowledge()).rejects.toMatchObject({ code: 'FENCED' })
  }
  expect((await collect(queue.peek())).map(({ value }) => value)).toEqual(['b', 'c'])
})

test('a schedule fires once at each due time, and setting it again changes nothing', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(texts)
  const firings: string[] = []
  queue.work(({ value, headers }) => void firings.push(`${value} ${headers['troupe-firing']?.split('@')[0]}`))
  for (let start = 0; start < 3; start++) await troupe.schedule(texts, 'beat', { every: 1000 }, { value: 'tick' })
  await pass(3500)
  expect(firings).toEqual(['tick beat', 'tick beat', 'tick beat'])
  expect(await troupe.schedules.list()).toMatchObject([{ id: 'beat', queue: 'texts', missedCount: 0, value: 'tick' }])
  expect(await troupe.schedules.remove(texts, 'beat')).toBe(true)
  await pass(5000)
  expect(firings.length).toBe(3)
  const never = troupe.schedule(texts, 'never', { cron: 'never' }, { value: 'x' })
  await expect(never).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})
