import { describe, expect, test } from 'vitest'
import type { StandardSchema } from '../../../../src/api/data/schema.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { openWorld } from './world.ts'

const KEY = { key: 'k' }

/** Opens a queue or topic of numbers. Its schema takes as many milliseconds as a number says, and refuses 13. */
function begin(kind: 'queue' | 'topic', hasSchema = true) {
  const { troupe, time, pass } = openWorld()
  const validate = async (value: unknown) => {
    await new Promise<void>((resolve) => void time.at(time.now() + Number(value), resolve))
    return value === 13 ? { issues: [{ message: 'unlucky' }] } : { value: Number(value) }
  }
  const schema: StandardSchema<number, number> = { '~standard': { version: 1, vendor: 'test', validate } }
  const queue = troupe.queue(hasSchema ? defineQueue('q', { schema }) : defineQueue<number>('q'))
  const topic = troupe.topic(hasSchema ? defineTopic('t', { schema }) : defineTopic<number>('t'))
  const calls =
    kind === 'queue'
      ? { one: queue.send.bind(queue), all: queue.sendAll.bind(queue) }
      : { one: topic.publish.bind(topic), all: topic.publishAll.bind(topic) }
  const stored = async (count: number): Promise<unknown[]> => {
    const values: unknown[] = []
    if (kind === 'queue') for await (const { value } of troupe.queue(defineQueue('q')).peek()) values.push(value)
    else
      for await (const { records } of troupe.topic(defineTopic('t')).subscribe({ from: 'earliest' }))
        if (values.push(...records.map(({ value }) => value)) >= count) break
    return values
  }
  return { ...calls, stored, pass }
}

describe.each(['queue', 'topic'] as const)('calls with one key keep their order in a %s', (kind) => {
  test('although an asynchronous schema checks a later value faster', async () => {
    const { one, all, stored, pass } = begin(kind)
    await Promise.all([one(50, KEY), one(40, KEY), all([30, 20], KEY), one(10, KEY), pass(200)])
    expect(await stored(5)).toEqual([50, 40, 30, 20, 10])
  })

  test('although an earlier call sends many values', async () => {
    const { one, all, stored, pass } = begin(kind, false)
    await Promise.all([all([1, 2], KEY), one(3, KEY), all([4], KEY), one(5, KEY), pass(10)])
    expect(await stored(5)).toEqual([1, 2, 3, 4, 5])
  })

  test('and go on behind a value that the schema refuses', async () => {
    const { one, all, stored, pass } = begin(kind)
    const ends = await Promise.allSettled([one(20, KEY), one(13, KEY), all([13], KEY), one(1, KEY), pass(200)])
    expect(ends.map(({ status }) => status === 'fulfilled')).toEqual([true, false, false, true, true])
    expect(await stored(2)).toEqual([20, 1])
  })

  test('and hold up no other key', async () => {
    const { one, pass } = begin(kind)
    const slow = one(50, KEY).then(() => 'slow')
    const first = Promise.race([slow, one(1, { key: 'other' }).then(() => 'fast')])
    await pass(100)
    expect(await first).toBe('fast')
  })
})
