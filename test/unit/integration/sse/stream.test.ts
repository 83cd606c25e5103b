import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { required } from '../../../../src/base/assert.ts'
import {
  defineMap,
  defineTopic,
  type FacetDriver,
  memoryDriver,
  open,
  type Troupe,
  TroupeError,
} from '../../../../src/entry/index.ts'
import { type EventOptions, eventsResponse, type Followable, type ServerEvent } from '../../../../src/entry/sse.ts'
import { EventClient, reset, resuming } from './client.ts'

const news = defineTopic('news', { partitions: 4 })
const users = defineMap('users')
const NUMBERS = Array.from({ length: 24 }, (_, at) => at)

async function opened(options: Parameters<typeof open>[0] = { driver: memoryDriver() }): Promise<Troupe> {
  const troupe = await open(options)
  onTestFinished(() => troupe.close())
  return troupe
}

async function connect<Source extends Followable>(source: Source, lastId = '', options: EventOptions<Source> = {}) {
  const request = new Request('http://localhost/', resuming(lastId))
  return new EventClient(await eventsResponse(source, request, options), lastId)
}

/** Connects, and reads the first event. */
async function begun<Source extends Followable>(source: Source, options: EventOptions<Source> = {}) {
  const client = await connect(source, '', options)
  expect(await client.next()).toEqual(reset('new'))
  return client
}

function fakeTimers(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
}

describe.each([
  { name: 'the memory driver', options: () => ({ driver: memoryDriver() }), tags: [] },
  { name: "Troupe's engine", options: () => ({ engine: 'inline' as const }), tags: ['long'] },
])('on $name', ({ options, tags }) => {
  test('a client that connects again after each record gets those of all partitions once', { tags }, async () => {
    const topic = (await opened(options())).topic(news)
    await topic.publish('before the client')
    let client = await begun(topic)
    const values: unknown[] = []
    for (const number of NUMBERS) await topic.publish(number, { key: `key-${number}` })
    for (const _ of NUMBERS) {
      await client.close()
      client = await connect(topic, client.lastId)
      values.push(...(await client.values(1)))
    }
    expect(new Set(values)).toEqual(new Set(NUMBERS))
  })

  test('a client that connects again after each change gets those of all shards once', { tags }, async () => {
    const map = (await opened(options())).map(users)
    let client = await begun(map, { prefix: 'de/' })
    await map.set('fr/eve', 0)
    for (const number of NUMBERS) await map.set(`de/${number}`, number)
    const changes = await client.values(1)
    while (changes.length < NUMBERS.length) {
      await client.close()
      client = await connect(map, client.lastId, { prefix: 'de/' })
      changes.push(...(await client.values(1)))
    }
    const expected = NUMBERS.map((value) => ({ type: 'set', key: `de/${value}`, value, revision: expect.any(String) }))
    expect(changes).toEqual(expect.arrayContaining(expected))
  })

  test('a malformed or foreign position gets a reset, and then the later events', { tags }, async () => {
    const troupe = await opened(options())
    for (const id of ['junk', 't1.0.0', 't1.0.0.0.99', 't1.0.0.0.-1', 'w1.0', 'ü'.repeat(5000)]) {
      const [records, changes] = [await connect(troupe.topic(news), id), await connect(troupe.map(users), id)]
      expect([await records.next(), await changes.next()]).toEqual([reset('unknown'), reset('unknown')])
      expect(changes.lastId).toBe('')
      await Promise.all([troupe.topic(news).publish(id), troupe.map(users).set('ann', id)])
      expect([await records.values(1), await changes.values(1)]).toMatchObject([[id], [{ value: id }]])
    }
  })

  test('an edited id, or one without its signature, opens no earlier record or change', { tags }, async () => {
    const troupe = await opened(options())
    const [topic, map] = [troupe.topic(defineTopic('one', { partitions: 1 })), troupe.map(users)]
    await Promise.all([topic.publish('before'), map.set('ann', 'before')])
    const [records, changes] = [await begun(topic), await begun(map)]
    await map.set('ann', 'first')
    await changes.next()
    await map.set('ann', 'second')
    for (const id of [records.lastId.replace('t1.1', 't1.0'), 't1.0', 't1.0~', `${records.lastId}x`]) {
      expect(await (await connect(topic, id)).next()).toEqual(reset('unknown'))
    }
    expect(await (await connect(map, changes.lastId.replace(/~.*/, ''))).next()).toEqual(reset('unknown'))
    expect(await (await connect(map, changes.lastId)).values(1)).toMatchObject([{ value: 'second' }])
  })

  test('a position before the oldest record gets one reset, and then the records that are left', { tags }, async () => {
    const topic = (await opened(options())).topic(defineTopic('short', { partitions: 1, maxRecords: 2 }))
    const first = await begun(topic)
    await first.close()
    await topic.publishAll(NUMBERS)
    const client = await connect(topic, first.lastId)
    expect(await client.next()).toEqual(reset('expired'))
    expect(await client.values(2)).toEqual([22, 23])
  })
})

test('the id of one stream opens no other source, prefix or address', async () => {
  const troupe = await opened()
  const { lastId } = await begun(troupe.topic(news))
  const room = new Request('http://localhost/?room=2', resuming(lastId))
  const changes = await begun(troupe.map(users), { prefix: 'ann/' })
  await troupe.map(users).set('ann/name', 'Ann')
  await changes.next()
  for (const client of [
    await connect(troupe.topic(defineTopic('other', { partitions: 4 })), lastId),
    new EventClient(await eventsResponse(troupe.topic(news), room)),
    await connect(troupe.map(users), changes.lastId, { prefix: 'bob/' }),
  ]) {
    expect(await client.next()).toEqual(reset('unknown'))
  }
})

test.each(['with maps', 'without maps'])('a client resumes in another program on an engine %s', async (kind) => {
  const { name, topics, topicAdmin, ...others } = memoryDriver()
  const driver = { ...(kind === 'with maps' && others), name, topics, topicAdmin, close: async () => {} } as FacetDriver
  const [one, other] = [await opened({ driver }), await opened({ driver })]
  const [{ lastId }] = await Promise.all([begun(one.topic(news)), begun(other.topic(news))])
  await one.topic(news).publish('missed')
  await one.close()
  for (const troupe of [other, await opened({ driver })]) {
    expect(await (await connect(troupe.topic(news), lastId)).values(1)).toEqual(['missed'])
  }
})

test('a stream has no ids if the engine refuses to store their key, and the log says so', async () => {
  const [driver, warn] = [memoryDriver(), vi.fn<() => void>()]
  vi.spyOn(required(driver.maps, 'maps'), 'set').mockRejectedValue(
    new TroupeError('FORBIDDEN', 'the user may only read'),
  )
  const topic = (await opened({ driver, logger: { ...console, warn } })).topic(news)
  const client = await begun(topic)
  await topic.publish('live')
  expect([await client.values(1), client.lastId]).toEqual([['live'], ''])
  expect(warn.mock.calls).toEqual([[expect.anything(), expect.stringContaining('cannot resume')]])
})

test('an eventually consistent map has no positions, so each connection begins with a reset', {
  tags: 'long',
}, async () => {
  const map = (await opened({ engine: 'inline' })).map(
    defineMap('moods', { consistency: 'eventual', merge: 'last-writer-wins' }),
  )
  const client = await begun(map)
  await map.set('ann', 'glad')
  expect([await client.values(1), client.lastId]).toEqual([[{ type: 'set', key: 'ann', value: 'glad' }], ''])
})

test('a cursor that is too old gets a reset, and then the later changes', async () => {
  const map = (await opened({ driver: memoryDriver({ history: 4 }) })).map(users)
  const first = await begun(map)
  await map.set('ann', 0)
  await first.next()
  await first.close()
  for (const number of NUMBERS) await map.set('ann', number)
  const client = await connect(map, first.lastId)
  expect(await client.next()).toEqual(reset('expired'))
  await map.delete('ann')
  expect(await client.values(1)).toMatchObject([{ type: 'delete', key: 'ann' }])
})

test("`from: 'earliest'` sends the records that the topic keeps to a new client", async () => {
  const topic = (await opened()).topic(news)
  await topic.publishAll([1, 2], { key: 'a' })
  expect(await (await begun(topic, { from: 'earliest' })).values(2)).toEqual([1, 2])
})

test('line breaks in data arrive as line feeds, and cannot forge a field', async () => {
  const topic = (await opened()).topic(defineTopic<string>('texts'))
  const [json, text] = [
    await begun(topic),
    await begun(topic, { toEvent: ({ value }) => ({ event: 'a', data: value }) }),
  ]
  await topic.publishAll([' a\r\nb\rid: 7\n\nevent: c\n', ''], { key: 'a' })
  expect(await json.values(2)).toEqual([' a\r\nb\rid: 7\n\nevent: c\n', ''])
  expect(await text.next()).toEqual({ event: 'a', data: ' a\nb\nid: 7\n\nevent: c\n' })
  expect(await text.next()).toEqual({ event: 'a', data: '' })
})

test('values that JSON lacks become strings and arrays', async () => {
  const topic = (await opened()).topic(news)
  const client = await begun(topic)
  await topic.publish([7n, new Map([['a', 1]]), new Set([2]), Uint8Array.of(3), new Date(0)])
  expect(await client.values(1)).toEqual([['7', [['a', 1]], [2], [3], '1970-01-01T00:00:00.000Z']])
})

test('an event that cannot be made is reported and left out', async () => {
  const topic = (await opened()).topic(defineTopic<string>('names'))
  const onError = vi.fn<(error: unknown) => void>()
  const client = await begun(topic, { toEvent: async ({ value }) => ({ event: value, data: 1 }), onError })
  await topic.publishAll(['a\ndata: forged', 'reset', 'sound'], { key: 'a' })
  expect(await client.next()).toEqual({ event: 'sound', data: '1' })
  expect(onError.mock.calls).toMatchObject([[{ code: 'INVALID_ARGUMENT' }], [{ code: 'INVALID_ARGUMENT' }]])
})

test('a heartbeat carries the position after the records that were left out', async () => {
  fakeTimers()
  const topic = (await opened()).topic(defineTopic('one', { partitions: 1 }))
  const client = await begun(topic, { toEvent: () => undefined })
  await topic.publishAll([1, 2])
  await vi.advanceTimersByTimeAsync(30_000)
  expect([await client.block(), await client.block()]).toEqual([[expect.stringMatching(/^id: t1\.2~/)], [':']])
})

test('a slow client holds the stream back, and gets a reset when the retention overtakes it', async () => {
  const topic = (await opened()).topic(defineTopic<number>('short', { partitions: 1, maxRecords: 3 }))
  const toEvent = vi.fn<(record: { value: number }) => ServerEvent>(({ value }) => ({
    event: `${value}`,
    data: 'x'.repeat(100_000),
  }))
  const client = await begun(topic, { toEvent })
  for (let number = 0; number < 1000; number++) await topic.publish(number)
  expect(toEvent.mock.calls.length).toBeLessThan(10)
  const names: unknown[] = []
  while (names.at(-1) !== '999') names.push((await client.next())?.event)
  expect(names).toContain('reset')
})

test('a client that reads nothing for a minute is disconnected', async () => {
  fakeTimers()
  const topic = (await opened()).topic(news)
  const client = await begun(topic, { toEvent: () => ({ data: 'x'.repeat(100_000) }) })
  await topic.publishAll(NUMBERS)
  await vi.advanceTimersByTimeAsync(60_001)
  let count = 0
  while ((await client.next()) !== undefined) count++
  expect(count).toBeLessThan(NUMBERS.length)
})

test('a stream ends when its signal aborts, and when the Troupe drains', async () => {
  const troupe = await opened()
  const [stop, onError] = [new AbortController(), vi.fn<(error: unknown) => void>()]
  const stopped = await begun(troupe.topic(news), { signal: stop.signal, onError })
  const drained = await begun(troupe.map(users), { onError })
  stop.abort()
  expect(await stopped.next()).toBeUndefined()
  await troupe.drain()
  const late = await connect(troupe.topic(news), '', { onError })
  expect([await drained.next(), await late.next(), onError.mock.calls]).toEqual([undefined, undefined, []])
})

test('an outage gets an empty stream with the status 200, after which browsers connect again', async () => {
  const topic = (await opened()).topic(news)
  const outage = new TroupeError('NO_QUORUM', 'no leader')
  vi.spyOn(topic, 'partitions').mockRejectedValue(outage)
  const onError = vi.fn<(error: unknown) => void>()
  const { response } = await connect(topic, '', { onError, retry: 50 })
  expect([response.status, onError.mock.calls]).toEqual([200, [[outage]]])
})

test('a stream begins after ten seconds although its watch still waits', async () => {
  fakeTimers()
  const waiting = { watch: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => {}) }) }) }
  const client = connect(waiting)
  await vi.advanceTimersByTimeAsync(10_000)
  expect(await (await client).block()).toEqual(['retry: 1000'])
})

test('a wrong source or option is refused before the response begins', async () => {
  const troupe = await opened()
  await expect(connect(news as never)).rejects.toThrow('pass `troupe.topic(definition)`')
  await expect(connect(troupe.topic(news), '', { prefix: 'a' as never })).rejects.toThrow("has no option 'prefix'")
  await expect(connect(troupe.topic(news), '', { heartbeatInterval: 0 })).rejects.toThrow('`heartbeatInterval` must be')
  await expect(connect(troupe.map(users), '7', { prefix: 7 as never })).rejects.toThrow('`prefix` must be')
  await expect(eventsResponse(troupe.topic(news), { headers: {} } as never)).rejects.toThrow('use `serveEvents`')
})
