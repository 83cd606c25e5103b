/** The caches of one program: one for each map that it reads with `cache`, for as long as it does so. */

import { required } from '../../../base/assert.ts'
import type { Revision } from '../../../contract/contract.ts'
import { ALL_NAMESPACES, Namespace } from '../../../contract/convention/namespace.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import type { Family, Meters } from '../../../telemetry/metric/meters.ts'
import { type CachePorts, MapCache } from './map-cache.ts'

/** A program with more cached maps follows its calls on all maps, and needs no further names. */
const NAMES_LIMIT = 10_000
/** A hit needs no turn of the event loop. After this many, readers wait for one, so that invalidations can arrive. */
const HITS_PER_TURN = 16_384

export interface CachesPorts extends Pick<CachePorts, 'clock' | 'scheduler' | 'random' | 'closed' | 'codec'> {
  readonly driver: CompleteDriver
  readonly meters: Meters | undefined
  readonly namespace: string | undefined
}

export class Caches {
  readonly #ports: CachesPorts
  readonly #byMap = new Map<string, MapCache>()
  /** The maps that have had a handle with `cache`. A name stays, because a write may outlast the map's cache. */
  readonly #names = new Set<string>()
  readonly #namespace: Namespace
  readonly #hits: Family | undefined
  readonly #misses: Family | undefined
  /** The end of the writes that began before their map was followed. */
  #unfollowed: Promise<void> = Promise.resolve()
  #hitsLeft = HITS_PER_TURN
  #turn: Promise<void> | undefined

  constructor(ports: CachesPorts) {
    this.#ports = ports
    this.#namespace = new Namespace(ports.namespace === ALL_NAMESPACES ? '' : (ports.namespace ?? ''))
    this.#hits = ports.meters?.family('troupe_cache_reads_total', { result: 'hit' })
    this.#misses = ports.meters?.family('troupe_cache_reads_total', { result: 'miss' })
    ports.closed.addEventListener('abort', () => this.forgetAll())
  }

  /** Whether the program has any map with `cache`. */
  get isInUse(): boolean {
    return this.#names.size > 0
  }

  /** Whether the calls on this map must be reported. */
  follows(map: string): boolean {
    const { size } = this.#names
    return size > 0 && (size >= NAMES_LIMIT || this.#names.has(map))
  }

  follow(map: string): void {
    if (this.follows(map)) return
    this.#names.add(map)
    this.#unfollowed = this.#ports.driver.settled().catch(() => {})
  }

  /** Returns the cache of a map, if it has one now. */
  find(map: string): MapCache | undefined {
    return this.#byMap.get(map)
  }

  /** Returns the cache of a map for a read that has missed, and counts that read. */
  missed(map: string): MapCache {
    this.#misses?.of(this.#namespace.full(map)).add()
    return this.#byMap.getOrInsertComputed(map, () => this.#create(map))
  }

  hit(map: string): void {
    this.#hits?.of(this.#namespace.full(map)).add()
    if (--this.#hitsLeft === 0) this.#awaitTurn()
  }

  /** Set while readers must let the event loop turn. */
  get turn(): Promise<void> | undefined {
    return this.#turn
  }

  /** See {@link MapCache.seen}. */
  seen(map: string, key: string, revision: Revision): void {
    this.#byMap.get(map)?.seen(key, revision)
  }

  forgetAll(): void {
    for (const cache of this.#byMap.values()) cache.forgetAll()
  }

  #awaitTurn(): void {
    const { scheduler } = this.#ports
    this.#hitsLeft = HITS_PER_TURN
    if (scheduler.isFaked === true) return
    this.#turn = new Promise((resolve) =>
      scheduler.defer(() => {
        this.#turn = undefined
        resolve()
      }),
    )
  }

  #create(map: string): MapCache {
    const { maps } = this.#ports.driver
    const cache: MapCache = new MapCache({
      ...this.#ports,
      settled: () => this.#unfollowed,
      ask: (shard, options) => required(maps.changedKeys?.(map, shard, options), 'a driver that supports caches'),
      unused: () => {
        if (this.#byMap.get(map) === cache) this.#byMap.delete(map)
      },
    })
    return cache
  }
}
