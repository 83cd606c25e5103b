import { describe, expect, test } from 'vitest'
import type { ReceivedMessage } from '../../../../../src/api/message/queue/troupe-queue.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../../src/api/message/retry.ts'
import type { BatchHandler, HandlerContext } from '../../../../../src/api/message/worker/handler.ts'
import { openWorld } from '../world.ts'

const retry = fixedDelay(1000)
const jobs = defineQueue<string>('jobs', { attemptTimeout: 5000, maxAttempts: 2, retry })
const mails = defineQueue<string>('mails')

describe('a worker whose queue limits the time of an attempt', () => {
  test('a handler that takes too long has failed, and the retry policy decides when the next attempt follows', async () => {
    const { troupe, pass } = openWorld()
    const errors: unknown[] = []
    const policy = defineQueue<string>('jobs', {
      attemptTimeout: 5000,
      retry: (error) => {
        errors.push(error)
        return 1000
      },
    })
    const signals: AbortSignal[] = []
    const failures: string[] = []
    const hangs = (_: unknown, { signal }: HandlerContext): Promise<void> => {
      signals.push(signal)
      return new Promise(() => undefined)
    }
    troupe.queue(policy).work(hangs, { onFailure: ({ message }) => failures.push(message) })
    const { id } = await troupe.queue(policy).send('film')
    await pass(4999)
    expect([signals.length, signals[0]?.aborted]).toEqual([1, false])
    await pass(1)
    expect(signals[0]?.reason).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown', details: { attemptTimeout: 5000 } })
    expect(errors).toEqual([signals[0]?.reason])
    expect(failures).toEqual([
      "the handler of a message of 'jobs' took longer than `attemptTimeout` (5000 ms): raise the limit, or let the handler do less",
    ])
    expect(await troupe.queue(policy).inspect(id)).toMatchObject({ state: 'delayed', attempts: 1 })
    await pass(1000)
    expect(signals).toHaveLength(2)
  })

  test('if a handler commits after `attemptTimeout`, the commit has no effect', async () => {
    const { troupe, time, pass } = openWorld()
    const ends: unknown[] = []
    const works = async (_: unknown, { emit, commit }: HandlerContext): Promise<void> => {
      await new Promise<void>((done) => void time.at(time.now() + 5500, done))
      emit(mails, 'sent')
      ends.push(await commit().catch((error: unknown) => error))
    }
    // The policy takes its time, so the attempt has not been settled yet when the handler commits.
    const slow = () => new Promise<number>((done) => void time.at(time.now() + 2000, () => done(1000)))
    const policy = defineQueue<string>('jobs', { attemptTimeout: 5000, maxAttempts: 1, retry: slow as never })
    troupe.queue(policy).work(works)
    const { id } = await troupe.queue(policy).send('film')
    await pass(8000)
    expect(ends).toEqual([expect.objectContaining({ code: 'FENCED' })])
    expect(await troupe.queue(mails).stats()).toMatchObject({ waiting: 0 })
    expect(await troupe.queue(policy).inspect(id)).toMatchObject({ state: 'dead', death: 'attempts' })
  })

  test('if a handler goes on after `attemptTimeout`, its worker begins with the next message', async () => {
    const { troupe, pass } = openWorld()
    const begun: string[] = []
    const worker = troupe.queue(jobs).work(({ value }) => {
      begun.push(value)
      return value === 'hangs' ? new Promise(() => undefined) : undefined
    })
    for (const value of ['hangs', 'next']) await troupe.queue(jobs).send(value)
    await pass(4999)
    expect(begun).toEqual(['hangs'])
    await pass(1)
    expect(begun).toEqual(['hangs', 'next'])
    expect(await worker.drain()).toEqual({ finished: 0, released: 0, abandoned: 0 })
  })

  test('if a handler begins to commit within `attemptTimeout`, the commit counts, even if its answer comes later', async () => {
    const { troupe, time, pass } = openWorld()
    const full = troupe.queue(defineQueue<string>('mails', { limit: 1 }))
    await full.send('first')
    const failures: string[] = []
    const onFailure = ({ message }: { readonly message: string }): number => failures.push(message)
    troupe.queue(jobs).work((_, { emit }) => emit(mails, 'second'), { onFailure })
    troupe.queue(jobs).work(
      async (_, { emit, commit }) => {
        emit(mails, 'third')
        await commit()
        await new Promise<void>((done) => void time.at(time.now() + 60_000, done))
      },
      { onFailure },
    )
    const sent = [await troupe.queue(jobs).send('a'), await troupe.queue(jobs).send('b')]
    await pass(5500)
    full.work(() => undefined)
    await pass(10_000)
    const found = await Promise.all(sent.map(({ id }) => troupe.queue(jobs).inspect(id)))
    expect(found).toEqual([undefined, undefined])
    expect(failures).toEqual([])
  })

  test('when a batch handler exceeds its time limit, the attempt fails for each message that it has neither committed nor failed', async () => {
    const { troupe, pass } = openWorld()
    const failures: string[] = []
    const works: BatchHandler<string> = async (messages, { of, fail }) => {
      for (const message of messages) {
        if (message.value === 'a') await of(message).commit()
        if (message.value === 'b') fail(message, new Error('no address'))
      }
      return new Promise(() => undefined)
    }
    troupe.queue(jobs).workBatches(works, { size: 3, onFailure: ({ message }) => failures.push(message) })
    await troupe.queue(jobs).sendAll(['a', 'b', 'c'])
    await pass(5100)
    expect(failures.sort()).toEqual([
      'no address',
      expect.stringContaining('took longer than `attemptTimeout` (5000 ms)'),
    ])
  })

  test('the time limit for attempts that a worker has replaces that of its queue', async () => {
    const { troupe, pass } = openWorld()
    const failures: string[] = []
    const hangs = (): Promise<void> => new Promise(() => undefined)
    const onFailure = ({ message }: { readonly message: string }): number => failures.push(message)
    troupe.queue(jobs).work(hangs, { attemptTimeout: 200, onFailure })
    await troupe.queue(jobs).send('a')
    await pass(200)
    expect(failures).toEqual([expect.stringContaining('(200 ms)')])
    expect(() => troupe.queue(jobs).work(hangs, { attemptTimeout: 0 })).toThrow(/attemptTimeout/)
    expect(() => defineQueue('jobs', { attemptTimeout: Number.NaN })).toThrow(/attemptTimeout/)
  })
})

describe('a received message whose queue limits the time of an attempt', () => {
  const receive = async (
    messages: AsyncIterator<ReceivedMessage<string>>,
    pass: (duration: number) => Promise<void>,
  ): Promise<ReceivedMessage<string>> => {
    const next = messages.next()
    await pass(1000)
    const { value } = await next
    return value
  }

  test('a received message that is not settled in time has failed, and can no longer be settled', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    await queue.send('film')
    const messages = queue.receive()[Symbol.asyncIterator]()
    const message = await receive(messages, pass)
    await pass(3999)
    expect(message.signal.aborted).toBe(false)
    await pass(1)
    expect(message.signal.reason).toMatchObject({ code: 'TIMEOUT' })
    await expect(message.acknowledge()).rejects.toMatchObject({
      code: 'FENCED',
      message: expect.stringContaining('its handler took longer'),
    })
    expect((await receive(messages, pass)).attempt).toBe(2)
  })

  test('the signal of a received message that is settled in time does not abort', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    const { id } = await queue.send('film')
    const message = await receive(queue.receive()[Symbol.asyncIterator](), pass)
    await message.acknowledge()
    await pass(10_000)
    expect(message.signal.aborted).toBe(false)
    expect(await queue.inspect(id)).toBeUndefined()
  })
})
