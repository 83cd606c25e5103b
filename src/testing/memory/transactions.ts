/** The transactions of the memory driver: checks all effects, then applies them. */

import { checkInteger } from '../../base/argument.ts'
import { TRANSACTION_LIMIT, TURN_LIMIT_MS } from '../../base/limit.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type {
  Absent,
  CallOptions,
  Fence,
  KeyRange,
  Place,
  Reserved,
  ScannedEntry,
  ScanOptions,
  Shards,
  StoredValue,
  TransactionEffect,
  Transactions,
  Turn,
  Written,
} from '../../contract/contract.ts'
import { placedShards } from '../../contract/convention/placed-shards.ts'
import { PARTS_LIMIT } from '../../native/format/command/transaction.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'
import type { MemoryKeyValue } from './key-value.ts'
import type { MemoryPlaces } from './places.ts'
import type { MemoryQueues } from './queue.ts'

interface Stores {
  readonly ports: TimePorts
  readonly keyValue: MemoryKeyValue
  readonly queue: MemoryQueues
  readonly places: MemoryPlaces
  readonly checkFence: (fence: Fence) => void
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
    return this.#calls.commit(effects, options, () => {
      const { keyValue, queue, places, checkFence } = this.#stores
      checkInteger('the number of effects', effects.length, 1, PARTS_LIMIT - 1)
      const shard = places.ofKey(place.map, place.key)
      if (options.fence !== undefined) checkFence(options.fence)
      this.#count++
      const origin = { shard, number: this.#count }
      for (const effect of effects) {
        if (effect.type === 'expect') keyValue.checkRevision(effect.map, effect.key, effect.ifRevision)
        if (effect.type === 'expectRange') keyValue.checkRange(effect)
      }
      const changes = effects.filter((effect) => effect.type !== 'expect' && effect.type !== 'expectRange')
      queue.check(changes)
      queue.apply(changes, origin)
      return { revision: keyValue.revision, receipt: MEMORY_RECEIPT }
    })
  }

  async reserve(keys: readonly Reserved[], holdMs: Millis, options: CallOptions): Promise<Turn | undefined> {
    const { ports } = this.#stores
    this.#calls.check(options)
    checkInteger('the number of keys', keys.length, 1, TRANSACTION_LIMIT)
    checkInteger('holdMs', holdMs, 1, TURN_LIMIT_MS)
    // Under fake timers no turn would lapse, so a function that awaits a plain write of its own key would never end.
    return ports.scheduler.isFaked === true ? undefined : this.#calls.turns.reserve(ports, keys, holdMs, options)
  }

  scan(map: string, range: KeyRange, options: ScanOptions): AsyncIterable<ScannedEntry> {
    return this.#stores.keyValue.scan(map, range, options)
  }

  read(keys: readonly Place[], options: CallOptions): Promise<readonly (StoredValue | Absent)[]> {
    const { keyValue } = this.#stores
    return this.#calls.answer(options, () =>
      keys.map(({ map, key }) => ({ ...(keyValue.find(map, key) ?? { value: undefined }), receipt: MEMORY_RECEIPT })),
    )
  }
}
