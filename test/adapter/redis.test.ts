import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type RedisDriver, redis } from '../../src/adapter/redis/redis.ts'
import { defineMap, defineTopic, open } from '../../src/entry/index.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll } from '../process/os-process.ts'
import { afterFirstLoss, conform, skippedOn } from './conform.ts'
import { outputOfPage } from './page.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

/** Facets that the driver for Redis lacks. */
const LACKED: readonly Lack[] = [
  'maps.setFeed',
  ...(['flows', 'schedules', 'locks', 'elections', 'leases'] as const),
  ...(['peers', 'eventualMaps', 'registers', 'transactions', 'nodes'] as const),
  ...([
    'maps.list',
    'maps.changedKeys',
    'expiry.trim',
    'expiry.use',
    'queueAdmin.overview',
    'queueAdmin.purgeKey',
    'messages.held',
    'messages.find',
    'messages.forget',
    'topicAdmin.remove',
  ] as const),
]

afterAll(endAll)

describe.skipIf(!hasRedis)('the driver for Redis (these tests are skipped without Redis)', () => {
  let server: RedisServer
  let driver: RedisDriver
  const connect = (): RedisDriver => redis(server.address, { username: 'app', password: 'secret' })
  beforeAll(async () => {
    server = await RedisServer.start()
    // The suite runs with the least rights that the reference lists.
    server.control(...blocks('docs/reference/engines/redis.md', 'text').join(' ').split(/\s+/).filter(Boolean))
    driver = connect()
  })
  afterAll(async () => {
    await driver?.close()
    await server?.end()
  })

  conform({ driver: () => driver, connect, lacked: LACKED })

  test.each([
    ['added', {}, { placement: 'shop' }],
    ['removed', { placement: 'shop' }, {}],
  ])('a placement that is %s hides no keys, although Redis cannot list maps', async (name, before, after) => {
    await using older = await open({ driver: connect() })
    await older.map(defineMap(name, before)).set('a', 1)
    await expect
      .poll(
        async () => {
          await using newer = await open({ driver: connect() })
          return await newer
            .map(defineMap(name, after))
            .get('a')
            .catch((error: { code: string }) => error.code)
        },
        { timeout: 20_000 },
      )
      .toBe('CONVERTED')
  })

  test('a group in Redis reports the records that the retention deleted before it read them', async () => {
    expect(await skippedOn(connect())).toEqual([{ topic: 'short', partition: 0, count: 2, next: 3n }])
  })

  test('a group in Redis that has lost the first records of a topic fails', async () => {
    expect(await afterFirstLoss(connect())).toEqual(['COMPACTED', 3, 3])
  })

  test('a group in Redis is told of a loss, although no record follows', async () => {
    await using troupe = await open({ driver: connect() })
    const topic = troupe.topic(defineTopic('brief', { partitions: 1, retention: 1 }))
    await topic.reset('slow', 'earliest')
    await topic.publish(1)
    await expect.poll(async () => (await topic.partitions())[0]?.records, { timeout: 30_000 }).toBe(0)
    await expect(Array.fromAsync(topic.subscribe({ group: 'slow' }))).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  test('a new group in Redis loses no records that were over the limit before it began', async () => {
    await using troupe = await open({ driver: connect() })
    await troupe.topic(defineTopic('long', { partitions: 1 })).publishAll([...Array(5000).keys()])
    const topic = troupe.topic(defineTopic('long', { partitions: 1, maxRecords: 1 }))
    await topic.publish('last')
    for await (const { records } of topic.subscribe({ group: 'new' })) {
      expect(records).toMatchObject([{ value: 'last' }])
      break
    }
  })

  test('the program of the guide page about Redis runs', async () => {
    const output = await outputOfPage('redis', {
      addresses: { 'redis://127.0.0.1:6379': server.address },
      end: `troupe.queue(emails).work(({ value }) => console.log('to', value.to))`,
    })
    expect(output).toBe('to ann@example.org\n')
  })
})
