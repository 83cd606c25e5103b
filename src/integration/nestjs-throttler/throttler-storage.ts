/** The storage for `@nestjs/throttler`. */

import * as throttler from '@nestjs/throttler'
import { badArgument } from '../../base/argument.ts'
import { required } from '../../base/assert.ts'
import { TTL_LIMIT_MS } from '../../base/limit.ts'
import {
  keyPart,
  laterStoreMap,
  lifetime,
  prefixOf,
  type StoreMap,
  type StoreOptions,
  type TroupeWithMaps,
} from '../store/store-map.ts'
import { type Answer, countHit, type Hits, type Rule } from './hits.ts'

/** Ends an update without a write. */
const UNCHANGED = new Error('the requests do not count')

/**
 * Makes the value for the option `storage` of `ThrottlerModule`.
 *
 * @param troupe the result of `open()`, awaited or not
 * @example
 * const options = { throttlers: [{ ttl: 60_000, limit: 100 }], storage: throttlerStorage(troupe) }
 */
export function throttlerStorage(
  troupe: TroupeWithMaps | PromiseLike<TroupeWithMaps>,
  options: StoreOptions = {},
): throttler.ThrottlerStorage {
  const clients = new Clients(laterStoreMap(troupe, options, { maker: 'throttlerStorage', name: 'nestjs-throttler' }))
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

/** Requests of one client that share an update. */
interface Round {
  size: number
  readonly answers: Promise<readonly Answer[]>
}

class Clients {
  readonly #store: () => Promise<StoreMap<string>>
  /** Updates of a key run one after the other. Requests join the next one, so that a burst needs few writes. */
  readonly #next = new Map<string, Round>()

  constructor(store: () => Promise<StoreMap<string>>) {
    this.#store = store
  }

  async count(key: string, rule: Rule): Promise<Answer> {
    const id = `${rule.ttl} ${rule.limit} ${rule.blockDuration} ${key}`
    const close = (): number => {
      if (this.#next.get(id) === round) this.#next.delete(id)
      return round.size
    }
    const round: Round = this.#next.get(id) ?? { size: 0, answers: this.#update(key, rule, close).finally(close) }
    this.#next.set(id, round)
    const at = round.size++
    return required((await round.answers)[at], 'the answer to a request')
  }

  /** @param close admits no more requests to this update, and returns their number */
  async #update(key: string, rule: Rule, close: () => number): Promise<readonly Answer[]> {
    const { map, call } = await this.#store()
    let answers: readonly Answer[] = []
    const change = (stored: string | undefined): string => {
      const hits: Hits = stored === undefined ? { groups: [], resetAt: 0, blockedUntil: 0 } : JSON.parse(stored)
      const now = Date.now()
      answers = Array.from({ length: close() }, () => countHit(hits, rule, now))
      const changed = JSON.stringify(hits)
      if (changed === stored) throw UNCHANGED
      return changed
    }
    await map.update(key, change, { ...call, ttl: lifetime(Math.max(rule.ttl, rule.blockDuration)) }).catch((error) => {
      if (error !== UNCHANGED) throw error
    })
    return answers
  }
}
