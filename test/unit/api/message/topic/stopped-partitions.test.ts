/** A group stops before a record that its schema refuses, on the memory driver and on Troupe's own engine. */

import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { defineTopic, type TopicSubscribeOptions } from '../../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import type { LogEvent } from '../../../../../src/telemetry/log/event.ts'
import { Log } from '../../../../../src/telemetry/log/log.ts'
import { findProblems } from '../../../../../src/tool/server/diagnosis/problems.ts'
import { TestCluster } from '../../../native/engine/cluster/cluster.ts'
import { openWorld, settle } from '../world.ts'

async function ports(engine: string) {
  if (engine === 'memory') {
    const { driver, time, pass } = openWorld()
    return { driver, clock: time, scheduler: time, pass }
  }
  const cluster = new TestCluster(['n1'], 1)
  await cluster.run(3000)
  const driver = cluster.application(true)
  const clock = cluster.computerOf(driver)
  return { driver, clock, scheduler: clock, pass: (ms: number) => cluster.run(ms) }
}

/** Publishes 1, 2, -3 and 4 to one partition of two. */
async function begin(engine: string) {
  const { pass, ...given } = await ports(engine)
  const events: LogEvent[] = []
  const log = new Log({ wallTime: () => 0 }, (event) => events.push(event))
  const troupe = createTroupe({ ...given, random: new SeededRandom(7), log })
  const done = async <Value>(call: Promise<Value>): Promise<Value> =>
    (await Promise.all([call, settle().then(() => pass(500))]))[0]
  const topic = troupe.topic(defineTopic<number>('orders', { partitions: 2 }))
  const partition = (await done(topic.publishAll([1, 2, -3, 4], { key: 'ann' })))[0]?.partition ?? 0
  const read = async (accepts: (value: number) => boolean, options: TopicSubscribeOptions = {}) => {
    const end = new AbortController()
    const values: number[] = []
    const checked = troupe.topic(defineTopic('orders', { partitions: 2, schema: z.number().refine(accepts) }))
    const loop = async (): Promise<void> => {
      for await (const batch of checked.subscribe({ group: 'billing', signal: end.signal, ...options })) {
        expect(batch.records).not.toEqual([])
        values.push(...batch.records.map(({ value }) => value))
        if (options.autoCommit !== true) await batch.commit()
      }
    }
    const ended = loop().catch((error: unknown) => {
      if (error !== end.signal.reason) throw error
    })
    await settle()
    await pass(1000)
    const leave = (): Promise<void> => {
      end.abort()
      return done(ended)
    }
    return { values, leave }
  }
  const committed = async () => (await done(topic.groups()))[0]?.partitions[partition]?.committed
  return { troupe, topic, partition, events, pass, done, read, committed }
}

const isPositive = (value: number): boolean => value > 0

describe.each(['memory', 'own'])('on the %s engine', (engine) => {
  test.each([{}, { autoCommit: true }, { batch: 1 }])(
    'only the partition of an invalid record waits, and a later schema gets the rest (%o)',
    async (options) => {
      const { topic, partition, done, read, committed } = await begin(engine)
      const old = await read(isPositive, options)
      const others: number[] = []
      for (let value = 10; value < 18; value++)
        if ((await done(topic.publish(value, { key: `${value}` }))).partition !== partition) others.push(value)
      expect(others.length).toBeGreaterThan(0)
      expect([old.values, await committed()]).toEqual([[1, 2, ...others], 2n])
      await old.leave()
      const { values } = await read(() => true)
      expect([values.slice(0, 2), values.length]).toEqual([[-3, 4], 10 - others.length])
    },
  )

  test('the log and `doctor` name the offset as long as the member waits, and `reset` passes it', async () => {
    const { troupe, topic, partition, events, pass, done, read } = await begin(engine)
    const member = await read(isPositive)
    await pass(30_000)
    const message = expect.stringContaining(`offset 2 of partition ${partition} of 'orders'`)
    const status = await done(troupe.cluster.status())
    expect(findProblems({ status, events, queues: [] })).toMatchObject([{ code: 'GROUP_STOPPED', message }])
    await member.leave()
    await pass(30_000)
    expect(events).toMatchObject([{ message }, { message }])
    await done(topic.reset('billing', { offsets: new Map([[partition, 3n]]) }))
    expect((await read(isPositive)).values).toEqual([4])
  })

  test('a member goes on by itself when its schema accepts the record after all', async () => {
    const { pass, read, committed } = await begin(engine)
    let isKnown = false
    const { values } = await read((value) => isKnown || value > 0)
    isKnown = true
    await pass(31_000)
    expect([values, await committed()]).toEqual([[1, 2, -3, 4], 4n])
  })

  test('the next owner of the partition stops at the same record', async () => {
    const { pass, read, committed } = await begin(engine)
    const members = [await read(isPositive), await read(isPositive)]
    await pass(6000)
    for (const member of members) await member.leave().then(() => pass(2000))
    expect([members.flatMap(({ values }) => values), await committed()]).toEqual([[1, 2], 2n])
  })
})
