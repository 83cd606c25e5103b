/** The maps of each kind, through the API of a node in the same process. */

import { Arrivals, CALLERS, calling, check, order, orders, PATIENT, times, verified } from '../load.mjs'
import { api } from '../stage.mjs'

/** @typedef {import('../load.mjs').Order} Order */
/** @typedef {import('../row.d.ts').Row} Row */
/** @typedef {import('../stage.mjs').Stage} Stage */

/** The options of each kind of map. */
const KINDS = {
  hash: {},
  range: { sharding: 'range' },
  directory: { sharding: 'directory' },
  'hash-range': { sharding: 'hash-range' },
  paxos: { consensus: 'paxos' },
  eventual: { consistency: 'eventual', merge: 'last-writer-wins' },
}

/** @type {Row[]} */
export const MAPS = [
  ...Object.entries(KINDS).map(([kind, options]) => setAndGet(kind, options)),
  {
    name: 'api.map.cached',
    unit: 'read',
    size: [500, 'keys'],
    beside: 'a Map of JSON texts',
    async ours(stage, n) {
      const map = await filledMap(stage, n, { cache: true })
      return calling(1, async (at) => check((await map.get(`k${at % n}`))?.value.id, at % n))
    },
    plain(_, n) {
      const texts = new Map(orders(n).map(([key, value]) => [key, JSON.stringify(value)]))
      return calling(1, async (at) => check(JSON.parse(texts.get(`k${at % n}`) ?? '').id, at % n))
    },
  },
  {
    name: 'api.map.getMany',
    unit: 'key',
    size: [1000, 'keys in a call'],
    beside: 'Redis: MGET',
    async ours(stage, n) {
      const [map, keys] = [await filledMap(stage, n), times(n, (id) => `k${id}`)]
      return calling(
        1,
        async () =>
          checkIds(
            (await map.getMany(keys)).map((entry) => entry?.value),
            n,
          ),
        n,
      )
    },
    async plain(stage, n) {
      const [redis, keys] = [await filledRedis(stage, n), times(n, (id) => `k${id}`)]
      return calling(1, async () => checkIds((await redis.mget(keys)).map(parse), n), n)
    },
  },
  {
    name: 'api.map.setMany',
    unit: 'key',
    size: [1000, 'keys in a call'],
    beside: 'Redis: MSET',
    async ours(stage, n) {
      const [map, entries] = [await filledMap(stage, n), orders(n)]
      return calling(1, async () => check((await map.setMany(entries, PATIENT)).length, n), n)
    },
    async plain(stage, n) {
      const [redis, entries] = [await stage.redis(), orders(n)]
      return calling(1, async () => check(await redis.mset(textsOf(entries)), 'OK'), n)
    },
  },
  {
    name: 'api.map.scan',
    unit: 'key',
    size: [1000, 'keys'],
    beside: 'Redis: a sorted set of keys, and MGET',
    async ours(stage, n) {
      const map = await filledMap(stage, n)
      return calling(1, async () => check((await Array.fromAsync(map.scan())).length, n), n)
    },
    async plain(stage, n) {
      const redis = await filledRedis(stage, n)
      await redis.zadd(`keys${n}`, ...orders(n).flatMap(([key]) => [0, key]))
      const scan = async () => (await redis.mget(await redis.zrangebylex(`keys${n}`, '-', '+'))).map(parse)
      return calling(1, async () => check((await scan()).length, n), n)
    },
  },
  {
    name: 'api.map.watch',
    unit: 'change',
    size: [100, 'watches'],
    beside: 'one watch for all keys',
    ours: (stage, n) =>
      watching(
        stage,
        n,
        times(n, (id) => `${id}/`),
      ),
    plain: (stage, n) => watching(stage, n, ['']),
  },
  {
    name: 'api.map.crdt',
    unit: 'add and delete',
    size: [500, 'elements of a set'],
    beside: 'Redis: SADD, SREM',
    async ours(stage, n) {
      const definition = api.defineMap(`sets${n}`, { consistency: 'eventual', merge: api.crdt.set() })
      const map = (await stage.embedded()).map(definition)
      await map.change('tags', (set) => times(n, (id) => set.add(`old ${id}`)))
      const turn = calling(4, async (at) => {
        await map.change('tags', (set) => set.add(`new ${at}`))
        await map.change('tags', (set) => set.delete(`new ${at}`))
      })
      return verified(turn, async () => check((await map.get('tags'))?.value.size, n))
    },
    async plain(stage, n) {
      const redis = await stage.redis()
      await redis.sadd(
        `tags${n}`,
        times(n, (id) => `old ${id}`),
      )
      const turn = calling(4, async (at) => {
        await redis.sadd(`tags${n}`, `new ${at}`)
        await redis.srem(`tags${n}`, `new ${at}`)
      })
      return verified(turn, async () => check(await redis.scard(`tags${n}`), n))
    },
  },
]

/**
 * @param {string} kind
 * @param {object} options
 * @returns {Row}
 */
function setAndGet(kind, options) {
  return {
    name: `api.map.${kind}`,
    unit: 'write and read',
    size: [500, 'keys'],
    beside: 'Redis: SET, GET',
    async ours(stage, n) {
      const map = await filledMap(stage, n, options, 'shop/')
      return calling(CALLERS, async (at) => {
        await map.set(`shop/${at % n}`, order(at % n))
        check((await map.get(`shop/${at % n}`))?.value.id, at % n)
      })
    },
    async plain(stage, n) {
      const redis = await stage.redis()
      return calling(CALLERS, async (at) => {
        await redis.set(`shop/${at % n}`, JSON.stringify(order(at % n)))
        check(parse(await redis.get(`shop/${at % n}`)).id, at % n)
      })
    },
  }
}

/**
 * @param {Stage} stage
 * @param {number} n
 * @param {string[]} prefixes
 */
async function watching(stage, n, prefixes) {
  const map = (await stage.embedded()).map(api.defineMap(`watched${n}-${prefixes.length}`))
  const arrivals = new Arrivals()
  const follow = async (/** @type {string} */ prefix) => {
    for await (const change of map.watch({ prefix, onStanding: () => arrivals.note(-1) }))
      if (change.type === 'set') arrivals.note(Number(change.value))
  }
  await arrivals.of(-1, () => prefixes.map(follow), prefixes.length)
  return calling(CALLERS, (at) => arrivals.of(at, () => map.set(`${at % n}/cart`, at)))
}

/**
 * @param {Stage} stage
 * @param {number} n
 * @param {object} options
 * @returns {Promise<import('../../../../src/entry/index.ts').TroupeMap<Order>>}
 */
async function filledMap(stage, n, options = {}, prefix = 'k') {
  const map = (await stage.embedded()).map(api.defineMap(`orders${n}`, options))
  await map.setMany(orders(n, prefix), PATIENT)
  return /** @type {any} */ (map)
}

/**
 * @param {Stage} stage
 * @param {number} n
 */
async function filledRedis(stage, n) {
  const redis = await stage.redis()
  await redis.mset(textsOf(orders(n)))
  return redis
}

/** @param {[string, Order][]} entries */
function textsOf(entries) {
  return entries.flatMap(([key, value]) => [key, JSON.stringify(value)])
}

/**
 * @param {string | null} text
 * @returns {Order}
 */
function parse(text) {
  return JSON.parse(text ?? '')
}

/**
 * @param {(Order | undefined)[]} values
 * @param {number} count
 */
function checkIds(values, count) {
  for (let id = 0; id < count; id++) check(values[id]?.id, id)
}
