import { expect, test } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { World } from './world.ts'

const CONTENT = { key: 'k', headers: {}, payload: Uint8Array.of(1) }

async function sceneOf() {
  const world = new World({ shards: 1 })
  const [sender, other] = [world.driver(), world.driver()]
  const claim = { permits: 1, of: 1, ttl: 60_000, lockDelay: 0, wait: false, value: new Uint8Array() }
  const hold = await world.time.until(sender.locks.acquire('lock', claim))
  return { time: world.time, sender, other, fenced: { fence: { name: 'lock', token: hold.token } } }
}

test('a fenced record brings back the rules of a topic that another program has deleted', async () => {
  const { time, sender, other, fenced } = await sceneOf()
  const { name, rules } = defineTopic('events', { partitions: 1 })
  await time.until(sender.topics.publish({ name, rules }, CONTENT, fenced))
  await time.until(other.topicAdmin.delete(name, {}))
  await time.until(sender.topics.publish({ name, rules }, CONTENT, fenced))
  await time.advance(100)
  expect(await time.until(other.topicAdmin.topics({}))).toEqual([{ name, rules: { ...rules, omitted: undefined } }])
})

test('a fenced message brings back the rules of a queue that another program has deleted', async () => {
  const { time, sender, other, fenced } = await sceneOf()
  const { name, rules } = defineQueue('jobs', { limit: 1, overflow: 'reject' })
  const message = { ...CONTENT, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  const send = (): Promise<unknown> => time.until(sender.queues.send({ name, rules }, message, fenced))
  await send()
  await time.until(other.queueAdmin.delete(name, {}))
  await send()
  await time.advance(100)
  await expect(send()).rejects.toMatchObject({ code: 'FULL' })
})
