import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { z } from 'zod'
import { defineMap, defineTopic, memoryDriver, open } from '../../../../src/entry/index.ts'
import { eventsResponse, type Followable } from '../../../../src/entry/sse.ts'
import { EventClient, reset, resuming } from './client.ts'

const news = defineTopic('news', { partitions: 4 })
const users = defineMap('users')
/** Lets the event loop turn once. */
const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve))
const range = (length: number): number[] => Array.from({ length }, (_, at) => at)

/** Opens a Troupe, and counts the subscriptions and watches that its handles have open. */
async function opened(options: Parameters<typeof open>[0] = { driver: memoryDriver() }) {
  const troupe = await open(options)
  onTestFinished(() => troupe.close())
  const signals: AbortSignal[] = []
  for (const [handle, name] of [
    [troupe.topic(news), 'subscribe'],
    [troupe.map(users), 'watch'],
  ] as const) {
    const prototype = Object.getPrototypeOf(handle)
    const read = prototype[name]
    const spy = vi.spyOn(prototype, name).mockImplementation(function (this: unknown, ...given: unknown[]) {
      signals.push((given[0] as { signal: AbortSignal }).signal)
      return read.apply(this, given)
    })
    onTestFinished(() => spy.mockRestore())
  }
  return { troupe, streams: () => signals.filter(({ aborted }) => !aborted).length }
}

async function connect(source: Followable, options: object = {}, lastId = '') {
  const request = new Request('http://localhost/', resuming(lastId))
  const client = new EventClient(await eventsResponse(source, request, options), lastId)
  const first = lastId === '' ? await client.next() : reset('new')
  expect(first).toEqual(reset('new'))
  return client
}

describe.each([
  { name: 'the memory driver', options: () => ({ driver: memoryDriver() }), tags: [] },
  { name: "Troupe's engine", options: () => ({ engine: 'inline' as const }), tags: ['long'] },
])('on $name', ({ options, tags }) => {
  test('clients share one stream, which has only their later events and ends with the last of them', {
    tags,
  }, async () => {
    const { troupe, streams } = await opened(options())
    const [readers, watchers]: EventClient[][] = [[], []]
    for (const n of range(5)) {
      readers?.push(await connect(troupe.topic(defineTopic('news', { partitions: 4 }))))
      watchers?.push(await connect(troupe.map(users)))
      await Promise.all([troupe.topic(news).publish(n, { key: `${n}` }), troupe.map(users).set(`${n}`, n)])
      for (const client of readers ?? []) expect(await client.values(1)).toEqual([n])
      for (const client of watchers ?? []) expect(await client.values(1)).toMatchObject([{ value: n }])
    }
    expect(streams()).toBe(2)
    for (const client of [readers, watchers].flat()) await client?.close()
    await expect.poll(streams).toBe(0)
  })

  test('clients that resume get each missed event once, and then share a stream again', { tags }, async () => {
    const { troupe, streams } = await opened(options())
    const [topic, map] = [troupe.topic(news), troupe.map(users)]
    for (const [source, write] of [
      [topic, (n: number) => topic.publish({ value: n }, { key: 'a' })],
      [map, (n: number) => map.set('a', n)],
    ] as const) {
      const first = await connect(source)
      const ids: string[] = []
      for (const n of range(4)) {
        await write(n)
        await first.next()
        ids.push(first.lastId)
      }
      const resumed = await Promise.all(ids.map((id) => connect(source, {}, id)))
      await write(4)
      for (const [at, client] of resumed.entries())
        expect(await client.values(4 - at)).toMatchObject(range(4 - at).map((n) => ({ value: at + 1 + n })))
      await expect.poll(streams).toBe(1)
      for (const client of [first, ...resumed]) await client.close()
    }
  })

  test('a slow client delays nobody, and gets all records from a stream of its own', { tags }, async () => {
    const { troupe, streams } = await opened(options())
    const topic = troupe.topic(news)
    const toEvent = ({ value }: { value: { n: number; text: string } }) => ({
      data: { n: value.n, text: value.text.slice(0, 50_000) },
    })
    const [slow, fast] = [await connect(topic, { toEvent }), await connect(topic, { toEvent })]
    for (const n of range(24)) {
      await topic.publish({ n, text: 'x'.repeat(500_000) }, { key: 'a' })
      expect(await fast.values(1)).toMatchObject([{ n }])
    }
    expect(await slow.values(12)).toMatchObject(range(12).map((n) => ({ n })))
    expect(streams()).toBe(2)
    expect(await slow.values(12)).toMatchObject(range(12).map((n) => ({ n: 12 + n })))
    await expect.poll(streams).toBe(1)
  })
})

test('clients with another prefix, schema or Troupe share no stream', async () => {
  const { troupe } = await opened()
  const other = await open({ driver: memoryDriver() })
  onTestFinished(() => other.close())
  const doubled = defineMap('users', { schema: z.number().transform((n) => 2 * n) })
  const clients = [
    await connect(troupe.map(users), { prefix: 'a' }),
    await connect(troupe.map(users), { prefix: 'b' }),
    await connect(troupe.map(doubled), { prefix: 'b' }),
    await connect(other.map(users), { prefix: 'b' }),
  ]
  await troupe.map(users).setMany(Object.entries({ a: 1, b: 2 }))
  await other.map(users).set('b', 3)
  const changes = await Promise.all(clients.map((client) => client.values(1)))
  expect(changes.flat()).toMatchObject([{ value: 1 }, { value: 2 }, { value: 4 }, { value: 3 }])
})

test('a `toEvent` that changes its item changes it for no other client', async () => {
  const { troupe } = await opened()
  const topic = troupe.topic(news)
  const toEventOf =
    (user: string) =>
    async ({ value }: { value: { to: string[]; seen: Set<string> } }) => {
      value.to.push(user)
      value.seen.add(user)
      await turn()
      return { data: value }
    }
  const clients = await Promise.all(['ann', 'bob'].map((user) => connect(topic, { toEvent: toEventOf(user) })))
  const plain = await connect(topic)
  await topic.publish({ to: [], seen: new Set() })
  const values = await Promise.all([...clients, plain].map((client) => client.values(1)))
  expect(values.flat()).toEqual([['ann'], ['bob'], []].map((all) => ({ to: all, seen: all })))
})

test("a shared `toEvent` runs once for an item, and sees no client's async context", async () => {
  const { troupe } = await opened()
  const [topic, user] = [troupe.topic(news), new AsyncLocalStorage<string>()]
  const toEvent = vi.fn<() => { data: unknown }>(() => ({ data: [user.getStore() ?? 'nobody'] }))
  const clients = [
    await user.run('ann', () => connect(topic, { toEvent })),
    await user.run('bob', () => connect(topic, { toEvent })),
    await user.run('eve', () => connect(topic, { toEvent: () => ({ data: [user.getStore()] }) })),
  ]
  await turn()
  await topic.publish(1)
  const values = await Promise.all(clients.map((client) => client.values(1)))
  expect([values.flat(2), toEvent.mock.calls.length]).toEqual([['nobody', 'nobody', 'eve'], 1])
})

test('a client that comes to the position of a stream that waits for a slow client gets its events', async () => {
  const { troupe, streams } = await opened()
  const topic = troupe.topic(news)
  const stuck = Promise.withResolvers<undefined>()
  onTestFinished(() => stuck.resolve(undefined))
  await connect(topic, { toEvent: () => stuck.promise })
  for (const value of [1, 'x'.repeat(100_000)]) {
    await topic.publish(value, { key: 'a' })
    await turn()
  }
  const fast = await connect(topic)
  await expect.poll(streams).toBe(1)
  await topic.publish(2, { key: 'a' })
  expect(await fast.values(1)).toEqual([2])
})

test('values of the largest size count in full for how far a client is behind', async () => {
  const { troupe, streams } = await opened()
  const topic = troupe.topic(news)
  const stuck = Promise.withResolvers<undefined>()
  onTestFinished(() => stuck.resolve(undefined))
  await connect(topic, { toEvent: () => stuck.promise })
  const fast = await connect(topic, { toEvent: () => ({ data: 1 }) })
  for (const _ of range(10)) {
    await topic.publish(new Uint8Array(1024 * 1024 - 1), { key: 'a' })
    await fast.next()
  }
  stuck.resolve(undefined)
  await turn()
  expect(streams()).toBe(2)
})

test('the only client of a stream gets its items without a copy', async () => {
  const { troupe } = await opened()
  const made = { n: 1 }
  const topic = troupe.topic(defineTopic('fixed', { schema: z.unknown().transform(() => made) }))
  const client = await connect(topic, { toEvent: ({ value }: { value: object }) => ({ data: value === made }) })
  await topic.publish(1)
  expect(await client.values(1)).toEqual([true])
})
