import { afterEach, expect, test } from 'vitest'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineTopic, type TopicDefinition } from '../../src/entry/index.ts'
import { GROUP_MAP } from '../../src/native/format/command/topic.ts'
import { HashSharding } from '../../src/native/format/sharding/hash.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene, SPREAD } from './scene.ts'

const GROUP = 'billing'
const SHARDS = 2
let scene: Scene

afterEach(() => scene.close())

/** Reads records with a consumer group of one member, and commits each, until there are `count` of them. */
async function read(topic: TopicDefinition<number>, count: number): Promise<readonly number[]> {
  const { troupe } = scene.application()
  const values: number[] = []
  for await (const batch of troupe.topic(topic).subscribe({ group: GROUP, batch: 1 })) {
    values.push(...batch.records.map(({ value }) => value))
    await batch.commit()
    if (values.length >= count) break
  }
  await troupe.close()
  return values
}

/** Returns a topic with one partition whose records and consumer group are in different shards, and their leaders. */
function splitTopic(): { readonly topic: TopicDefinition<number>; readonly records: NodeId; readonly group: NodeId } {
  const sharding = new HashSharding(SHARDS)
  const names = Array.from({ length: 50 }, (_, at) => `orders-${at}`)
  const shardsOf = (name: string): readonly [number, number] => [
    sharding.shardOf(name, '0'),
    sharding.shardOf(GROUP_MAP, `${name}/${GROUP}`),
  ]
  const name = required(
    names.find((each) => shardsOf(each)[0] !== shardsOf(each)[1]),
    'a topic in two shards',
  )
  const groups = scene.cluster.status(scene.leader)?.groups ?? []
  const leaderOf = (shard: number): NodeId => groups.find((group) => group.shard === shard)?.leader as NodeId
  const [records, group] = shardsOf(name)
  return { topic: defineTopic<number>(name, { partitions: 1 }), records: leaderOf(records), group: leaderOf(group) }
}

/** Connects an operator who has seen that a topic has no members. They join just afterwards. */
async function operatorOf(topic: string, nodes: readonly NodeId[]) {
  const computer = new Computer(scene.cluster.queue, 'operator')
  const { topicAdmin } = scene.cluster.connect(computer, nodes)
  await scene.settled(topicAdmin.groups(topic, {}))
  topicAdmin.groups = () => Promise.resolve([])
  return { topicAdmin, computer }
}

async function publish(topic: TopicDefinition<number>, from: number, until: number): Promise<void> {
  const { troupe } = scene.application()
  for (let value = from; value < until; value++) await scene.settled(troupe.topic(topic).publish(value))
}

test('a consumer group that reads a topic while it is deleted then reads the new topic of this name from the start', async () => {
  scene = await Scene.begin({ ...SPREAD, shards: SHARDS })
  const { topic, records, group } = splitTopic()
  await publish(topic, 0, 8)
  const { topicAdmin } = await operatorOf(topic.name, [group])
  const { cluster } = scene
  const reading = read(topic, 8)
  // The members join just after the deletion has begun, and read before the nodes find a way around the cut.
  await scene.pass(20)
  for (const [from, to] of [[records, group] as const, [group, records] as const]) cluster.network.cut(from, to)
  const deletion = topicAdmin.delete(topic.name, { timeout: 60_000 })
  expect(await scene.settled(reading)).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  for (const [from, to] of [[records, group] as const, [group, records] as const]) cluster.network.heal(from, to)
  await scene.settled(deletion)
  await publish(topic, 100, 110)
  expect(await scene.settled(read(topic, 10))).toEqual([100, 101, 102, 103, 104, 105, 106, 107, 108, 109])
})

test('if the deletion of a topic fails halfway and leaves a consumer group behind, the group commits its offsets in the new topic', async () => {
  scene = await Scene.begin({ ...SPREAD, shards: SHARDS })
  const { topic, records, group } = splitTopic()
  expect(records).not.toBe(group)
  await publish(topic, 0, 8)
  expect(await scene.settled(read(topic, 8))).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
  const { topicAdmin, computer } = await operatorOf(topic.name, scene.cluster.nodes)
  // Suspend the leader of the group's shard until another one is elected. The operator does not repeat the deletion.
  scene.cluster.pause(group)
  topicAdmin.delete(topic.name, {}).catch(() => {})
  await scene.pass(100)
  scene.cluster.abandon(computer)
  await scene.pass(5000)
  scene.cluster.resume(group)
  await scene.pass(2000)
  await publish(topic, 100, 105)
  expect(await scene.settled(read(topic, 5))).toEqual([100, 101, 102, 103, 104])
  await publish(topic, 105, 110)
  expect(await scene.settled(read(topic, 5))).toEqual([105, 106, 107, 108, 109])
})
