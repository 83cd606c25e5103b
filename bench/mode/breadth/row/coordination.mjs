/** Transactions, counters, locks and rate limits, through the API of a node in the same process. */

import { CALLERS, calling, check, PATIENT, times, verified } from '../load.mjs'
import { api } from '../stage.mjs'

/** @typedef {import('../row.d.ts').Row} Row */
/** @typedef {import('../stage.mjs').Stage} Stage */
/** @typedef {{ callers: number, accounts: number, keys: number }} Transfers */

const RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"

/** @type {Row[]} */
export const COORDINATION = [
  {
    name: 'api.transaction.small',
    unit: 'key, 2 in each',
    size: [1000, 'accounts'],
    beside: 'Redis: WATCH, MGET, MULTI',
    ours: (stage, n) => transfers(stage, { callers: 16, accounts: n, keys: 2 }),
    plain: (stage, n) => plainTransfers(stage, { callers: 16, accounts: n, keys: 2 }),
  },
  {
    name: 'api.transaction.large',
    unit: 'key',
    size: [50, 'keys in each'],
    beside: 'Redis: WATCH, MGET, MULTI',
    ours: (stage, n) => transfers(stage, { callers: 1, accounts: n, keys: n }),
    plain: (stage, n) => plainTransfers(stage, { callers: 1, accounts: n, keys: n }),
  },
  {
    name: 'api.lock.free',
    unit: 'lock and release',
    size: [100, 'names'],
    beside: 'Redis: SET NX, and a script',
    async ours(stage, n) {
      const troupe = await stage.embedded()
      return calling(CALLERS, async (at) => check(await troupe.withLock(`free${n}-${at % n}`, () => at), at))
    },
    async plain(stage, n) {
      const redis = await stage.redis()
      return calling(CALLERS, async (at) => {
        check(await redis.set(`free${n}-${at % n}`, at, 'PX', 30_000, 'NX'), 'OK')
        check(await redis.eval(RELEASE, 1, `free${n}-${at % n}`, at), 1)
      })
    },
  },
  {
    name: 'api.lock.line',
    unit: 'lock and release',
    size: [10, 'contenders'],
    beside: 'Redis: BLPOP of a token',
    async ours(stage, n) {
      const [troupe, alone] = [await stage.embedded(), exclusive()]
      return calling(n, () => troupe.withLock(`line${n}`, alone, PATIENT))
    },
    async plain(stage, n) {
      const [connections, alone] = [await Promise.all(times(n, () => stage.redis())), exclusive()]
      await connections[0]?.rpush(`line${n}`, 'token')
      return calling(n, async (_, caller) => {
        await connections[caller]?.blpop(`line${n}`, 0)
        await alone()
        await connections[caller]?.rpush(`line${n}`, 'token')
      })
    },
  },
  {
    name: 'api.rateLimit',
    unit: 'request',
    size: [1000, 'keys'],
    beside: 'Redis: INCR, PEXPIRE',
    async ours(stage, n) {
      const limit = (await stage.embedded()).rateLimit(`limit${n}`, { limit: 1e6, per: '1m' })
      return calling(CALLERS, async (at) => check((await limit.take(`k${at % n}`)).allowed, true))
    },
    async plain(stage, n) {
      const redis = await stage.redis()
      return calling(CALLERS, async (at) => {
        const key = `limit${n}-${at % n}`
        const [count] = await Promise.all([redis.incr(key), redis.pexpire(key, 60_000, 'NX')])
        check(count <= 1e6, true)
      })
    },
  },
]

/**
 * Each transaction reads some accounts, and adds 1 to each. The check reads the first account.
 * @param {Stage} stage
 * @param {Transfers} load
 */
async function transfers(stage, load) {
  const troupe = await stage.embedded()
  const accounts = api.defineMap(`accounts${load.accounts}`)
  await troupe.map(accounts).setMany(times(load.accounts, (id) => [`${load.accounts}/${id}`, 0]))
  const transfer = (/** @type {string[]} */ keys) =>
    troupe.transaction(async (t) => {
      const sums = await Promise.all(keys.map((key) => t.get(accounts, key)))
      for (const [at, key] of keys.entries()) t.set(accounts, key, Number(sums[at]) + 1)
    })
  return transferring(load, transfer, async (key) => (await troupe.map(accounts).get(key))?.value)
}

/**
 * @param {Stage} stage
 * @param {Transfers} load
 */
async function plainTransfers(stage, load) {
  const redis = await stage.redis()
  const connections = await Promise.all(times(load.callers, () => stage.redis()))
  const transfer = async (/** @type {string[]} */ keys, /** @type {number} */ caller) => {
    const own = connections[caller] ?? redis
    for (let done = null; done === null;) {
      const [, sums] = await Promise.all([own.watch(keys), own.mget(keys)])
      const entries = keys.flatMap((key, at) => [key, Number(sums[at]) + 1])
      done = await own.multi().mset(entries).exec()
    }
  }
  return transferring(load, transfer, async (key) => Number(await redis.get(key)))
}

/**
 * @param {Transfers} load
 * @param {(keys: string[], caller: number) => Promise<unknown>} transfer
 * @param {(key: string) => Promise<unknown>} read
 */
function transferring({ callers, accounts, keys }, transfer, read) {
  const keysOf = (/** @type {number} */ at) => times(keys, (next) => `${accounts}/${(at * keys + next) % accounts}`)
  const turn = calling(callers, (at, caller) => transfer(keysOf(at), caller), keys)
  return verified(turn, async (changes) => check(await read(`${accounts}/0`), Math.ceil(changes / accounts)))
}

/** Returns a task that fails if it runs twice at once. */
function exclusive() {
  let inside = 0
  return async () => {
    check(++inside, 1)
    await new Promise(setImmediate)
    inside--
  }
}
