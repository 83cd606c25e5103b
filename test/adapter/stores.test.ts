import { rateLimit } from 'express-rate-limit'
import { Keyv } from 'keyv'
import { createStorage } from 'unstorage'
import { expect, onTestFinished, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { redis } from '../../src/adapter/redis/redis.ts'
import { rateLimitStore } from '../../src/entry/express-rate-limit.ts'
import { sessionStore } from '../../src/entry/express-session.ts'
import { keyvStore } from '../../src/entry/keyv.ts'
import { unstorageDriver } from '../../src/entry/unstorage.ts'
import { open } from '../../src/platform/open.ts'
import { Postgres } from '../process/postgres.ts'
import { ODD_KEYS } from '../unit/integration/store-scene.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

const HOUR = 3_600_000

/** Uses each call that a store makes of its map, and returns what the libraries answer. */
async function answersOn(driver: ReturnType<typeof postgres | typeof redis>): Promise<unknown> {
  await using troupe = await open({ driver })
  const sessions = sessionStore(troupe)
  const session = { cookie: { originalMaxAge: null } }
  await sessions.set('ann', session)
  await Promise.all([sessions.touch('ann', session), sessions.touch('bob', session)])

  const counters = rateLimitStore(troupe)
  rateLimit({ windowMs: HOUR, store: counters })
  await counters.decrement('ann')
  const counts = await Promise.all([1, 2, 3].map(async () => counters.increment('ann')))

  const keyv = new Keyv(keyvStore(troupe))
  await keyv.setMany(ODD_KEYS.map((key) => ({ key, value: 1, ttl: HOUR })))
  const cached = await keyv.hasMany([...ODD_KEYS])
  await keyv.clear()

  const storage = createStorage({ driver: unstorageDriver(troupe) })
  const changes: string[] = []
  await storage.watch((event) => changes.push(event))
  await storage.setItemRaw('logo', Buffer.of(0, 255))
  const logo = [...(await storage.getItemRaw('logo'))]
  await expect.poll(() => changes).toEqual(['update'])
  const ids = await sessions.ids()
  await sessions.clear()
  return {
    ids: [ids, await sessions.ids()],
    counts: new Map(counts.map(({ totalHits, resetTime }) => [totalHits, Number(resetTime) > Date.now() + HOUR / 2])),
    cached: [cached.every(Boolean), (await keyv.hasMany([...ODD_KEYS])).some(Boolean)],
    logo,
  }
}

const ANSWERS = {
  ids: [['ann'], []],
  counts: new Map([1, 2, 3].map((count) => [count, true])),
  cached: [true, false],
  logo: [0, 255],
}

test.skipIf(Postgres.programs() === undefined)('the stores for frameworks work on PostgreSQL', async () => {
  const server = await Postgres.start()
  onTestFinished(() => server.end())
  expect(await answersOn(postgres(server.address))).toEqual(ANSWERS)
})

test.skipIf(!hasRedis)('the stores for frameworks work on Redis', async () => {
  const server = await RedisServer.start()
  onTestFinished(() => server.end())
  expect(await answersOn(redis(server.address))).toEqual(ANSWERS)
})
