import { expect, test } from 'vitest'
import { z } from 'zod'
import type { StandardSchema } from '../../../../../src/api/data/schema.ts'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { mapStream } from '../../../../../src/call/map-stream.ts'
import { openWorld, settle } from '../world.ts'

const orders = defineTopic('orders', { schema: z.object({ id: z.number() }), partitions: 2 })

test('three consumer groups each read every record once, and a reader without a group reads only later records', async () => {
  const { troupe } = openWorld()
  const topic = troupe.topic(orders)
  const late = topic.subscribe()[Symbol.asyncIterator]()
  const first = late.next()
  await topic.publishAll([{ id: 1 }, { id: 2 }, { id: 3 }], { key: 'k' })
  for (const group of ['a', 'b', 'c']) {
    const seen: number[] = []
    for await (const batch of topic.subscribe({ group, batch: 2, autoCommit: true })) {
      seen.push(...batch.records.map(({ value }) => value.id))
      if (seen.length >= 3) break
    }
    expect(seen).toEqual([1, 2, 3])
  }
  expect((await first).value?.records[0]?.value).toEqual({ id: 1 })
})

test('a reset of one partition leaves the group where it is in the other partitions', async () => {
  const topic = openWorld().troupe.topic(orders)
  for (let id = 0; id < 20; id++) await topic.publish({ id }, { key: `k${id}` })
  await topic.reset('billing', 'latest')
  await topic.reset('billing', { offsets: new Map([[0, 1n]]) })
  const [moved, other] = (await topic.groups())[0]?.partitions ?? []
  expect(other?.end).toBeGreaterThan(0n)
  expect([moved?.committed, other?.committed]).toEqual([1n, other?.end])
})

test('a record that does not fit the schema is not published', async () => {
  const topic = openWorld().troupe.topic(orders)
  const bad = topic.publish({ id: 'x' } as unknown as { id: number })
  await expect(bad).rejects.toMatchObject({ code: 'VALIDATION', details: { issues: [{ path: ['id'] }] } })
  expect(() => defineTopic('t', { partitions: 0 })).toThrow('partitions')
})

test('a table view has the newest value of each key, stays up to date, and drops deleted keys', async () => {
  const { troupe } = openWorld()
  const topic = troupe.topic(defineTopic<number | null>('table', { compact: true, partitions: 2 }))
  for (let round = 0; round < 100; round++) await topic.publish(round, { key: `k${round % 5}` })
  await using view = await topic.table()
  expect(new Map(view.entries())).toEqual(new Map([0, 1, 2, 3, 4].map((at) => [`k${at}`, 95 + at])))
  await topic.publish(null, { key: 'k0' })
  await topic.publish(7, { key: 'k1' })
  await settle()
  expect([view.size, view.get('k0'), view.get('k1')]).toEqual([4, undefined, 7])
})

test('a table view never gives the older value of a key whose newest record its schema refuses', async () => {
  const { troupe } = openWorld()
  const rules = { compact: true, partitions: 1 }
  const writer = troupe.topic(defineTopic<unknown>('prices', rules))
  for (const value of [1, 'one']) await writer.publish(value, { key: 'tea' })
  for (const value of ['two', 2]) await writer.publish(value, { key: 'milk' })
  await using view = await troupe.topic(defineTopic('prices', { ...rules, schema: z.number() })).table()
  expect(view.get('milk')).toBe(2)
  for (const read of [() => view.get('tea'), () => view.entries(), () => view.size])
    expect(read).toThrow(expect.objectContaining({ code: 'VALIDATION' }))
  await writer.publish(null, { key: 'tea' })
  await settle()
  expect([...view.entries()]).toEqual([['milk', 2]])
})

test('a subscription to a pattern reads the matching topics, and refuses a malformed pattern', async () => {
  const { troupe } = openWorld()
  const topicOf = (name: string) => troupe.topic(defineTopic<number>(name, { partitions: 2 }))
  await topicOf('orders.de').publish(0)
  const got: [string, unknown][] = []
  const end = new AbortController()
  const reading = (async () => {
    for await (const { topic, records } of troupe.subscribe('orders.*', { signal: end.signal })) {
      for (const { value } of records) got.push([topic, value])
    }
  })()
  await settle()
  await topicOf('orders.de').publish(1)
  await topicOf('orders.fr').publish(2)
  await topicOf('orders.fr.late').publish(3)
  await settle()
  expect(got).toEqual([
    ['orders.de', 1],
    ['orders.fr', 2],
  ])
  end.abort(new Error('enough'))
  await expect(reading).rejects.toThrow('enough')
  for (const pattern of ['orders', 'orders.>.de', 'a b.*', '', 'orders*']) {
    expect(() => troupe.subscribe(pattern)).toThrow('pattern')
  }
  expect(() => troupe.subscribe('a.*', { group: 'g' } as object)).toThrow('group')
})

/** A schema that accepts values with `cents`, or throws while `fail` returns true. */
const priced = (fail: (value: unknown) => boolean = () => false): StandardSchema<unknown, { id: number }> => ({
  '~standard': {
    version: 1,
    vendor: 'test',
    validate(value) {
      if (fail(value)) throw new Error('the price list is out of reach')
      return (value as { cents?: number }).cents === undefined
        ? { issues: [{ message: 'cents are missing' }] }
        : { value: value as { id: number } }
    },
  },
})

async function idsOf(batches: AsyncIterable<{ readonly records: readonly { readonly value: { id: number } }[] }>) {
  const ids: number[] = []
  for await (const { records } of batches) {
    ids.push(...records.map(({ value }) => value.id))
    if (ids.includes(3)) return ids
  }
  return ids
}

test('a record that does not fit the schema is skipped by onInvalid, or with a warning if there is no group', async () => {
  const { troupe, warnings } = openWorld()
  const plain = troupe.topic(defineTopic('orders', { partitions: 1 }))
  await plain.publishAll([{ id: 1, cents: 5 }, { id: 2 }, { id: 3, cents: 9 }])
  const topic = troupe.topic(defineTopic('orders', { partitions: 1, schema: priced() }))
  const invalid: unknown[] = []
  const onInvalid = (_: unknown, { offset }: { readonly offset: bigint }) => invalid.push(offset)
  expect(await idsOf(topic.subscribe({ group: 'a', onInvalid }))).toEqual([1, 3])
  expect([invalid, warnings]).toEqual([[1n], []])
  expect(await idsOf(topic.subscribe({ from: 'earliest' }))).toEqual([1, 3])
  expect(warnings).toEqual([expect.stringContaining("record 1 of partition 0 of 'orders'")])
  const stop = () => Promise.reject(new Error('stop here'))
  await expect(idsOf(topic.subscribe({ group: 'c', onInvalid: stop }))).rejects.toThrow('stop here')
})

test('if the schema of a topic throws for a moment, the reader tries again and skips no record', async () => {
  const { troupe, pass } = openWorld()
  let failures = 3
  const schema = priced((value) => (value as { id: number }).id === 2 && failures-- > 0)
  await troupe.topic(defineTopic('orders', { partitions: 1 })).publishAll([1, 2, 3].map((id) => ({ id, cents: 1 })))
  const reading = idsOf(troupe.topic(defineTopic('orders', { partitions: 1, schema })).subscribe({ from: 'earliest' }))
  await pass(5000)
  expect(await reading).toEqual([1, 2, 3])
})

test('a reader skips a record whose schema never settles, and continues with the next one', async () => {
  const { troupe, pass, warnings } = openWorld()
  const validate = (value: unknown) => ((value as { id: number }).id === 2 ? new Promise(() => {}) : { value })
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as unknown as StandardSchema<{ id: number }>
  const rules = { partitions: 1 }
  await troupe.topic(defineTopic('orders', rules)).publishAll([1, 2, 3].map((id) => ({ id })))
  const reading = idsOf(troupe.topic(defineTopic('orders', { ...rules, schema })).subscribe({ from: 'earliest' }))
  await pass(60_000)
  expect(warnings).toEqual([expect.stringContaining("record 1 of partition 0 of 'orders'")])
  expect(await reading).toEqual([1, 3])
})

test('a subscription with autoCommit ends with its Troupe, even during a commit', async () => {
  const { troupe, driver, pass } = openWorld()
  const topic = troupe.topic(defineTopic<number>('orders', { partitions: 1 }))
  const facet = driver.topics
  const subscribe = facet.subscribe.bind(facet)
  const commit = async (): Promise<void> => {
    void troupe.close()
    throw new TroupeError('OUTCOME_UNKNOWN', 'closed while under way')
  }
  Object.assign(facet, {
    subscribe: (...given: Parameters<typeof subscribe>) =>
      mapStream(
        () => subscribe(...given),
        (batch) => ({ ...batch, commit }),
      ),
  })
  const reading = (async () => {
    for await (const _ of topic.subscribe({ group: 'g', autoCommit: true }));
    return 'ended'
  })()
  await topic.publish(1)
  await pass(5000)
  expect(await reading).toBe('ended')
})

test('a subscription with autoCommit continues after failed commits', async () => {
  const { troupe, driver, pass } = openWorld()
  const topic = troupe.topic(defineTopic<number>('orders', { partitions: 1 }))
  const facet = driver.topics
  const subscribe = facet.subscribe.bind(facet)
  let outages = 3
  Object.assign(facet, {
    subscribe: (...given: Parameters<typeof subscribe>) =>
      mapStream(
        () => subscribe(...given),
        (batch) => ({
          ...batch,
          commit: async () => {
            if (outages-- > 0) throw new TroupeError('UNREACHABLE', 'no node answers')
            await batch.commit({})
          },
        }),
      ),
  })
  const seen: number[] = []
  const reading = (async () => {
    for await (const { records } of topic.subscribe({ group: 'g', autoCommit: true })) {
      seen.push(...records.map(({ value }) => value))
      if (seen.length === 2) break
    }
  })()
  await topic.publish(1)
  await settle()
  await topic.publish(2)
  await pass(5000)
  await reading
  expect([seen, outages]).toEqual([[1, 2], -1])
})
