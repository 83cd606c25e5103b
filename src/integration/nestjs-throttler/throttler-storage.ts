/** The storage for `@nestjs/throttler`. */

import * as throttler from '@nestjs/throttler'
import { badArgument } from '../../base/argument.ts'
import { TTL_LIMIT_MS } from '../../base/limit.ts'
import { DEFAULT_TIMEOUT_MS } from '../../base/time.ts'
import { keyPart, prefixOf, type StoreOptions, storeMap, type TroupeWithMaps } from '../store/store-map.ts'
import { Clients } from './clients.ts'

/**
 * Makes the value for the option `storage` of `ThrottlerModule`.
 *
 * @param troupe the result of `await open()` or `openNow()`
 * @example
 * const options = { throttlers: [{ ttl: 60_000, limit: 100 }], storage: throttlerStorage(troupe) }
 */
export function throttlerStorage(troupe: TroupeWithMaps, options: StoreOptions = {}): throttler.ThrottlerStorage {
  const store = storeMap<string>(troupe, options, { maker: 'throttlerStorage', name: 'nestjs-throttler' })
  const clients = new Clients(store, store.call.timeout ?? DEFAULT_TIMEOUT_MS)
  // Version 5 changed the unit of `ttl` from seconds to milliseconds, and added this function.
  const unit = Reflect.has(throttler, 'seconds') ? 1 : 1000
  return {
    // Before version 6, the guard passes only two arguments, and compares the count itself.
    increment: async (key, ttl, ...[limit, blockDuration, name]) =>
      clients.count(prefixOf(String(name ?? 'default')) + keyPart(String(key)), {
        ttl: Math.min(numberOf('ttl', ttl) * unit, TTL_LIMIT_MS),
        limit: numberOf('limit', limit ?? Number.POSITIVE_INFINITY),
        blockDuration: Math.min(numberOf('blockDuration', blockDuration ?? 0), TTL_LIMIT_MS),
      }),
  }
}

/** Applications often pass the text of an environment variable. */
function numberOf(option: string, given: unknown): number {
  if (Number.isNaN(Number(given))) throw badArgument(option, 'a number', given)
  return Number(given)
}
