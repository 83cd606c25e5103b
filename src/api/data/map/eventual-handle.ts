/** Implements the handles of eventually consistent maps, one for each way to merge values. */

import { badArgument, checkFunction, checkIntegerOrInfinity } from '../../../base/argument.ts'
import { equalBytes } from '../../../base/binary/bytes.ts'
import { timeOfStamp } from '../../../base/causality/hybrid-clock.ts'
import { TroupeError } from '../../../base/error.ts'
import type { ValueCodec } from '../../../base/value/codec.ts'
import { mapStream } from '../../../call/map-stream.ts'
import type {
  EventualItem,
  EventualMaps,
  EventualOptions,
  EventualStep,
  EventualWritten,
} from '../../../contract/contract.ts'
import { KIND } from '../../../contract/model/eventual/item.ts'
import { checkWhole, isLeftOut } from '../../../contract/model/eventual/page.ts'
import { CALL_OPTIONS, callOf, checkCall, NO_OPTIONS } from '../call.ts'
import { type CrdtTarget, newestFirst, OtherType, pointerOf } from '../crdt/crdt.ts'
import { checkKey, checkValue, rangeOf } from '../key.ts'
import { unreadable, validate, whenValid } from '../schema.ts'
import { changesOf, contextOf, readContext, readToken, tokenOf, WriteTokens } from './change-text.ts'
import type {
  ConflictingValue,
  CrdtMap,
  CrdtMapDefinition,
  EventualCallOptions,
  EventualDeletion,
  EventualGetOptions,
  EventualMap,
  EventualMapDefinition,
  EventualMapScanOptions,
  EventualResult,
  EventualValue,
  EventualValues,
  EventualWriteOptions,
  KeepBothMap,
  KeepBothMapDefinition,
  MapConflict,
} from './eventual-map.ts'
import type { HandleParts } from './map-handle.ts'
import { checkReceipt, type WithReceipt } from './map-options.ts'

const CALL: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'after'])
const READ: ReadonlySet<string> = new Set([...CALL, 'receipt'])
const WRITE: ReadonlySet<string> = new Set([...CALL, 'context'])
const SCAN: ReadonlySet<string> = new Set([...CALL, 'prefix', 'from', 'until', 'limit'])

type Parts = HandleParts
type Steps = readonly EventualStep[]
type AnyDefinition<Value, Input> =
  | EventualMapDefinition<Value, Input>
  | KeepBothMapDefinition<Value, Input>
  | CrdtMapDefinition<Value, unknown>

/** The result of a read before its values are decoded. */
interface Found extends EventualResult {
  readonly items: readonly EventualItem[]
  readonly context: string
}

/** The common calls. Each kind of map reads values in its own way. */
abstract class Handle<Value, Input> {
  readonly name: string
  protected readonly codec: ValueCodec
  protected readonly definition: AnyDefinition<Value, Input>
  readonly #maps: EventualMaps
  readonly #tokens = new WriteTokens()
  readonly #parts: Parts

  constructor(definition: AnyDefinition<Value, Input>, parts: Parts) {
    this.name = definition.name
    this.definition = definition
    this.codec = parts.codec
    this.#parts = parts
    this.#maps = parts.driver.eventualMaps
  }

  async delete(key: string, options: EventualWriteOptions = NO_OPTIONS): Promise<EventualDeletion> {
    checkKey(key)
    checkCall('map.delete', options, WRITE)
    const { change, receipt, hasFound } = await this.#delete(key, options)
    return { token: this.#tokens.of(options.after, change), receipt, existed: hasFound }
  }

  /** With a context, deletes only the values that the caller has read. */
  #delete(key: string, options: EventualWriteOptions): Promise<EventualWritten> {
    const { merge } = this.definition
    const step: EventualStep =
      merge === 'last-writer-wins' ? { type: 'newest', value: undefined } : { type: 'remove', path: '' }
    if (options.context === undefined) return this.#send(key, [step], options)
    const read = readContext(this.name, key, options.context)
    if (read.length === 0 || merge === 'keep-both' || typeof merge === 'function') return this.#send(key, [], options)
    if (merge === 'last-writer-wins') return this.#send(key, [step], options)
    // The node needs the sums of the counters that were read.
    return this.#send(key, [step], { ...options, after: tokenOf(options.after, read) })
  }

  conflicts(options: EventualMapScanOptions = NO_OPTIONS): AsyncIterable<MapConflict<Value>> {
    return mapStream(
      () => this.#scan('map.conflicts', options, true),
      async ({ key, items }) => {
        const shown = newestFirst(items).filter((item) => !isLeftOut(item))
        const values = await Promise.all(shown.map((item) => this.#conflicting(key, item)))
        return { key, values, context: contextOf(this.name, key, items) }
      },
    )
  }

  protected async read(key: string, options: EventualGetOptions): Promise<Found | undefined> {
    checkKey(key)
    checkCall('map.get', options, READ)
    checkReceipt(options)
    const isNewest = this.definition.merge === 'last-writer-wins'
    const { items, seen, receipt } = await this.#maps.read(this.name, key, { ...callWith(options), isNewest })
    if (items.length === 0 && options.receipt !== true) return undefined
    const { name } = this
    return {
      items,
      receipt,
      // Make the two texts only when they are read, because most callers need neither.
      get token() {
        return tokenOf(options.after, changesOf(items), seen)
      },
      get context() {
        return contextOf(name, key, items)
      },
    }
  }

  protected write(key: string, steps: Steps | Promise<Steps>, options: EventualWriteOptions): Promise<EventualResult> {
    return this.#send(key, steps, options).then(({ change, receipt }) => ({
      token: this.#tokens.of(options.after, change),
      receipt,
    }))
  }

  /** Sends a write once its value is checked, and after the earlier writes of the key. */
  #send(key: string, value: Steps | Promise<Steps>, options: EventualWriteOptions): Promise<EventualWritten> {
    const { writes } = this.#parts
    if (!(value instanceof Promise) && writes.isFree(this.name, key)) return this.#sendNow(key, value, options)
    const write = { map: this.name, key, value, options }
    return writes.enter(write, this.#parts, (steps, left) => this.#sendNow(key, steps, left))
  }

  #sendNow(key: string, steps: Steps, options: EventualWriteOptions): Promise<EventualWritten> {
    const context = readContext(this.name, key, options.context)
    return this.#maps.write(this.name, key, { steps, context }, callWith(options))
  }

  /** Yields an item for each key. If its value cannot be read, reading `value` or `values` throws. */
  protected entries<Entry extends object>(
    options: EventualMapScanOptions,
    make: (items: readonly EventualItem[], key: string) => Promise<Entry>,
  ): AsyncIterable<{ readonly key: string } & Entry> {
    return mapStream(
      () => this.#scan('map.scan', options, false),
      async ({ key, items }) => {
        try {
          return { key, ...(await make(items, key)) }
        } catch (error) {
          const name = this.definition.merge === 'keep-both' ? 'values' : 'value'
          return unreadable({ key }, error, name) as unknown as { readonly key: string } & Entry
        }
      },
    )
  }

  /** Decodes the whole value of a key. Refuses a part of a `crdt` value. */
  protected valueOf(key: string, item: EventualItem): Promise<Value> {
    return item.path === '' ? this.#decode(key, item) : Promise.reject(this.otherType(key))
  }

  /** Decodes a value, and checks it by the schema. */
  async #decode(key: string, item: EventualItem): Promise<Value> {
    const { value } = item
    checkWhole(this.name, key, [item])
    if (value.length === 0) throw this.otherType(key)
    const decoded = this.codec.decode(value)
    const { schema } = this.definition
    if (schema === undefined) return decoded as Value
    return validate(schema, decoded, `the stored value of '${key}'`)
  }

  /** Checks a value by the schema, and returns the step that writes it. */
  protected stepsOf(key: string, value: Input, type: 'newest' | 'replace' | 'beside'): Steps | Promise<Steps> {
    const { schema } = this.definition
    if (schema === undefined) return [stepOf(type, this.#encode(key, value))]
    const gate = { schema, codec: this.codec }
    return whenValid(gate, value, `the value for '${key}'`, (valid) => [stepOf(type, this.#encode(key, valid))])
  }

  #encode(key: string, value: unknown): Uint8Array {
    checkValue(key, value)
    return this.codec.encode(value, undefined, this.#parts.pool)
  }

  protected otherType(key: string): TroupeError {
    return new TroupeError(
      'CONFLICT',
      `the key '${key}' has a value of another type, because the map '${this.name}' was defined with another \`merge\`: use one definition everywhere`,
      { details: { map: this.name, key } },
    )
  }

  #scan(call: string, options: EventualMapScanOptions, isContested: boolean): ReturnType<EventualMaps['scan']> {
    checkCall(call, options, SCAN)
    const { prefix, from, until, limit = Number.POSITIVE_INFINITY } = options
    checkIntegerOrInfinity('limit', limit, 0)
    const isNewest = this.definition.merge === 'last-writer-wins'
    const range = rangeOf(prefix, from, until)
    return this.#maps.scan(this.name, range, { ...callWith(options), limit, isNewest, isContested })
  }

  async #conflicting(key: string, item: EventualItem): Promise<ConflictingValue<Value>> {
    const place = { writtenAt: timeOfStamp(item.stamp), path: pointerOf(item) }
    if (item.kind === KIND.deletion) return { ...place, isDeletion: true, value: undefined }
    return { ...place, isDeletion: false, value: await this.#decode(key, item) }
  }
}

export class EventualHandle<Value, Input> extends Handle<Value, Input> implements EventualMap<Value, Input> {
  readonly #merge: EventualMapDefinition<Value, Input>['merge']

  constructor(definition: EventualMapDefinition<Value, Input>, parts: Parts) {
    super(definition, parts)
    this.#merge = definition.merge
  }

  get(key: string, options: EventualGetOptions & WithReceipt): Promise<EventualValue<Value | undefined>>
  get(key: string, options?: EventualGetOptions): Promise<EventualValue<Value> | undefined>
  async get(
    key: string,
    options: EventualGetOptions = NO_OPTIONS,
  ): Promise<EventualValue<Value | undefined> | undefined> {
    const found = await this.read(key, options)
    return found && withValue(found, found.items.length === 0 ? undefined : await this.#value(found.items, key))
  }

  /** This is the hot path, and no `async` function, which would cost another promise. */
  set(key: string, value: Input, options: EventualWriteOptions = NO_OPTIONS): Promise<EventualResult> {
    try {
      checkKey(key)
      checkCall('map.set', options, WRITE)
      // A write with a context keeps the values that the writer has not read.
      const merged = options.context === undefined ? 'replace' : 'beside'
      return this.write(key, this.stepsOf(key, value, this.#merge === 'last-writer-wins' ? 'newest' : merged), options)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  scan(options: EventualMapScanOptions = NO_OPTIONS): AsyncIterable<{ readonly key: string; readonly value: Value }> {
    return this.entries(options, async (items, key) => ({ value: await this.#value(items, key) }))
  }

  async #value(items: readonly EventualItem[], key: string): Promise<Value> {
    const sorted = newestFirst(items)
    const [newest] = sorted
    if (newest === undefined)
      throw new TroupeError('INTERNAL', 'the engine has returned a key without a value: please report this bug')
    const merge = this.#merge
    if (sorted.length === 1 || merge === 'last-writer-wins') return this.valueOf(key, newest)
    // Decode the values for each run, because the function might change them.
    const run = async (): Promise<Value> => {
      const values = await Promise.all(sorted.toReversed().map((item) => this.valueOf(key, item)))
      try {
        return merge(values)
      } catch (cause) {
        throw this.#unmerged(key, 'has thrown an error', cause)
      }
    }
    const value = await run()
    const again = await run()
    if (value === undefined) throw this.#unmerged(key, 'has returned undefined')
    if (!equalBytes(this.codec.encode(value), this.codec.encode(again)))
      throw this.#unmerged(key, 'has returned two results for the same values')
    return value
  }

  #unmerged(key: string, why: string, cause?: unknown): TroupeError {
    return new TroupeError(
      'CONFLICT',
      `the merge function of map '${this.name}' ${why} for the key '${key}': correct it, or settle the conflict with \`set\` and the \`context\` that \`conflicts\` shows`,
      { details: { map: this.name, key }, cause },
    )
  }
}

export class KeepBothHandle<Value, Input> extends Handle<Value, Input> implements KeepBothMap<Value, Input> {
  get(key: string, options: EventualGetOptions & WithReceipt): Promise<EventualValues<Value>>
  get(key: string, options?: EventualGetOptions): Promise<EventualValues<Value> | undefined>
  async get(key: string, options: EventualGetOptions = NO_OPTIONS): Promise<EventualValues<Value> | undefined> {
    const found = await this.read(key, options)
    if (found === undefined) return undefined
    const values = await this.#values(found.items, key)
    return {
      values,
      receipt: found.receipt,
      get token() {
        return found.token
      },
      get context() {
        return found.context
      },
    }
  }

  async set(key: string, value: Input, options: EventualWriteOptions = NO_OPTIONS): Promise<EventualResult> {
    checkKey(key)
    checkCall('map.set', options, WRITE)
    return this.write(key, this.stepsOf(key, value, 'beside'), options)
  }

  scan(
    options: EventualMapScanOptions = NO_OPTIONS,
  ): AsyncIterable<{ readonly key: string; readonly values: readonly Value[] }> {
    return this.entries(options, async (items, key) => ({ values: await this.#values(items, key) }))
  }

  #values(items: readonly EventualItem[], key: string): Promise<readonly Value[]> {
    return Promise.all(newestFirst(items).map((item) => this.valueOf(key, item)))
  }
}

export class CrdtHandle<Value, Draft> extends Handle<Value, never> implements CrdtMap<Value, Draft> {
  readonly #type: CrdtMapDefinition<Value, Draft>['merge']

  constructor(definition: CrdtMapDefinition<Value, Draft>, parts: Parts) {
    super(definition, parts)
    this.#type = definition.merge
  }

  get(key: string, options: EventualGetOptions & WithReceipt): Promise<EventualValue<Value | undefined>>
  get(key: string, options?: EventualGetOptions): Promise<EventualValue<Value> | undefined>
  async get(
    key: string,
    options: EventualGetOptions = NO_OPTIONS,
  ): Promise<EventualValue<Value | undefined> | undefined> {
    const found = await this.read(key, options)
    return found && withValue(found, found.items.length === 0 ? undefined : this.#value(found.items, key))
  }

  async change(
    key: string,
    change: (draft: Draft) => void,
    options: EventualCallOptions = NO_OPTIONS,
  ): Promise<EventualResult> {
    checkKey(key)
    checkFunction('change', change)
    checkCall('map.change', options, CALL)
    const target: CrdtTarget = { steps: [], path: '', codec: this.codec }
    const result: unknown = change(this.#type.draft(target))
    if (result instanceof Promise) {
      result.catch(() => undefined)
      throw badArgument('the result of `change`', 'undefined', result, { remedy: 'the function must not be async' })
    }
    return this.write(key, target.steps.slice(), options)
  }

  scan(options: EventualMapScanOptions = NO_OPTIONS): AsyncIterable<{ readonly key: string; readonly value: Value }> {
    return this.entries(options, async (items, key) => ({ value: this.#value(items, key) }))
  }

  #value(items: readonly EventualItem[], key: string): Value {
    checkWhole(this.name, key, items)
    try {
      return this.#type.read({ items, path: '', codec: this.codec })
    } catch (error) {
      throw error instanceof OtherType ? this.otherType(key) : error
    }
  }
}

function stepOf(type: 'newest' | 'replace' | 'beside', value: Uint8Array): EventualStep {
  return type === 'replace' ? { type, path: '', value } : { type, value }
}

function callWith(options: EventualCallOptions): EventualOptions {
  return options.after === undefined ? callOf(options) : { ...callOf(options), after: readToken(options.after) }
}

function withValue<Value>(found: Found, value: Value): EventualValue<Value> {
  return {
    value,
    receipt: found.receipt,
    get token() {
      return found.token
    },
    get context() {
      return found.context
    },
  }
}
