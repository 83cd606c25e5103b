/** The limiter for rate-limiter-flexible. It stores the points, and the library's base class applies all rules. */

import {
  type IRateLimiterStoreOptions,
  RateLimiterRedis,
  RateLimiterRes,
  type RateLimiterStoreAbstract,
} from 'rate-limiter-flexible'
import { badArgument } from '../../base/argument.ts'
import type { Millis } from '../../base/time.ts'
import {
  keyPart,
  lifetime,
  type StoreMap,
  type StoreOptions,
  storeMap,
  type TroupeWithMaps,
} from '../store/store-map.ts'

/** Options of `rateLimiter`: those of every store, and those that the library's limiters have in common. */
export interface RateLimiterOptions
  extends StoreOptions,
    Omit<IRateLimiterStoreOptions, 'storeClient' | 'storeType' | 'dbName' | 'tableName' | 'tableCreated'> {}

/** The library exports only the type of this class. */
const StoreLimiter: typeof RateLimiterStoreAbstract = Object.getPrototypeOf(RateLimiterRedis)

/**
 * Makes a limiter that takes the place of `new RateLimiterRedis(options)`. Limiters count together if they have the same
 * `keyPrefix` and `name`.
 *
 * @param troupe the result of `await open()` or `openNow()`
 * @example
 * const attempts = rateLimiter(troupe, { keyPrefix: 'login', points: 5, duration: 900 })
 * await attempts.consume('ann')
 */
export function rateLimiter(troupe: TroupeWithMaps, options: RateLimiterOptions): RateLimiterStoreAbstract {
  const kind = { maker: 'rateLimiter', name: 'rate-limiter-flexible', options: optionsOf(StoreLimiter.prototype) }
  return new TroupeLimiter(storeMap(troupe, options, kind), options)
}

/** The options depend on the library's version. Each has a setter. */
function optionsOf(prototype: object): string[] {
  const parent: object | null = Object.getPrototypeOf(prototype)
  if (parent === null) return []
  const members = Object.entries(Object.getOwnPropertyDescriptors(prototype))
  const own = members.filter(([name, member]) => member.set !== undefined && name !== 'client')
  return [...optionsOf(parent), ...own.map(([name]) => name)]
}

interface Points {
  readonly value: number
  readonly ttl?: Millis
  readonly isFirst?: boolean
}

class TroupeLimiter extends StoreLimiter {
  readonly #store: StoreMap<number>
  /** The last unanswered write of each key. A read waits for it, as it would on a connection to Redis. */
  readonly #writes = new Map<string, Promise<unknown>>()

  constructor(store: StoreMap<number>, options: RateLimiterOptions) {
    super({ ...options, storeClient: null })
    this.#store = store
  }

  /** Adds points, or replaces them and their duration. A duration of 0 never ends. */
  async _upsert(key: unknown, given: unknown, duration: Millis, replaces = false): Promise<Points> {
    // The sum turns the -0 of a reward into 0.
    const points = Number(given) + 0
    if (!Number.isSafeInteger(points)) throw badArgument('points', 'an integer', given)
    return this.#write<Points>(key, async ({ map, call }, at) => {
      const options = duration > 0 ? { ...call, ttl: lifetime(duration) } : call
      if (replaces) return map.set(at, points, options).then(() => ({ value: points }))
      const counted = await map.increment(at, points, options)
      return { ...counted, isFirst: counted.value === points }
    })
  }

  async _get(key: unknown): Promise<Points | null> {
    const at = keyOf(key)
    const { map, call } = this.#store
    await Promise.allSettled([this.#writes.get(at)])
    return (await map.get(at, call)) ?? null
  }

  async _delete(key: unknown): Promise<boolean> {
    return (await this.#write(key, ({ map, call }, at) => map.delete(at, call))).existed
  }

  _getRateLimiterRes(_key: unknown, _added: unknown, { value, ttl = -1, isFirst = false }: Points): RateLimiterRes {
    return new RateLimiterRes(Math.max(this.points - value, 0), Math.ceil(ttl), value, isFirst)
  }

  #write<Result>(key: unknown, write: (store: StoreMap<number>, at: string) => Promise<Result>): Promise<Result> {
    const at = keyOf(key)
    const written = write(this.#store, at)
    this.#writes.set(at, written)
    return written.finally(() => {
      if (this.#writes.get(at) === written) this.#writes.delete(at)
    })
  }
}

/** With an empty `keyPrefix`, a key may be a number or empty. `keyPart` never returns a single `#`. */
function keyOf(key: unknown): string {
  return keyPart(String(key)) || '#'
}
