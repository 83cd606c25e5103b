import { describe, expect, test } from 'vitest'
import type { MessageParts } from '../../../../src/api/message/parts.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { settleReliably } from '../../../../src/api/message/settlement.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { mapStream } from '../../../../src/call/map-stream.ts'
import type { Delivered, Delivery, Queues } from '../../../../src/contract/contract.ts'
import { openWith } from './open-with.ts'
import { openWorld, type World } from './world.ts'

const orders = defineQueue<string>('orders', { lease: 30_000 })
const SETTLEMENTS: readonly string[] = ['acknowledge', 'retry', 'reject', 'release', 'commit']

/** A Troupe whose first settlements fail with `code`, whether they took effect or not. */
function openUnlucky({ driver, time }: World, code: 'TIMEOUT' | 'OUTCOME_UNKNOWN', isDone: boolean): Troupe {
  let failures = 2
  const unlucky = (delivered: Delivered): Delivered =>
    new Proxy(delivered, {
      get(target, name) {
        const found: unknown = Reflect.get(target, name, target)
        if (typeof found !== 'function') return found
        if (!SETTLEMENTS.includes(String(name)) || failures === 0) return found.bind(target)
        return async (...given: unknown[]) => {
          failures--
          if (isDone) await Reflect.apply(found, target, given)
          throw new TroupeError(code, 'no answer')
        }
      },
    })
  const { queues: queue } = driver
  const consume: typeof queue.consume = (name, options) => mapStream(() => queue.consume(name, options), unlucky)
  const facet = new Proxy(queue, {
    get: (target, name) => (name === 'consume' ? consume : Reflect.get(target, name, target).bind(target)),
  })
  return createTroupe({
    driver: { ...driver, queues: facet },
    clock: time,
    scheduler: time,
    random: new SeededRandom(7),
  })
}

describe('a settlement without an answer', () => {
  test('if an acknowledgement gets no answer, it is repeated while the lease lasts, and the handler runs once', async () => {
    const world = openWorld()
    const troupe = openUnlucky(world, 'TIMEOUT', false)
    let runs = 0
    const worker = troupe.queue(orders).work(() => runs++)
    await troupe.queue(orders).send('one')
    await world.pass(1000)
    expect(await troupe.queue(orders).stats()).toMatchObject({ waiting: 0, leased: 0 })
    await world.pass(100_000)
    expect(runs).toBe(1)
    await worker.close()
  })

  test('a failure report without a reply is sent again, and the next attempt follows after its delay', async () => {
    const world = openWorld()
    const troupe = openUnlucky(world, 'TIMEOUT', false)
    const attempts: number[] = []
    const worker = troupe.queue(defineQueue('orders', { lease: 30_000, retry: () => 100 })).work((_, { attempt }) => {
      attempts.push(attempt)
      if (attempt === 1) throw new Error('no')
    })
    await troupe.queue(orders).send('one')
    await world.pass(2000)
    expect(attempts).toEqual([1, 2])
    await worker.close()
  })

  test('if an acknowledgement took effect but its answer was lost, the repeated one is refused and does no harm', async () => {
    const world = openWorld()
    const troupe = openUnlucky(world, 'OUTCOME_UNKNOWN', true)
    let runs = 0
    const worker = troupe.queue(orders).work(() => runs++)
    await troupe.queue(orders).send('one')
    await world.pass(100_000)
    expect([runs, (await troupe.queue(orders).stats()).dead]).toEqual([1, 0])
    await worker.close()
  })
})

test('if the answer to an acknowledgement is lost and the lease then ends, the worker asks the cluster whether the acknowledgement took effect', async () => {
  const doubt = new TroupeError('OUTCOME_UNKNOWN', 'no answer', { details: { operationId: '7' } })
  const lost = new AbortController()
  lost.abort(new TroupeError('LEASE_LOST', 'out of touch'))
  const { time, driver } = openWorld()
  const random = new SeededRandom(7)
  const ends = { committed: 'is done', 'not-committed': 'LEASE_LOST', unknown: 'OUTCOME_UNKNOWN' } as const
  for (const [outcome, end] of Object.entries(ends)) {
    const asked = { ...driver, outcome: async () => outcome as keyof typeof ends }
    const parts = { driver: asked, clock: time, scheduler: time, random } as unknown as MessageParts
    const settled = settleReliably(parts, { lost: lost.signal }, () => Promise.reject(doubt))
    expect(
      await settled.then(
        () => 'is done',
        ({ code }: TroupeError) => code,
      ),
    ).toBe(end)
  }
})

test('if a driver cannot commit changes with an acknowledgement, handlers that make changes through their context fail with UNSUPPORTED, and others succeed', async () => {
  const { driver, time, pass } = openWorld()
  const { queues: queue } = driver
  const queues: Queues = {
    send: (name, message, options) => queue.send(name, message, options),
    consume: (name, options) =>
      mapStream(
        () => queue.consume(name, options),
        (delivered): Delivery =>
          new Proxy(delivered, {
            get(target, member) {
              const found: unknown = member === 'commit' ? undefined : Reflect.get(target, member, target)
              return typeof found === 'function' ? found.bind(target) : found
            },
          }),
      ),
  }
  const troupe = openWith({ name: 'plain', queues, close: () => driver.close() }, time)
  const failures: (string | undefined)[] = []
  const worker = troupe.queue(orders).work(({ value }, { emit }) => value === 'emits' && emit(orders, 'more'), {
    onFailure: ({ code }) => void failures.push(code),
  })
  await troupe.queue(orders).send('returns')
  await troupe.queue(orders).send('emits')
  await pass(500)
  expect(failures).toEqual(['UNSUPPORTED'])
  expect(await queue.stats('orders', {})).toMatchObject({ waiting: 0, leased: 0, delayed: 1 })
  await worker.close()
})
