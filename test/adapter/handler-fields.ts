/** Collects the fields that a sender and a handler see. They are the same on every driver with queues. */

import { expect } from 'vitest'
import { defineQueue, type QueueMessage } from '../../src/api/message/queue.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { open } from '../../src/platform/open.ts'
import { until } from '../process/os-process.ts'

const METHODS = [
  'idempotencyKey',
  'emit',
  'set',
  'delete',
  'publish',
  'children',
  'childOutcomes',
  'result',
  'commit',
  'progress',
  'extend',
]
const ATTEMPTS = [1, 2, 3]
/** An engine rounds the time of a message, and Troupe's own engine has its own clock. */
const ROUNDING_MS = 1000
const MESSAGE = { hasSentId: true, key: 'ann', value: { total: 7 } }

/** The result of `fieldsOn` for every driver. */
export const COMMON_FIELDS: object = {
  sent: {
    id: expect.stringMatching(/./),
    isDuplicate: false,
    receipt: {
      guarantee: 'linearizable',
      shard: expect.any(Number),
      ageMs: 0,
      durability: expect.stringMatching(/^(disk|os|memory)$/),
      copies: 1,
    },
  },
  attempts: ATTEMPTS.map((attempt) => ({
    message: { ...MESSAGE, headers: { tenant: 'north' }, attempt, sentAt: expect.any(Number) },
    context: {
      ...Object.fromEntries(METHODS.map((name) => [name, expect.any(Function)])),
      attempt,
      signal: expect.any(AbortSignal),
    },
  })),
  failures: ATTEMPTS.slice(0, -1).map((attempt) => ({
    failure: { name: 'RangeError', message: 'declined', code: 'E_CARD', stack: expect.any(String) },
    message: { ...MESSAGE, attempt },
  })),
  differentTimes: [{ isRecent: true }],
  idempotencyKeys: 1,
}

/**
 * Sends a message whose first two attempts fail, and returns all that the program sees.
 *
 * @param driver undefined for Troupe's own engine
 */
export async function fieldsOn(driver: FacetDriver | undefined): Promise<object> {
  await using troupe = driver === undefined ? await open() : await open({ driver: driver as FacetDriver })
  const order = driver?.lacks?.includes('queues.order') === true ? 'none' : 'key'
  const queue = troupe.queue(defineQueue<{ readonly total: number }>('fields', { order, retry: fixedDelay(20) }))
  const before = Date.now()
  const sent = await queue.send({ total: 7 }, { key: 'ann', headers: { tenant: 'north' } })
  const seen: { readonly message: QueueMessage<unknown>; readonly context: object; readonly effect: string }[] = []
  const failures: { readonly failure: object; readonly message: { readonly id: string } }[] = []
  const worker = queue.work(
    (message, context) => {
      seen.push({ message: { ...message }, context: fieldsOf(context), effect: context.idempotencyKey('charge') })
      if (seen.length < ATTEMPTS.length) throw Object.assign(new RangeError('declined'), { code: 'E_CARD' })
    },
    { onFailure: (failure, message) => failures.push({ failure, message }) },
  )
  await until(() => seen.length >= ATTEMPTS.length && failures.length >= ATTEMPTS.length - 1)
  await worker.drain()

  // `copies` is the only field that an engine may leave out.
  const { copies = 1, ...receipt } = sent.receipt
  const withId = ({ id, ...rest }: { readonly id: string }): object => ({ ...rest, hasSentId: id === sent.id })
  const isRecent = (time: number): boolean => time > before - ROUNDING_MS && time < Date.now() + ROUNDING_MS
  return {
    sent: { ...sent, receipt: { ...receipt, copies } },
    attempts: seen.map(({ message, context }) => ({ message: withId(message), context })),
    failures: failures.map(({ failure, message }) => ({ failure, message: withId(message) })),
    differentTimes: [...new Set(seen.map(({ message }) => message.sentAt))].map((time) => ({
      isRecent: isRecent(time),
    })),
    idempotencyKeys: new Set(seen.map(({ effect }) => effect)).size,
  }
}

/** Reads the fields that `HandlerContext` declares. Some are getters of its class, which a copy would leave out. */
function fieldsOf(context: object): object {
  return Object.fromEntries([...METHODS, 'attempt', 'signal'].map((name) => [name, Reflect.get(context, name)]))
}
