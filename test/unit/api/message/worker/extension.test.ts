import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { mapStream } from '../../../../../src/call/map-stream.ts'
import type { CallOptions, Delivered } from '../../../../../src/contract/contract.ts'
import { openWorld } from '../world.ts'

describe('a worker', () => {
  test.each([
    ['to a longer time', 60_000],
    ['to a shorter time', 200],
  ])('if a handler extends the lease of its message %s, further extensions have the same length', async (_, length) => {
    const { troupe, driver, time, pass } = openWorld()
    const queue = troupe.queue(defineQueue<string>('slow', { lease: 1000 }))
    await queue.send('x')
    const signals: AbortSignal[] = []
    const extensions: number[] = []
    queue.work(async (_message, { signal, extend }) => {
      signals.push(signal)
      await extend(length)
      const from = time.now()
      await new Promise<void>((resolve) => void time.at(from + 5000, resolve))
      extensions.push(time.now() - from)
    })
    await pass(3000)
    expect((await driver.queueAdmin.stats('slow', {})).leased).toBe(1)
    await pass(6000)
    expect([signals.map(({ aborted }) => aborted), extensions]).toEqual([[false], [5000]])
  })

  test('a handler may block the event loop for as long as it has extended its lease', async () => {
    const { troupe, pass, time } = openWorld()
    const queue = troupe.queue(defineQueue<string>('slow', { lease: 1000 }))
    await queue.send('x')
    const leases: number[] = []
    const queueOf = troupe.queue(defineQueue<string>('slow', { keepRules: true }))
    queue.work(async (_message, { extend }) => {
      await extend(60_000)
      await new Promise<void>((resolve) => void time.at(time.now() + 20_000, resolve))
    })
    await pass(10_000)
    for (const { oldestUnsettledMs, lastPollMs } of (await queueOf.stats()).consumers)
      leases.push(oldestUnsettledMs, lastPollMs)
    // The worker has not extended the lease every half second, because its last poll was 10 s ago.
    expect(leases).toEqual([10_000, 10_000])
  })

  test('a worker keeps its message during an outage that is shorter than the lease', async () => {
    const { troupe, driver, time, pass } = openWorld()
    const facet = driver.queues
    const consume = facet.consume.bind(facet)
    const outage = { from: 14_000, until: 26_000 }
    /** Repeats the call until its timeout, as the native driver does. */
    const extend = async (delivered: Delivered, lease: number, { timeout = 10_000 }: CallOptions): Promise<void> => {
      const isOut = time.now() >= outage.from && time.now() < outage.until
      const end = Math.min(outage.until, time.now() + timeout)
      if (isOut) await new Promise<void>((resolve) => void time.at(end, resolve))
      if (isOut && end < outage.until) throw new TroupeError('NO_QUORUM', 'nobody leads')
      await delivered.extend(lease, {})
    }
    const unlucky = (delivered: Delivered): Delivered =>
      new Proxy(delivered, {
        get(target, name) {
          if (name === 'extend') return (lease: number, options: CallOptions) => extend(target, lease, options)
          const found: unknown = Reflect.get(target, name, target)
          return typeof found === 'function' ? found.bind(target) : found
        },
      })
    Object.assign(facet, {
      consume: (...given: Parameters<typeof consume>) => mapStream(() => consume(...given), unlucky),
    })
    const queue = troupe.queue(defineQueue<string>('slow', { lease: 30_000 }))
    await queue.send('x')
    const ends: boolean[] = []
    queue.work(async (_message, { signal }) => {
      await new Promise<void>((resolve) => void time.at(time.now() + 50_000, resolve))
      ends.push(signal.aborted)
    })
    await pass(60_000)
    expect(ends).toEqual([false])
  })
})
