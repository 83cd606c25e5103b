/** Provides leases in PostgreSQL: keys of maps can exist as long as their owner. */

import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, LeaseHold, Leases } from '../../contract/contract.ts'
import type { Database } from './database.ts'
import type { LeaseKeeper } from './lease-renewer.ts'
import type { PostgresMaps } from './maps.ts'

export class PostgresLeases implements Leases {
  readonly #database: Database
  readonly #maps: PostgresMaps
  readonly #keeper: LeaseKeeper

  constructor(database: Database, maps: PostgresMaps, keeper: LeaseKeeper) {
    this.#database = database
    this.#maps = maps
    this.#keeper = keeper
  }

  async lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    const { id, lost } = await this.#database.call(options, (signal) => this.#keeper.createLease(options.ttl, signal))
    let isOver = false
    return {
      lost,
      set: async (map, key, value, call) => {
        call.signal?.throwIfAborted()
        lost.throwIfAborted()
        if (isOver) throw new TroupeError('FENCED', 'the lease has ended: create a new one with `troupe.lease`')
        await this.#maps.change(map, { key, value, lease: id }, call)
      },
      end: (call) => {
        isOver = true
        return this.#keeper.end(id, call)
      },
    }
  }
}
