/** Conformance cases of queues: limits, operators' calls, commits with effects, and dead letters. */

import type { InspectedMessage, PeekRange, QueueRules } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, check, checkEqual, checkRejects, named, relaxed } from './case.ts'
import { commit, eventually, MESSAGE, only, QueueScene, queueCases, texts } from './scene.ts'

const NEVER = Number.POSITIVE_INFINITY
const NO_TOPIC_LIMITS = { keepMs: NEVER, keepBytes: NEVER, keepCount: NEVER, compact: false }

export const LIMIT_CASES: readonly Case[] = casesOf({
  async 'a full queue with `overflow: reject` refuses messages with FULL until there is room'(context) {
    const scene = new QueueScene(context, { limit: 2 })
    await scene.send('1')
    await scene.send('2')
    await checkRejects(scene.send('3'), 'FULL')
    await only(await scene.take(scene.consume(), 1)).acknowledge({})
    await scene.send('3')
  },
  async 'a definition that omits `limit` keeps the stored one, and one that names it changes it'(context) {
    await new QueueScene(context, { limit: 1 }).send('1')
    await checkRejects(new QueueScene(context, { maxAttempts: 7, omitted: ['limit'] }).send('2'), 'FULL')
    await new QueueScene(context, { limit: 2 }).send('2')
  },
  async 'a full queue with `overflow: drop-oldest` takes the new message and makes the oldest a dead letter'(context) {
    const scene = new QueueScene(context, { limit: 2, overflow: 'drop-oldest' })
    for (const text of ['1', '2', '3']) await scene.send(text)
    const dead = await Array.fromAsync(scene.driver.messages.peek(context.name, 'dead', { limit: 10 }))
    checkEqual([texts(dead), dead[0]?.death], [['1'], 'overflow'], 'dead letter')
    const smaller = new QueueScene(context, { limit: 1, overflow: 'drop-oldest' })
    await smaller.send('4')
    await smaller.checkDrained(['4'], 'messages after the limit was lowered')
  },
  async 'a full queue with `overflow: block` makes the sender wait for room'(context) {
    const scene = new QueueScene(context, { limit: 1, overflow: 'block' })
    await scene.send('1')
    const second = scene.send('2')
    await only(await scene.take(scene.consume(), 1)).acknowledge({})
    await second
  },
  async 'a sender that waits for room longer than its timeout gets TIMEOUT, and nothing is sent'(context) {
    const scene = new QueueScene(context, { limit: 1, overflow: 'block' })
    await scene.send('1')
    const sent = scene.driver.queues.send(scene.queue, MESSAGE, { timeout: relaxed(scene, 300) })
    const [error] = await Promise.all([checkRejects(sent, 'TIMEOUT'), scene.sleep(relaxed(scene, 400))])
    check(error.code === 'TIMEOUT', 'the error must be TIMEOUT, which says that nothing was sent')
    await scene.checkDrained(['1'], 'messages')
  },
  async '`concurrency` limits the unsettled messages of all consumers of a queue together'(context) {
    const scene = new QueueScene(context, { concurrency: 2 })
    for (let at = 0; at < 6; at++) await scene.send(`${at}`)
    const consumers = [scene.consume(3), scene.consume(3)]
    const deliveries = consumers.flatMap((consumer) => [consumer.next(), consumer.next(), consumer.next()])
    let count = 0
    for (const delivery of deliveries) void delivery.then(({ done }) => (count += done === true ? 0 : 1))
    await scene.sleep(relaxed(scene, 300))
    checkEqual(count, 2, 'messages that are out')
    for (const consumer of consumers) await consumer.return?.()
  },
  async '`keyConcurrency` limits the unsettled messages of each key'(context) {
    const scene = new QueueScene(context, { order: 'none', keyConcurrency: 2 })
    for (let at = 0; at < 4; at++) await scene.send('k', { key: 'k' })
    await scene.send('other', { key: 'other' })
    const consumer = scene.consume(5)
    checkEqual(texts(await scene.take(consumer, 3)).sort(), ['k', 'k', 'other'], 'messages that are out')
    const more = consumer.next()
    checkEqual(await Promise.race([more.then(() => 'came'), scene.sleep(300)]), undefined, 'one more')
    await consumer.return?.()
  },
  async '`rate` delivers the messages of one period at once, and the rest later'(context) {
    const scene = new QueueScene(context, { rate: 2, ratePeriodMs: relaxed(context, 1000) })
    for (let at = 0; at < 4; at++) await scene.send(`${at}`)
    const consumer = scene.consume(10)
    await scene.take(consumer, 2)
    const third = consumer.next()
    checkEqual(await Promise.race([third.then(() => 'came'), scene.sleep(250)]), undefined, 'a third one at once')
    await third
    await consumer.return?.()
  },
  async '`rate` counts only messages that are delivered, also for a consumer with a credit of 1'(context) {
    const hourly = { rate: 2, ratePeriodMs: 3_600_000, keyRate: 2, keyRatePeriodMs: 3_600_000 }
    const scene = new QueueScene(context, hourly)
    for (let at = 0; at < 4; at++) await scene.send(`${at}`, { key: 'k' })
    await scene.checkDrained(['0', '1'], 'messages of the first hour')
  },
  'a raised `rate` applies at once': (context) => raising(context, (rate) => ({ rate, ratePeriodMs: 3_600_000 })),
  'a raised rate of keys applies at once': (context) =>
    raising(context, (keyRate) => ({ keyRate, keyRatePeriodMs: 3_600_000 })),
  async 'a delivery carries the time limit of its attempt, which the rules of the queue set'(context) {
    const { name, driver } = new QueueScene(context)
    for (const attemptMs of [1500, undefined]) {
      const scene = new QueueScene(context, attemptMs === undefined ? {} : { attemptMs })
      await scene.send('a')
      // This consumer does not know the rules of the queue.
      const consumer = driver.queues.consume({ name }, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
      const message = only(await scene.take(consumer, 1))
      checkEqual(message.attemptMs, attemptMs, 'time limit')
      await message.acknowledge({})
      await consumer.return?.()
    }
  },
  async 'a paused queue accepts messages, and delivers none until it is resumed'(context) {
    const scene = new QueueScene(context)
    await scene.driver.queueAdmin.pause(context.name, true, {})
    await scene.send('a')
    await scene.checkDrained([], 'while paused', 200)
    checkEqual((await scene.driver.queueAdmin.stats(context.name, {})).isPaused, true, 'isPaused')
    await scene.driver.queueAdmin.pause(context.name, false, {})
    await scene.checkDrained(['a'], 'once resumed')
  },
})

export const OPERATOR_CASES: readonly Case[] = queueCases({
  async '`stats` counts delayed and leased messages, and lists each consumer with its unsettled messages'(scene) {
    for (const text of ['1', '2', '3']) await scene.send(text)
    await scene.send('later', { delay: 60_000 })
    await scene.take(scene.consume(1, 'ann'), 1)
    const { delayed, leased, consumers } = await scene.driver.queueAdmin.stats(scene.name, {})
    checkEqual([delayed, leased], [1, 1], 'delayed and leased')
    checkEqual(
      consumers.map(({ consumer, unsettled }) => [consumer, unsettled]),
      [['ann', 1]],
      'consumers',
    )
  },
  async '`peek` returns messages without changing them'(scene) {
    for (const text of ['1', '2', '3']) await scene.send(text)
    const seen = await Array.fromAsync(scene.driver.messages.peek(scene.name, 'waiting', { limit: 2 }))
    checkEqual(texts(seen), ['1', '2'], 'the first two')
    checkEqual(only(seen).attempts, 0, 'attempts')
    await scene.checkDrained(['1', '2', '3'], 'messages')
  },
  async '`peek` continues behind the message `after`, even if that is gone'(scene) {
    const ids: string[] = []
    for (const text of ['1', '2', '3', '4']) ids.push(await scene.send(text))
    const after = ids[1] ?? ''
    const next = (): Promise<InspectedMessage[]> =>
      Array.fromAsync(scene.driver.messages.peek(scene.name, 'waiting', { limit: 9, after }))
    checkEqual(texts(await next()), ['3', '4'], 'the rest')
    await scene.driver.messages.remove(scene.name, after, {})
    checkEqual(texts(await next()), ['3', '4'], 'the rest behind a message that is gone')
  },
  async 'an engine that lists the messages of consumers names the consumer, the attempt and its start'(scene) {
    const { messages } = scene.driver
    scene.needs('messages.held')
    const held = (range: PeekRange): Promise<InspectedMessage[]> => Array.fromAsync(messages.held(scene.name, range))
    for (const text of ['1', '2', '3']) await scene.send(text)
    const ann = scene.consume(2, 'ann')
    const [first, second] = await scene.take(ann, 2)
    await first?.retry(60_000, bytes('{}'), {})
    const [third] = await scene.take(ann, 1)
    const found = await held({ limit: 10 })
    checkEqual(
      found.map(({ id, state, holder }) => [id, state, holder?.consumer, holder?.attempt]),
      [second, third].map((taken) => [taken?.id, 'leased', 'ann', 1]),
      'held messages',
    )
    checkEqual(texts(await held({ limit: 1 })), ['2'], 'the first page')
    checkEqual(texts(await held({ limit: 1, after: second?.id ?? '' })), ['3'], 'the next page')
    const began = only(found).holder?.startedAt ?? 0
    check(Math.abs(began - only(found).sentAt) < 5000, 'an attempt must have begun soon after its message was sent')
    checkEqual(
      (await messages.inspect(scene.name, only(found).id, {}))?.holder?.consumer,
      'ann',
      'holder of the message',
    )
    await ann.return?.()
    checkEqual(await held({ limit: 10 }), [], 'held messages without a consumer')
  },
  async 'a message that waits in its consumer has no start until its handler begins'(scene) {
    const { messages, queues } = scene.driver
    scene.needs('messages.held')
    const id = await scene.send('a')
    const consumer = queues.consume(scene.queue, { consumer: 'ann', credit: 1, begins: true })[Symbol.asyncIterator]()
    const message = only(await scene.take(consumer, 1))
    const start = async (): Promise<unknown> => (await messages.inspect(scene.name, id, {}))?.holder?.startedAt
    scene.needs('delivery.begin', message.begin !== undefined)
    checkEqual(await start(), undefined, 'start')
    await new Promise<void>((begun) => message.begin?.(begun))
    await eventually(scene, 'the attempt has a start', async () => typeof (await start()) === 'number')
    await consumer.return?.()
  },
  async 'an engine that describes all queues at once says the same as for each'(scene) {
    const { queueAdmin } = scene.driver
    scene.needs('queueAdmin.overview')
    await scene.send('1')
    await scene.send('2', { delay: 60_000 })
    await scene.take(scene.consume(), 1)
    const found = (await queueAdmin.overview({})).find(({ name }) => name === scene.name)
    const { waiting, delayed, leased, dead, consumers } = await queueAdmin.stats(scene.name, {})
    const wanted = { waiting, delayed, leased, dead, consumers: consumers.map(({ consumer }) => consumer) }
    checkEqual(
      { ...found, consumers: found?.consumers.map(({ consumer }) => consumer) },
      { ...found, ...wanted },
      'state',
    )
    checkEqual([waiting, delayed, leased], [0, 1, 1], 'waiting, delayed and leased')
  },
  async '`move` gives a message a new due time, and returns false when the message is gone'(scene) {
    const id = await scene.send('a', { delay: 60_000 })
    checkEqual(await scene.driver.messages.move(scene.name, id, { dueAt: 1 }, {}), true, 'moved')
    await scene.checkDrained(['a'], 'messages', 1000)
    checkEqual(await scene.driver.messages.move(scene.name, id, { dueAt: 1 }, {}), false, 'moved when gone')
  },
  async '`remove` prevents the delivery of a message, and returns false when the message is gone'(scene) {
    const id = await scene.send('a', { delay: 300 })
    checkEqual(await scene.driver.messages.remove(scene.name, id, {}), true, 'removed')
    checkEqual(await scene.driver.messages.remove(scene.name, id, {}), false, 'removed again')
    await scene.checkDrained([], 'messages', 600)
  },
  async 'other messages are delivered after the only message of a key was removed'(scene) {
    const id = await scene.send('a', { key: 'ann' })
    await scene.driver.messages.remove(scene.name, id, {})
    await scene.send('b', { key: 'bob' })
    await scene.checkDrained(['b'], 'messages')
  },
  async '`purge` removes messages, returns their number, and revokes their deliveries'(scene) {
    scene.needs('queues.revoke')
    for (const text of ['1', '2']) await scene.send(text)
    const held = only(await scene.take(scene.consume(), 1))
    checkEqual(await scene.driver.queueAdmin.purge(scene.name, 'all', {}), 2, 'purged')
    await checkRejects(held.acknowledge({}), 'FENCED')
    await scene.checkDrained([], 'messages')
  },
  async '`redrive` brings back dead letters by reason and number, the oldest first, with their attempts at 0'(scene) {
    for (const text of ['1', '2', '3']) await scene.send(text)
    const consumer = scene.consume()
    for (const reason of ['rejected', 'validation', 'rejected'] as const) {
      await only(await scene.take(consumer, 1)).reject(reason, bytes('{}'), {})
    }
    await consumer.return?.()
    checkEqual(
      await scene.driver.messages.redrive(scene.name, { limit: 1, reason: 'rejected' }, {}),
      1,
      'one by reason',
    )
    await scene.checkDrained(['1'], 'the oldest')
    checkEqual(await scene.driver.messages.redrive(scene.name, { limit: 10 }, {}), 2, 'the others')
    const [message] = await scene.take(scene.consume(), 1)
    checkEqual([message?.attempt, texts(message === undefined ? [] : [message])], [1, ['2']], 'attempt and payload')
  },
  async '`redrive` by ids puts dead letters back in their old places among the messages of their key'(scene) {
    const ids: string[] = []
    for (const text of ['1', '2', '3', '4']) ids.push(await scene.send(text, { key: 'k' }))
    const consumer = scene.consume()
    for (let at = 0; at < 3; at++) await only(await scene.take(consumer, 1)).reject('rejected', bytes('{}'), {})
    await consumer.return?.()
    checkEqual(await scene.driver.messages.redrive(scene.name, { ids: ids.slice(1) }, {}), 2, 'those that were dead')
    checkEqual(await scene.driver.messages.redrive(scene.name, { ids: ids.slice(1) }, {}), 0, 'nothing the second time')
    await scene.checkDrained(['2', '3', '4'], 'order')
  },
  async '`redrive` and `purge` handle thousands of messages in one call'(scene) {
    const sent = 11_000
    for (let at = 0; at < sent; at += 500) {
      await Promise.all(Array.from({ length: 500 }, () => scene.send('a', { ttl: at < 5500 ? 1 : NEVER })))
    }
    await eventually(
      scene,
      'half of the messages are dead',
      async () => (await scene.driver.queueAdmin.stats(scene.name, {})).dead === 5500,
    )
    checkEqual(await scene.driver.messages.redrive(scene.name, { limit: 5400 }, {}), 5400, 'redriven')
    checkEqual(await scene.driver.queueAdmin.purge(scene.name, 'all', {}), sent, 'purged')
    const { waiting, dead } = await scene.driver.queueAdmin.stats(scene.name, {})
    checkEqual([waiting, dead], [0, 0], 'what is left')
  },
  async 'using a queue without giving rules keeps and applies the rules that it has'(context) {
    const scene = new QueueScene(context, { limit: 1, concurrency: 1 })
    await scene.send('1', { key: 'a' })
    const plain = { name: context.name }
    await checkRejects(scene.driver.queues.send(plain, { ...MESSAGE, key: 'b' }, {}), 'FULL')
    const consumer = scene.driver.queues.consume(plain, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    await only(await scene.take(consumer, 1)).acknowledge({})
    await consumer.return?.()
    await scene.driver.queues.send(plain, { ...MESSAGE, key: 'b' }, {})
    await checkRejects(scene.send('3'), 'FULL')
  },
  async '`queues` lists a queue that holds a message'(scene) {
    await scene.send('a')
    check(
      (await scene.driver.queueAdmin.queues({})).some(({ name }) => name === scene.name),
      'the list must contain the queue',
    )
  },
})

export const EFFECT_CASES: readonly Case[] = queueCases({
  async 'a commit acknowledges its message, changes a map of the same placement, and sends another message'(context) {
    const scene = new QueueScene(named(context, `${context.name}@p`), { single: false })
    await scene.send('a', { key: 'k' })
    const message = only(await scene.take(scene.consume(), 1))
    const map = `${context.name}-map@p`
    const queue = { ...scene.queue, name: `${context.name}-next` }
    const sent = { ...MESSAGE, payload: bytes('b') }
    await commit(context, message, [
      { type: 'set', map, key: 'k', value: bytes('1') },
      { type: 'send', queue, message: sent },
    ])
    checkEqual((await context.driver.maps.get(map, 'k', {})).value, bytes('1'), 'value')
    const next = scene.driver.queues.consume(queue, { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
    checkEqual(texts(await scene.take(next, 1)), ['b'], 'what was sent')
    await scene.checkDrained([], 'the message is done')
  },
  async 'a commit that publishes sets the rules of the topic, and spreads records without a key over partitions'(
    scene,
  ) {
    const { driver, name } = scene
    const { topicAdmin } = driver
    const topic = { name: `${name}-events`, rules: { ...NO_TOPIC_LIMITS, partitions: 4, keepCount: 100 } }
    const record = { key: '', payload: bytes('r'), headers: {} }
    const consumer = scene.consume()
    for (let round = 0; round < 24; round++) {
      await scene.send('a')
      const message = only(await scene.take(consumer, 1))
      await commit(scene, message, [{ type: 'publish', topic, ...record }])
    }
    const ends = async (): Promise<readonly number[]> =>
      (await topicAdmin.partitions(topic, {})).map(({ end }) => Number(end))
    await eventually(
      scene,
      'all records are published',
      async () => (await ends()).reduce((sum, end) => sum + end) === 24,
    )
    check(
      (await ends()).filter((end) => end > 0).length > 1,
      'records without a key must reach more than one partition',
    )
    const known = (await topicAdmin.topics({})).find((each) => each.name === topic.name)
    checkEqual([known?.rules.partitions, known?.rules.keepCount], [4, 100], 'rules')
  },
  async 'a commit whose condition fails changes nothing, and the consumer still has the message'(context) {
    const scene = new QueueScene(named(context, `${context.name}@p`), { single: false })
    await scene.send('a', { key: 'k' })
    const message = only(await scene.take(scene.consume(), 1))
    const map = `${context.name}-map@p`
    const set = { type: 'set', map, key: 'k', value: bytes('1') } as const
    await checkRejects(commit(context, message, [set, { type: 'delete', map, key: 'k', ifRevision: 5n }]), 'CONFLICT')
    checkEqual((await context.driver.maps.get(map, 'k', {})).value, undefined, 'value')
    await message.acknowledge({})
  },
  async 'a commit after the message was released is FENCED and changes nothing'(context) {
    const scene = new QueueScene(named(context, `${context.name}@p`), { single: false })
    await scene.send('a', { key: 'k' })
    const consumer = scene.consume()
    const message = only(await scene.take(consumer, 1))
    await consumer.return?.()
    const map = `${context.name}-map@p`
    const queue = { ...scene.queue, name: `${context.name}-next` }
    const effects = [
      { type: 'set', map, key: 'k', value: bytes('1') } as const,
      { type: 'send', queue, message: MESSAGE } as const,
    ]
    await checkRejects(commit(context, message, effects), 'FENCED')
    checkEqual((await context.driver.maps.get(map, 'k', {})).value, undefined, 'value')
    const queues = await context.driver.queueAdmin.queues({})
    checkEqual(
      queues.some(({ name }) => name === queue.name),
      false,
      'whether the other queue exists',
    )
  },
  async '`inspect` returns the result of a message that is done, for as long as the result is kept'(scene) {
    const id = await scene.send('a')
    const message = only(await scene.take(scene.consume(), 1))
    await commit(scene, message, [{ type: 'result', value: bytes('42'), keep: 60_000 }])
    const found = await scene.driver.messages.inspect(scene.name, id, {})
    checkEqual([found?.id, found?.state, found?.result], [id, 'done', bytes('42')], 'fields that are kept')
    checkEqual(
      [found?.key, found?.payload, found?.sentAt, found?.dueAt],
      ['', bytes(''), 0, 0],
      'fields that are not kept',
    )
  },
})

/** Sends messages, turns them into dead letters, and returns these. */
async function letters(scene: QueueScene, ...contents: readonly string[]): Promise<readonly InspectedMessage[]> {
  for (const text of contents) await scene.send(text, { key: text })
  const consumer = scene.consume(contents.length)
  for (const message of await scene.take(consumer, contents.length))
    await message.reject('rejected', bytes('{"name":"Error","message":"no"}'), {})
  await consumer.return?.()
  return deadOf(scene)
}

function deadOf({ driver, name }: QueueScene): Promise<readonly InspectedMessage[]> {
  return Array.fromAsync(driver.messages.peek(name, 'dead', { limit: 100 }))
}

export const DEAD_LETTER_CASES: readonly Case[] = queueCases({
  async '`forget` deletes the given dead letters, but none that was redriven meanwhile'(scene) {
    const { messages } = scene.driver
    scene.needs('messages.forget')
    const dead = await letters(scene, 'a', 'b', 'c')
    const [first, second] = dead
    checkEqual(await messages.redrive(scene.name, { ids: [first?.id ?? ''] }, {}), 1, 'redriven')
    checkEqual(await messages.forget(scene.name, dead.slice(0, 2), {}), 1, 'deleted')
    checkEqual(await messages.inspect(scene.name, second?.id ?? '', {}), undefined, 'the deleted one')
    checkEqual(texts(await deadOf(scene)), ['c'], 'dead letters')
    // The message dies again. This is another death than the one that was seen, so the dead letter must stay.
    const again = scene.consume()
    for (const message of await scene.take(again, 1)) await message.reject('rejected', bytes('{}'), {})
    checkEqual(await messages.forget(scene.name, dead.slice(0, 1), {}), 0, 'a message that has died again')
    checkEqual(texts(await deadOf(scene)), ['a', 'c'], 'dead letters')
    await again.return?.()
  },
  async '`forget` moves dead letters to another queue, each once and in their order'(scene) {
    const { messages } = scene.driver
    scene.needs('messages.forget')
    const dead = await letters(scene, 'a', 'b', 'c')
    const to = { ...scene.queue, name: `${scene.name}-parked` }
    checkEqual(await messages.forget(scene.name, dead, { to }), 3, 'moved')
    checkEqual(await messages.forget(scene.name, dead, { to }), 0, 'moved again')
    checkEqual(await deadOf(scene), [], 'dead letters')
    const parked = (): Promise<readonly InspectedMessage[]> =>
      Array.fromAsync(messages.peek(to.name, 'waiting', { limit: 9 }))
    await eventually(scene, 'all have arrived', async () => (await parked()).length === 3)
    const found = (await parked()).map(({ key, attempts }) => [key, attempts])
    checkEqual(
      found,
      [
        ['a', 0],
        ['b', 0],
        ['c', 0],
      ],
      'the other queue',
    )
  },
})

/** Raises a rate from 1 to 3 while it holds messages back from a consumer. */
async function raising(context: CaseContext, rulesOf: (rate: number) => Partial<QueueRules>): Promise<void> {
  const [low, high] = [new QueueScene(context, rulesOf(1)), new QueueScene(context, rulesOf(3))]
  for (const text of ['a', 'b', 'c']) await low.send(text, { key: 'k' })
  const { driver, name } = context
  const consumer = driver.queues.consume({ name }, { consumer: 'c', credit: 10 })[Symbol.asyncIterator]()
  await only(await low.take(consumer, 1)).acknowledge({})
  await context.sleep(250)
  await high.send('d', { key: 'k' })
  for (const text of ['b', 'c']) {
    const taken = await high.take(consumer, 1)
    checkEqual(texts(taken), [text], 'the next message')
    await only(taken).acknowledge({})
  }
  checkEqual(await Promise.race([consumer.next(), context.sleep(250)]), undefined, 'a message beyond the new rate')
  await consumer.return?.()
}
