/** The transactions of the memory driver: checks all effects, then applies them. */

import { checkInteger } from '../../base/argument.ts'
import type {
  CallOptions,
  Fence,
  Place,
  Shards,
  TransactionEffect,
  Transactions,
  Written,
} from '../../contract/contract.ts'
import { placedShards } from '../../contract/convention/placed-shards.ts'
import { otherPlace } from '../../contract/errors.ts'
import { PARTS_LIMIT } from '../../native/format/command/transaction.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'
import type { MemoryKeyValue } from './key-value.ts'
import type { MemoryPlaces } from './places.ts'
import type { MemoryQueues } from './queue.ts'

interface Stores {
  readonly keyValue: MemoryKeyValue
  readonly queue: MemoryQueues
  readonly places: MemoryPlaces
  readonly checkFence: (fence: Fence, shard: number) => void
}

export class MemoryTransactions implements Transactions {
  readonly #calls: MemoryCalls
  readonly #stores: Stores
  #count = 0

  constructor(calls: MemoryCalls, stores: Stores) {
    this.#calls = calls
    this.#stores = stores
  }

  shards(map: string, options: CallOptions): Promise<Shards> {
    const { places } = this.#stores
    return this.#calls.answer(options, () => placedShards(places.shards, (key) => places.ofKey(map, key)))
  }

  commit(
    place: Place,
    effects: readonly TransactionEffect[],
    options: CallOptions & { readonly fence?: Fence },
  ): Promise<Written> {
    return this.#calls.answer(options, () => {
      const { keyValue, queue, places, checkFence } = this.#stores
      checkInteger('the number of effects', effects.length, 1, PARTS_LIMIT - 1)
      const shard = places.ofKey(place.map, place.key)
      for (const effect of effects)
        if ('map' in effect && places.ofKey(effect.map, effect.key) !== shard)
          throw otherPlace(effect.map, effect.key, place)
      if (options.fence !== undefined) checkFence(options.fence, shard)
      this.#count++
      const origin = { shard, number: this.#count }
      for (const effect of effects)
        if (effect.type === 'expect') keyValue.checkRevision(effect.map, effect.key, effect.ifRevision)
      const changes = effects.filter((effect) => effect.type !== 'expect')
      queue.check(changes, origin)
      queue.apply(changes, origin)
      return { revision: keyValue.revision, receipt: MEMORY_RECEIPT }
    })
  }
}
