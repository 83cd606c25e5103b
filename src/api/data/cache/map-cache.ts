/** The entries that one program keeps of one map. Each is valid under the lease on its shard. */

import { LinkedList, type Place } from '../../../base/collection/linked-list.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import type {
  Absent,
  ChangedKeys,
  ChangedKeysOptions,
  KeyReadOptions,
  Receipt,
  Revision,
  StoredValue,
} from '../../../contract/contract.ts'
import { waitAtMost } from '../waiting.ts'
import type { CacheLimits } from './cache-options.ts'
import { KeptValue } from './kept-value.ts'
import { type LeasePorts, OPENING_MS, ShardLease } from './shard-lease.ts'

/** About the memory of an entry without its key and value. */
const ENTRY_BYTES = 320

type Found = StoredValue | Absent

export interface CachePorts extends Pick<LeasePorts, 'clock' | 'scheduler' | 'random' | 'closed' | 'settled'> {
  readonly codec: ValueCodec
  ask(shard: number, options: ChangedKeysOptions): Promise<ChangedKeys>
  /** Called when the cache has no lease and no read under way. */
  unused(): void
}

/** A read that the cache could not answer. */
export interface Miss {
  readonly key: string
  readonly limits: CacheLimits
  /** Asks the leader, and reports the result to {@link MapCache.seen}. */
  read(options: KeyReadOptions): Promise<Found>
}

/** The beginning of a read: its number among the reads of the cache, and its time. */
interface Begun {
  readonly tick: number
  readonly askedAt: Millis
}

export class CachedEntry {
  readonly key: string
  /** Undefined if the key is absent. Its revision is then 0n. */
  readonly value: KeptValue | undefined
  readonly revision: Revision
  readonly receipt: Receipt
  /** The earliest time at which the key can expire; Infinity if it does not. */
  readonly expiresAt: Millis
  readonly bytes: number
  readonly lease: ShardLease
  readonly tick: number
  readonly askedAt: Millis
  /** Whether a reader has got the entry since eviction last passed it. */
  isUsed = false
  place: Place<CachedEntry> | undefined = undefined

  constructor(key: string, found: Found, { tick, askedAt, lease }: Begun & { lease: ShardLease }, codec: ValueCodec) {
    const stored = found.value === undefined ? undefined : found
    this.key = key
    this.value = stored && new KeptValue(stored.value, codec)
    this.revision = stored?.revision ?? 0n
    this.receipt = found.receipt
    // Drivers round the remaining time up.
    this.expiresAt = askedAt + (stored?.ttl ?? Number.POSITIVE_INFINITY) - 1
    this.bytes = ENTRY_BYTES + 2 * key.length + (this.value?.bytes ?? 0)
    this.lease = lease
    this.tick = tick
    this.askedAt = askedAt
  }

  /** How long ago the entry was certainly the newest state of its key. */
  ageAt(now: Millis): Millis {
    return now - Math.max(this.askedAt, this.lease.confirmedAt)
  }
}

/** The reads of one key that are under way. They may fill the cache while all news of the key names one revision. */
interface Reading {
  count: number
  revision: Revision | undefined
}

export class MapCache {
  readonly #ports: CachePorts
  readonly #entries = new Map<string, CachedEntry>()
  /** The entries in the order in which eviction passes them. A used one gets a second chance (CLOCK). */
  #order = new LinkedList<CachedEntry>()
  readonly #readings = new Map<string, Reading>()
  readonly #leases = new Map<number, ShardLease>()
  /** The entry that takes more than half of the cache's bytes. It gives way to any other, and displaces none. */
  #huge: CachedEntry | undefined
  #bytes = 0
  #ticks = 0
  #loads = 0

  constructor(ports: CachePorts) {
    this.#ports = ports
  }

  /** Returns the entry of a key, if it is valid and at most `boundMs` old. */
  find(key: string, now: Millis, boundMs: Millis): CachedEntry | undefined {
    const entry = this.#entries.get(key)
    if (entry === undefined) return undefined
    const { lease } = entry
    if (entry.tick < lease.since || now >= entry.expiresAt || entry.ageAt(now) > boundMs) return undefined
    entry.isUsed = true
    lease.usedAt = now
    return entry
  }

  /**
   * Reads a key from the leader, and keeps the answer. The first answer of a shard tells which lease is missing. The key
   * is then read again under that lease, because it may have changed before the lease began.
   */
  async load(miss: Miss, options: KeyReadOptions): Promise<Found> {
    const begun = this.#begin()
    this.#loads++
    try {
      const found = await this.#fill(miss, options, begun)
      const lease = this.#leases.get(found.receipt.shard)
      if (lease === undefined || begun.tick > lease.since) return found
      const left = begun.askedAt + (options.timeout ?? DEFAULT_TIMEOUT_MS) - this.#ports.clock.now()
      const timeout = Math.min(left / 2, OPENING_MS)
      return (await waitAtMost(this.#ports, timeout, this.#fillUnder(lease, miss), options.signal)) ?? found
    } finally {
      this.#loads--
      this.#reportUnused()
    }
  }

  /** Notes that a key had this revision at some time; 0n if it was absent. Another revision is not served any more. */
  seen(key: string, revision: Revision): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined && entry.revision !== revision) this.#remove(entry)
    const reading = this.#readings.get(key)
    if (reading === undefined) return
    reading.revision ??= revision
    if (reading.revision !== revision) this.#readings.delete(key)
  }

  /** Forgets a key, and what the reads that are under way will say about it. */
  forget(key: string): void {
    const entry = this.#entries.get(key)
    if (entry !== undefined) this.#remove(entry)
    this.#readings.delete(key)
  }

  forgetAll(): void {
    this.#entries.clear()
    this.#readings.clear()
    this.#order = new LinkedList()
    this.#huge = undefined
    this.#bytes = 0
  }

  #begin(): Begun {
    return { tick: ++this.#ticks, askedAt: this.#ports.clock.now() }
  }

  async #fill(miss: Miss, options: KeyReadOptions, begun: Begun): Promise<Found> {
    const { key, limits } = miss
    const reading = this.#readings.get(key) ?? { count: 0, revision: undefined }
    this.#readings.set(key, reading)
    reading.count++
    try {
      const found = await miss.read(options)
      if (found.receipt.guarantee !== 'linearizable') return found
      const lease = this.#leaseOn(found.receipt.shard, limits.maxStalenessMs)
      if (begun.tick > lease.since && this.#readings.get(key) === reading)
        this.#add(new CachedEntry(key, found, { ...begun, lease }, this.#ports.codec), limits)
      return found
    } finally {
      if (--reading.count === 0 && this.#readings.get(key) === reading) this.#readings.delete(key)
    }
  }

  /** Resolves with undefined if the lease does not begin, or the read fails. */
  async #fillUnder(lease: ShardLease, miss: Miss): Promise<Found | undefined> {
    await lease.opened
    if (!lease.isStanding) return undefined
    return this.#fill(miss, { timeout: OPENING_MS }, this.#begin()).catch(() => undefined)
  }

  #leaseOn(shard: number, boundMs: Millis): ShardLease {
    const lease = this.#leases.get(shard) ?? this.#newLease(shard, boundMs)
    this.#leases.set(shard, lease)
    lease.usedAt = this.#ports.clock.now()
    lease.boundMs = Math.min(lease.boundMs, boundMs)
    return lease
  }

  #newLease(shard: number, boundMs: Millis): ShardLease {
    const ports: LeasePorts = {
      ...this.#ports,
      ask: (options) => this.#ports.ask(shard, options),
      tick: () => ++this.#ticks,
      seen: (key, revision) => this.seen(key, revision),
      ended: () => {
        this.#leases.delete(shard)
        this.#reportUnused()
      },
    }
    return new ShardLease(ports, boundMs)
  }

  #reportUnused(): void {
    if (this.#leases.size === 0 && this.#loads === 0) this.#ports.unused()
  }

  #add(entry: CachedEntry, { keys, bytes }: CacheLimits): void {
    const former = this.#entries.get(entry.key)
    if (former !== undefined) this.#remove(former)
    if (entry.bytes > bytes) return
    if (this.#huge !== undefined && this.#bytes + entry.bytes > bytes) this.#remove(this.#huge)
    if (entry.bytes > bytes / 2) {
      if (this.#bytes + entry.bytes > bytes) return
      this.#huge = entry
    }
    while (this.#entries.size >= keys || this.#bytes + entry.bytes > bytes) this.#passOldest()
    this.#entries.set(entry.key, entry)
    this.#bytes += entry.bytes
    entry.place = this.#order.add(entry)
  }

  #passOldest(): void {
    const oldest = this.#order.first
    if (oldest?.isUsed === true) {
      oldest.isUsed = false
      this.#order.remove(oldest.place)
      oldest.place = this.#order.add(oldest)
    } else if (oldest !== undefined) this.#remove(oldest)
  }

  #remove(entry: CachedEntry): void {
    this.#entries.delete(entry.key)
    this.#order.remove(entry.place)
    this.#bytes -= entry.bytes
    if (entry === this.#huge) this.#huge = undefined
  }
}
