/** Random calls of queues, their deliveries, dead letters and flows. */

import { MAX_ATTEMPTS_HEADER, PARENT_HEADER, RETRY_HEADER } from '../../../src/base/binary/headers.ts'
import type { Delivery, Effect, NamedQueue, OutgoingMessage, QueueRules } from '../../../src/contract/contract.ts'
import { DEFAULT_QUEUE_RULES } from '../../../src/contract/model/rules.ts'
import { fenceOf } from './lock-steps.ts'
import { changeOf } from './map-steps.ts'
import { all, Draw, noise, type Side, type Steps } from './side.ts'

/** A program also measures its leases on the real clock, where none may end. */
export const LEASE_MS = 600_000
export const QUEUES = ['q', 'r'] as const
const NEVER = Number.POSITIVE_INFINITY
const LONG = noise(4096)

/**
 * No engine promises which of several keys comes next after delays and removals. So a program with several keys takes
 * all messages that it can get, and compares those of each key. `TURN_STEPS` compares the turns of keys.
 */
function keysOf({ seed }: Side): readonly string[] {
  return new Draw(seed).of([''], ['a'], ['', 'a', 'b\0', LONG])
}

/** PostgreSQL drops at the end of a commit, so in such a program no death sends or fails another message. */
function dropsOldest({ seed }: Side): boolean {
  return seed % 3 === 0
}

function drawRules(side: Side, draw: Draw): Partial<QueueRules> {
  const shared = keysOf(side).length > 1 ? 0 : 0.25
  return {
    ...draw.maybe(0.4, { order: 'none', keyConcurrency: draw.of(1, 2, NEVER) }),
    ...draw.maybe(0.6, { maxAttempts: draw.of(1, 2, NEVER) }),
    ...draw.maybe(0.4, { limit: draw.of(1, 3, 6), overflow: dropsOldest(side) ? 'drop-oldest' : 'reject' }),
    ...draw.maybe(shared, { concurrency: draw.of(1, 3) }),
    ...draw.maybe(shared, { rate: draw.of(1, 3), ratePeriodMs: 4500 }),
    ...draw.maybe(0.2, { keyRate: draw.of(1, 2), keyRatePeriodMs: 4500 }),
    ...draw.maybe(0.3, { deadKeepMs: draw.of(6250, NEVER) }),
    ...draw.maybe(0.2, { keyWeights: { a: 2, [LONG]: 3 } }),
    ...draw.maybe(0.1, { attemptMs: 5000 }),
    ...draw.maybe(0.3, { keyLimit: draw.of(1, 2, 4) }),
  }
}

function define(side: Side, name: string, draw: Draw): void {
  side.rules.set(name, {
    ...DEFAULT_QUEUE_RULES,
    single: true,
    leaseMs: LEASE_MS,
    ...side.say(drawRules(side, draw))[0],
  })
}

function nameOf(side: Side, draw: Draw): string {
  return side.say(side.prefix + draw.of('q', 'q', 'q', 'r'))[0]
}

function queueOf(side: Side, draw: Draw): NamedQueue {
  const name = nameOf(side, draw)
  if (!side.rules.has(name)) define(side, name, new Draw(side.seed * 2 + Number(name.endsWith('q'))))
  return { name, rules: side.rules.get(name) }
}

function messageOf(side: Side, draw: Draw): OutgoingMessage {
  const modes = draw.of(
    { mode: 'drop' },
    { mode: 'replace' },
    { mode: 'debounce' },
    ...(dropsOldest(side) ? [] : ([{ mode: 'requeue' }, { mode: 'debounce', maxDelay: 4000 }] as const)),
  )
  const [options] = side.say({
    key: draw.of(...keysOf(side)),
    payload: draw.value(),
    ...draw.maybe(0.3, { delay: draw.of(1000, 3000, { at: side.engine.now() + draw.of(-5000, 2000) }) }),
    ...draw.maybe(0.2, { ttl: draw.of(3500, 8500) }),
    ...draw.maybe(0.2, { priority: draw.of(1, 9) }),
    ...draw.maybe(0.3, { deduplication: { id: draw.of('d', LONG), window: draw.of(0, 5000), ...modes } }),
    ...draw.maybe(0.2, {
      headers: draw.of<Record<string, string>[]>(
        { é: '\0"' },
        { [MAX_ATTEMPTS_HEADER]: '2' },
        { [RETRY_HEADER]: '2000 2 9000 0' },
      ),
    }),
  })
  return { headers: {}, delay: 0, ttl: NEVER, priority: 0, deduplication: undefined, ...options }
}

async function send(side: Side, draw: Draw, queue = queueOf(side, draw)): Promise<unknown> {
  const sent = await side.driver.queues.send(queue, messageOf(side, draw), { ...fenceOf(side, draw) })
  side.sent.push({ queue: queue.name, id: sent.id })
  return sent
}

async function sendTogether(side: Side, draw: Draw): Promise<unknown> {
  const queue = queueOf(side, draw)
  return Promise.allSettled(draw.some(5, () => side.driver.queues.send(queue, emitted(side, draw, queue).message, {})))
}

async function sendFlow(side: Side, draw: Draw): Promise<unknown> {
  const queue = queueOf(side, draw)
  // Its `ttl` and priority keep a flow from a tie with other messages, in which either may come first.
  const message = {
    ...messageOf(side, draw),
    ttl: draw.of(NEVER, NEVER, 5750),
    priority: 5,
    delay: 0,
    deduplication: undefined,
  }
  const children = draw.some(2, () => ({
    ...emitted(side, draw),
    ifDead: side.say(draw.of('wait', 'continue', dropsOldest(side) ? 'wait' : 'fail'))[0],
  }))
  const mayRepeat = !children.some((child) => overflows(child.queue.rules, 'reject'))
  const [name] = side.say(mayRepeat ? draw.of('f', 'g', noise(2048)) : `f${draw.below(2 ** 30)}`)
  const sent = await side.driver.flows.sendFlow({ queue, name, message, children }, {})
  side.sent.push({ queue: queue.name, id: sent.id })
  return sent
}

/** Whether a queue can be full. The calls that ask this leave out the differences that docs/reference/engines.md lists. */
function overflows(rules: QueueRules | undefined, overflow: QueueRules['overflow']): boolean {
  return rules?.overflow === overflow && (rules.keyLimit ?? rules.limit) < DEFAULT_QUEUE_RULES.limit
}

/** Draws a message that is committed together with others. */
function emitted(side: Side, draw: Draw, queue = queueOf(side, draw)): Extract<Effect, { type: 'send' }> {
  const message = {
    ...messageOf(side, draw),
    ...(overflows(queue.rules, 'drop-oldest') && { deduplication: undefined }),
  }
  return { type: 'send', queue, message }
}

async function take(side: Side, draw: Draw): Promise<unknown> {
  const queue = queueOf(side, draw)
  const [credit] = side.say(keysOf(side).length > 1 ? 60 : draw.of(1, 1, 2, 20))
  const taken = await side.engine.take(queue, credit, side.ending.signal)
  taken.sort((one, other) => one.key.length - other.key.length)
  side.deliveries.push(...taken)
  side.consumed.add(queue.name)
  // Messages whose leases end at the same moment may return in any order.
  await Promise.all(taken.slice(1).map((each, at) => each.extend(LEASE_MS + 100 + side.sent.length + at, {})))
  side.sent.push(...taken.map(({ id }) => ({ queue: queue.name, id })))
  return taken.map(({ id, key, payload, headers, attempt, sentAt, leaseMs, attemptMs }) => [
    id,
    key,
    payload,
    headers,
    attempt,
    sentAt,
    leaseMs,
    attemptMs,
  ])
}

/** Ends a message as a worker does. */
function finish(delivery: Delivery, effects: readonly Effect[], value: Uint8Array): unknown {
  const parent = delivery.headers[PARENT_HEADER]
  if (parent !== undefined) {
    const others = effects.filter(({ type }) => type !== 'result')
    return delivery.commit?.([...others, { type: 'result', value, keep: 7000 }, { type: 'arrive', parent, value }], {})
  }
  return effects.length === 0 ? delivery.acknowledge({}) : delivery.commit?.(effects, {})
}

function settle(side: Side, draw: Draw): unknown {
  const delivery = draw.of(...side.deliveries)
  if (delivery === undefined) return undefined
  const kinds = [
    'finish',
    'finish',
    'result',
    'emit',
    'write',
    'retry',
    'retry',
    'postpone',
    'hold',
    'reject',
    'release',
    'extend',
    'progress',
  ] as const
  const [, kind, value] = side.say(delivery.id, draw.of(...kinds), draw.value())
  if (kind === 'extend') return delivery.extend(2 * LEASE_MS, {})
  if (kind === 'progress') return delivery.progress?.(value, {})
  if (draw.below(8) > 0) side.deliveries.splice(side.deliveries.indexOf(delivery), 1)
  if (kind === 'retry' || kind === 'postpone') return delivery[kind]?.(...side.say(draw.of(0, 2000)), value, {})
  if (kind === 'hold') return delivery.hold?.(...side.say(draw.of(1250, 4250), draw.of('key', 'key', 'all')), value, {})
  if (kind === 'reject') return delivery.reject(draw.of('rejected', 'validation'), value, {})
  if (kind === 'release') return delivery.release({})
  if (kind === 'result') return finish(delivery, [{ type: 'result', value, keep: 7000 }], value)
  if (kind !== 'emit') return finish(delivery, kind === 'write' ? [changeOf(side, draw)] : [], value)
  const effect = emitted(side, draw)
  const isOwn = side.sent.some(({ queue, id }) => id === delivery.id && queue === effect.queue.name)
  return finish(delivery, isOwn ? [] : [effect], value)
}

async function useMessage(side: Side, draw: Draw): Promise<unknown> {
  const { messages, flows } = side.driver
  const { queue, id } = draw.of(...side.sent.slice(-8)) ?? { queue: `${side.prefix}q`, id: '0.999999999' }
  const [, kind] = side.say(id, draw.of('inspect', 'inspect', 'remove', 'move', 'redrive'))
  if (kind === 'remove') return messages.remove(queue, id, {})
  if (kind === 'redrive') return messages.redrive(queue, { ids: [id] }, {})
  if (kind === 'move')
    return messages.move(queue, id, { dueAt: side.engine.now() + side.say(draw.of(-1000, 0, 4000))[0] }, {})
  const message = await messages.inspect(queue, id, {})
  const hasEnded = message === undefined || message.state === 'dead' || message.state === 'done'
  const result = hasEnded && (await flows.result(queue, id, {}).catch((error) => error))
  return [message, result, await flows.children(queue, id, {}), await flows.outcomes?.(queue, id, {})]
}

async function forget(side: Side, draw: Draw): Promise<unknown> {
  const { messages } = side.driver
  const name = nameOf(side, draw)
  const letters = await all(messages.peek(name, 'dead', { limit: draw.of(1, 3) }))
  if (letters.length === 0) return undefined
  const to = queueOf(side, draw)
  return messages.forget?.(name, letters, to.name === name ? {} : { to })
}

function redrive(side: Side, draw: Draw): Promise<unknown> {
  const filter = {
    limit: draw.of(1, NEVER),
    ...draw.maybe(0.3, { reason: draw.of('attempts', 'expired', 'overflow') }),
  }
  return side.driver.messages.redrive(nameOf(side, draw), ...side.say(filter), {})
}

export async function stateOfQueue({ driver: { queueAdmin, messages } }: Side, name: string): Promise<unknown> {
  const range = { limit: 100 }
  const lists = (['waiting', 'delayed', 'dead'] as const).map((state) => messages.peek(name, state, range))
  const found = await Promise.all([...lists, messages.held?.(name, range)].map(all))
  return [{ ...(await queueAdmin.stats(name, {})), consumers: undefined }, ...found.flat()]
}

/** Only a queue that has had no consumer is deleted, because consumers stay until the program ends. */
function administer(side: Side, draw: Draw): unknown {
  const { queueAdmin } = side.driver
  const name = nameOf(side, draw)
  const [kind] = side.say(draw.of('pause', 'resume', 'resume', 'resume', 'waiting', 'dead', 'all', 'define', 'delete'))
  if (kind === 'define') return define(side, name, draw)
  if (kind === 'delete') return side.consumed.has(name) || queueAdmin.delete(name, {})
  return kind === 'pause' || kind === 'resume'
    ? queueAdmin.pause(name, kind === 'pause', {})
    : queueAdmin.purge(name, kind, {})
}

async function useKey(side: Side, draw: Draw): Promise<unknown> {
  const { queueAdmin, messages } = side.driver
  const name = nameOf(side, draw)
  const [key, what] = side.say(draw.of(...keysOf(side)), draw.of(undefined, undefined, 'waiting', 'dead', 'all'))
  if (what !== undefined) return queueAdmin.purgeKey?.(name, key, what, {})
  const stats = await queueAdmin.keyStats?.(name, key, {})
  const lists = (['waiting', 'delayed'] as const).map((state) => all(messages.peek(name, state, { limit: 2, key })))
  return [{ ...stats, consumers: undefined }, ...(await Promise.all(lists)).flat()]
}

function pauseKey(side: Side, draw: Draw): unknown {
  const name = nameOf(side, draw)
  const [key, isPaused] = side.say(draw.of(...keysOf(side)), draw.below(3) === 0)
  return key === '' || side.driver.queueAdmin.pauseKey?.(name, key, isPaused, {})
}

export const QUEUE_STEPS: Steps = {
  send: [18, send],
  sendTogether: [3, sendTogether],
  sendFlow: [3, sendFlow],
  sendInCommit: [
    2,
    (side, draw) =>
      side.driver.transactions.commit(
        { map: '', key: '' },
        draw.some(2, () => emitted(side, draw)),
        {},
      ),
  ],
  take: [16, take],
  settle: [22, settle],
  useMessage: [10, useMessage],
  find: [2, (side, draw) => side.driver.messages.find?.(nameOf(side, draw), ...side.say(draw.of('d', LONG)), {})],
  redrive: [2, redrive],
  forget: [2, forget],
  administer: [4, administer],
  useKey: [3, useKey],
  pauseKey: [3, pauseKey],
  look: [3, (side, draw) => stateOfQueue(side, nameOf(side, draw))],
}

function sharedQueue({ prefix, seed }: Side): NamedQueue {
  const draw = new Draw(seed)
  const limits = {
    order: draw.of('key', 'none'),
    concurrency: draw.of(3, NEVER),
    keyWeights: { a: draw.of(1, 2), [LONG]: draw.of(1, 3) },
  }
  return { name: `${prefix}q`, rules: { ...DEFAULT_QUEUE_RULES, single: true, leaseMs: LEASE_MS, ...limits } }
}

function sendPlain(side: Side, draw: Draw): Promise<unknown> {
  const [key] = side.say(draw.of('', 'a', 'a', 'b', LONG, LONG))
  const priority = key === 'a' ? side.seed % 2 : 0
  const message = { key, priority, payload: draw.value(), headers: {}, delay: 0, ttl: NEVER, deduplication: undefined }
  return side.driver.queues.send(sharedQueue(side), message, {})
}

async function work(side: Side, draw: Draw): Promise<unknown> {
  const taken = await side.engine.take(sharedQueue(side), ...side.say(draw.of(1, 1, 2, 4)), side.ending.signal)
  for (const delivery of taken) await delivery.acknowledge({})
  return taken.map(({ id }) => id)
}

export const TURN_STEPS: Steps = { send: [2, sendPlain], work: [1, work] }
