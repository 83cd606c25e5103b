import { followTopic } from '../../../api/message/follow.ts'
import type { TopicPeekOptions, TopicRecord, TroupeTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { defined } from '../../../base/argument.ts'
import type { CallOptions, GroupOffsets, NamedTopic, PartitionStatus } from '../../../contract/contract.ts'
import { recordsBehind } from '../../../contract/convention/topic.ts'
import { definitionOf, PAYLOADS, TOPIC } from '../../operation/dataset.ts'
import { integer, withDefault } from '../../operation/field.ts'
import { DELETE_GROUP, DELETE_TOPIC, LIST_GROUPS, LIST_TOPICS } from '../../operation/topics.ts'
import type { GroupItem, PartitionItem, RecordItem, TopicItem } from '../schema/answer/topics.ts'
import { VALUE_LIMIT, valueItem } from '../schema/message.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import { FROM, resumed } from './resumed.ts'
import { type Call, type Routes, route } from './route.ts'
import { onAll, onTopic } from './targets.ts'

/** How many records a request has in memory at the same time. Each record may have a megabyte. */
const MOST_AT_ONCE = 32

export const TOPIC_ROUTES: Routes = {
  'GET /api/topics': routeOf(LIST_TOPICS, onAll('topic'), {
    note: 'Each has the size of its records and the lag of its groups.',
    query: listFields('topic', 'partitions', 'records', 'bytes', 'groups', 'lagRecords', 'lagMs'),
    answer: async ({ perform, subject: troupe, query, options, may }) => {
      const shown = listed('topic', await perform(), { query, may })
      return sortedSlice(await Promise.all(shown.map((topic) => topicItem(troupe, topic, options))), query)
    },
  }),
  'GET /api/topic': routeOf(LIST_GROUPS, onTopic('read'), {
    note: 'The answer also describes the partitions of the topic.',
    answer: async ({ perform, subject: topic, query: { topic: name }, options }) => {
      const [partitions, groups] = await Promise.all([topic.partitions(options), perform()])
      return { topic: name, partitions: partitions.map(partitionItem), groups: groups.map(groupItem) }
    },
  }),
  'POST /api/topic/delete': routeOf(DELETE_TOPIC, onTopic('admin'), {
    note: 'Its groups must have no members.',
    answer: async ({ perform, query }, { topics }) => {
      await perform()
      topics.forget(query.topic)
      return { changed: 1 }
    },
  }),
  'POST /api/group/delete': routeOf(DELETE_GROUP, onTopic('admin'), {
    answer: async ({ perform, query: { topic, group } }) =>
      (await perform()) ? { changed: 1 } : { changed: 0, warning: `topic '${topic}' has no group '${group}'` },
  }),
  'GET /api/records/watch': route({
    summary: 'Stream the records of all partitions. An event `reset` tells when the client lacks earlier records.',
    access: { right: 'read', kind: 'topic', name: 'topic' },
    query: { topic: TOPIC, from: FROM, payloads: PAYLOADS },
    answer: async (services, call) => {
      const topic = await services.topics.existing(call.query.topic, call.options)
      return resumed(services, call, {
        handle: topic,
        stream: [topic.name],
        follow: (client) => followTopic(topic, client, { from: call.query.from }),
        show: (record: TopicRecord<unknown>, payloads) => recordItem(record, payloads, undefined),
      })
    },
  }),
  'GET /api/records/newest': route({
    summary: 'Read the newest records of all partitions, the newest first.',
    access: { right: 'read', kind: 'topic', name: 'topic' },
    query: {
      topic: TOPIC,
      limit: integer('The most records to return.', 1, 100, 50),
      valueLimit: withDefault(VALUE_LIMIT, 1_000),
      payloads: PAYLOADS,
    },
    answer: async ({ topics }, { query: { limit, payloads, valueLimit, ...query }, options }) => {
      const topic = await topics.existing(query.topic, options)
      const partitions = (await topic.partitions(options)).filter(({ records }) => records > 0)
      let items: RecordItem[] = []
      for (const status of partitions.sort((one, other) => (other.newest ?? 0) - (one.newest ?? 0))) {
        if ((status.newest ?? Number.POSITIVE_INFINITY) < (items[limit - 1]?.time ?? 0)) break
        const own = await lastOf(topic, status, { ...options, limit }, (record) =>
          recordItem(record, payloads, valueLimit),
        )
        items = [...items, ...own].sort((one, other) => other.time - one.time).slice(0, limit)
      }
      return { items }
    },
  }),
  'GET /api/records': route({
    summary: 'Read records of a partition.',
    access: { right: 'read', kind: 'topic', name: 'topic' },
    query: {
      topic: TOPIC,
      partition: integer('The partition.', 0, 1_023, 0),
      offset: integer('The first offset. Records that are gone are left out.', 0, Number.MAX_SAFE_INTEGER, 0),
      limit: integer('The most records to return.', 1, 1_000, 100),
      valueLimit: VALUE_LIMIT,
      payloads: PAYLOADS,
    },
    answer: async ({ topics }, { query, options }) => {
      const { partition, offset, limit, payloads } = query
      const topic = await topics.existing(query.topic, options)
      return pageOf(recordsOf(topic, { ...options, partition, from: BigInt(offset) }), {
        limit,
        itemOf: (record) => recordItem(record, payloads, query.valueLimit),
        cursorOf: (_last, following) => Number(following.offset),
      })
    },
  }),
}

async function* recordsOf(
  topic: TroupeTopic<unknown>,
  options: TopicPeekOptions & { readonly from: bigint },
): AsyncGenerator<TopicRecord<unknown>> {
  for (let { from } = options; ;) {
    const records = await topic.peek({ ...options, from, limit: MOST_AT_ONCE })
    yield* records
    const last = records.at(-1)
    if (last === undefined || records.length < MOST_AT_ONCE) return
    from = last.offset + 1n
  }
}

/** Reads the last records of a partition, the newest first. Compaction and purges leave gaps in the offsets. */
async function lastOf(
  topic: TroupeTopic<unknown>,
  { partition, first, end }: PartitionStatus,
  { limit, ...options }: CallOptions & { readonly limit: number },
  itemOf: (record: TopicRecord<unknown>) => RecordItem,
): Promise<readonly RecordItem[]> {
  const items: RecordItem[] = []
  for (let [until, span] = [end, BigInt(limit)]; until > first && items.length < limit; span *= 2n) {
    const from = until - span > first ? until - span : first
    const some: RecordItem[] = []
    for await (const record of recordsOf(topic, { ...options, partition, from })) {
      if (record.offset >= until) break
      if (some.push(itemOf(record)) > limit) some.shift()
    }
    items.push(...some.reverse())
    until = from
  }
  return items
}

function recordItem(record: TopicRecord<unknown>, payloads: boolean, valueLimit?: number): RecordItem {
  const { partition, offset, key, time, headers } = record
  const item = { partition, offset: Number(offset), key, time }
  return payloads ? { ...item, ...valueItem(record.value, valueLimit), headers } : item
}

async function topicItem(troupe: Troupe, named: NamedTopic, options: Call<never>['options']): Promise<TopicItem> {
  const topic = troupe.topic(definitionOf(named))
  const [partitions, groups] = await Promise.all([topic.partitions(options), topic.groups(options)])
  const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)
  return {
    topic: named.name,
    partitions: partitions.length,
    records: sum(partitions.map(({ records }) => records)),
    bytes: sum(partitions.map(({ bytes }) => bytes)),
    groups: groups.length,
    lagRecords: Math.max(0, ...groups.map((group) => sum(group.partitions.map(recordsBehind)))),
    lagMs: Math.max(0, ...groups.flatMap((group) => group.partitions.map(({ lagMs }) => lagMs))),
  }
}

function partitionItem({ partition, first, end, records, bytes, newest }: PartitionStatus): PartitionItem {
  return { partition, first: Number(first), end: Number(end), records, bytes, ...defined({ newest }) }
}

function groupItem({ group, members: all, partitions }: GroupOffsets): GroupItem {
  return {
    group,
    members: all.length,
    partitions: partitions.map((progress) => {
      const { partition, committed, end, lagMs } = progress
      const member = all.find((each) => each.partitions.includes(partition))?.member
      return {
        partition,
        ...defined({ member }),
        committed: Number(committed),
        end: Number(end),
        lagMs,
        lagRecords: recordsBehind(progress),
      }
    }),
  }
}
