/** The guarantees of topics: records, consumer groups, and their deletion. */

import type { RecordBatch } from '../../contract/contract.ts'
import { type Case, casesOf, check, checkEqual, checkRejects, limitOf, named, relaxed } from './case.ts'
import { GROUP_DELETES, TOPIC_DELETES } from './delete-case.ts'
import { eventually, TopicScene, texts, topicCases } from './scene.ts'

const RECORDS: readonly Case[] = topicCases({
  async 'offsets of a partition begin at 0 and grow by one'(scene) {
    const offsets = [await scene.publish('a'), await scene.publish('b'), await scene.publish('c')]
    checkEqual(
      offsets.map(({ offset }) => offset),
      [0n, 1n, 2n],
      'offsets',
    )
  },
  async 'a record is read with the topic, partition, offset, key, headers and time of its publishing'(scene) {
    await scene.publish('a', 'k')
    const { records } = await scene.next(scene.subscribe({ from: 'earliest' }))
    const [record] = records
    checkEqual([record?.topic, record?.partition, record?.offset, record?.key], [scene.name, 0, 0n, 'k'], 'place')
    checkEqual([texts(records), record?.headers], [['a'], { h: '1' }], 'content')
    check((record?.time ?? 0) > 0, 'a record must have a time')
  },
  async 'records with the same key go to the same partition'(context) {
    const scene = new TopicScene(context, { partitions: 4 })
    const published = await Promise.all(Array.from({ length: 10 }, () => scene.publish('a', 'same')))
    checkEqual(new Set(published.map(({ partition }) => partition)).size, 1, 'partitions')
  },
  async 'an engine that reads records once returns those from an offset on, and waits for no further ones'(scene) {
    const { topicAdmin } = scene.driver
    scene.needs('topicAdmin.read')
    await scene.publishAll('a', 'b', 'c')
    const read = async (from: bigint, limit: number): Promise<string[]> =>
      texts(await topicAdmin.read(scene.name, { partition: 0, from, limit }, {}))
    checkEqual(await read(0n, 2), ['a', 'b'], 'the first two')
    checkEqual(await read(1n, 9), ['b', 'c'], 'the rest')
    checkEqual(await read(3n, 9), [], 'behind the end')
  },
  async 'two subscriptions read the same records in the same order'(scene) {
    const sent = Array.from({ length: 20 }, (_, at) => `${at}`)
    await scene.publishAll(...sent)
    const readers = [scene.subscribe({ from: 'earliest', batch: 3 }), scene.subscribe({ from: 'earliest', batch: 7 })]
    for (const reader of readers) checkEqual(await scene.read(reader, 20), sent, 'records')
  },
  async 'a subscription without a group reads only what is published after it has started'(scene) {
    await scene.publish('before')
    const reader = scene.subscribe()
    const batch = reader.next()
    await scene.sleep(relaxed(scene, 300))
    await scene.publish('after')
    checkEqual(texts((await scene.arrival(batch)).records), ['after'], 'records')
  },
  async 'a subscription can start at an offset or at a time'(scene) {
    await scene.publishAll('a', 'b')
    await scene.sleep(50)
    const { records } = await scene.next(scene.subscribe({ from: 'earliest' }))
    await scene.publishAll('c')
    checkEqual(await scene.read(scene.subscribe({ from: { offsets: new Map([[0, 1n]]) } }), 2), ['b', 'c'], 'from 1')
    const time = (records[1]?.time ?? 0) + 1
    checkEqual(await scene.read(scene.subscribe({ from: { time } }), 1), ['c'], 'from a time')
  },
  async 'a subscription that is refused for an offset beyond the end creates no group'(context) {
    context.needs('topics.offsets')
    const scene = new TopicScene(context, { partitions: 2 })
    const reader = scene.subscribe({ group: 'g', from: { offsets: new Map([[0, 1n]]) } })
    await checkRejects(reader.next(), 'INVALID_ARGUMENT')
    await eventually(
      scene,
      'the group is gone',
      async () => (await scene.driver.topicAdmin.groups(context.name, {})).length === 0,
    )
  },
  async 'the lag of a batch counts the records that follow it'(scene) {
    await scene.publishAll('a', 'b', 'c')
    const { lag, records } = await scene.next(scene.subscribe({ from: 'earliest', batch: 1 }))
    checkEqual([records.length, lag.records], [1, 2], 'records and lag')
  },
  async 'the lag of a batch and of a group says how long the next record has waited'(scene) {
    await scene.publishAll('a', 'b')
    await scene.sleep(500)
    await scene.publishAll('c')
    const reader = scene.subscribe({ group: 'g', batch: 1 })
    const a = await scene.next(reader)
    const most = limitOf(scene, 5000)
    check(
      a.lag.ms >= 500 && a.lag.ms < most,
      `the lag after the first batch must be 500 to ${most} ms, got ${a.lag.ms}`,
    )
    const lag = async (): Promise<number> => {
      const [group] = await scene.driver.topicAdmin.groups(scene.name, {})
      return group?.partitions[0]?.lagMs ?? Number.NaN
    }
    const before = await lag()
    check(before >= 500 && before < most, `the lag of the group must be 500 to ${most} ms, got ${before}`)
    await scene.next(reader)
    const c = await scene.next(reader)
    checkEqual(c.lag, { records: 0, ms: 0 }, 'lag at the end')
    await c.commit({})
    checkEqual(await lag(), 0, 'lag of the group at the end')
    await reader.return?.()
  },
  async '`partitions` reports the first offset, the end, the number of records and the newest time'(context) {
    const scene = new TopicScene(context, { keepCount: 2 })
    const status = async (): Promise<unknown> => {
      const [partition] = await scene.driver.topicAdmin.partitions(scene.topic, {})
      return [partition?.first, partition?.end, partition?.records, (partition?.newest ?? 0) > 0]
    }
    checkEqual(await status(), [0n, 0n, 0, false], 'an empty partition')
    await scene.publishAll('a', 'b', 'c', 'd')
    checkEqual(await status(), [2n, 4n, 2, true], 'a partition with rules')
  },
  async 'publishing to a topic with another number of partitions is a CONFLICT, because keys would move'(context) {
    await new TopicScene(context, { partitions: 4 }).publish('a')
    await checkRejects(new TopicScene(context, { partitions: 2 }).publish('b'), 'CONFLICT')
    await checkRejects(new TopicScene(context, { partitions: 8 }).publish('b'), 'CONFLICT')
    const { driver, topic } = new TopicScene(context, { partitions: 4, keepCount: 9 })
    checkEqual((await driver.topicAdmin.partitions(topic, {})).length, 4, 'partitions')
  },
  async 'a topic keeps no more records than `keepCount`, and reading begins at the first that is left'(context) {
    const scene = new TopicScene(context, { keepCount: 2 })
    await scene.publishAll('a', 'b', 'c', 'd')
    checkEqual(await scene.read(scene.subscribe({ from: 'earliest' }), 2), ['c', 'd'], 'records')
  },
  async 'a definition that omits the retention keeps the stored one, whatever its own default is'(context) {
    await new TopicScene(context, { keepMs: 86_400_000 }).publishAll('a')
    const scene = new TopicScene(context, { keepMs: 1, omitted: ['keepMs'] })
    await scene.publishAll('b')
    await scene.sleep(300)
    await scene.publishAll('c')
    checkEqual(
      await scene.read(scene.subscribe({ from: 'earliest' }), 1).then(([first]) => first),
      'a',
      'the first record',
    )
  },
  async 'a definition that omits `keepCount` keeps the stored limit, and one that names it lifts the limit'(context) {
    await new TopicScene(context, { keepCount: 2 }).publishAll('a')
    const scene = new TopicScene(context, { omitted: ['keepCount'] })
    await scene.publishAll('b', 'c')
    await new TopicScene(context).publishAll('d')
    checkEqual(await scene.read(scene.subscribe({ from: 'earliest' }), 3), ['b', 'c', 'd'], 'records')
  },
  async 'a pattern subscription reads the topics that match, and no others'(context) {
    const scene = (name: string): TopicScene => new TopicScene(named(context, `${context.name}.${name}`))
    const [one, two, deep] = [scene('one'), scene('two'), scene('three.deep')]
    for (const topic of [one, two, deep]) await topic.publish('before')
    const reader = scene('*').subscribe()
    const batch = one.next(reader)
    await one.sleep(relaxed(one, 300))
    await deep.publish('deep')
    await one.publish('1')
    await two.publish('2')
    const records = [...(await batch).records]
    while (records.length < 2) records.push(...(await one.next(reader)).records)
    checkEqual(texts(records).sort(), ['1', '2'], 'records')
  },
  async 'a pattern subscription also reads topics that are created later, from their first record on'(context) {
    const scene = (name: string): TopicScene => new TopicScene(named(context, `${context.name}.${name}`))
    const [one, two] = [scene('one'), scene('two')]
    await one.publish('before')
    const reader = scene('>').subscribe()
    const batch = one.next(reader)
    await one.sleep(relaxed(one, 300))
    await two.publishAll('1', '2')
    await scene('three').publish('3', 'k')
    const records = [...(await batch).records]
    while (records.length < 3) records.push(...(await one.next(reader)).records)
    checkEqual(texts(records).sort(), ['1', '2', '3'], 'records')
    await reader.return?.()
  },
  async '`topics` lists a topic that has records, with its rules'(scene) {
    await scene.publish('a')
    const listed = (await scene.driver.topicAdmin.topics({})).find(({ name }) => name === scene.name)
    checkEqual(listed?.rules, scene.topic.rules, 'the rules of the topic')
  },
})

const GROUPS: readonly Case[] = topicCases({
  async 'a new group starts at the earliest record, and a later member goes on after the last commit'(scene) {
    await scene.publishAll('a', 'b', 'c')
    const first = scene.subscribe({ group: 'g', batch: 2 })
    const batch = await scene.next(first)
    checkEqual(texts(batch.records), ['a', 'b'], 'first batch')
    await batch.commit({})
    await first.return?.()
    checkEqual(await scene.read(scene.subscribe({ group: 'g' }), 1), ['c'], 'after the commit')
  },
  async 'a group that started at the end reads what is published while it has no member'(scene) {
    await scene.publishAll('a')
    const first = scene.subscribe({ group: 'g', from: 'latest' })
    const batch = first.next()
    await scene.sleep(relaxed(scene, 500))
    await scene.publishAll('b')
    checkEqual(texts((await scene.arrival(batch)).records), ['b'], 'first batch')
    await first.return?.()
    checkEqual(await scene.read(scene.subscribe({ group: 'g', from: 'latest' }), 1), ['b'], 'after a pause')
  },
  async "committing an earlier batch after a later one does not move the group's offset back"(scene) {
    await scene.publishAll('a', 'b', 'c')
    const first = scene.subscribe({ group: 'g', batch: 1 })
    const batches = [await scene.next(first), await scene.next(first)]
    for (const batch of batches.reverse()) await batch.commit({})
    await first.return?.()
    checkEqual(await scene.read(scene.subscribe({ group: 'g' }), 1), ['c'], 'after the commits')
  },
  async 'a group reads records again that it has not committed'(scene) {
    await scene.publishAll('a', 'b')
    const first = scene.subscribe({ group: 'g' })
    await scene.read(first, 2)
    await first.return?.()
    const second = scene.subscribe({ group: 'g' })
    const batch = await scene.next(second)
    checkEqual(texts(batch.records), ['a', 'b'], 'the records of the next member')
    await batch.commitBefore?.(batch.records[1]?.offset ?? 0n, {})
    await second.return?.()
    const rest = batch.commitBefore === undefined ? ['a', 'b'] : ['b']
    checkEqual(await scene.read(scene.subscribe({ group: 'g' }), rest.length), rest, 'after the commit of a part')
  },
  async 'three groups and two subscriptions without a group each get every record once'(context) {
    const scene = new TopicScene(context, { partitions: 3 })
    const { topicAdmin } = scene.driver
    const sent = Array.from({ length: 60 }, (_, at) => `${at}`)
    const groups = ['g', 'h', 'i'].flatMap((group) => [scene.subscribe({ group }), scene.subscribe({ group })])
    const ephemeral = [scene.subscribe(), scene.subscribe()]
    const got = new Map([...groups, ...ephemeral].map((reader) => [reader, [] as string[]]))
    const follow = async (reader: AsyncIterator<RecordBatch>): Promise<void> => {
      for (let next = await reader.next(); next.done !== true; next = await reader.next()) {
        got.get(reader)?.push(...texts(next.value.records))
        await next.value.commit({})
      }
    }
    const following = Promise.all([...got.keys()].map(follow))
    // If this case fails, its readers stay open until the driver closes.
    following.catch(() => undefined)
    await eventually(scene, 'each group has two members with partitions', async () => {
      const owned = (await topicAdmin.groups(context.name, {})).flatMap(({ members }) => members)
      return owned.length === 6 && owned.every(({ partitions }) => partitions.length > 0)
    })
    await scene.sleep(relaxed(scene, 300))
    for (const text of sent) await scene.publish(text, text)
    const all = (readers: readonly AsyncIterator<RecordBatch>[]): string[] =>
      readers.flatMap((reader) => got.get(reader) ?? [])
    const shares = [groups.slice(0, 2), groups.slice(2, 4), groups.slice(4), ...ephemeral.map((reader) => [reader])]
    await eventually(scene, 'all have every record', () =>
      shares.every((readers) => all(readers).length >= sent.length),
    )
    for (const readers of shares) checkEqual(all(readers).sort(), [...sent].sort(), 'records')
    for (const reader of got.keys()) await reader.return?.()
    await following
  },
  async 'a group that is reset to a time reads the same records again in the same order'(scene) {
    await scene.publishAll('old', 'older')
    await scene.sleep(500)
    await scene.publishAll('a', 'b', 'c')
    const read = async (count: number): Promise<RecordBatch[]> => {
      const reader = scene.subscribe({ group: 'g', batch: 1 })
      const batches: RecordBatch[] = []
      while (batches.length < count) {
        const batch = await scene.next(reader)
        batches.push(batch)
        await batch.commit({})
      }
      await reader.return?.()
      return batches
    }
    const first = (await read(5)).flatMap(({ records }) => records)
    await eventually(scene, 'the group has no members', async () => {
      const [group] = await scene.driver.topicAdmin.groups(scene.name, {})
      return group?.members.length === 0
    })
    await scene.driver.topicAdmin.reset(scene.topic, 'g', { time: (first[1]?.time ?? 0) + 250 }, {})
    const again = (await read(3)).flatMap(({ records }) => records)
    checkEqual(
      again.map(({ offset }) => offset),
      [2n, 3n, 4n],
      'offsets',
    )
    checkEqual(texts(again), ['a', 'b', 'c'], 'records')
  },
  async 'an offset beyond the end is refused with INVALID_ARGUMENT, because the records before it would be skipped'(
    context,
  ) {
    const scene = new TopicScene(context, { partitions: 2 })
    const { partition } = await scene.publish('a', 'k')
    const other = 1 - partition
    const beyond = {
      offsets: new Map([
        [other, 0n],
        [partition, 2n],
      ]),
    }
    await checkRejects(scene.driver.topicAdmin.reset(scene.topic, 'g', beyond, {}), 'INVALID_ARGUMENT')
    await checkRejects(scene.subscribe({ from: beyond }).next(), 'INVALID_ARGUMENT')
    await checkRejects(scene.subscribe({ group: 'h', from: beyond }).next(), 'INVALID_ARGUMENT')
    await scene.driver.topicAdmin.reset(scene.topic, 'g', { offsets: new Map([[partition, 1n]]) }, {})
    await scene.publish('b', 'k')
    checkEqual(await scene.read(scene.subscribe({ group: 'g' }), 1), ['b'], 'records from the end on')
  },
  async 'each group of a topic has its own offsets'(scene) {
    await scene.publishAll('a')
    for (const group of ['g', 'h', 'i']) {
      const reader = scene.subscribe({ group })
      const batch = await scene.next(reader)
      checkEqual(texts(batch.records), ['a'], `records of ${group}`)
      await batch.commit({})
      await reader.return?.()
    }
  },
  async 'each partition belongs to one member of a group, and members in excess of the partitions have none'(context) {
    const scene = new TopicScene(context, { partitions: 2 })
    const { topicAdmin } = scene.driver
    const readers = [1, 2, 3].map(() => scene.subscribe({ group: 'g' }))
    for (const reader of readers) reader.next().catch(() => undefined)
    await eventually(scene, 'three members share two partitions', async () => {
      const [group] = await topicAdmin.groups(context.name, {})
      const owned = (group?.members ?? []).map(({ partitions }) => partitions)
      return (
        owned.length === 3 &&
        owned
          .flat()
          .sort((a, b) => a - b)
          .join() === '0,1' &&
        owned.every(({ length }) => length <= 1)
      )
    })
    for (const reader of readers) await reader.return?.()
  },
  async 'a member that has left its group has lost its partition, and its commit is FENCED'(scene) {
    await scene.publishAll('a')
    const first = scene.subscribe({ group: 'g' })
    const batch = await scene.next(first)
    await first.return?.()
    check(batch.lost.aborted, 'the `lost` signal must have aborted')
    await scene.read(scene.subscribe({ group: 'g' }), 1)
    await checkRejects(batch.commit({}), 'FENCED')
  },
  async '`groups` reports the committed offset and the end of each partition'(scene) {
    await scene.publishAll('a', 'b', 'c')
    const reader = scene.subscribe({ group: 'g', batch: 2 })
    await (await scene.next(reader)).commit({})
    const [group] = await scene.driver.topicAdmin.groups(scene.name, {})
    checkEqual([group?.group, group?.partitions[0]?.committed, group?.partitions[0]?.end], ['g', 2n, 3n], 'offsets')
    await reader.return?.()
  },
  async '`reset` moves a group without members to any position; with members it is a CONFLICT'(scene) {
    await scene.publishAll('a', 'b', 'c')
    const reader = scene.subscribe({ group: 'g' })
    await (await scene.next(reader)).commit({})
    await checkRejects(scene.driver.topicAdmin.reset(scene.topic, 'g', 'earliest', {}), 'CONFLICT')
    // `return` resolves once the member has left its consumer group.
    await reader.return?.()
    await scene.driver.topicAdmin.reset(scene.topic, 'g', { offsets: new Map([[0, 1n]]) }, {})
    checkEqual(await scene.read(scene.subscribe({ group: 'g' }), 2), ['b', 'c'], 'records')
  },
})

const ENDS: readonly Case[] = casesOf({
  async 'a subscription whose signal aborts rejects with the reason'(context) {
    const scene = new TopicScene(context)
    const controller = new AbortController()
    const next = scene.subscribe({ signal: controller.signal }).next()
    const reason = new Error('enough')
    controller.abort(reason)
    check((await next.catch((error: unknown) => error)) === reason, 'the rejection must be the reason of the signal')
  },
  async 'closing a driver ends its subscriptions with CLOSED'(context) {
    const driver = await context.connect()
    const scene = new TopicScene({ ...context, driver })
    const next = checkRejects(scene.subscribe().next(), 'CLOSED')
    await driver.close()
    await next
  },
})

export const TOPIC_CASES: readonly Case[] = [...RECORDS, ...GROUPS, ...ENDS, ...TOPIC_DELETES, ...GROUP_DELETES]
