import { expect, test } from 'vitest'
import { defineMap } from '../../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { all } from '../../../../job-cases.ts'
import { openWith } from '../../../api/message/open-with.ts'
import { World } from '../world.ts'

test('messages of a key that wait for room in a full queue keep their order', async () => {
  const world = new World({ shards: 1 })
  const { time } = world
  const queue = openWith(world.driver()).queue(defineQueue<number>('q', { limit: 1, overflow: 'block' }))
  await time.until(queue.send(0, { key: 'a' }))
  const sent: Promise<unknown>[] = []
  for (let value = 1; value < 8; value++) {
    sent.push(queue.send(value, { key: 'a' }))
    await time.advance(7)
  }
  const received: unknown[] = []
  const take = async (): Promise<void> => {
    for await (const { id, value } of queue.peek()) {
      received.push(value)
      await queue.remove(id)
    }
  }
  while (received.length < 8) {
    await time.until(take())
    await time.advance(3)
  }
  await time.until(Promise.all(sent))
  expect(received).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
})

test('a message does not take the room that opens just after an earlier one of its key was refused', async () => {
  const world = new World({ shards: 1 })
  const { time } = world
  const definition = defineQueue<number>('q', { limit: 1, overflow: 'block' })
  const queue = openWith(world.driver()).queue(definition)
  const { id } = await time.until(queue.send(0, { key: 'a' }))
  const commands: Uint8Array[] = []
  world.conduct = (_, { bytes }) => (commands.push(bytes.slice()) > 0 ? 'ignore' : 'answer')
  const removed = queue.remove(id).catch(() => {})
  await time.settle()
  const [removal] = commands.splice(0)
  world.conduct = (_, { bytes }) => {
    if (commands.push(bytes) === 2 && removal !== undefined) world.execute(0, removal)
    return 'answer'
  }
  const sent = [1, 2].map((value) => queue.send(value, { key: 'a', signal: new AbortController().signal }))
  expect(await time.until(Promise.race(sent.map((each, at) => each.then(() => at))))).toBe(0)
  await time.until(Promise.allSettled([removed, ...sent]))
})

test('a message that waits for room holds up no write to a map with the name of its queue', async () => {
  const world = new World({ shards: 1 })
  const { time } = world
  const troupe = openWith(world.driver())
  const queue = troupe.queue(defineQueue<number>('jobs', { limit: 1, overflow: 'block' }))
  const { id } = await time.until(queue.send(0, { key: 'a' }))
  const waiting = queue.send(1, { key: 'a' })
  await time.advance(10)
  await time.until(troupe.map(defineMap<number>('jobs')).set('a', 0, { timeout: 100 }))
  await time.until(Promise.all([queue.remove(id), waiting]))
  expect((await time.until(troupe.map(defineMap<number>('jobs')).get('a')))?.value).toBe(0)
})

test('messages that wait for room in their key keep their order', async () => {
  const world = new World({ shards: 1 })
  const { time } = world
  const queue = openWith(world.driver()).queue(defineQueue('q', { perKey: { limit: 1 }, overflow: 'block' }))
  const sent = [0, 1, 2, 3, 4].map((value) => queue.send(value, { key: 'a' }))
  const received: unknown[] = []
  while (received.length < sent.length) {
    await time.advance(3)
    for (const { id, value } of await time.until(all(queue.peek()))) {
      received.push(value)
      await time.until(queue.remove(id))
    }
  }
  await time.until(Promise.all(sent))
  expect(received).toEqual([0, 1, 2, 3, 4])
})
