import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { fixedDelay } from '../../../../../src/api/message/retry.ts'
import { openWorld } from '../world.ts'

const jobs = defineQueue<string>('jobs', { retry: fixedDelay(1000), maxAttempts: 1 })
const ann = { deduplicate: 'ann' }

describe("a message with the application's own id", () => {
  test('an application can remove a message by its deduplication id while a handler works on it, whose signal then aborts', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(jobs)
    const signals: AbortSignal[] = []
    queue.work((_, { signal }) => {
      signals.push(signal)
      return new Promise(() => undefined)
    })
    const { id } = await queue.send('film', ann)
    await pass(100)
    expect(await queue.inspect(ann)).toMatchObject({ id, state: 'leased', holder: { consumer: 'worker', attempt: 1 } })
    expect(await queue.remove(ann)).toBe(true)
    expect(signals[0]?.reason).toMatchObject({ code: 'LEASE_LOST' })
    expect([await queue.remove(ann), await queue.inspect(ann)]).toEqual([false, undefined])
  })

  test('an application can move a message by its deduplication id, and wait for its result', async () => {
    const { troupe, time, pass } = openWorld()
    const queue = troupe.queue(jobs)
    await queue.send('film', { ...ann, delay: 60_000 })
    const result = queue.result(ann, { timeout: 5000 })
    expect(await queue.move(ann, { at: time.wallTime() })).toBe(true)
    queue.work(({ value }, context) => context.result(`${value} done`))
    await pass(100)
    expect(await result).toBe('film done')
    expect(await queue.inspect(ann)).toMatchObject({ state: 'done', result: 'film done' })
    await pass(300_000)
    expect(await queue.inspect(ann)).toBeUndefined()
  })

  test('if a message ends while a program removes it by its deduplication id, the message that follows it with the mode `requeue` is removed, too', async () => {
    const { troupe, driver } = openWorld()
    const queue = troupe.queue(jobs)
    const first = await queue.send('first', ann)
    const { messages: facet } = driver
    const remove = facet.remove.bind(facet)
    let next: Promise<{ readonly id: string }> | undefined
    facet.remove = async (name, id, options) => {
      if (id !== first.id) return remove(name, id, options)
      await remove(name, id, options)
      next = queue.send('next', ann)
      await next
      return false
    }
    expect(await queue.remove(ann)).toBe(true)
    expect(await queue.inspect((await next)?.id ?? '')).toBeUndefined()
  })

  test('a message can only be named by its id or by `deduplicate`, and anything else is refused', async () => {
    const queue = openWorld().troupe.queue(jobs)
    for (const name of [{ deduplicate: '' }, {}, undefined])
      await expect(queue.remove(name as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
