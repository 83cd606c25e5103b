import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { countOf, DAY, expectRetention } from '../../../../retention.ts'
import { openWorld } from '../world.ts'

test('on the memory driver, only a retention deletes uncommitted records, groups and dead letters', async () => {
  const { troupe, pass } = openWorld()
  await expectRetention({ troupe: () => troupe, age: pass, until: async (isSo) => expect(await isSo()).toBe(true) })
})

test('a topic stays compacted and keeps its old records when a definition omits `compact`', async () => {
  const { troupe, pass, warnings } = openWorld()
  await troupe.topic(defineTopic('prices')).publish(1, { key: 'tea' })
  await troupe.topic(defineTopic('prices', { compact: true })).publish(2, { key: 'milk' })
  const reader = troupe.topic(defineTopic('prices', { maxRecords: 100 }))
  await reader.publish(3, { key: 'rice' })
  await pass(10 * DAY)
  expect([await countOf(reader), (await troupe.cluster.topics())[0]?.rules.compact, warnings]).toEqual([3, true, []])
})

test('a group that waits for a batch is told of a loss, although no record follows', async () => {
  const { troupe, pass } = openWorld()
  const topic = troupe.topic(defineTopic('short', { partitions: 1, retention: '1h' }))
  await topic.reset('slow', 'earliest')
  await topic.publish(1)
  await pass(DAY)
  await expect(Array.fromAsync(topic.subscribe({ group: 'slow' }))).rejects.toThrow(
    'troupe topic reset short slow --to 0:1',
  )
  expect((await topic.groups())[0]?.members).toEqual([])
})

test('a group with a retention of exactly 30 days expires, and then holds no records', async () => {
  const { troupe, pass } = openWorld()
  const topic = troupe.topic(defineTopic('orders', { partitions: 1 }))
  await topic.publish(1)
  for await (const _ of topic.subscribe({ group: 'brief', retention: '30d' })) break
  await pass(29 * DAY)
  expect(await countOf(topic)).toBe(1)
  await pass(2 * DAY)
  expect(await countOf(topic)).toBe(0)
})

test('`history: true` keeps the limits that another definition has given the history', async () => {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(defineQueue('jobs', { history: { retention: '365d' } }))
  const worker = queue.work(() => {})
  await queue.send('old')
  await pass(1000)
  await worker.close()
  await pass(10 * DAY)
  const other = troupe.queue(defineQueue('jobs', { history: true }))
  other.work(() => {})
  await other.send('new')
  await pass(1000)
  expect((await Array.fromAsync(other.history())).map(({ value }) => value)).toEqual(['new', 'old'])
})
