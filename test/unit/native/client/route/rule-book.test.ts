import { describe, expect, test } from 'vitest'
import { defineQueue, type QueueOptions } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { NamedQueue, NamedTopic, Queues, Sent } from '../../../../../src/contract/contract.ts'
import { encodeHead, NO_SESSION } from '../../../../../src/native/format/command/command.ts'
import {
  decodeSettingsAnswer,
  encodeDelete,
  encodeQueueQuery,
  QUEUE_COMMAND,
  QUEUE_QUERY,
} from '../../../../../src/native/format/command/queue.ts'
import { text, World } from '../world.ts'

const MESSAGE = { key: 'k', headers: {}, payload: text('1'), delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0 }
const message = { ...MESSAGE, deduplication: undefined }
const record = { key: 'k', headers: {}, payload: text('1') }

function queueOf(options: QueueOptions): NamedQueue {
  const { name, rules } = defineQueue('q', options)
  return { name, rules }
}

function topicOf(keepCount: number): NamedTopic {
  const { name, rules } = defineTopic('t', { maxRecords: keepCount })
  return { name, rules }
}

/** The limit of attempts that each shard has for the queue. */
function attemptsIn(world: World): number[] {
  const writer = new ByteWriter()
  encodeQueueQuery(writer, QUEUE_QUERY.settings, 'q')
  const query = writer.take()
  return world.shards.map((shard) => decodeSettingsAnswer(shard.query(query)).maxAttempts)
}

describe('two definitions of one queue', () => {
  test('if two processes use different definitions of a queue in turn, each sends its definition once, and the last one stays', async () => {
    const world = new World()
    const [a, b] = [world.driver().queues, world.driver().queues]
    const [three, eight] = [queueOf({ maxAttempts: 3 }), queueOf({ maxAttempts: 8 })]
    const send = (facet: Queues, queue: NamedQueue) => world.time.until(facet.send(queue, message, {}))
    await send(a, three)
    await send(b, eight)
    const before = world.executed
    for (let turn = 0; turn < 10; turn++) {
      await send(a, three)
      await send(b, eight)
    }
    expect(attemptsIn(world)).toEqual([8, 8, 8, 8])
    expect(world.executed - before).toBe(20)
  })

  test('if one process uses two definitions of a queue in turn, it sends each once, and the last one stays', async () => {
    const world = new World()
    const { queues } = world.driver()
    const send = (options: QueueOptions) => world.time.until(queues.send(queueOf(options), message, {}))
    await send({ maxAttempts: 3 })
    await send({ maxAttempts: 8 })
    const before = world.executed
    for (let turn = 0; turn < 10; turn++) {
      await send({ maxAttempts: 3 })
      await send({ maxAttempts: 8 })
    }
    expect(attemptsIn(world)).toEqual([8, 8, 8, 8])
    expect(world.executed - before).toBe(20)
  })

  test('a consumer that begins again does not restore the older options of its queue', async () => {
    const world = new World()
    const [a, b] = [world.driver().queues, world.driver().queues]
    const begin = async (): Promise<void> => {
      const consumer = a.consume(queueOf({ maxAttempts: 3 }), { consumer: 'c', credit: 1 })[Symbol.asyncIterator]()
      consumer.next().catch(() => undefined)
      await world.time.advance(100)
      await consumer.return?.()
    }
    await begin()
    await world.time.until(b.send(queueOf({ maxAttempts: 8 }), message, {}))
    await begin()
    expect(attemptsIn(world)).toEqual([8, 8, 8, 8])
  })

  test('a process that changes the options of a queue gets a warning with the new options', async () => {
    const world = new World()
    const said: string[] = []
    const [a, b] = [world.driver(), world.driver((warning) => said.push(warning))]
    await world.time.until(Promise.resolve(a?.queues.send(queueOf({ maxAttempts: 3 }), message, {})))
    await world.time.until(Promise.resolve(b?.queues.send(queueOf({ maxAttempts: 3 }), message, {})))
    expect(said).toEqual([])
    const third = world.driver((warning) => said.push(warning)).queues
    await world.time.until(third.send(queueOf({ maxAttempts: 8, lease: 5000 }), message, {}))
    expect(said).toEqual([
      "two definitions of queue 'q' differ, and this process has replaced the other one: its rules are now maxAttempts 8, leaseMs 5000. " +
        'Share one definition.',
    ])
  })
})

describe('a definition without rules', () => {
  const plain = queueOf({})

  test('a definition without options leaves the options that another process has set', async () => {
    const world = new World()
    const said: string[] = []
    const [worker, sender] = [world.driver().queues, world.driver((text) => said.push(text)).queues]
    await world.time.until(worker.send(queueOf({ maxAttempts: 3 }), message, {}))
    await world.time.until(sender.send(plain, message, {}))
    expect([attemptsIn(world), said]).toEqual([[3, 3, 3, 3], []])
  })

  test('messages stay in order while the driver asks the cluster for the options of their queue', async () => {
    const world = new World()
    const { queues } = world.driver()
    const sent: Promise<Sent>[] = []
    for (let turn = 0; turn < 200; turn++) {
      sent.push(queues.send(plain, message, {}))
      if (turn % 3 === 0) await Promise.resolve()
      if (turn % 7 === 0) await world.time.settle()
      if (turn % 50 === 0) world.time.sleep(6000)
    }
    const numbers = (await world.time.until(Promise.all(sent))).map(({ id }) => Number(id.split('.')[1]))
    expect(numbers).toEqual([...numbers].sort((a, b) => a - b))
  })
})

test('a process that changes the options of a topic gets a warning', async () => {
  const world = new World()
  const said: string[] = []
  const { topics } = world.driver()
  await world.time.until(topics.publish(topicOf(100), record, {}))
  const other = world.driver((warning) => said.push(warning)).topics
  await world.time.until(other.publish(topicOf(5), record, {}))
  expect(said).toHaveLength(1)
  expect(said[0]).toMatch(/^two definitions of topic 't' differ.* its rules are now keepCount 5\./)
})

test('if another process has deleted a queue, the next message creates it again with its options', async () => {
  const world = new World()
  const { queues } = world.driver()
  await world.time.until(queues.send(queueOf({ maxAttempts: 3 }), message, {}))
  const deletion = new ByteWriter()
  encodeHead(deletion, QUEUE_COMMAND.queueDelete, { session: NO_SESSION, sequence: 0, acknowledged: 0 })
  encodeDelete(deletion, 'q', 100)
  const command = deletion.take()
  for (const shard of world.shards.keys()) world.execute(shard, command)
  await world.time.until(queues.send(queueOf({ maxAttempts: 3 }), message, {}))
  await world.time.advance(100)
  expect(attemptsIn(world)).toEqual([3, 3, 3, 3])
})

describe('a shard that is overloaded', () => {
  /** Changes the limit of attempts from 3 to 8 while shard 0 is down. The shard returns, and refuses all requests. */
  async function missChange(): Promise<{ world: World; define: (maxAttempts: number) => Promise<unknown> }> {
    const world = new World()
    const { queues } = world.driver()
    const define = (maxAttempts: number) =>
      world.time.until(queues.send(queueOf({ maxAttempts }), { ...message, key: '' }, {}))
    const topology = world.topology.bind(world)
    const setDown = (down: readonly number[]): Promise<void> => {
      world.topology = (self) => ({ ...topology(self), time: world.time.wallTime(), down })
      for (const engine of world.engines) engine.publish()
      return world.time.settle()
    }
    await define(3)
    world.conduct = (_, { shard }) => (shard === 0 ? 'ignore' : 'answer')
    await setDown([0])
    await define(8)
    world.conduct = (_, { shard }) => (shard === 0 ? 'refuse' : 'answer')
    await setDown([])
    await world.time.advance(10_000)
    expect(attemptsIn(world)).toEqual([3, 8, 8, 8])
    return { world, define }
  }

  test('later gets the options that it has missed while it was down', async () => {
    const { world } = await missChange()
    world.conduct = () => 'answer'
    await world.time.advance(5000)
    expect(attemptsIn(world)).toEqual([8, 8, 8, 8])
  })

  test('does not get missed options after newer ones', async () => {
    const { world, define } = await missChange()
    world.conduct = () => 'answer'
    await define(9)
    await world.time.advance(5000)
    expect(attemptsIn(world)).toEqual([9, 9, 9, 9])
  })

  test('fails a call that waits for its options at once', async () => {
    const { world, define } = await missChange()
    const began = world.time.now()
    await expect(define(9)).rejects.toMatchObject({ code: 'OVERLOADED' })
    expect(world.time.now() - began).toBeLessThan(100)
  })
})
