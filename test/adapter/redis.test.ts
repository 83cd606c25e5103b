import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type RedisDriver, redis } from '../../src/adapter/redis/redis.ts'
import { defineMap, open } from '../../src/entry/index.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll } from '../process/os-process.ts'
import { conform, skippedOn } from './conform.ts'
import { outputOfPage } from './page.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

/** Facets that the driver for Redis lacks. */
const LACKED: readonly Lack[] = [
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

  test('the program of the guide page about Redis runs', async () => {
    const output = await outputOfPage('redis', {
      addresses: { 'redis://127.0.0.1:6379': server.address },
      end: `troupe.queue(emails).work(({ value }) => console.log('to', value.to))`,
    })
    expect(output).toBe('to ann@example.org\n')
  })
})
