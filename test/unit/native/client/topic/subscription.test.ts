import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../src/base/binary/bytes.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { FIRST, type PartitionReader } from '../../../../../src/native/client/topic/partition.ts'
import { GrouplessSubscription, type SubscriptionParts } from '../../../../../src/native/client/topic/subscription.ts'
import { BatchWriter } from '../../../../../src/native/format/command/batch.ts'
import { anonymousCommand } from '../../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../../src/native/format/command/level.ts'
import { TOPIC_COMMAND } from '../../../../../src/native/format/command/topic.ts'
import { OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { readSubscribeRequest } from '../../../../../src/native/format/wire/subscription.ts'
import { VirtualTime, World } from '../world.ts'

const RULES = { partitions: 1, keepMs: 1, keepBytes: 1, keepCount: 1, compact: false }

test('a subscription to a pattern reads a new topic once, even if two other topics are deleted at the same time', async () => {
  const time = new VirtualTime()
  let names = ['room.1', 'room.2']
  let begun = 0
  const linkTo = (): undefined => {
    begun++
  }
  const parts = {
    router: { linkTo, subscribers: new Set(), clock: time, scheduler: time, random: new SeededRandom(1) },
    prepare: async () => {},
    beginning: async () => FIRST,
    shardOf: () => 0,
    topics: async () => names.map((name) => ({ name, rules: RULES })),
    isPattern: false,
  }
  const subscription = new GrouplessSubscription({ batch: 1 }, parts as unknown as SubscriptionParts)
  subscription.begin()
  await time.settle()
  expect(begun).toBe(2)
  parts.isPattern = true
  names = ['room.3']
  for (const topic of ['room.1', 'room.2']) subscription.deleted({ topic } as PartitionReader)
  await time.settle()
  expect(begun).toBe(3)
})

test('a subscription to a pattern that cannot begin leaves no watch behind', async () => {
  const world = new World({ shards: 1 })
  const { topics } = world.driver()
  const batches = topics.subscribe({ name: 'rooms.*', rules: RULES }, { batch: 1 })[Symbol.asyncIterator]()
  world.conduct = (_, { operation }) => (operation === OPERATION.watch ? 'answer' : 'refuse')
  const next = batches.next()
  await world.time.advance(3000)
  expect(world.watches.size).toBeLessThan(2)
  await world.time.until(Promise.all([batches.return?.(), next]))
})

test('a subscription to a pattern reads all partitions of a forgotten topic that comes back with more of them', async () => {
  const world = new World({ shards: 1 })
  const read: number[] = []
  world.conduct = (_, { operation, bytes }) => {
    if (operation !== OPERATION.subscribe) return 'answer'
    read.push(readSubscribeRequest(new ByteReader(bytes)).partition)
    return 'ignore'
  }
  const publish = (partitions: number): Promise<unknown> => {
    const record = { key: '', headers: {}, payload: Uint8Array.of(1) }
    return world.time.until(
      world.driver().topics.publish({ name: 'rooms.1', rules: { ...RULES, partitions } }, record, {}),
    )
  }
  await publish(1)
  const { topics } = world.driver()
  const batches = topics.subscribe({ name: 'rooms.*', rules: RULES }, { batch: 1 })[Symbol.asyncIterator]()
  const next = batches.next()
  await world.time.advance(100)
  expect(read).toEqual([0])
  // Two days later the shard has forgotten the empty topic, and with it the number of its partitions.
  const batch = new BatchWriter()
  batch.add(
    anonymousCommand(TOPIC_COMMAND.trim, (writer) => {
      writer.text('rooms.1')
      writer.u32(0)
      writer.u53(1)
    }),
  )
  world.machine(0).apply(batch.finish((world.time.wallTime() + 2 * 86_400_000) * 1000, LEVEL), () => {})
  await publish(3)
  await world.time.advance(100)
  expect(read).toEqual([0, 1, 2])
  await world.time.until(Promise.all([batches.return?.(), next]))
})
