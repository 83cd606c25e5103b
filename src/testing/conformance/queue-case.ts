/** Conformance cases of queues: delivery, order, leases, retries, duplicates, and payloads that are sent in pieces. */

import { equalBytes } from '../../base/binary/bytes.ts'
import { COLD_HEADER } from '../../base/binary/headers.ts'
import { isTroupeError } from '../../base/error.ts'
import type { DeduplicationMode, Delivery, OutgoingMessage } from '../../contract/contract.ts'
import { bytes, type Case, check, checkEqual, checkRejects, relaxed } from './case.ts'
import { eventually, LEASE_MS, MESSAGE, only, QueueScene, queueCases, texts } from './scene.ts'

export const DELIVERY_CASES: readonly Case[] = queueCases({
  async 'a message is delivered with the key, payload and headers that were sent, its time, and attempt 1'(scene) {
    const id = await scene.send('hello', { key: 'k', headers: { traceparent: '00-1', colour: 'red' } })
    const message = only(await scene.take(scene.consume(), 1))
    checkEqual([message.id, message.key, message.attempt], [id, 'k', 1], 'id, key, attempt')
    checkEqual(texts([message]), ['hello'], 'payload')
    checkEqual(message.headers, { traceparent: '00-1', colour: 'red' }, 'headers')
    check(message.sentAt > 0, '`sentAt` must be positive')
  },
  async 'a consumer that already waits receives a message that is sent later'(scene) {
    const waiting = scene.take(scene.consume(), 1)
    await scene.send('late')
    checkEqual(texts(await waiting), ['late'], 'payload')
  },
  async 'an acknowledged message is never delivered again'(scene) {
    await scene.send('a')
    await scene.checkDrained(['a'], 'first round')
    await scene.checkDrained([], 'second round')
  },
  async 'two consumers share the messages of a queue: each message goes to one of them'(scene) {
    const consumers = [scene.consume(5), scene.consume(5)]
    const firsts = Promise.all(consumers.map((consumer) => scene.take(consumer, 1)))
    firsts.catch(() => undefined)
    // Let both begin: an engine with partitions delivers messages again when a consumer joins later.
    await scene.sleep(2 * relaxed(scene, 0))
    const sent = Array.from({ length: 10 }, (_, at) => `${at}`)
    for (const text of sent) await scene.send(text)
    const taken = (await firsts).flat()
    await Promise.all(taken.map((message) => message.acknowledge({})))
    // Partitions may give one consumer more than half of the messages, so each acknowledges what it gets.
    const follow = async (consumer: AsyncIterator<Delivery>): Promise<void> => {
      for (let next = await consumer.next(); next.done !== true; next = await consumer.next()) {
        taken.push(next.value)
        await next.value.acknowledge({})
      }
    }
    Promise.all(consumers.map(follow)).catch(() => undefined)
    await eventually(scene, 'all messages have come', () => taken.length >= sent.length)
    checkEqual(texts(taken).sort(), sent, 'all messages, once each')
    for (const consumer of consumers) await consumer.return?.()
  },
  async 'a consumer never holds more unsettled messages than its credit'(scene) {
    for (let at = 0; at < 5; at++) await scene.send(`${at}`)
    const consumer = scene.consume(2)
    const taken = await scene.take(consumer, 2)
    const third = consumer.next()
    checkEqual(await Promise.race([third.then(() => 'came'), scene.sleep(300)]), undefined, 'a third one')
    await only(taken).acknowledge({})
    check((await third).done !== true, 'settling a message must free one credit')
  },
  async 'a message is delivered although the connection that sent it has closed'(context) {
    context.needs('connections', context.driver.name !== 'memory')
    const { send } = await senderOf(context)
    await send('from one that is gone')
    await new QueueScene(context).checkDrained(['from one that is gone'], 'messages', 1000)
  },
  async 'ending a consumer releases its unsettled messages: they are delivered again as the same attempt'(scene) {
    scene.needs('queues.attempts')
    await scene.send('a')
    const consumer = scene.consume()
    const first = only(await scene.take(consumer, 1))
    await consumer.return?.()
    check(first.lost.aborted, 'the `lost` signal of a released message must have aborted')
    const again = only(await scene.take(scene.consume(), 1))
    checkEqual([again.id, again.attempt], [first.id, 1], 'id and attempt')
  },
  async 'a consumer whose `draining` signal aborts gets no new message, and can settle those it has'(scene) {
    await scene.send('a')
    const drain = new AbortController()
    const options = { consumer: 'c', credit: 3, draining: drain.signal }
    const consumer = scene.driver.queues.consume(scene.queue, options)[Symbol.asyncIterator]()
    const first = only(await scene.take(consumer, 1))
    drain.abort()
    await scene.sleep(relaxed(scene, 100))
    await scene.send('b')
    const next = consumer.next()
    checkEqual(await Promise.race([next.then(() => 'came'), scene.sleep(300)]), undefined, 'another one')
    await first.acknowledge({})
    checkEqual(await Promise.race([next.then(() => 'came'), scene.sleep(300)]), undefined, 'another one, later')
    await consumer.return?.()
    await scene.checkDrained(['b'], 'what is left')
  },
  async 'aborting the signal of a consumer rejects its `next` with the reason and releases its messages'(scene) {
    await scene.send('a')
    const controller = new AbortController()
    const options = { consumer: 'c', credit: 1, signal: controller.signal }
    const consumer = scene.driver.queues.consume(scene.queue, options)[Symbol.asyncIterator]()
    await scene.take(consumer, 1)
    const reason = new Error('enough')
    const next = consumer.next().catch((error: unknown) => error)
    controller.abort(reason)
    check((await next) === reason, 'the rejection must be the reason of the signal')
    await scene.checkDrained(['a'], 'messages', 1000)
  },
  async 'a send whose signal has already aborted rejects with the reason and sends nothing'(scene) {
    const reason = new Error('too late')
    const message = {
      payload: bytes('a'),
      key: '',
      headers: {},
      delay: 0,
      ttl: 1e9,
      priority: 0,
      deduplication: undefined,
    }
    const sent = scene.driver.queues.send(scene.queue, message, { signal: AbortSignal.abort(reason) })
    check((await sent.catch((error: unknown) => error)) === reason, 'the rejection must be the reason of the signal')
    checkEqual((await scene.driver.queueAdmin.stats(scene.name, {})).waiting, 0, 'waiting')
  },
})

async function senderOf(context: Parameters<Case['run']>[0]): Promise<{ send: (text: string) => Promise<void> }> {
  const driver = await context.connect()
  const scene = new QueueScene({ ...context, driver })
  return {
    send: async (text) => {
      await scene.send(text)
      await driver.close()
    },
  }
}

export const ORDER_CASES: readonly Case[] = queueCases({
  async 'messages of one key are delivered in the order in which they were sent'(scene) {
    const sent = Array.from({ length: 20 }, (_, at) => `${at}`)
    for (const text of sent) await scene.send(text, { key: 'k' })
    await scene.checkDrained(sent, 'order')
  },
  async 'only one message of a key is delivered at a time, and other keys do not wait for it'(scene) {
    for (const text of ['a1', 'a2', 'b1', 'b2']) await scene.send(text, { key: text.charAt(0) })
    const consumer = scene.consume(4)
    const first = await scene.take(consumer, 2)
    checkEqual(texts(first).sort(), ['a1', 'b1'], 'first of each key')
    await Promise.all(first.map((message) => message.acknowledge({})))
    checkEqual(texts(await scene.take(consumer, 2)).sort(), ['a2', 'b2'], 'then the second of each')
  },
  async 'while a message waits for its retry, later messages of its key wait behind it'(scene) {
    for (const text of ['a1', 'a2', 'b1']) await scene.send(text, { key: text.charAt(0) })
    const consumer = scene.consume(2)
    const [one, two] = await scene.take(consumer, 2)
    check(one !== undefined && two !== undefined, 'two messages')
    const [a1, b1] = one.key === 'a' ? [one, two] : [two, one]
    await a1.retry(500, bytes('{}'), {})
    await b1.acknowledge({})
    checkEqual(texts(await scene.take(consumer, 1)), ['a1'], 'the one that failed')
    await consumer.return?.()
    await scene.checkDrained(['a1', 'a2'], 'order')
  },
  async 'with `order: none`, several messages of one key can be delivered at the same time'(context) {
    const scene = new QueueScene(context, { order: 'none' })
    for (const text of ['1', '2', '3']) await scene.send(text, { key: 'k' })
    checkEqual(texts(await scene.take(scene.consume(3), 3)).sort(), ['1', '2', '3'], 'messages')
  },
  async 'a higher priority is delivered first, and the lowest priority still gets a share'(scene) {
    await scene.driver.queueAdmin.pause(scene.name, true, {})
    await scene.send('low', { key: 'low' })
    for (let at = 0; at < 150; at++) await scene.send('high', { key: `h${at}`, priority: 9 })
    await scene.driver.queueAdmin.pause(scene.name, false, {})
    const order = await scene.drain(300, 151)
    checkEqual(order[0], 'high', 'first')
    check(order.indexOf('low') < 149, 'the lowest is not last of all')
  },
  async 'keys take turns, so a few messages of one key do not wait for a long backlog of another'(scene) {
    await scene.driver.queueAdmin.pause(scene.name, true, {})
    for (let at = 0; at < 50; at++) await scene.send('A', { key: 'A' })
    for (let at = 0; at < 3; at++) await scene.send('B', { key: 'B' })
    await scene.driver.queueAdmin.pause(scene.name, false, {})
    check((await scene.drain(300, 53)).lastIndexOf('B') < 12, 'the last of B comes early')
  },
  async 'a key with weight 3 gets three deliveries in each of its turns'(context) {
    const scene = new QueueScene(context, { keyWeights: { A: 3 } })
    await scene.driver.queueAdmin.pause(context.name, true, {})
    for (let at = 0; at < 9; at++) await scene.send('A', { key: 'A' })
    for (let at = 0; at < 4; at++) await scene.send('B', { key: 'B' })
    await scene.driver.queueAdmin.pause(context.name, false, {})
    checkEqual((await scene.drain(300, 13)).join(''), 'AAABAAABAAABB', 'order')
  },
  async 'a delayed message is not delivered early, and later messages of its key do not wait for it'(scene) {
    let isNearlyDue = false
    void scene.sleep(relaxed(scene, 500)).then(() => (isNearlyDue = true))
    await scene.send('later', { key: 'k', delay: relaxed(scene, 700) })
    await scene.send('now', { key: 'k' })
    await scene.checkDrained(['now'], 'at first', 200)
    checkEqual((await scene.driver.queueAdmin.stats(scene.name, {})).delayed, 1, 'delayed')
    const consumer = scene.consume()
    const later = only(await scene.take(consumer, 1, 1500))
    checkEqual([...texts([later]), isNearlyDue], ['later', true], 'the message, and whether it was nearly due')
    await later.acknowledge({})
    await consumer.return?.()
  },
  async 'with `order: none`, a delayed message is delivered after its delay'(context) {
    const scene = new QueueScene(context, { order: 'none' })
    const events: string[] = []
    const nearlyDue = scene.sleep(800).then(() => events.push('nearly due'))
    await scene.send('later', { delay: 1000 })
    const consumer = scene.consume()
    events.push(...texts(await scene.take(consumer, 1)))
    await Promise.all([nearlyDue, consumer.return?.()])
    checkEqual(events, ['nearly due', 'later'], 'events')
  },
})

interface Revocation {
  readonly how: string
  readonly act: (scene: QueueScene, id: string) => Promise<unknown>
  /** The message of the same key that must come next; undefined where the contract leaves that open. */
  readonly next: string | undefined
}

/** The operations that revoke a delivery. Each has the message that is delivered next for the same key. */
const REVOCATIONS: readonly Revocation[] = [
  { how: 'removed', act: ({ driver, queue }, id) => driver.messages.remove(queue.name, id, {}), next: 'second' },
  { how: 'purged', act: ({ driver, queue }) => driver.queueAdmin.purge(queue.name, 'waiting', {}), next: undefined },
  {
    how: 'moved',
    act: ({ driver, queue }, id) => driver.messages.move(queue.name, id, { dueAt: 0 }, {}),
    next: 'first',
  },
  { how: 'expired', act: (scene) => scene.sleep(relaxed(scene, 500)), next: 'second' },
  { how: 'replaced', act: (scene) => scene.send('new', { key: 'k', ...deduplicated('replace') }), next: undefined },
  { how: 'debounced', act: (scene) => scene.send('new', { key: 'k', ...deduplicated('debounce') }), next: undefined },
  { how: 'dropped', act: (scene) => scene.send('third', { key: 'k' }), next: 'second' },
]

/**
 * Makes the case of an operation that revokes a delivery. The consumer has a credit of 1, so it gets the next message
 * only when the revoked one has freed its credit.
 */
function revocationCase({ how, act, next }: Revocation): Case {
  return {
    name: `when a message is ${how}, its delivery is revoked at once, although its lease lasts for another hour`,
    async run(context) {
      if (how === 'purged') context.needs('queues.revoke')
      const dropping = how === 'dropped' ? { limit: 2, overflow: 'drop-oldest' as const } : {}
      const scene = new QueueScene(context, { leaseMs: 3_600_000, ...dropping })
      const id = await scene.send('first', {
        key: 'k',
        ...deduplicated('drop'),
        ttl: how === 'expired' ? relaxed(scene, 300) : Number.POSITIVE_INFINITY,
      })
      await scene.send('second', { key: 'k' })
      const consumer = scene.consume()
      const held = only(await scene.take(consumer, 1))
      await act(scene, id)
      await eventually(scene, 'the delivery is revoked', async () => held.lost.aborted)
      await checkRejects(held.acknowledge({}), 'FENCED')
      if (next !== undefined) {
        const following = only(await scene.take(consumer, 1))
        checkEqual([texts([following]), following.attempt], [[next], 1], 'what comes next')
        await following.acknowledge({})
      }
      await consumer.return?.()
    },
  }
}

const LEASES: readonly Case[] = queueCases({
  async 'after its lease has expired, a message comes as the next attempt, and the late settlement is FENCED'(context) {
    const scene = new QueueScene(context, { leaseMs: relaxed(context, LEASE_MS) })
    await scene.send('a')
    const consumer = scene.consume(2)
    const first = only(await scene.take(consumer, 1))
    const reasons: Error[] = []
    first.onLost((reason) => reasons.push(reason))
    const again = only(await scene.take(consumer, 1))
    checkEqual([again.id, again.attempt], [first.id, 2], 'id and attempt')
    await checkRejects(first.acknowledge({}), 'FENCED')
    check(first.lost.aborted, 'the `lost` signal must have aborted')
    again.onLost((reason) => reasons.push(reason))
    await again.acknowledge({})
    first.onLost((reason) => reasons.push(reason))
    const codes = reasons.map((reason) => (isTroupeError(reason) ? reason.code : reason.message))
    checkEqual(
      codes,
      ['LEASE_LOST', 'LEASE_LOST'],
      'codes that listeners of `onLost` got: one each, and none for the settled delivery',
    )
  },
  async 'a delivery whose lease is extended in time is not revoked'(context) {
    const scene = new QueueScene(context, { leaseMs: relaxed(context, LEASE_MS) })
    await scene.send('a')
    const message = only(await scene.take(scene.consume(2), 1))
    for (let round = 0; round < 4; round++) {
      await scene.sleep(LEASE_MS / 2 + (scene.slack ?? 0) / 4)
      await message.extend(relaxed(scene, LEASE_MS), {})
    }
    check(!message.lost.aborted, 'the lease must still be valid')
    await message.acknowledge({})
  },
  async 'a delivery can be settled once: every further settlement is FENCED'(scene) {
    await scene.send('a')
    const message = only(await scene.take(scene.consume(), 1))
    await message.acknowledge({})
    await checkRejects(message.acknowledge({}), 'FENCED')
    await checkRejects(message.retry(0, bytes('{}'), {}), 'FENCED')
    await checkRejects(message.release({}), 'FENCED')
  },
  async 'a released message is delivered again without counting an attempt'(scene) {
    scene.needs('queues.attempts')
    await scene.send('a')
    const consumer = scene.consume()
    await only(await scene.take(consumer, 1)).release({})
    checkEqual(only(await scene.take(consumer, 1)).attempt, 1, 'attempt')
  },
  async 'a retried message is delivered as the next attempt, and keeps its first and its last error'(context) {
    const scene = new QueueScene(context, { maxAttempts: 5 })
    const id = await scene.send('a')
    const consumer = scene.consume()
    await only(await scene.take(consumer, 1)).retry(0, bytes('first'), {})
    await only(await scene.take(consumer, 1)).retry(0, bytes('second'), {})
    checkEqual(only(await scene.take(consumer, 1)).attempt, 3, 'attempt')
    const found = await scene.driver.messages.inspect(context.name, id, {})
    checkEqual([found?.firstError, found?.lastError], [bytes('first'), bytes('second')], 'errors')
  },
  async 'a message that has failed `maxAttempts` times becomes a dead letter for the reason `attempts`'(context) {
    const scene = new QueueScene(context, { maxAttempts: 2 })
    await scene.send('a')
    const consumer = scene.consume()
    for (let attempt = 0; attempt < 2; attempt++) await only(await scene.take(consumer, 1)).retry(0, bytes('{}'), {})
    const dead = only(await Array.fromAsync(scene.driver.messages.peek(context.name, 'dead', { limit: 10 })))
    checkEqual([dead.death, dead.attempts, dead.state], ['attempts', 2, 'dead'], 'dead letter')
  },
  async 'later messages of a key do not wait for a dead letter'(scene) {
    for (const text of ['1', '2']) await scene.send(text, { key: 'k' })
    const consumer = scene.consume()
    await only(await scene.take(consumer, 1)).reject('rejected', bytes('{}'), {})
    checkEqual(texts(await scene.take(consumer, 1)), ['2'], 'next of the key')
  },
  async 'the progress that a handler reports is stored with its message'(scene) {
    const { messages } = scene.driver
    const id = await scene.send('a')
    await only(await scene.take(scene.consume(), 1)).progress?.(bytes('half'), {})
    checkEqual((await messages.inspect(scene.name, id, {}))?.progress, bytes('half'), 'progress')
  },
  async 'a message that is not acknowledged within its ttl becomes a dead letter, even while a consumer has it'(scene) {
    for (const text of ['held', 'waiting']) await scene.send(text, { ttl: relaxed(scene, 300) })
    const held = only(await scene.take(scene.consume(), 1))
    await eventually(
      scene,
      'there are two dead letters',
      async () => (await scene.driver.queueAdmin.stats(scene.name, {})).dead === 2,
    )
    const dead = await Array.fromAsync(scene.driver.messages.peek(scene.name, 'dead', { limit: 2 }))
    checkEqual(
      dead.map(({ death }) => death),
      ['expired', 'expired'],
      'reasons',
    )
    await checkRejects(held.acknowledge({}), 'FENCED')
  },
})

export const LEASE_CASES: readonly Case[] = [...LEASES, ...REVOCATIONS.map(revocationCase)]

const WINDOW_MS = 60_000

function deduplicated(mode: DeduplicationMode, window = WINDOW_MS): Partial<OutgoingMessage> {
  return { deduplication: { id: 'd', mode, window } }
}

export const DEDUPLICATION_CASES: readonly Case[] = queueCases({
  async '`drop` discards a message with a used deduplication id and returns the id of the first, even if that is done'(
    scene,
  ) {
    const first = await scene.send('1', deduplicated('drop'))
    const again = await scene.driver.queues.send(scene.queue, { ...MESSAGE, ...deduplicated('drop') }, {})
    checkEqual([again.id, again.isDuplicate], [first, true], 'answer')
    await scene.checkDrained(['1'], 'messages')
    await scene.send('3', deduplicated('drop'))
    await scene.checkDrained([], 'messages in the window')
  },
  async 'a deduplication id is free again when its message is gone and its window is over'(scene) {
    await scene.send('1', deduplicated('drop', 300))
    await scene.checkDrained(['1'], 'messages')
    await scene.sleep(500)
    await scene.send('2', deduplicated('drop', 300))
    await scene.checkDrained(['2'], 'messages after the window')
  },
  async '`replace` puts the new payload into the message that still waits'(scene) {
    await scene.send('old', deduplicated('replace'))
    await scene.send('new', deduplicated('replace'))
    await scene.checkDrained(['new'], 'messages')
  },
  async 'a replaced message keeps its id: both sends return it, and the delivery has it'(scene) {
    const id = await scene.send('old', deduplicated('replace'))
    checkEqual(await scene.send('new', deduplicated('replace')), id, 'answer')
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    checkEqual(message.id, id, 'delivered id')
    await message.acknowledge({})
    await consumer.return?.()
  },
  async '`debounce` delivers only the last payload, and counts the delay from the last send'(scene) {
    for (const text of ['1', '2', '3']) {
      await scene.send(text, { ...deduplicated('debounce'), delay: relaxed(scene, 600) })
      await scene.sleep(relaxed(scene, 600) / 2)
    }
    await scene.checkDrained([], 'before the delay of the last', 100)
    await scene.checkDrained(['3'], 'messages', 1500)
  },
  async '`requeue` sends the message once more after the earlier one is acknowledged'(scene) {
    await scene.send('1', deduplicated('requeue'))
    const consumer = scene.consume()
    const first = only(await scene.take(consumer, 1))
    await scene.send('2', deduplicated('requeue'))
    await scene.send('3', deduplicated('requeue'))
    await first.acknowledge({})
    await only(await scene.take(consumer, 1)).acknowledge({})
    await consumer.return?.()
    await scene.checkDrained([], 'messages after the second')
  },
  async '`requeue` also sends the message once more after the earlier one has become a dead letter'(scene) {
    await scene.send('1', deduplicated('requeue'))
    const consumer = scene.consume()
    const first = only(await scene.take(consumer, 1))
    await scene.send('2', deduplicated('requeue'))
    await first.reject('rejected', bytes('no'), {})
    await consumer.return?.()
    await scene.checkDrained(['2'], 'messages after the death')
  },
  async 'an engine that finds messages by their deduplication ids finds a live one, then its dead letter'(scene) {
    const { messages } = scene.driver
    const find = (id = 'd'): Promise<unknown> => messages.find(scene.name, id, {})
    checkEqual(await find(), undefined, 'before any message')
    const id = await scene.send('1', deduplicated('drop', 300))
    checkEqual([await find(), await find('other')], [id, undefined], 'a waiting message')
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    checkEqual(await find(), id, 'a message that a consumer has')
    await message.reject('rejected', bytes('no'), {})
    await scene.sleep(500)
    checkEqual(await find(), id, 'a dead letter')
    const next = await scene.send('2', { ...deduplicated('drop', 300), delay: 60_000 })
    checkEqual(await find(), next, 'the next message with the id')
    await messages.remove(scene.name, next, {})
    checkEqual(await find(), id, 'the dead letter, once the next message was removed')
    await messages.remove(scene.name, id, {})
    checkEqual(await find(), undefined, 'after the removal')
    await consumer.return?.()
  },
  async 'removing a message frees its deduplication id at once'(scene) {
    const id = await scene.send('1', { ...deduplicated('drop'), delay: 60_000 })
    checkEqual(await scene.driver.messages.remove(scene.name, id, {}), true, 'removed')
    await scene.send('2', deduplicated('drop'))
    await scene.checkDrained(['2'], 'messages')
  },
})

const LARGE_BYTES = 1_500_000

/** Makes a payload of pseudo-random bytes, so that no two of its pieces are equal. */
function payloadOf(seed: number): Uint8Array {
  const payload = new Uint8Array(LARGE_BYTES)
  for (let at = 0, value = seed; at < payload.length; at++) {
    value = (value * 1_103_515_245 + 12_345) & 0x7fffffff
    payload[at] = value >>> 16
  }
  return payload
}

function largeMessage(seed: number, more: Partial<OutgoingMessage> = {}): OutgoingMessage {
  return { ...MESSAGE, payload: payloadOf(seed), ...more }
}

async function contentOf({ large, payload }: Delivery): Promise<Uint8Array> {
  return large === undefined ? payload : large.fetch()
}

export const LARGE_CASES: readonly Case[] = queueCases({
  async 'a payload larger than 1 MiB is delivered unchanged, in its place among the messages of its key'(scene) {
    await scene.send('before', { key: 'k' })
    await scene.driver.queues.send(scene.queue, largeMessage(1, { key: 'k', headers: { of: 'mine' } }), {})
    await scene.send('after', { key: 'k' })
    const consumer = scene.consume()
    const contents: Uint8Array[] = []
    for (let number = 0; number < 3; number++) {
      const message = only(await scene.take(consumer, 1))
      contents.push(await contentOf(message))
      if (number === 1) checkEqual(message.headers.of, 'mine', 'header')
      await message.acknowledge({})
    }
    checkEqual(
      contents.map(({ length }) => length),
      [6, LARGE_BYTES, 5],
      'lengths',
    )
    check(equalBytes(contents[1] ?? new Uint8Array(0), payloadOf(1)), 'the payload must be what was sent')
    await consumer.return?.()
  },
  async 'a large payload stays with its message through retries, death and redrive'(context) {
    const scene = new QueueScene(context, { maxAttempts: 2 })
    const { id } = await scene.driver.queues.send(scene.queue, largeMessage(2), {})
    const consumer = scene.consume()
    for (let attempt = 1; attempt <= 2; attempt++) {
      const message = only(await scene.take(consumer, 1))
      check(equalBytes(await contentOf(message), payloadOf(2)), `attempt ${attempt} must have the payload`)
      await message.retry(0, new Uint8Array(0), {})
    }
    const dead = await Array.fromAsync(scene.driver.messages.peek(context.name, 'dead', { limit: 10 }))
    checkEqual(
      dead.map((message) => message.id),
      [id],
      'dead letters',
    )
    checkEqual(await scene.driver.messages.redrive(context.name, { ids: [id] }, {}), 1, 'redriven')
    const message = only(await scene.take(consumer, 1))
    check(equalBytes(await contentOf(message), payloadOf(2)), 'the redriven message must have the payload')
    await message.acknowledge({})
    await consumer.return?.()
  },
  async 'an engine that reads payloads without a lease reads small, cold and large ones, until they are gone'(scene) {
    const { queues, messages } = scene.driver
    const sizes = [100, 200_000, LARGE_BYTES]
    const ids: string[] = []
    for (const size of sizes) {
      const deduplication = { id: `${size}`, mode: 'drop' as const, window: 0 }
      const message = {
        ...MESSAGE,
        payload: payloadOf(6).slice(0, size),
        headers: { [COLD_HEADER]: '' },
        deduplication,
      }
      await queues.send(scene.queue, message, {})
      const id = (await messages.find(scene.name, deduplication.id, {})) ?? ''
      const found = await messages.payload(scene.name, id, {})
      check(found !== undefined && equalBytes(found, message.payload), `a payload of ${size} bytes must be unchanged`)
      ids.push(id)
    }
    await messages.remove(scene.name, ids[2] ?? '', {})
    const consumer = scene.consume()
    for (let left = 2; left > 0; left--) {
      const message = only(await scene.take(consumer, 1))
      checkEqual([message.attempt, sizes.includes((await contentOf(message)).length)], [1, true], 'attempt, payload')
      await message.acknowledge({})
    }
    for (const id of ids) checkEqual(await messages.payload(scene.name, id, {}), undefined, 'a payload that is gone')
    await consumer.return?.()
  },
  async 'a large message is deduplicated like a small one'(scene) {
    const deduplication = { id: 'd', mode: 'drop' as const, window: 60_000 }
    const first = await scene.driver.queues.send(scene.queue, largeMessage(3, { deduplication }), {})
    const second = await scene.driver.queues.send(scene.queue, largeMessage(4, { deduplication }), {})
    checkEqual([second.id, second.isDuplicate], [first.id, true], 'second')
    const replacing = { ...deduplication, mode: 'replace' as const }
    await scene.driver.queues.send(scene.queue, largeMessage(5, { deduplication: replacing }), {})
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    check(equalBytes(await contentOf(message), payloadOf(5)), 'the payload must be the newest')
    await message.acknowledge({})
    await consumer.return?.()
  },
})
