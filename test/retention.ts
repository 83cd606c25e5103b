/** The story of a topic and a queue without a `retention`, for each engine that can wait for groups. */

import { expect } from 'vitest'
import { defineQueue } from '../src/api/message/queue.ts'
import { defineTopic, type TroupeTopic } from '../src/api/message/topic.ts'
import type { Troupe } from '../src/api/runtime/troupe.ts'
import { findHeld } from '../src/tool/server/diagnosis/held.ts'

export const DAY = 86_400_000

export interface Aging {
  /** Returns the program, which may be a new one after `age`. */
  readonly troupe: () => Troupe
  /** Makes all records, groups and dead letters older. */
  readonly age: (ms: number) => Promise<unknown>
  /** Waits until the engine has done what is due, and the condition holds. */
  readonly until: (isSo: () => Promise<boolean>) => Promise<unknown>
}

export async function countOf(topic: Pick<TroupeTopic<unknown>, 'partitions'>): Promise<number> {
  return (await topic.partitions()).reduce((sum, { records }) => sum + records, 0)
}

export async function expectRetention({ troupe, age, until }: Aging): Promise<void> {
  const topic = (name: string, options = {}) => troupe().topic(defineTopic(name, { partitions: 1, ...options }))
  const queue = (name: string, options = {}) => troupe().queue(defineQueue(name, { maxAttempts: 1, ...options }))
  const counts = () => Promise.all(['held', 'free', 'week', 'year'].map((name) => countOf(topic(name))))
  const dead = () =>
    Promise.all(['lasting', 'fortnight', 'annual'].map(async (name) => (await queue(name).stats()).dead))
  const topics = { held: {}, free: {}, week: { retention: '7d' }, year: { retention: '365d' } }
  for (const [name, options] of Object.entries(topics)) {
    await topic(name, options).publishAll([1, 2, 3])
    // This definition omits the retention.
    await topic(name).publish(4)
  }
  await topic('held').reset('slow', { offsets: new Map([[0, 1n]]) })
  await topic('held').reset('fast', 'latest')
  await topic('week').reset('slow', { offsets: new Map([[0, 1n]]) })
  const queues = {
    lasting: {},
    fortnight: { deadLetter: { retention: '14d' } },
    annual: { deadLetter: { retention: '365d' } },
  }
  for (const [name, options] of Object.entries(queues)) {
    await queue(name, options).send('doomed')
    for await (const message of queue(name).receive()) {
      await message.reject('no')
      break
    }
  }

  await age(40 * DAY)
  await until(async () => [await counts(), await dead()].join(' ') === '3,0,0,4 1,0,1')
  expect((await topic('held').groups()).map(({ group }) => group).sort()).toEqual(['fast', 'slow'])
  const held = await findHeld(troupe(), Number.POSITIVE_INFINITY, {})
  expect(held.map(({ message }) => message)).toEqual([
    expect.stringContaining("the topic 'held' keeps 3 records for the group 'slow'"),
    expect.stringContaining("the queue 'annual' keeps 1 dead letter"),
    expect.stringContaining("the queue 'lasting' keeps 1 dead letter"),
  ])

  await topic('week').publish(5)
  const first = (options = {}) =>
    topic('week')
      .subscribe({ group: 'slow', ...options })
      [Symbol.asyncIterator]()
  for (let attempt = 0; attempt < 2; attempt++)
    await expect(first().next()).rejects.toMatchObject({
      code: 'COMPACTED',
      message: expect.stringContaining('3 records'),
    })
  const accepting = first({ onSkipped: () => {} })
  expect((await accepting.next()).value?.records).toMatchObject([{ value: 5 }])
  await accepting.return?.()

  await topic('held').reset('slow', 'latest')
  await age(DAY)
  await until(async () => (await countOf(topic('held'))) === 0)
}
