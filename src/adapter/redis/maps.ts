/** Provides the facets `maps`, `expiry` and `atomics` in Redis. */

import { compareKeys } from '../../base/key/key-order.ts'
import type { Millis } from '../../base/time.ts'
import { orAborted } from '../../call/pause.ts'
import type {
  AtomicOperations,
  CallOptions,
  Counted,
  CountOptions,
  Demand,
  Expiry,
  FillOptions,
  KeyRange,
  Maps,
  ReadOptions,
  Receipt,
  Revision,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Verdict,
  WriteOptions,
  Written,
} from '../../contract/contract.ts'
import { notCounter, outOfBounds } from '../../contract/convention/counter.ts'
import { rateOf, verdictOf } from '../../contract/convention/rate.ts'
import { wrongRevision } from '../../contract/errors.ts'
import type { Absent } from '../../contract/facet/map.ts'
import type { Argument } from './link.ts'
import { MAP_SCRIPTS, REVISION_DIGITS } from './map-script.ts'
import type { RedisParts } from './parts.ts'
import { memoryFull } from './refusal.ts'
import { listOf, numberOf, type Reply, textOf } from './reply.ts'

const PAGE = 200

/** The answer of the script `write` to a call. */
interface Answer {
  readonly revision: bigint
  readonly isChange: boolean
  /** The further results of the operation. */
  readonly more: readonly Reply[]
}

export class RedisMaps implements Maps, Expiry, AtomicOperations {
  readonly #parts: RedisParts

  constructor(parts: RedisParts) {
    this.#parts = parts
  }

  async get(map: string, key: string, options: ReadOptions): Promise<StoredValue | Absent> {
    const shared = { script: MAP_SCRIPTS.get, key: this.#parts.names.map(map), isRepeatable: true }
    const { reply } = await this.#parts.batches.run(shared, [key], options)
    const isLocal = options.read !== undefined && options.read !== 'linearizable'
    const receipt: Receipt = isLocal ? { ...this.#parts.receipt(), guarantee: 'local' } : this.#parts.receipt()
    return Array.isArray(reply) ? foundOf(reply[0], reply[1], receipt) : foundOf(reply, undefined, receipt)
  }

  async set(map: string, key: string, value: Uint8Array, options: WriteOptions): Promise<Written> {
    const { revision } = await this.#write(map, setting('set', key, value, options), options)
    return { revision, receipt: this.#parts.receipt() }
  }

  async delete(map: string, key: string, options: WriteOptions): Promise<Written & { readonly existed: boolean }> {
    const { revision, isChange } = await this.#write(map, [key, 'delete', conditionOf(options)], options)
    return { revision, receipt: this.#parts.receipt(), existed: isChange }
  }

  async clear(map: string, options: CallOptions): Promise<number> {
    const shared = { script: MAP_SCRIPTS.clear, key: this.#parts.names.map(map), isRepeatable: false }
    await this.#afterWatchStarts(map, options)
    return numberOf((await this.#parts.batches.run(shared, [], options)).reply)
  }

  async touch(
    map: string,
    key: string,
    ttl: Millis,
    options: WriteOptions,
  ): Promise<Written & { readonly existed: boolean }> {
    const given = [key, 'touch', conditionOf(options), microsOf(ttl)]
    const { revision, isChange } = await this.#write(map, given, options, Number.isFinite(ttl))
    return { revision, receipt: this.#parts.receipt(), existed: isChange }
  }

  async guard(map: string, key: string, ttl: Millis, options: CallOptions): Promise<Revision | undefined> {
    const { revision, isChange } = await this.#write(map, [key, 'guard', '', microsOf(ttl)], options)
    return isChange ? revision : undefined
  }

  async fill(map: string, key: string, value: Uint8Array, options: FillOptions): Promise<boolean> {
    const given = [key, 'fill', '', value, microsOf(options.ttl), `${options.guard}`]
    return (await this.#write(map, given, options)).isChange
  }

  async increment(map: string, key: string, by: number, options: CountOptions): Promise<Counted> {
    const given = [key, 'increment', '', by, options.min, options.max, microsOf(options.ttl)]
    const { revision, isChange, more } = await this.#write(map, given, options)
    const [count, ttl] = more
    if (count === undefined) throw notCounter(map, key)
    if (!isChange) throw outOfBounds(numberOf(count), by, options)
    const counted = { value: numberOf(count) + by, revision, receipt: this.#parts.receipt() }
    return typeof ttl === 'number' ? { ...counted, ttl } : counted
  }

  async swap(
    map: string,
    key: string,
    value: Uint8Array | undefined,
    options: WriteOptions,
  ): Promise<StoredValue | Absent> {
    const given = value === undefined ? [key, 'take', conditionOf(options)] : setting('swap', key, value, options)
    const [stored, ttl] = (await this.#write(map, given, options)).more
    return foundOf(stored, ttl, this.#parts.receipt())
  }

  async throttle(map: string, key: string, demand: Demand, options: CallOptions): Promise<Verdict> {
    const { units, micros } = rateOf(demand)
    const given = [key, 'throttle', '', units, micros, demand.burst, demand.cost]
    const [whole, part] = (await this.#write(map, given, options, true)).more
    return verdictOf({ whole: numberOf(whole), part: numberOf(part) }, demand)
  }

  async *scan(map: string, { from, until }: KeyRange, options: ScanOptions): AsyncGenerator<ScannedEntry, void> {
    let [low, high] = [`[${from}`, until === '' ? '+' : `(${until}`]
    if (until !== '' && compareKeys(from, until) >= 0) return
    for (let left = options.limit, skipped = 0; left > 0;) {
      // Pages grow beyond the limit while they have expired keys.
      const count = Math.min(left + skipped, PAGE)
      const found = listOf(await this.#read(map, [low, high, options.reverse ? 1 : 0, count], options))
      for (let at = 0; at < found.length && left > 0; at += 3) {
        options.signal?.throwIfAborted()
        const stored = found[at + 1]
        if (Buffer.isBuffer(stored)) {
          yield { key: textOf(found[at]), ...entryOf(stored, found[at + 2]) }
          left--
        } else skipped++
      }
      if (found.length === 0) return
      const last = `(${textOf(found.at(-3))}`
      if (options.reverse) high = last
      else low = last
    }
  }

  async #read(map: string, given: readonly Argument[], options: CallOptions): Promise<Reply> {
    const { link, names } = this.#parts
    return await link.calls.run(options, (signal) => link.script(MAP_SCRIPTS.scan, names.map(map), given, signal))
  }

  /** Waits for the watches of a map that are starting, so that they see the next write. Returns undefined if there are none. */
  #afterWatchStarts(map: string, options: CallOptions): Promise<unknown> | undefined {
    const starting = this.#parts.starts.wait(map)
    return starting && this.#parts.link.calls.run(options, (signal) => orAborted(starting, signal))
  }

  /** @param isTimed whether the write may give its key an expiry */
  async #write(
    map: string,
    given: readonly Argument[],
    options: WriteOptions,
    isTimed = options.ttl !== undefined,
  ): Promise<Answer> {
    const { names, batches, sweeper } = this.#parts
    const shared = { script: MAP_SCRIPTS.write, key: names.map(map), isRepeatable: false }
    const starting = this.#afterWatchStarts(map, options)
    if (starting !== undefined) await starting
    const running = batches.run(shared, given, options)
    const { reply } = await (isTimed ? sweeper.during(map, running) : running)
    const answer = textOf(Array.isArray(reply) ? reply[0] : reply)
    const revision = BigInt(answer.slice(1))
    if (answer[0] === 'c') throw wrongRevision(options.ifRevision ?? 0n, revision)
    if (answer[0] === 'm') throw memoryFull()
    return { revision, isChange: answer[0] === 'w', more: listOf(reply).slice(1) }
  }
}

function conditionOf({ ifRevision }: WriteOptions): string {
  return ifRevision === undefined ? '' : `${ifRevision}`
}

function microsOf(ttl: Millis | undefined): Argument {
  return ttl === undefined || ttl === Number.POSITIVE_INFINITY ? '' : Math.ceil(ttl * 1000)
}

/** Returns the arguments of an operation that stores a value. */
function setting(
  operation: 'set' | 'swap',
  key: string,
  value: Uint8Array,
  options: WriteOptions,
): readonly Argument[] {
  const given: Argument[] = [key, operation, conditionOf(options), value]
  if (options.ttl !== undefined || options.keepTtl === true)
    given.push(microsOf(options.ttl), options.keepTtl === true ? 1 : 0)
  return given
}

function foundOf(stored: Reply | undefined, ttl: Reply | undefined, receipt: Receipt): StoredValue | Absent {
  return Buffer.isBuffer(stored) ? { ...entryOf(stored, ttl), receipt } : { value: undefined, receipt }
}

function entryOf(stored: Buffer, ttl: Reply | undefined): Omit<StoredValue, 'receipt'> {
  const revision = BigInt(stored.toString('latin1', 0, REVISION_DIGITS))
  const value = new Uint8Array(stored.subarray(REVISION_DIGITS))
  return typeof ttl === 'number' ? { value, revision, ttl } : { value, revision }
}
