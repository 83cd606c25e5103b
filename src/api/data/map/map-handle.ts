/** Implements the calls of a map: checks arguments, validates and encodes values, and calls the driver. */

import {
  badArgument,
  checkFlag,
  checkFunction,
  checkIntegerOrInfinity,
  invalidArgument,
  refuseUnknownOptions,
  shown,
} from '../../../base/argument.ts'
import type { BytePool } from '../../../base/binary/byte-pool.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { mapStream } from '../../../call/map-stream.ts'
import type {
  Absent,
  Accepted,
  CallOptions,
  Change,
  Maps,
  OnPartition,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Written,
} from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { CALL_OPTIONS, checkCall, checkFence, FENCED_OPTIONS, NO_OPTIONS, plainFence } from '../call.ts'
import { checkKeyOf, checkValue, rangeOf } from '../key.ts'
import { type StandardSchema, unreadable, validate, whenValid } from '../schema.ts'
import { orderlyEnd } from '../stream.ts'
import { type CallEnd, endOfCall, isPromise, within } from '../waiting.ts'
import type {
  GetOptions,
  MapChange,
  MapDefinition,
  MapEntry,
  MapScanOptions,
  MapWatchOptions,
  TroupeMap,
  UpdateOptions,
  Versioned,
} from './map.ts'
import {
  type AnyWriteOptions,
  checkRead,
  checkReceipt,
  checkWrite,
  hasAck,
  type LeaderWriteOptions,
  type MapWriteOptions,
  READ_OPTIONS,
  type WithReceipt,
  writeWithAck,
} from './map-options.ts'
import type { UpdateQueues, UpdateSlot } from './update-queue.ts'
import { ALL_KEYS, type WriteQueues } from './write-queue.ts'

const GET_OPTIONS: ReadonlySet<string> = new Set([...READ_OPTIONS, 'receipt'])
const SCAN_OPTIONS: ReadonlySet<string> = new Set([
  ...READ_OPTIONS,
  'prefix',
  'from',
  'until',
  'reverse',
  'limit',
  'onMissing',
])
const WATCH_OPTIONS: ReadonlySet<string> = new Set(['prefix', 'range', 'from', 'signal', 'onStanding'])
const RANGE_BOUNDS: ReadonlySet<string> = new Set(['from', 'until'])
const NEVER: CallEnd = Object.freeze({})
/** How long an update waits for an earlier update of the same key whose `change` is asynchronous. */
const SLOT_MS: Millis = 1000

/** The parts that all handles of one Troupe share. */
export interface HandleParts extends TimePorts {
  readonly driver: CompleteDriver
  readonly codec: ValueCodec
  /** The memory for values that are passed straight to the driver. Undefined if the driver may keep them. */
  readonly pool: BytePool | undefined
  /** Aborts when the Troupe ends. The reason is a `CLOSED` error if the application has closed the Troupe. */
  readonly ending: AbortSignal
  /**
   * Aborts when the driver closes, which may be later than `ending`. Handlers that finish while a Troupe drains still
   * use maps until then.
   */
  readonly closed: AbortSignal
  readonly updates: Pick<UpdateQueues, 'enter' | 'guesses'>
  readonly writes: WriteQueues
  /** Whether an update begins with the value that this program wrote last, instead of reading the key. */
  readonly isGuessing?: boolean
}

export class MapHandle<Value, Input> implements TroupeMap<Value, Input> {
  readonly name: string
  readonly #schema: StandardSchema<Input, Value> | undefined
  readonly #onPartition: OnPartition
  readonly #maps: Maps
  readonly #codec: ValueCodec
  readonly #parts: HandleParts
  readonly #ending: AbortSignal

  /** Decodes a value of a map without a schema. */
  readonly #decoded = (found: StoredValue | Absent): Versioned<Value> | undefined =>
    found.value === undefined
      ? undefined
      : { value: this.#codec.decode(found.value) as Value, revision: found.revision, receipt: found.receipt }

  constructor(definition: MapDefinition<Value, Input>, parts: HandleParts) {
    const { driver, codec, ending } = parts
    this.name = definition.name
    this.#schema = definition.schema
    this.#onPartition = definition.onPartition
    this.#maps = driver.maps
    this.#codec = codec
    this.#parts = parts
    this.#ending = ending
  }

  // `get`, `set` and `delete` are the hot path: they pass their options on without a copy, and are not `async`
  // functions, which would cost another promise.

  get(key: string, options: GetOptions & WithReceipt): Promise<Versioned<Value | undefined>>
  get(key: string, options?: GetOptions): Promise<Versioned<Value> | undefined>
  get(key: string, options: GetOptions = NO_OPTIONS): Promise<Versioned<Value | undefined> | undefined> {
    try {
      checkKeyOf(this.name, key)
      checkRead('map.get', options, GET_OPTIONS)
      checkReceipt(options)
      const end = this.#endOfReading(options)
      const isPlain = this.#onPartition === 'refuse' || options.read !== undefined
      const read = isPlain ? options : { ...options, onPartition: this.#onPartition }
      if (this.#maps.getAs !== undefined && this.#schema === undefined && options.receipt !== true)
        return this.#maps.getAs(this.name, key, read, this.#decoded)
      return this.#maps
        .get(this.name, key, read)
        .then((found) =>
          found.value === undefined && options.receipt === true
            ? { value: undefined, revision: 0n, receipt: found.receipt }
            : this.#versioned(key, found, end),
        )
    } catch (error) {
      return Promise.reject(error)
    }
  }

  set(key: string, value: Input, options: LeaderWriteOptions): Promise<Accepted>
  set(key: string, value: Input, options?: MapWriteOptions): Promise<Written>
  set(key: string, value: Input, options: AnyWriteOptions = NO_OPTIONS): Promise<Accepted> {
    try {
      checkKeyOf(this.name, key)
      checkWrite('map.set', options)
      if (this.#schema === undefined) return this.#inTurn(key, this.#encode(key, value), options)
      const bytes = this.#checked(key, value, (valid) => this.#encode(key, valid))
      return this.#inTurn(key, bytes, options)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  delete(key: string, options: LeaderWriteOptions): Promise<Accepted>
  delete(key: string, options?: MapWriteOptions): Promise<Written & { readonly existed: boolean }>
  delete(key: string, options: AnyWriteOptions = NO_OPTIONS): Promise<Accepted> {
    try {
      checkKeyOf(this.name, key)
      checkWrite('map.delete', options)
      return this.#inTurn(key, undefined, options)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  async clear(options: CallOptions = NO_OPTIONS): Promise<number> {
    checkCall('map.clear', options, CALL_OPTIONS)
    const clear = this.#maps.clear?.bind(this.#maps)
    const write = { map: this.name, key: ALL_KEYS, value: undefined, options }
    if (clear !== undefined) return this.#parts.writes.enter(write, this.#parts, (_, left) => clear(this.name, left))
    const { name } = this.#parts.driver
    throw new TroupeError('UNSUPPORTED', `the driver '${name}' cannot clear a map with one call: delete each key`)
  }

  async update(
    key: string,
    change: (value: Value | undefined) => Input | Promise<Input>,
    given: UpdateOptions = NO_OPTIONS,
  ): Promise<Versioned<Value>> {
    checkKeyOf(this.name, key)
    checkFunction('change', change)
    checkCall('map.update', given, FENCED_OPTIONS)
    checkFence(given.fence)
    if (given.fence !== undefined) refuseFence(this.name)
    const { fence, ...options } = given
    const end = endOfCall(this.#parts, options)
    const guesses = this.#parts.isGuessing === true ? this.#parts.updates.guesses : undefined
    const line = `${this.name}\0${key}`
    let conflict: unknown
    const { writes } = this.#parts
    if (!writes.isFree(this.name, key))
      await writes.enter({ map: this.name, key, value: undefined, options }, this.#parts, () => Promise.resolve())
    let slot = await this.#slot(key, end)
    try {
      for (;;) {
        const [handed, guess] = [slot.take(), guesses?.take(line)]
        const found = handed ?? guess
        const left = this.#remaining(options, end, conflict)
        const attempt = async (): Promise<Changed<Value> & { readonly ifRevision: bigint }> => {
          const current = await (found === undefined ? this.get(key, left) : this.#versioned(key, found, end))
          const changed = await this.#changedValue(key, change(current?.value), { ...end, slot })
          return { ...changed, ifRevision: current?.revision ?? 0n }
        }
        // An error that comes from a guess does not count, because the key may have another value.
        const next = await (found === handed ? attempt() : attempt().catch(() => undefined))
        if (next === undefined) continue
        const { value, bytes, ifRevision } = next
        const condition = { ...plainFence(fence), ifRevision }
        const begun = slot.begin()
        try {
          const call = { ...this.#remaining(options, end, conflict), ...condition }
          const written = await this.#maps.set(this.name, key, bytes, call)
          const stored = { value: bytes, ...written }
          if (conflict === undefined) guesses?.remember(line, stored)
          slot.leave({ stored, begun })
          return { value, ...written }
        } catch (error) {
          if (found !== handed && isTroupeError(error, 'TOO_LARGE')) continue
          // A conflict means that another client's update has succeeded, so repeating at once makes progress overall.
          if (!isTroupeError(error, 'CONFLICT')) throw error
          conflict = error
          if (slot.isOver) slot = await this.#slot(key, end)
        }
      }
    } finally {
      slot.leave()
    }
  }

  scan(options: MapScanOptions = NO_OPTIONS): AsyncIterable<MapEntry<Value>> {
    checkRead('map.scan', options, SCAN_OPTIONS)
    const { prefix, from, until, reverse = false, limit = Number.POSITIVE_INFINITY, onMissing, ...read } = options
    checkFlag('reverse', reverse)
    checkIntegerOrInfinity('limit', limit, 0)
    if (onMissing !== undefined) checkFunction('onMissing', onMissing)
    const range = rangeOf(prefix, from, until)
    return mapStream(
      () => this.#maps.scan(this.name, range, { ...read, reverse, limit, ...onceForEachShard(onMissing) }),
      (entry) => this.#entry(entry, read),
    )
  }

  watch(options: MapWatchOptions = NO_OPTIONS): AsyncIterable<MapChange<Value>> {
    checkCall('map.watch', options, WATCH_OPTIONS)
    const { prefix, range, ...watch } = options
    if (range !== undefined) refuseUnknownOptions('range', range, RANGE_BOUNDS)
    const { from: position, onStanding } = watch
    if (onStanding !== undefined) checkFunction('onStanding', onStanding)
    if (position !== undefined && typeof position !== 'string' && !(typeof position === 'bigint' && position >= 0n)) {
      throw badArgument('from', 'a revision (a bigint of at least 0n) or the cursor of a change', position)
    }
    const selected = rangeOf(prefix, range?.from, range?.until)
    return mapStream(
      () => this.#parts.driver.watches.watch(this.name, selected, watch),
      (change) => this.#changed(change, { signal: watch.signal }),
      orderlyEnd(this.#ending),
    )
  }

  /** Writes a key once its value is checked, and after the earlier writes of the key. */
  #inTurn(
    key: string,
    value: Uint8Array | Promise<Uint8Array> | undefined,
    options: AnyWriteOptions,
  ): Promise<Accepted> {
    const { writes } = this.#parts
    if (!(value instanceof Promise) && writes.isFree(this.name, key)) return this.#write(key, value, options)
    const write = { map: this.name, key, value, options }
    return writes.enter(write, this.#parts, (bytes, left) => this.#write(key, bytes, left))
  }

  /** Writes a key, or deletes it if `value` is undefined. */
  #write(key: string, value: Uint8Array | undefined, given: AnyWriteOptions): Promise<Accepted> {
    const map = this.name
    const options = plainWrite(map, given)
    if (hasAck(options)) return writeWithAck(this.#parts.driver, { map, key, value }, options)
    return value === undefined ? this.#maps.delete(map, key, options) : this.#maps.set(map, key, value, options)
  }

  #encode(key: string, value: unknown): Uint8Array {
    checkValue(key, value)
    return this.#codec.encode(value, undefined, this.#parts.pool)
  }

  #checked<Result>(key: string, value: unknown, use: (valid: unknown) => Result): Result | Promise<Result> {
    return whenValid({ schema: this.#schema, codec: this.#codec }, value, `the value for '${key}'`, use)
  }

  #slot(key: string, end: CallEnd): Promise<UpdateSlot> {
    const what = `the updates of '${key}' before this one`
    return this.#parts.updates.enter(`${this.name}\0${key}`, (slot) => within(slot, what, end, this.#parts))
  }

  /** Waits for the result of `change`, within the time of the call. */
  async #changedValue(
    key: string,
    made: Input | PromiseLike<Input>,
    end: CallEnd & { readonly slot: UpdateSlot },
  ): Promise<Changed<Value>> {
    const { clock, scheduler } = this.#parts
    const timer = isPromise(made) ? scheduler.at(clock.now() + SLOT_MS, () => end.slot.leave()) : undefined
    try {
      const value = isPromise(made) ? await within(made, `the change of '${key}'`, end, this.#parts) : made
      if (value === undefined)
        throw invalidArgument(
          `the function given to map.update must return the next value of ${shown(key)}, got undefined`,
        )
      // Without a schema, Input and Value are one type, which only the definition's signature knows.
      const use = (valid: unknown): Changed<Value> => ({ value: valid as Value, bytes: this.#encode(key, valid) })
      return await this.#patiently(this.#checked(key, value, use), end)
    } finally {
      timer?.cancel()
    }
  }

  #versioned(
    key: string,
    found: StoredValue | Absent,
    end: CallEnd,
  ): Versioned<Value> | undefined | Promise<Versioned<Value>> {
    if (found.value === undefined) return undefined
    const { revision, receipt } = found
    const value = this.#read(key, found.value, end)
    return value instanceof Promise
      ? value.then((late) => ({ value: late, revision, receipt }))
      : { value, revision, receipt }
  }

  #entry({ key, value, revision }: ScannedEntry, options: CallOptions): MapEntry<Value> | Promise<MapEntry<Value>> {
    if (this.#schema !== undefined) return this.#item({ key, value, revision }, value, endOfCall(this.#parts, options))
    try {
      return { key, value: this.#codec.decode(value) as Value, revision }
    } catch (error) {
      return unreadable({ key, revision }, error)
    }
  }

  #changed(change: Change, end: CallEnd): MapChange<Value> | Promise<MapChange<Value>> {
    return change.type === 'delete' ? change : this.#item(change, change.value, end)
  }

  async #item<Item extends { readonly key: string }>(
    item: Item,
    bytes: Uint8Array,
    end: CallEnd,
  ): Promise<Omit<Item, 'value'> & { readonly value: Value }> {
    try {
      return { ...item, value: await this.#read(item.key, bytes, end) }
    } catch (error) {
      // An abort or a timeout ends the loop over the map. A value that cannot be read throws only when it is accessed.
      const isOver = end.signal?.aborted === true || this.#parts.closed.aborted
      if (isOver || isTroupeError(error, 'TIMEOUT')) throw error
      return unreadable({ ...item }, error)
    }
  }

  /**
   * Returns when a call must end that reads a value. Only an asynchronous schema can wait, so a map without a schema
   * needs no deadline and reads no clock.
   */
  #endOfReading(options: CallOptions): CallEnd {
    return this.#schema === undefined ? NEVER : endOfCall(this.#parts, options)
  }

  #read(key: string, bytes: Uint8Array, end: CallEnd): Value | Promise<Value> {
    const value = this.#codec.decode(bytes)
    if (this.#schema === undefined) return value as Value
    return this.#patiently(validate(this.#schema, value, `the stored value of '${key}'`), end)
  }

  #patiently<Valid>(valid: Valid | Promise<Valid>, end: CallEnd): Valid | Promise<Valid> {
    if (!(valid instanceof Promise)) return valid
    const what = `the schema of '${this.name}'`
    const ended = within(valid, what, end, this.#parts)
    // A watch has no deadline, and its schema may never answer.
    return end.deadline === undefined ? within(ended, what, { signal: this.#parts.closed }, this.#parts) : ended
  }

  /** Returns the options of a call with its remaining time as `timeout`. */
  #remaining(options: CallOptions, { deadline }: ReturnType<typeof endOfCall>, conflict: unknown): CallOptions {
    const timeout = deadline - this.#parts.clock.now()
    if (timeout > 0) return { ...options, timeout }
    throw new TroupeError(
      'TIMEOUT',
      'map.update did not finish within its `timeout`, and changed nothing: try again, or allow more time',
      {
        cause: conflict,
      },
    )
  }
}

interface Changed<Value> {
  readonly value: Value
  readonly bytes: Uint8Array
}

/** Replaces a lock that was passed as the option `fence` by its name and token. Copies the options only then. */
function plainWrite(map: string, options: AnyWriteOptions): AnyWriteOptions {
  if (options.fence === undefined) return options
  refuseFence(map)
  return { ...options, ...plainFence(options.fence) }
}

/**
 * Refuses a fence for a map whose shards have intervals of keys: they could not divide what they know about fences.
 */
function refuseFence(map: string): void {
  if (!isRanged(map)) return
  throw invalidArgument(
    `\`fence\` cannot be used with '${map}', which is not sharded by hash: define the map without \`sharding\``,
  )
}

/** Returns the option `onMissing` for one loop. A shard can have several parts of a scan, and is reported once. */
function onceForEachShard(onMissing: ScanOptions['onMissing']): Pick<ScanOptions, 'onMissing'> {
  if (onMissing === undefined) return {}
  const reported = new Set<number>()
  return {
    onMissing: (missing) => {
      if (reported.has(missing.shard)) return
      reported.add(missing.shard)
      onMissing(missing)
    },
  }
}
