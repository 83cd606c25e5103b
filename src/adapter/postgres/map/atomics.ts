/** Provides the facets `expiry` and `atomics` in PostgreSQL. */

import type { Millis } from '../../../base/time.ts'
import type {
  Absent,
  AtomicOperations,
  CallOptions,
  Counted,
  CountOptions,
  Demand,
  Expiry,
  FillOptions,
  MapLimit,
  Revision,
  StoredValue,
  Verdict,
  WriteOptions,
  Written,
} from '../../../contract/contract.ts'
import { notCounter, outOfBounds } from '../../../contract/convention/counter.ts'
import { rateOf, verdictOf } from '../../../contract/convention/rate.ts'
import type { PostgresParts } from '../part/parts.ts'
import { wholeOf } from '../write/sending.ts'
import type { PostgresWrites } from '../write/writes.ts'

export class PostgresAtomics implements Expiry, AtomicOperations {
  readonly #parts: PostgresParts
  readonly #writes: PostgresWrites

  constructor(parts: PostgresParts, writes: PostgresWrites) {
    this.#parts = parts
    this.#writes = writes
  }

  async touch(
    map: string,
    key: string,
    ttl: Millis,
    options: WriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    const { revision } = await this.#writes.run(map, { kind: 'touch', key }, { ...options, ttl, keepTtl: false })
    return { existed: revision !== null, revision: revision ?? 0n, receipt: this.#parts.database.receipt }
  }

  trim(map: string, limit: MapLimit, options: CallOptions): Promise<number> {
    return this.#parts.caches.trim(map, limit, options)
  }

  async guard(map: string, key: string, ttl: Millis, options: CallOptions): Promise<Revision | undefined> {
    return (await this.#writes.run(map, { kind: 'guard', key }, { ...options, ttl })).number ?? undefined
  }

  async fill(map: string, key: string, value: Uint8Array, options: FillOptions): Promise<boolean> {
    const sum = { amount: Number(options.guard) }
    return (await this.#writes.run(map, { kind: 'fill', key, value, sum }, options)).revision !== null
  }

  async increment(map: string, key: string, by: number, options: CountOptions): Promise<Counted> {
    const operation = { kind: 'increment', key, sum: { amount: by, low: options.min, high: options.max } } as const
    const applied = await this.#writes.run(map, operation, { ...options, keepTtl: true })
    if (typeof applied.number !== 'bigint') throw notCounter(map, key)
    const count = Number(applied.number)
    if (applied.revision === null) throw outOfBounds(count, by, options)
    const ttl = applied.present === null ? wholeOf(options.ttl) : applied.ttl
    return {
      value: count + by,
      revision: applied.revision,
      receipt: this.#parts.database.receipt,
      ...(typeof ttl === 'number' && { ttl }),
    }
  }

  async swap(
    map: string,
    key: string,
    value: Uint8Array | undefined,
    options: WriteOptions,
  ): Promise<StoredValue | Absent> {
    const { present, value: former, ttl } = await this.#writes.run(map, { kind: 'swap', key, value }, options)
    if (present === null || !former) return { value: undefined, receipt: this.#parts.database.receipt }
    const found = {
      value: this.#parts.database.values.fromStored(former),
      revision: present,
      receipt: this.#parts.database.receipt,
    }
    return typeof ttl === 'number' ? { ...found, ttl } : found
  }

  async throttle(map: string, key: string, demand: Demand, options: CallOptions): Promise<Verdict> {
    const { units, micros } = rateOf(demand)
    const sum = { amount: demand.cost, low: units, high: demand.burst }
    const { number, ttl } = await this.#writes.run(map, { kind: 'take', key, sum }, { ...options, ttl: micros })
    return verdictOf({ whole: Number(number), part: Number(ttl) }, demand)
  }
}
