import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { openWorld } from './world.ts'

const pages = defineQueue<number>('pages', { retry: fixedDelay(1000), maxAttempts: 3 })
const covers = defineQueue<string>('covers')
const books = defineQueue<string>('books', { retry: fixedDelay(1000) })

describe('a flow', () => {
  test('a flow runs only when all its children are done, and each attempt gets all their results', async () => {
    const { troupe, pass } = openWorld()
    const runs: unknown[] = []
    troupe.queue(pages).work(
      async ({ value }, context) => {
        if (value === 2 && context.attempt === 1) throw new Error('out of ink')
        context.result(`page ${value}`)
      },
      { concurrency: 2 },
    )
    troupe.queue(covers).work(() => undefined)
    troupe.queue(books).work(async ({ value }, context) => {
      runs.push([value, await context.children()])
      if (context.attempt === 1) throw new Error('bound badly')
    })
    await troupe.queue(books).sendFlow('atlas', (children) => {
      for (const page of [1, 2, 3]) children.send(pages, page)
      children.send(covers, 'blue')
    })
    await pass(900)
    expect(runs).toEqual([])
    await pass(5000)
    const whole = ['atlas', ['page 1', 'page 2', 'page 3', undefined]]
    expect(runs).toEqual([whole, whole])
    expect(await troupe.queue(books).stats()).toMatchObject({ waiting: 0, delayed: 0, dead: 0 })
  })

  test('a flow is also delivered when a `receive` loop, and not a worker, acknowledges its child', async () => {
    const { troupe, pass } = openWorld()
    await troupe.queue(books).sendFlow('a', (children) => children.send(pages, 1))
    for await (const message of troupe.queue(pages).receive()) {
      await message.acknowledge()
      break
    }
    let results: readonly unknown[] | undefined
    troupe.queue(books).work(async (_, context) => {
      results = await context.children()
    })
    await pass(1)
    expect(results).toEqual([undefined])
  })

  test('the handler of a flow sees which child is dead, which was removed, and which left no result', async () => {
    const { troupe, pass } = openWorld()
    const doomed = defineQueue<string>('doomed', { retry: () => 'reject' })
    await troupe.queue(books).sendFlow('atlas', (children) => {
      children.send(doomed, 'map', { ifDead: 'continue' })
      children.send(pages, 1, { delay: 5000 })
      children.send(covers, 'blue')
    })
    for await (const { id } of troupe.queue(pages).peek({ state: 'delayed' })) await troupe.queue(pages).remove(id)
    troupe.queue(doomed).work(() => Promise.reject(new TypeError('no ink')))
    troupe.queue(covers).work(() => undefined)
    let seen: unknown
    troupe.queue(books).work(async (_, context) => {
      seen = [await context.children().catch(({ code }) => code), await context.childOutcomes()]
    })
    await pass(10)
    const lastError = expect.objectContaining({ name: 'TypeError', message: 'no ink' })
    const dead = { state: 'dead', queue: 'doomed', id: expect.any(String), death: 'rejected', lastError }
    const outcomes = [dead, { state: 'removed' }, { state: 'done', result: undefined }]
    expect(seen).toEqual(['DEAD_LETTER', outcomes])
  })

  test('a flow whose child may not fail becomes a dead letter with the child, and so does the flow that waits for this flow', async () => {
    const { troupe, pass } = openWorld()
    const doomed = defineQueue<string>('doomed', { retry: () => 'reject' })
    const chapters = defineQueue<string>('chapters', { retry: () => 'reject' })
    troupe.queue(doomed).work(() => Promise.reject(new Error('no ink')))
    troupe.queue(chapters).work(async ({ value }, context) => {
      const { id } = await troupe.queue(books).sendFlow(value, (list) => list.send(doomed, 'map', { ifDead: 'fail' }))
      context.result(await troupe.queue(books).result(id))
    })
    await troupe.queue(books).sendFlow('atlas', (children) => children.send(chapters, 'Asia', { ifDead: 'fail' }))
    await pass(3000)
    const dead: unknown[] = []
    for await (const { value, death, lastError } of troupe.queue(books).deadLetters())
      dead.push([value, death, lastError?.message])
    const because = (queue: string) => expect.stringContaining(`of queue '${queue}' is a dead letter (rejected)`)
    expect(dead).toEqual([
      ['atlas', 'rejected', because('chapters')],
      ['Asia', 'rejected', because('doomed')],
    ])
  })

  test('a flow without children or with too many is refused', async () => {
    const queue = openWorld().troupe.queue(books)
    await expect(queue.sendFlow('a', () => undefined)).rejects.toThrow(
      'the number of children must be an integer from 1 to 1000, got 0',
    )
    await expect(queue.sendFlow('a', () => undefined, { delay: 5 } as object)).rejects.toThrow("'delay'")
    const many = queue.sendFlow('a', (children) => {
      for (let at = 0; at <= 1000; at++) children.send(pages, at)
    })
    await expect(many).rejects.toThrow('from 1 to 1000, got 1001')
  })
})

describe('a request', () => {
  test('a request resolves with the result of the handler, or with undefined if there is none', async () => {
    const { troupe, pass } = openWorld()
    troupe.queue(pages).work(({ value }, context) => {
      if (value > 0) context.result({ square: value * value })
    })
    const replies = Promise.all([troupe.queue(pages).request(7), troupe.queue(pages).request(0)])
    await pass(10)
    expect(await replies).toEqual([{ square: 49 }, undefined])
  })

  test('if a `request` times out, its message stays in the queue, and its result can be read later', async () => {
    const { troupe, pass } = openWorld()
    const refused = troupe
      .queue(pages)
      .request(7, { timeout: 500 })
      .catch((error: unknown) => error)
    await pass(600)
    const error = (await refused) as { readonly code: string; readonly details: { readonly message: string } }
    expect(error.code).toBe('OUTCOME_UNKNOWN')
    troupe.queue(pages).work((_, context) => context.result('late'))
    const result = troupe.queue(pages).result(error.details.message)
    await pass(10)
    expect(await result).toBe('late')
  })

  test('a `request` whose signal aborts says whether its message was sent', async () => {
    const { troupe, pass } = openWorld()
    const leaving = new AbortController()
    const { signal } = leaving
    const refused = troupe
      .queue(pages)
      .request(7, { signal })
      .catch((error: unknown) => error)
    await pass(10)
    leaving.abort()
    const message = expect.any(String)
    expect(await refused).toMatchObject({ code: 'OUTCOME_UNKNOWN', details: { message }, cause: signal.reason })
    await expect(troupe.queue(pages).request(8, { signal })).rejects.toBe(signal.reason)
    expect(await troupe.queue(pages).stats()).toMatchObject({ waiting: 1 })
  })

  test('a request rejects with the reason when its message becomes a dead letter', async () => {
    const { troupe, pass } = openWorld()
    const doomed = defineQueue<number>('doomed', { retry: () => 'reject' })
    troupe.queue(doomed).work(() => Promise.reject(new Error('never')))
    const refused = troupe
      .queue(doomed)
      .request(1)
      .catch((error: unknown) => error)
    await pass(10)
    expect(await refused).toMatchObject({ code: 'DEAD_LETTER', details: { death: 'rejected' } })
    // A handler may have changed something before it failed.
    expect(await refused).toMatchObject({ outcome: 'unknown' })
  })
})
