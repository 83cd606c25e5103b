/** Generators for all calls on a queue, and in the handlers of its messages. */

import type { DeadLetterOptions } from '../../../src/api/message/queue/dead-letters.ts'
import type { InspectedQueueMessage, MessageName } from '../../../src/api/message/queue/inspected-message.ts'
import type {
  PeekOptions,
  ReceivedMessage,
  ReceiveOptions,
  RedriveOptions,
  TroupeQueue,
} from '../../../src/api/message/queue/troupe-queue.ts'
import type { QueueMessage } from '../../../src/api/message/queue.ts'
import { forOwnAttempts } from '../../../src/api/message/worker/failure-hook.ts'
import type { BatchWorkOptions, HandlerContext, WorkOptions } from '../../../src/api/message/worker/handler.ts'
import { hashText } from '../../../src/base/binary/hash.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Sent } from '../../../src/contract/contract.ts'
import type { Actor, CallsOf, OptionsOf } from './actor.ts'
import { chooseNamed, TIMEOUT_MS, WORK_MS } from './choice.ts'
import { EXPIRY } from './map-calls.ts'
import { CHILD, EMITTED, FLOW, PUBLISH, SEND, timeOf } from './message-options.ts'
import { show } from './show.ts'
import {
  attemptOf,
  contentOf,
  countOf,
  durationOf,
  EVERYTHING,
  headersOf,
  keyOf,
  lastingOf,
  mapOf,
  nameFor,
  queueFor,
  topicFor,
} from './things.ts'

const WORK: OptionsOf<Omit<WorkOptions, 'onFailure' | 'trace'>> = {
  concurrency: countOf,
  prefetch: countOf,
  consumer: (actor) => actor.pick('w1', 'w2'),
  attemptTimeout: attemptOf,
}
const BATCH: OptionsOf<Omit<BatchWorkOptions, 'size' | 'onFailure' | 'trace'>> = {
  ...WORK,
  linger: (actor) => actor.pick(0, 10, 100),
}
const RECEIVE: OptionsOf<Omit<ReceiveOptions, 'draining'>> = {
  prefetch: countOf,
  consumer: (actor) => actor.pick('r1', 'r2'),
  attemptTimeout: attemptOf,
}
const PEEK: OptionsOf<Omit<PeekOptions, 'after'>> = {
  state: (actor) => actor.pick('waiting', 'delayed', 'leased', 'dead'),
  limit: countOf,
  key: keyOf,
}
const DEAD_LETTERS: OptionsOf<Omit<DeadLetterOptions, 'after'>> = {
  reason: (actor) => actor.pick('attempts', 'rejected', 'expired', 'overflow', 'validation'),
  filter: (actor) => {
    const isChosen = actor.pick(true, false)
    return ({ attempts }: InspectedQueueMessage) => isChosen || attempts > 1
  },
  limit: countOf,
  key: keyOf,
  error: (actor) => actor.pick('the HANDLER fails', 'not now', 'x'),
  headers: headersOf,
  // Give `diedAfter` no other time, because drivers disagree about when exactly a message died.
  diedAfter: () => 0,
  diedBefore: (actor) => actor.pick(0, 2 ** 43),
  dryRun: (actor) => actor.pick(true, false),
  onProgress: () => () => undefined,
}
const REDRIVE: OptionsOf<Omit<RedriveOptions, 'ids' | 'after'>> = {
  ...DEAD_LETTERS,
  to: queueFor,
  rate: () => ({ limit: 2, per: 100 }),
}

/** The calls that are left out only combine the others with those of topics. */
export const QUEUE_CALLS: CallsOf<Omit<TroupeQueue<unknown>, 'onDeadLetter' | 'history' | 'events'>> = {
  send: async (actor) => {
    const queue = queueOf(actor)
    return sent(actor, queue, await actor.call(queue, 'send', contentOf(actor), actor.options(SEND)))
  },
  sendAll: async (actor) => {
    const queue = queueOf(actor)
    const values = [contentOf(actor), contentOf(actor)]
    const options = actor.options(SEND)
    // `sendAll` refuses a deduplication id, so most of these calls become single ones.
    const isBurst = options.deduplicate !== undefined && actor.random.below(8) > 0
    const all = await (isBurst ? sendBurst(actor, queue) : actor.call(queue, 'sendAll', values, options))
    return all.map((one) => sent(actor, queue, one))
  },
  sendFlow: async (actor) => {
    const definition = queueFor(actor)
    const queue = actor.troupe.queue(definition)
    // Use one definition of each queue in a flow, because it is not promised which of several would apply.
    const used = new Map([[definition.name, definition]])
    const children = Array.from({ length: actor.mostly([1, 2, 3], [0, 1001]) }, () => {
      const drawn = queueFor(actor)
      if (!used.has(drawn.name)) used.set(drawn.name, drawn)
      return used.get(drawn.name) ?? drawn
    })
    const name = (list: Parameters<Parameters<typeof queue.sendFlow>[1]>[0]): void => {
      for (const child of children) list.send(child, contentOf(actor), actor.some(CHILD))
    }
    return sent(actor, queue, await actor.call(queue, 'sendFlow', contentOf(actor), name, actor.options(FLOW)))
  },
  request: (actor) => actor.call(queueOf(actor), 'request', contentOf(actor), actor.options(SEND)),
  result: (actor) => onMessage(actor, (queue, id) => actor.call(queue, 'result', id, actor.timeLimit)),
  work: (actor) => {
    const signal = actor.life()
    const queue = queueOf(actor)
    if (!actor.consumers.begin(queue.name, () => signal.aborted)) return
    const last = new Map<string, unknown>()
    const run: Parameters<TroupeQueue<unknown>['work']>[0] = (message, context) => {
      const { key, value } = message
      // Compare only messages with a key, because only the order within a key is promised.
      if (key !== '') actor.note('a worker gets', { key, value, after: last.get(key) })
      last.set(key, value)
      return handle(actor, message, context)
    }
    const worker = actor.call(queue, 'work', run, { ...actor.some(WORK), onFailure: failed(actor), signal })
    actor.begin('a worker', signal, () => worker.ended)
    actor.workers.push(worker)
  },
  workBatches: (actor) => {
    const signal = actor.life()
    const run: Parameters<TroupeQueue<unknown>['workBatches']>[0] = async (messages, context) => {
      for (const message of messages) {
        await handle(actor, message, context.of(message)).catch((error: unknown) => context.fail(message, error))
      }
    }
    const options = { ...actor.some(BATCH), size: countOf(actor), onFailure: failed(actor), signal }
    const queue = queueOf(actor)
    if (!actor.consumers.begin(queue.name, () => signal.aborted)) return
    const worker = actor.call(queue, 'workBatches', run, options)
    actor.begin('a worker', signal, () => worker.ended)
    actor.workers.push(worker)
  },
  receive: async (actor) => {
    const giveUp = new AbortController()
    let isReceived = false
    void actor.sleep(TIMEOUT_MS).then(() => isReceived || giveUp.abort())
    const queue = queueOf(actor)
    if (!actor.consumers.begin(queue.name, () => isReceived || giveUp.signal.aborted)) return 'no turn'
    try {
      const messages = actor.call(queue, 'receive', { ...actor.some(RECEIVE), signal: giveUp.signal })
      for await (const message of messages) {
        const { key, value, attempt, headers } = message
        actor.note('received', { key, value, attempt, headers })
        isReceived = true
        await work(actor)
        await settle(actor, message)
        return 'settled'
      }
      return 'ended'
    } catch (error) {
      if (giveUp.signal.aborted) return 'nothing'
      throw error
    }
  },
  stats: (actor) => actor.call(queueOf(actor), 'stats', actor.timeLimit),
  peek: (actor) => actor.all(actor.call(queueOf(actor), 'peek', actor.options(PEEK))),
  inspect: (actor) => onMessage(actor, (queue, id) => actor.call(queue, 'inspect', id, actor.timeLimit)),
  move: (actor) =>
    onMessage(actor, (queue, id) => actor.call(queue, 'move', id, { at: timeOf(actor) }, actor.timeLimit)),
  remove: (actor) => onMessage(actor, (queue, id) => actor.call(queue, 'remove', id, actor.timeLimit)),
  pause: (actor) => actor.call(queueOf(actor), 'pause', actor.timeLimit),
  resume: (actor) => actor.call(queueOf(actor), 'resume', actor.timeLimit),
  purge: (actor) => {
    const what = actor.pick('waiting', 'dead', 'all')
    const queue = queueOf(actor)
    const options = what === 'dead' ? actor.options(DEAD_LETTERS) : actor.options<{ key?: string }>({ key: keyOf })
    return actor.call(queue, 'purge', what, options)
  },
  delete: (actor) => actor.call(queueOf(actor), 'delete', actor.timeLimit),
  deadLetters: (actor) => {
    const { limit } = PEEK
    return actor.all(actor.call(queueOf(actor), 'deadLetters', actor.options({ limit })))
  },
  redrive: (actor) => {
    const ids = actor.memories.messages.slice(-3).map(({ id }) => id)
    const isChosen = actor.random.below(4) === 0
    return actor.call(queueOf(actor), 'redrive', isChosen ? { ...actor.timeLimit, ids } : actor.options(REDRIVE))
  },
}

/** Sends duplicates of one key, with other messages of the key between them. */
async function sendBurst(actor: Actor, queue: TroupeQueue<unknown>): Promise<Sent[]> {
  const plain = { ...actor.timeLimit, key: keyOf(actor) }
  const deduplicate = { id: 'burst', mode: actor.pick('drop', 'replace', 'debounce', 'requeue') } as const
  const all: Sent[] = []
  for (const options of [{ ...plain, deduplicate }, plain, { ...plain, deduplicate }, plain]) {
    // Remove the nonces, because an error of this call says nothing about the earlier ones.
    actor.nonces.length = 0
    all.push(await actor.call(queue, 'send', contentOf(actor), options))
    if (actor.burstPauseMs > 0) await actor.sleep(actor.burstPauseMs)
  }
  return all
}

function failed(actor: Actor): NonNullable<WorkOptions['onFailure']> {
  // Compare only the codes of errors, because drivers have different texts for them.
  return forOwnAttempts(({ name, code, message }, { attempt }) => {
    actor.note('a handler failed', { name, ...(code === undefined ? { message } : { code }), attempt })
    if (code === 'FULL') actor.broken('a full queue counts as a failure of a handler')
  })
}

function queueOf(actor: Actor): TroupeQueue<unknown> {
  return actor.troupe.queue(queueFor(actor))
}

function sent(actor: Actor, queue: { readonly name: string }, message: Sent): Sent {
  actor.remember(actor.memories.messages, { queue: queue.name, id: message.id })
  return message
}

/** Calls `act` with the id of a message, mostly of one that is or was in the queue. */
function onMessage<Result>(actor: Actor, act: (queue: TroupeQueue<unknown>, id: MessageName) => Result): Result {
  const known = actor.recent(actor.memories.messages)
  const definition = queueFor(actor)
  if (actor.random.below(4) === 0) return act(actor.troupe.queue(definition), { deduplicate: actor.pick('one', 'two') })
  if (known === undefined || actor.random.below(12) === 0) {
    return act(actor.troupe.queue(definition), actor.pick('0.999999999999999', '77.1', 'x', ''))
  }
  for (;;) {
    const queue = queueOf(actor)
    if (queue.name === known.queue) return act(queue, known.id)
  }
}

type Doings<Handle> = { readonly [Name in keyof CallsOf<Handle>]: (actor: Actor, handle: Handle) => unknown }

/**
 * Generators for the calls on a handler's context. The method `idempotencyKey` is left out, because it only computes a
 * text.
 */
const CONTEXT: Doings<Omit<HandlerContext, 'idempotencyKey'>> = {
  // Use one definition of each queue: handlers run at the same time, so with several definitions the order of the
  // queue's rules would be random.
  emit: (actor, { emit }) => emit(actor.pick(...EVERYTHING.queues), contentOf(actor), actor.some(EMITTED)),
  set: (actor, { set }) => set(mapOf(actor), keyOf(actor), contentOf(actor), actor.some(EXPIRY)),
  delete: (actor, context) => context.delete(mapOf(actor), keyOf(actor)),
  publish: (actor, { publish }) => publish(topicFor(actor), contentOf(actor), { ...actor.some(PUBLISH), key: 'ann' }),
  signalRun: (actor, { signalRun }) => signalRun('runs', keyOf(actor), nameFor(actor), contentOf(actor)),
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

/**
 * Handles a message: makes up to two calls on the context, and fails now and then. The calls depend only on the message,
 * so that both drivers make the same calls.
 */
async function handle(actor: Actor, message: QueueMessage<unknown>, context: HandlerContext): Promise<void> {
  const { key, value, attempt, headers } = message
  actor.note('a handler gets', { key, value, attempt, headers })
  const own = actor.drawing(new SeededRandom(hashText(show([key, value, attempt]))))
  await work(own)
  for (let left = own.random.below(3); left > 0; left--) await one(own, CONTEXT)(own, context)
  if (own.random.below(4) === 0) throw new Error('the handler fails')
}

/** Spends a random time on a message, or none at all. */
async function work(actor: Actor): Promise<void> {
  const duration = actor.pick(...WORK_MS)
  if (duration > 0) await actor.sleep(duration)
}

/** Makes one or two calls on a received message, such as `acknowledge` and `extend`. */
async function settle(actor: Actor, message: ReceivedMessage<unknown>): Promise<void> {
  for (let left = 1 + actor.random.below(2); left > 0; left--) {
    await one(actor, RECEIVED)(actor, message)
    // Remove the nonces, because an error of the next call says nothing about this call.
    actor.nonces.length = 0
  }
}

function one<Handle>(actor: Actor, doings: Doings<Handle>): (actor: Actor, handle: Handle) => unknown {
  return chooseNamed<(actor: Actor, handle: Handle) => unknown>(actor.random, doings) ?? (() => undefined)
}
