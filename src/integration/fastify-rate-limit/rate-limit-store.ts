/** The store for `@fastify/rate-limit`. */

import type { FastifyRateLimitStore, FastifyRateLimitStoreCtor } from '@fastify/rate-limit'
import type { Millis } from '../../base/time.ts'
import { lifetime, type StoreMap, type StoreOptions, storeMap, type TroupeWithMaps } from '../store/store-map.ts'
import { ruleName, type WindowCount, Windows } from '../store/windows.ts'

const NO_WINDOW: WindowCount = { current: 0, ttl: 0 }

type Callback = (error: Error | null, count?: WindowCount) => void

/** The settings of the plugin, merged with those of a route or of `createRateLimit`. */
interface Limiter {
  readonly max?: unknown
  readonly timeWindow?: unknown
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly groupId?: string
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string }
}

/**
 * Makes the value for the option `store` of `@fastify/rate-limit`.
 *
 * @example
 * await app.register(fastifyRateLimit, { max: 100, timeWindow: 60_000, store: rateLimitStore(troupe) })
 */
export function rateLimitStore(troupe: TroupeWithMaps, options: StoreOptions = {}): FastifyRateLimitStoreCtor {
  const store = storeMap<number>(troupe, options, { maker: 'rateLimitStore', name: 'fastify-rate-limit' })
  return class extends TroupeRateLimitStore {
    constructor(limiter: Limiter) {
      super(store, limiter)
    }
  }
}

class TroupeRateLimitStore implements FastifyRateLimitStore {
  readonly #store: StoreMap<number>
  readonly #limiter: Limiter
  readonly #windows: Windows

  constructor(store: StoreMap<number>, limiter: Limiter) {
    this.#store = store
    this.#limiter = limiter
    this.#windows = new Windows(store, nameOf(limiter))
  }

  incr(key: string, callback: Callback, first: number, second = -1): void {
    answer(this.#count(key, ...ruleOf(this.#limiter, first, second)), callback)
  }

  read(key: string, callback: Callback): void {
    answer(this.#windows.read(key), callback)
  }

  decr(key: string, callback: Callback): void {
    answer(this.#windows.refund(key), callback)
  }

  child(limiter: object): FastifyRateLimitStore {
    return new TroupeRateLimitStore(this.#store, limiter)
  }

  async #count(key: string, timeWindow: Millis, max: number): Promise<WindowCount> {
    const { continueExceeding = false, exponentialBackoff = false } = this.#limiter
    const count = await this.#windows.count(key, timeWindow)
    if (count.current <= max || !(continueExceeding || exponentialBackoff)) {
      if (count.ttl <= lifetime(timeWindow)) return count
      // A function has shortened the window.
      await this.#windows.restart(key, timeWindow)
      return { current: count.current, ttl: lifetime(timeWindow) }
    }
    const waitAfter = (requests: number): Millis =>
      lifetime(continueExceeding ? timeWindow : Math.max(timeWindow, 1) * 2 ** (requests - max - 1))
    let [ttl, due] = [0, waitAfter(count.current)]
    // This restart may overtake that of a later request, whose wait is longer. So it looks at the count again.
    while (ttl < due) {
      ttl = due
      await this.#windows.restart(key, ttl)
      if (!continueExceeding) due = waitAfter((await this.#windows.read(key))?.current ?? 0)
    }
    return { current: count.current, ttl }
  }
}

/** From version 10, the plugin passes `timeWindow` and `max` to `incr`. Those for Fastify 4 pass `max` and `ban`. */
function ruleOf(limiter: Limiter, first: number, second: number): [timeWindow: Millis, max: number] {
  const { timeWindow, max } = limiter
  // Only later versions have these settings.
  if ('exponentialBackoff' in limiter || typeof timeWindow !== 'number') return [first, second]
  if (first !== timeWindow || second < 0) return [timeWindow, first]
  return [timeWindow, typeof max === 'number' ? max : second]
}

/** A name that a limiter has in all programs. */
function nameOf({ groupId, routeInfo = {}, max, timeWindow }: Limiter): string {
  const place = routeInfo.url === undefined ? '' : `${String(routeInfo.method)} ${routeInfo.url} `
  return (groupId ? `${groupId} ` : place) + ruleName(max, timeWindow)
}

function answer(count: Promise<WindowCount | undefined>, callback: Callback): void {
  void count.then((found) => callback(null, found ?? NO_WINDOW), callback)
}
