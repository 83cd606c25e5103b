import { expect, test } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { mapStream } from '../../../../src/call/map-stream.ts'
import type { Delivered } from '../../../../src/contract/contract.ts'
import { openWithQueues, openWorld, type World } from './world.ts'

/** A Troupe whose consumers are refused while `rights.isDenied` is set. */
function openDenied(world: World) {
  const rights = { isDenied: true }
  const next = (): Promise<never> => Promise.reject(new TroupeError('FORBIDDEN', 'no right'))
  const troupe = openWithQueues(world, (queues) => ({
    consume: (...given) => (rights.isDenied ? { [Symbol.asyncIterator]: () => ({ next }) } : queues.consume(...given)),
  }))
  return { rights, troupe, queue: troupe.queue(defineQueue<number>('jobs')) }
}

test('a worker outlasts a denial of any length, which the health names until it has passed', async () => {
  const world = openWorld()
  const { rights, troupe, queue } = openDenied(world)
  const done: number[] = []
  queue.work(({ value }) => void done.push(value))
  await world.pass(100_000)
  const reasons = ["FORBIDDEN: a worker may not read queue 'jobs', and tries again: no right"]
  expect(await troupe.health()).toEqual({ isReady: true, isWritable: false, reasons })
  rights.isDenied = false
  await world.pass(5000)
  expect((await troupe.health()).reasons).toEqual([])
  await queue.send(1)
  await world.pass(1)
  expect(done).toEqual([1])
})

test.each([
  [58_000, { value: { value: 1 } }],
  [61_000, { code: 'FORBIDDEN' }],
])('`receive` outlasts a denial for a minute: after %i ms it gives %j', async (duration, result) => {
  const world = openWorld()
  const { rights, queue } = openDenied(world)
  await queue.send(1)
  const messages = queue.receive()[Symbol.asyncIterator]()
  const next = messages.next().catch((error: unknown) => error)
  await world.pass(duration)
  rights.isDenied = false
  await world.pass(1000)
  expect(await next).toMatchObject(result)
})

test('an acknowledgement that is denied for a moment is repeated, and the handler runs once', async () => {
  const world = openWorld()
  let denials = 3
  const denying = (delivered: Delivered): Delivered => {
    const acknowledge = delivered.acknowledge.bind(delivered)
    const refusal = new TroupeError('UNAUTHENTICATED', 'the token has expired')
    return Object.assign(delivered, {
      acknowledge: () => (denials-- > 0 ? Promise.reject(refusal) : acknowledge({})),
    })
  }
  const troupe = openWithQueues(world, (queues) => ({
    consume: (...given) => mapStream(() => queues.consume(...given), denying),
  }))
  const queue = troupe.queue(defineQueue<number>('jobs'))
  const attempts: number[] = []
  queue.work(({ attempt }) => void attempts.push(attempt))
  await queue.send(1)
  await world.pass(100)
  expect((await troupe.health()).reasons).toEqual([expect.stringContaining('may not settle')])
  await world.pass(100_000)
  expect(attempts).toEqual([1])
})
