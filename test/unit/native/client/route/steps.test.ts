import { expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { openWith } from '../../../api/message/open-with.ts'
import { openWorld } from '../../../api/message/world.ts'
import { World } from '../world.ts'

test('if a call fails after one of its shards has executed it, the error has the outcome `unknown`', async () => {
  const world = new World({ shards: 3 })
  const { time } = world
  const troupe = createTroupe({ driver: world.driver(), clock: time, scheduler: time, random: new SeededRandom(7) })
  const queue = troupe.queue(defineQueue('q'))
  await time.until(queue.send('a'))
  const refused = new Set([0, 1, 2])
  world.conduct = (_, { shard }) => (refused.has(shard) ? 'refuse' : 'answer')
  await expect(time.until(queue.pause())).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'failed' })
  refused.delete(0)
  await expect(time.until(queue.pause())).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'unknown' })
})

test('if one record of `publishAll` fails, the error lists the offsets of the published ones', async () => {
  const { driver } = openWorld()
  const { topics: topic } = driver
  let published = 0
  const publish: typeof topic.publish = async (...given) => {
    if (published++ === 1) throw new TroupeError('OVERLOADED', 'too much')
    return topic.publish(...given)
  }
  const facet = new Proxy(topic, {
    get: (target, name) => (name === 'publish' ? publish : Reflect.get(target, name, target).bind(target)),
  })
  const troupe = openWith({ ...driver, topics: facet })
  const all = troupe.topic(defineTopic<number>('t', { partitions: 1 })).publishAll([1, 2, 3])
  await expect(all).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', details: { published: [0n, undefined, 1n] } })
})

test('`publishAll` publishes 70 MB of records', { tags: 'long' }, async () => {
  const world = new World()
  const topic = openWith(world.driver()).topic(defineTopic<Uint8Array>('t', { partitions: 1 }))
  const record = new Uint8Array(1_000_000)
  const all = await world.time.until(topic.publishAll(Array.from({ length: 70 }, () => record)))
  expect(all.map(({ offset }) => offset)).toEqual(Array.from({ length: 70 }, (_, at) => BigInt(at)))
})
