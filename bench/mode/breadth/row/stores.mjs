/** The plug-ins for caches and limiters, as clients of a node in another process, beside their twins for Redis. */

import { built, library } from '../../../harness/built.mjs'
import { CALLERS, calling, check, order, orders, times } from '../load.mjs'

/** @typedef {import('../stage.mjs').Stage} Stage */
/** @typedef {{ beside: string } & Record<'ours' | 'plain', (stage: Stage, n: number) => Promise<any>>} Twins */

/** @type {Twins} */
const KEYV = {
  beside: 'a store around ioredis',
  ours: async (stage, n) => keyvOf((await built('keyv')).keyvStore(await stage.client()), n),
  async plain(stage, n) {
    const redis = await stage.redis()
    /** @type {Record<string, (...given: any[]) => Promise<unknown>>} */
    const store = {
      get: async (key) => (await redis.get(key)) ?? undefined,
      getMany: async (keys) => redis.mget(keys),
      set: async (key, value, ttl) => (await redis.set(key, value, 'PX', ttl)) === 'OK',
      delete: async (key) => (await redis.del(key)) > 0,
      clear: async () => redis.flushdb(),
    }
    return keyvOf(store, n)
  },
}

/** @type {Twins} */
const UNSTORAGE = {
  beside: 'its driver for Redis',
  ours: async (stage, n) =>
    storageOf((await built('unstorage')).unstorageDriver(await stage.client(), { name: `s${n}` })),
  async plain(stage, n) {
    const { default: redisDriver } = await library('unstorage/drivers/redis')
    await stage.redis()
    return storageOf(
      redisDriver({ host: '127.0.0.1', port: await stage.redisPort(), base: `s${n}`, enableAutoPipelining: true }),
    )
  },
}

/** @type {Twins} */
const LIMITER = {
  beside: 'RateLimiterRedis',
  ours: async (stage, n) => (await built('rate-limiter-flexible')).rateLimiter(await stage.client(), limitOf(n)),
  async plain(stage, n) {
    const { RateLimiterRedis } = await library('rate-limiter-flexible')
    return new RateLimiterRedis({ ...limitOf(n), storeClient: await stage.redis() })
  },
}

export const STORES = [
  row({ name: 'keyv.value', unit: 'write and read', size: [500, 'keys'] }, KEYV, (keyv, n) =>
    calling(CALLERS, async (at) => {
      await keyv.set(`k${at % n}`, order(at % n), 600_000)
      check((await keyv.get(`k${at % n}`)).id, at % n)
    }),
  ),
  row({ name: 'keyv.many', unit: 'key', size: [100, 'keys in a call'] }, KEYV, async (keyv, n) => {
    await Promise.all(orders(n).map(([key, value]) => keyv.set(key, value, 600_000)))
    const keys = times(n, (id) => `k${id}`)
    return calling(1, async () => check((await keyv.getMany(keys))[n - 1].id, n - 1), n)
  }),
  row({ name: 'unstorage', unit: 'write and read', size: [500, 'keys'] }, UNSTORAGE, (storage, n) =>
    calling(CALLERS, async (at) => {
      await storage.setItem(`k${at % n}`, order(at % n))
      check((await storage.getItem(`k${at % n}`)).id, at % n)
    }),
  ),
  row({ name: 'rate-limiter-flexible', unit: 'consume', size: [500, 'keys'] }, LIMITER, (limiter, n) =>
    calling(CALLERS, async (at) => check((await limiter.consume(`k${at % n}`)).consumedPoints, Math.floor(at / n) + 1)),
  ),
]

/**
 * @param {Pick<import('../row.d.ts').Row, 'name' | 'unit' | 'size'>} row
 * @param {Twins} twins
 * @param {(store: any, n: number) => ReturnType<import('../row.d.ts').Side>} load
 * @returns {import('../row.d.ts').Row}
 */
function row({ name, unit, size }, { beside, ours, plain }, load) {
  return {
    name: `plugin.${name}`,
    unit,
    size,
    beside,
    ours: async (stage, n) => load(await ours(stage, n), n),
    plain: async (stage, n) => load(await plain(stage, n), n),
  }
}

/**
 * @param {object} store
 * @param {number} n
 */
async function keyvOf(store, n) {
  return new (await library('keyv')).Keyv({ store, namespace: `n${n}` })
}

/** @param {object} driver */
async function storageOf(driver) {
  return (await library('unstorage')).createStorage({ driver })
}

/** @param {number} n */
function limitOf(n) {
  return { keyPrefix: `limit${n}`, points: 1e9, duration: 86_400 }
}
