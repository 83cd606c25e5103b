/**
 * Collects the effects of a handler: the messages, records and changes that take effect together with the
 * acknowledgement.
 */

import { badArgument, invalidArgument, refuseUnknownOptions } from '../../base/argument.ts'
import { FLOW_HEADER, type Headers, PARENT_HEADER, REQUEST_HEADER } from '../../base/binary/headers.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import type { Millis } from '../../base/time.ts'
import { checkTotal } from '../../base/value/value-size.ts'
import type { CallOptions, Effect, ExpiryOptions, OutgoingRecord, TransactionEffect } from '../../contract/contract.ts'
import { NO_OPTIONS } from '../data/call.ts'
import { checkKeyOf, checkValue } from '../data/key.ts'
import { checkedExpiry, EXPIRY_OPTIONS, expiryOf, type Lifetime } from '../data/map/expiry.ts'
import type { MapDefinition } from '../data/map/map.ts'
import { checkDefinition, checkStrongMap, isName } from '../data/name.ts'
import { bytesOf, whenValid } from '../data/schema.ts'
import type { ValuesOption } from '../data/values.ts'
import { isLostResult, lostResult } from './lost-result.ts'
import { checkDueInTime, outgoingMessage, outgoingRecord, PUBLISH_OPTIONS, SEND_OPTIONS } from './outgoing.ts'
import type { MessageParts } from './parts.ts'
import type { QueueDefinition, SendOptions } from './queue.ts'
import type { SignalCall } from './signal-run.ts'
import type { PublishOptions, TopicDefinition } from './topic.ts'

const RESULT_OPTIONS: ReadonlySet<string> = new Set(['retention'])
const RESULT_KEEP_MS: Millis = 24 * 3_600_000
/** How long the result of a request is kept at least, so that its caller can still read it. */
const REQUESTED_KEEP_MS: Millis = 60_000

type Pending = Effect | Promise<Effect>
export type EffectParts = Pick<
  MessageParts,
  'codec' | 'clock' | 'driver' | 'trimmer' | 'definitions' | 'log' | 'signalEffect'
>

/** Throws for a key that transactions and handlers cannot use. */
export function checkEntry(map: Pick<MapDefinition<unknown>, 'kind' | 'name' | 'consistency'>, key: string): void {
  checkStrongMap('map', map)
  checkKeyOf(map.name, key)
}

/** Whether somebody may wait for the result of a message: it is a request, a flow, or the child of one. */
export function isAwaited(headers: Headers): boolean {
  return (headers[REQUEST_HEADER] ?? headers[PARENT_HEADER] ?? headers[FLOW_HEADER]) !== undefined
}

/** One text for a map and a key. */
export function entryName(map: string, key: string): string {
  return `${map}\0${key}`
}

/** The effects of one message. `Effect` in the driver contract says what can be combined. */
export class EffectBuffer {
  readonly #parts: EffectParts
  readonly #codec: MessageParts['codec']
  readonly #left: () => CallOptions
  readonly #pending: Pending[] = []
  /** The changes of maps by map and key. Only the last change of a key counts. */
  readonly #changes = new Map<string, Pending>()
  #result: Extract<Effect, { type: 'result' }> | undefined
  #hasResult = false
  /** The bytes of all values, and of the last value of each changed key. */
  #bytes = 0
  #sizes: Map<string, number> | undefined
  /** The written maps that have a `limit`. */
  #limited: Set<Lifetime & { readonly name: string }> | undefined
  /** Whether some effects wait for an asynchronous schema. */
  isAsync = false

  /** @param left returns the options of a call that ends with the transaction */
  constructor(parts: EffectParts, left: () => CallOptions = () => NO_OPTIONS) {
    this.#left = left
    this.#parts = parts
    this.#codec = parts.codec
  }

  /** The `entryName` of each changed key. */
  get changed(): readonly string[] {
    return [...this.#changes.keys()]
  }

  get isEmpty(): boolean {
    return this.#pending.length === 0 && this.#changes.size === 0 && this.#result === undefined
  }

  /** Whether a later handler could read these effects, or overtake one that has an order. */
  get keepsOrder(): boolean {
    return this.#changes.size > 0 || this.#pending.some(hasOrder)
  }

  send<Value, Input>(queue: QueueDefinition<Value, Input>, value: Input, options: SendOptions): void {
    refuseUnknownOptions('emit', options, SEND_OPTIONS)
    if (options.fence !== undefined) throw noFence('emit')
    checkDueInTime(options, this.#parts)
    const message = outgoingMessage(queue, value, options, this.#codec.for(queue))
    const { name, rules } = queue
    const effect = (sent: Awaited<typeof message>): Effect => ({ type: 'send', queue: { name, rules }, message: sent })
    this.#count(bytesOf(message, value))
    this.#add(message instanceof Promise ? message.then(effect) : effect(message))
  }

  set<Value, Input>(
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options: ExpiryOptions<Duration>,
  ): void {
    checkEntry(map, key)
    refuseUnknownOptions('set', options, EXPIRY_OPTIONS)
    const expiry = expiryOf(map, checkedExpiry(options), this.#parts.driver)
    const { name, schema } = map
    checkValue(key, value)
    const codec = this.#codec.for(map)
    const change = whenValid<Effect & { type: 'set' }>({ schema, codec }, value, `the value for '${key}'`, (valid) => ({
      type: 'set',
      map: name,
      key,
      value: codec.encode(valid),
      ...expiry,
    }))
    const bytes = bytesOf(change instanceof Promise ? change : change.value, value)
    const earlier = expiry.keepTtl === true ? this.changeOf(name, key) : undefined
    this.#change(map, key, earlier === undefined ? change : keepingTtl(earlier, change), bytes)
    if (map.limit !== undefined) this.#limited = (this.#limited ?? new Set()).add(map)
  }

  delete<Value, Input>(map: MapDefinition<Value, Input>, key: string): void {
    checkEntry(map, key)
    this.#change(map, key, { type: 'delete', map: map.name, key }, 0)
  }

  #change<Value, Input>(map: MapDefinition<Value, Input>, key: string, change: Pending, bytes: number): void {
    const passed = this.#parts.definitions?.use(map)?.pass(this.#left())
    const effect = passed === undefined ? change : Promise.all([change, passed]).then(([valid]) => valid)
    this.#watch(effect)
    const entry = entryName(map.name, key)
    this.#sizes ??= new Map()
    this.#count(bytes - (this.#sizes.get(entry) ?? 0))
    this.#sizes.set(entry, bytes)
    this.#changes.set(entry, effect)
  }

  publish<Value, Input>(topic: TopicDefinition<Value, Input>, value: Input, options: PublishOptions): void {
    checkDefinition('topic', topic, 'topic')
    refuseUnknownOptions('publish', options, PUBLISH_OPTIONS)
    if (options.fence !== undefined) throw noFence('publish')
    const record = outgoingRecord(topic, value, options, this.#codec.for(topic))
    const { name, rules } = topic
    const effect = (sent: OutgoingRecord): Effect => ({ type: 'publish', topic: { name, rules }, ...sent })
    this.#count(bytesOf(record, value))
    this.#add(record instanceof Promise ? record.then(effect) : effect(record))
  }

  signalRun(...signal: SignalCall): void {
    const { effect, bytes } = this.#parts.signalEffect(...signal)
    this.#count(bytes)
    this.#add(effect)
  }

  result(queue: ValuesOption, value: unknown, options: { readonly retention?: Duration }): void {
    refuseUnknownOptions('result', options, RESULT_OPTIONS)
    const { retention = RESULT_KEEP_MS } = options
    const keep = checkedDuration('retention', retention)
    this.#result = { type: 'result', value: this.#storable(queue, value), keep }
  }

  #storable(queue: ValuesOption, value: unknown): Uint8Array {
    if (value === undefined) return this.#codec.encode(value)
    if (isLostResult(value)) return this.#lost(value)
    try {
      return this.#codec.for(queue).encode(value)
    } catch (error) {
      return this.#lost(lostResult(error))
    }
  }

  /** Warns too, because nobody may wait for the result. The warning leaves out the reason, which may quote the value. */
  #lost(error: Error): Uint8Array {
    const message =
      'the result of a handler cannot be stored, or is too large for its flow: `queue.result` rejects with the reason'
    this.#parts.log?.addOnce('result', { level: 'warn', module: 'program', code: 'CONTENT_DROPPED', message })
    return this.#codec.encode(error)
  }

  /** Replaces a result that was too large for the waiting flow with an error. Returns false if no flow waits. */
  replaceResult(reason: unknown): boolean {
    const at = this.#pending.findIndex((effect) => !(effect instanceof Promise) && effect.type === 'arrive')
    const effect = this.#pending[at]
    if (effect === undefined || effect instanceof Promise || effect.type !== 'arrive') return false
    this.#pending[at] = { ...effect, value: this.#lost(lostResult(reason)) }
    return true
  }

  /** Adds the result that a waiting flow or caller needs: that of `result`, or else what the handler has returned. */
  addResult(queue: ValuesOption, headers: Headers, returned?: unknown): void {
    if (this.#hasResult) return
    this.#hasResult = true
    const result = this.#result ?? { type: 'result', value: this.#storable(queue, returned), keep: RESULT_KEEP_MS }
    const parent = headers[PARENT_HEADER]
    if (parent !== undefined) this.#add({ type: 'arrive', parent, value: result.value })
    const least = headers[REQUEST_HEADER] === undefined ? 0 : REQUESTED_KEEP_MS
    this.#result = { ...result, keep: Math.max(result.keep, least) }
  }

  /** Whether the key with this `entryName` is changed. */
  changes(name: string): boolean {
    return this.#changes.has(name)
  }

  /** Returns the latest change of a key, if there is one. */
  changeOf(map: string, key: string): Pending | undefined {
    return this.#changes.size === 0 ? undefined : this.#changes.get(entryName(map, key))
  }

  /** Returns the latest change of each key of a map. */
  changesOf(map: string): readonly Promise<Effect>[] {
    const prefix = entryName(map, '')
    return [...this.#changes].filter(([name]) => name.startsWith(prefix)).map(([, change]) => Promise.resolve(change))
  }

  /** Returns all effects. Rejects if a value does not fit its schema. */
  async all(): Promise<Effect[]> {
    const effects = await Promise.all([...this.#changes.values(), ...this.#pending])
    return this.#result === undefined ? effects : [...effects, this.#result]
  }

  /** Returns the effects of a transaction without a message, which has no result. Only `isAsync` makes it a promise. */
  withoutResult(): readonly TransactionEffect[] | Promise<readonly TransactionEffect[]> {
    if (this.isAsync) return this.all().then((effects) => effects.filter(isOfTransaction))
    return [...this.#changes.values(), ...this.#pending].filter(isOfTransaction)
  }

  /** Lets the written maps that have a `limit` drop keys. Call it when the commit has ended, with success or not. */
  noteWritten(): void {
    for (const map of this.#limited ?? []) this.#parts.trimmer.written(map)
  }

  #count(bytes: number): void {
    this.#bytes = checkTotal('a transaction or a handler', this.#bytes + bytes)
  }

  #add(effect: Pending): void {
    this.#watch(effect)
    this.#pending.push(effect)
  }

  /**
   * Keeps a rejected effect from counting as an unhandled rejection, because `all` awaits the effects only after the
   * handler has returned.
   */
  #watch(effect: Pending): void {
    if (!(effect instanceof Promise)) return
    this.isAsync = true
    effect.catch(() => undefined)
  }
}

/** An effect that still waits for its schema may have a key. */
function hasOrder(effect: Pending): boolean {
  if (effect instanceof Promise) return true
  if (effect.type === 'send') return effect.message.key !== '' || effect.message.deduplication !== undefined
  return effect.type === 'publish' && effect.key !== ''
}

function isOfTransaction(effect: Pending): effect is Exclude<Effect, { type: 'result' | 'arrive' }> {
  return !(effect instanceof Promise) && effect.type !== 'result' && effect.type !== 'arrive'
}

/** Gives a write with `keepTtl` the time that the change which it replaces would have left. */
function keepingTtl(earlier: Pending, later: Pending): Pending {
  if (earlier instanceof Promise || later instanceof Promise)
    return Promise.all([earlier, later]).then((both) => keepingTtl(...both))
  if (later.type !== 'set') return later
  return earlier.type === 'set' ? { ...earlier, value: later.value } : { ...later, keepTtl: false }
}

function noFence(call: string): Error {
  return invalidArgument(
    `${call} takes no \`fence\` in a handler: leave it out, because the message's own lease fences its effects`,
  )
}

const EFFECT_LENGTH = 64

/**
 * Makes a key by which a receiver outside Troupe detects a repeated effect. The key has at most 255 characters, which
 * payment providers accept.
 *
 * @param source the name of the queue or entity
 * @param run the same whenever the work is done again
 */
export function idempotencyKeyOf(source: string, run: string, effect: string): string {
  if (typeof effect !== 'string' || !isName(effect) || effect.length > EFFECT_LENGTH)
    throw badArgument('the name of an effect', `1 to ${EFFECT_LENGTH} characters of A-Z a-z 0-9 . _ : / -`, effect)
  return `${source}/${run}/${effect}`
}
