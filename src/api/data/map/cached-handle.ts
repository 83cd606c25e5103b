/** The handle of a map with `cache`: `get` answers from the memory of this program where it can. */

import { checkFunction } from '../../../base/argument.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import { forCaller } from '../../../call/caller-stack.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import type { KeyReadOptions, Receipt } from '../../../contract/contract.ts'
import type { CacheLimits } from '../cache/cache-options.ts'
import type { Caches } from '../cache/caches.ts'
import type { CachedEntry } from '../cache/map-cache.ts'
import { type Checked, callOf, NO_OPTIONS } from '../call.ts'
import { checkKeyOf } from '../key.ts'
import { validate } from '../schema.ts'
import { endOfCall, within } from '../waiting.ts'
import type { GetOptions, MapDefinition, RememberOptions, UpdateOptions, Versioned } from './map.ts'
import { type HandleParts, MapHandle } from './map-handle.ts'
import { checkedRead, checkedWrite, checkReceipt, READ_OPTIONS, type WithReceipt } from './map-options.ts'

const GET_OPTIONS: ReadonlySet<string> = new Set([...READ_OPTIONS, 'receipt'])

export interface CachedParts extends HandleParts {
  readonly caches: Caches
}

/** An entry before the schema has checked its value. The value of an absent key is undefined. */
type Unchecked = Versioned<unknown>
type Answer<Value> = Versioned<Value | undefined> | undefined

export class CachedMapHandle<Value, Input> extends MapHandle<Value, Input> {
  readonly #definition: MapDefinition<Value, Input>
  readonly #limits: CacheLimits
  readonly #parts: CachedParts

  constructor(definition: MapDefinition<Value, Input>, limits: CacheLimits, parts: CachedParts) {
    super(definition, parts)
    this.#definition = definition
    this.#limits = limits
    this.#parts = parts
    parts.caches.follow(definition.name)
  }

  override get(key: string, options: GetOptions & WithReceipt): Promise<Versioned<Value | undefined>>
  override get(key: string, options?: GetOptions): Promise<Versioned<Value> | undefined>
  override get(key: string, given: GetOptions = NO_OPTIONS): Promise<Answer<Value>> {
    try {
      const options = checkedRead('map.get', given, GET_OPTIONS)
      if (options.read !== undefined) return super.get(key, given)
      checkReceipt(options)
      const { caches, clock } = this.#parts
      if (caches.turn !== undefined) return caches.turn.then(() => this.get(key, options))
      const now = clock.now()
      // A key in the cache has been checked.
      const entry = caches.find(this.name)?.find(key, now, this.#limits.maxStalenessMs)
      if (entry === undefined) return forCaller(this.#load(key, options), options.signal)
      caches.hit(this.name)
      if (entry.value !== undefined) this.#parts.trimmer.read(this.#definition, key)
      const answer = this.#answer(key, this.#copy(entry, now), options, now)
      return answer instanceof Promise ? forCaller(answer, options.signal) : Promise.resolve(answer)
    } catch (error) {
      return forCaller(Promise.reject(error), given?.signal)
    }
  }

  /** A cached value would only cause a conflict, or an error of `change` about a value that is gone. */
  override update(
    key: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    options?: UpdateOptions,
  ): Promise<Versioned<Value>> {
    return this.#uncached.update(key, change, options)
  }

  /** Trusts a cached value, but no cached absence: another program may have computed the value since. */
  override async remember(
    key: string,
    compute: () => Input | PromiseLike<Input>,
    given: RememberOptions = NO_OPTIONS,
  ): Promise<Value> {
    checkFunction('compute', compute)
    const options = checkedWrite('map.remember', given)
    const { deadline } = endOfCall(this.#parts, options)
    const found = await this.get(key, callOf(options))
    if (found !== undefined) return found.value
    const timeout = Math.max(1, timeLeft(deadline, this.#parts.clock.now()))
    return this.#uncached.remember(key, compute, { ...options, timeout })
  }

  get #uncached(): MapHandle<Value, Input> {
    return new MapHandle(this.#definition, this.#parts)
  }

  #copy(entry: CachedEntry, now: Millis): Unchecked {
    const { revision, expiresAt } = entry
    const value = entry.value?.copy(this.#parts.codec)
    const receipt = cachedReceipt(entry.receipt, entry.ageAt(now))
    if (expiresAt === Number.POSITIVE_INFINITY) return { value, revision, receipt }
    return { value, revision, receipt, ttl: Math.ceil(expiresAt - now) }
  }

  async #load(key: string, options: Checked<GetOptions>): Promise<Answer<Value>> {
    checkKeyOf(this.name, key)
    const { caches, clock, codec, driver } = this.#parts
    const { onPartition } = this.#definition
    const calledAt = clock.now()
    const miss = { key, limits: this.#limits, read: (left: KeyReadOptions) => driver.maps.get(this.name, key, left) }
    const found = await caches.missed(this.name).load(miss, { ...callOf(options), onPartition })
    const entry =
      found.value === undefined ? { ...found, revision: 0n } : { ...found, value: codec.decode(found.value) }
    return this.#answer(key, entry, options, calledAt)
  }

  #answer(
    key: string,
    entry: Unchecked,
    options: Checked<GetOptions>,
    calledAt: Millis,
  ): Answer<Value> | Promise<Answer<Value>> {
    if (entry.value === undefined) return options.receipt === true ? (entry as Versioned<undefined>) : undefined
    const { schema } = this.#definition
    if (schema === undefined) return entry as Versioned<Value>
    const value = validate(schema, entry.value, `the stored value of '${key}'`)
    if (!(value instanceof Promise)) return { ...entry, value }
    const end = { signal: options.signal, deadline: calledAt + (options.timeout ?? DEFAULT_TIMEOUT_MS) }
    return within(value, `the schema of '${this.name}'`, end, this.#parts).then((late) => ({ ...entry, value: late }))
  }
}

function cachedReceipt({ shard, durability, copies }: Receipt, ageMs: Millis): Receipt {
  if (copies === undefined) return { guarantee: 'cached', shard, ageMs, durability }
  return { guarantee: 'cached', shard, ageMs, durability, copies }
}
