/** The facet of leases: keys of maps that exist as long as their owner. */

import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, LeaseHold, Leases } from '../../contract/contract.ts'
import { METHODS, putRequest } from './api.ts'
import type { EtcdClient } from './client.ts'
import type { LeaseKeeper } from './lease.ts'
import type { Names } from './names.ts'

export class EtcdLeases implements Leases {
  readonly #client: EtcdClient
  readonly #names: Names
  readonly #keeper: LeaseKeeper

  constructor(client: EtcdClient, names: Names, keeper: LeaseKeeper) {
    this.#client = client
    this.#names = names
    this.#keeper = keeper
  }

  async lease(options: CallOptions & { readonly ttl: Millis }): Promise<LeaseHold> {
    const lease = await this.#client.run(options, (signal) => this.#keeper.grant(options.ttl, 0, signal))
    let isOver = false
    return {
      lost: lease.lost,
      set: (map, key, value, call) =>
        this.#client.run(call, async (signal) => {
          lease.lost.throwIfAborted()
          if (isOver) throw new TroupeError('FENCED', 'the lease has ended: create a new one with `troupe.lease`')
          await this.#client.send(METHODS.put, putRequest(this.#names.mapFolder(map) + key, value, lease.id), signal)
        }),
      end(call) {
        isOver = true
        return lease.end(call)
      },
    }
  }
}
