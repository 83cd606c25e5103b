/**
 * Makes the calls in handlers of the mixed workload. They depend only on the message, so that both drivers make the
 * same calls.
 */

import type { ReceivedMessage } from '../../../../api/message/queue/troupe-queue.ts'
import type { QueueMessage } from '../../../../api/message/queue.ts'
import type { HandlerContext } from '../../../../api/message/worker/handler.ts'
import { hashText } from '../../../../base/binary/hash.ts'
import { SeededRandom } from '../../../../base/random.ts'
import type { Actor, CallsOf } from './actor.ts'
import { chooseNamed } from './choice.ts'
import { WORK_MS } from './durations.ts'
import { EMITTED, PUBLISH } from './message-options.ts'
import { show } from './show.ts'
import { contentOf, durationOf, EVERYTHING, keyOf, lastingOf, mapOf, topicFor } from './things.ts'

type Doings<Handle> = { readonly [Name in keyof CallsOf<Handle>]: (actor: Actor, handle: Handle) => unknown }

/**
 * Generators for the calls on a handler's context. The method `idempotencyKey` is left out, because it only computes a
 * text.
 */
const CONTEXT: Doings<Omit<HandlerContext, 'idempotencyKey'>> = {
  // Use one definition of each queue: handlers run at the same time, so with several definitions the order of the
  // queue's rules would be random.
  emit: (actor, { emit }) => emit(actor.pick(...EVERYTHING.queues), contentOf(actor), actor.some(EMITTED)),
  set: (actor, { set }) => set(mapOf(actor), keyOf(actor), contentOf(actor)),
  delete: (actor, context) => context.delete(mapOf(actor), keyOf(actor)),
  publish: (actor, { publish }) => publish(topicFor(actor), contentOf(actor), { ...actor.some(PUBLISH), key: 'ann' }),
  children: async (actor, { children }) => actor.note('the results of its children are', await children()),
  childOutcomes: async (actor, { childOutcomes }) => actor.note('its children have ended', await childOutcomes()),
  result: (actor, { result }) => result(contentOf(actor)),
  commit: (_, { commit }) => commit(),
  progress: (actor, { progress }) => progress(contentOf(actor)),
  extend: (actor, { extend }) => extend(lastingOf(actor)),
}

const RECEIVED: Doings<ReceivedMessage<unknown>> = {
  acknowledge: (_, message) => message.acknowledge(),
  retry: (actor, message) => message.retry(new Error('not now'), actor.some({ delay: durationOf })),
  reject: (_, message) => message.reject(new Error('never')),
  release: (_, message) => message.release(),
  extend: (actor, message) => message.extend(lastingOf(actor)),
  progress: (actor, message) => message.progress(contentOf(actor)),
}

/** Handles a message: makes up to two calls on the context, and fails now and then. */
export async function handle(actor: Actor, message: QueueMessage<unknown>, context: HandlerContext): Promise<void> {
  const { key, value, attempt, headers } = message
  actor.note('a handler gets', { key, value, attempt, headers })
  const own = actor.drawing(new SeededRandom(hashText(show([key, value, attempt]))))
  await work(own)
  for (let left = own.random.below(3); left > 0; left--) await one(own, CONTEXT)(own, context)
  if (own.random.below(4) === 0) throw new Error('the handler fails')
}

/** Spends a random time on a message, or none at all. */
export async function work(actor: Actor): Promise<void> {
  const duration = actor.pick(...WORK_MS)
  if (duration > 0) await actor.sleep(duration)
}

/** Makes one or two calls on a received message, such as `acknowledge` and `extend`. */
export async function settle(actor: Actor, message: ReceivedMessage<unknown>): Promise<void> {
  for (let left = 1 + actor.random.below(2); left > 0; left--) {
    await one(actor, RECEIVED)(actor, message)
    // Remove the marks, because an error of the next call says nothing about this call.
    actor.marks.length = 0
  }
}

function one<Handle>(actor: Actor, doings: Doings<Handle>): (actor: Actor, handle: Handle) => unknown {
  return chooseNamed<(actor: Actor, handle: Handle) => unknown>(actor.random, doings) ?? (() => undefined)
}
