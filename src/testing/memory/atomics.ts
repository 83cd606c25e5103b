/** The operations of the memory driver that read and change a key in one step. */

import type { Clock } from '../../base/time.ts'
import type {
  Absent,
  AtomicOperations,
  CallOptions,
  Counted,
  CountOptions,
  Demand,
  StoredValue,
  Verdict,
  WriteOptions,
} from '../../contract/contract.ts'
import { counterBytes, notCounter, outOfBounds, readCounter } from '../../contract/convention/counter.ts'
import { spend, verdictOf } from '../../contract/convention/rate.ts'
import { MEMORY_RECEIPT, type MemoryCalls } from './calls.ts'
import type { MemoryKeyValue } from './key-value.ts'

export class MemoryAtomics implements AtomicOperations {
  readonly #maps: MemoryKeyValue
  readonly #calls: MemoryCalls
  readonly #clock: Clock

  constructor(maps: MemoryKeyValue, calls: MemoryCalls, clock: Clock) {
    this.#maps = maps
    this.#calls = calls
    this.#clock = clock
  }

  increment(map: string, key: string, by: number, options: CountOptions): Promise<Counted> {
    return this.#calls.write({ map, key }, options, () => {
      this.#maps.checkWrite(map, key, options)
      const former = this.#maps.find(map, key)
      const count = former === undefined ? 0 : readCounter(former.value)
      if (count === undefined) throw notCounter(map, key)
      const value = count + by
      if (value < options.min || value > options.max) throw outOfBounds(count, by, options)
      const revision = this.#maps.put(map, key, counterBytes(value), { ...options, keepTtl: true })
      const ttl = former === undefined ? options.ttl : former.ttl
      return { value, revision, receipt: MEMORY_RECEIPT, ...(ttl !== undefined && { ttl }) }
    })
  }

  swap(map: string, key: string, value: Uint8Array | undefined, options: WriteOptions): Promise<StoredValue | Absent> {
    return this.#calls.write({ map, key }, options, () => {
      this.#maps.checkWrite(map, key, options)
      const former = this.#maps.find(map, key) ?? { value: undefined }
      if (value === undefined) this.#maps.remove(map, key)
      else this.#maps.put(map, key, value, options)
      return { ...former, receipt: MEMORY_RECEIPT }
    })
  }

  throttle(map: string, key: string, demand: Demand, options: CallOptions): Promise<Verdict> {
    return this.#calls.answer(options, () => {
      const now = Math.floor(this.#clock.now() * 1000)
      const { used, next } = spend(this.#maps.find(map, key)?.value, now, demand)
      if (next !== undefined) this.#maps.put(map, key, next.value, { ttl: (next.fullAt - now) / 1000 })
      return verdictOf(used, demand)
    })
  }
}
