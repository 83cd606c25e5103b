/** One run of a transaction's function: it remembers the reads, collects the changes, and commits them. */

import { defined, invalidArgument } from '../../base/argument.ts'
import { NO_BYTES } from '../../base/binary/bytes.ts'
import type { Duration } from '../../base/duration.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { TRANSACTION_LIMIT } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import { forCaller } from '../../call/caller-stack.ts'
import { publicCall } from '../../call/public-call.ts'
import type {
  Absent,
  CallOptions,
  ExpiryOptions,
  Fence,
  KeyReadOptions,
  Place,
  Reserved,
  ScannedEntry,
  StoredValue,
  TransactionEffect,
  Turn,
} from '../../contract/contract.ts'
import { haveOneMoment } from '../../contract/convention/moment.ts'
import { NO_OPTIONS, plainFence } from '../data/call.ts'
import type { MapDefinition, MapEntry, Versioned } from '../data/map/map.ts'
import type { HandleParts } from '../data/map/map-handle.ts'
import type { UpdateQueues } from '../data/map/update-queue.ts'
import { ALL_KEYS } from '../data/map/write-queue.ts'
import { checkStrongMap } from '../data/name.ts'
import { unreadable, validate } from '../data/schema.ts'
import { type CallEnd, within } from '../data/waiting.ts'
import { checkEntry, EffectBuffer, entryName } from '../message/effects.ts'
import type { MessageParts } from '../message/parts.ts'
import type { QueueDefinition, SendOptions } from '../message/queue.ts'
import { isKeyConflict, tracedEffects } from '../message/settlement.ts'
import type { SignalCall, SignalRun } from '../message/signal-run.ts'
import type { PublishOptions, TopicDefinition } from '../message/topic.ts'
import { type Scan, Scans, scanOf, type TransactionScanOptions } from './scan.ts'

/** The access of a function to its transaction. It may use any keys of any strong maps. */
export interface Transaction {
  /**
   * Reads a key: the value that this transaction has set, or the stored one. Resolves with undefined for an absent key.
   * Each read of a key gives the same value. The transaction runs again if somebody changes the key before the commit.
   */
  get<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string): Promise<Value | undefined>
  /**
   * Reads the entries of a range in key order, with this transaction's own changes. An entry that it has set has the
   * revision 0. The transaction runs again if a key in the range is added, changed or deleted, or expires, before the
   * commit. The scans of a transaction read at most 10,000 entries together. A `value` that cannot be read throws when
   * you access it, as in `map.scan`.
   *
   * @example
   * if ((await t.scan(bookings, { prefix: 'room-1/', limit: 1 })).length === 0) t.set(bookings, 'room-1/ann', booking)
   */
  scan<Value, Input>(
    this: void,
    map: MapDefinition<Value, Input>,
    options?: TransactionScanOptions,
  ): Promise<MapEntry<Value>[]>
  /** Writes a key when the transaction commits. `ttl` and `keepTtl` work as in `map.set`. */
  set<Value, Input>(
    this: void,
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options?: ExpiryOptions<Duration>,
  ): void
  /** Deletes a key when the transaction commits. */
  delete<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string): void
  /** Sends a message to any queue when the transaction commits. It arrives exactly once, perhaps a moment later. */
  emit<Value, Input>(this: void, queue: QueueDefinition<Value, Input>, value: Input, options?: SendOptions): void
  /** Signals a run when the transaction commits. The signal arrives exactly once, or becomes a dead letter. */
  readonly signalRun: SignalRun
  /** Publishes a record to any topic when the transaction commits. It arrives exactly once, perhaps a moment later. */
  publish<Value, Input>(this: void, topic: TopicDefinition<Value, Input>, value: Input, options?: PublishOptions): void
}

export type TransactionParts = HandleParts &
  Pick<MessageParts, 'tracer' | 'random' | 'definitions' | 'signalEffect'> & { readonly updates: UpdateQueues }

/** The parts of a transaction that all its runs share. */
export interface TransactionCall {
  readonly parts: TransactionParts
  readonly end: CallEnd & { readonly deadline: Millis }
  /** The key in whose shard the transaction commits, if the caller has chosen one. */
  readonly place: Place | undefined
  readonly fence: Fence | undefined
  /** Commits the changes instead of the driver. */
  readonly commit?: (effects: readonly TransactionEffect[]) => Promise<void>
}

interface Read extends Place {
  readonly found: StoredValue | Absent
}

/** Keys by their `entryName`, as they were at one moment of the call or during the run's turn. */
export type Snapshot = ReadonlyMap<string, Read>

const ANYWHERE: Place = { map: '', key: '' }
/** After these errors of `transactions.read`, single reads and a commit can still succeed. */
const NO_SNAPSHOT = ['UNSUPPORTED', 'TOO_LARGE', 'CONFLICT'] as const

/** The methods of `Transaction` are bound, because functions destructure their argument. */
export class TransactionRun implements Transaction {
  /** Whether the function must run again, because a key that it has read has changed or is about to. */
  hasConflict = false
  /** Whether the run has given way to another call of this program, without asking the engine. */
  hasYielded = false
  /** How long the function has taken. */
  durationMs: Millis = 0
  /** The snapshot that has shown the conflict, if one has. */
  newer: Snapshot | undefined
  readonly #call: TransactionCall
  readonly #snapshot: Snapshot | undefined
  readonly #turn: Turn | undefined
  /** The `count` of the program's queued writes when the transaction began. */
  readonly #writeCount: number
  readonly #effects: EffectBuffer
  readonly #reads = new Map<string, Read>()
  /** The keys that the function has read or changed. */
  readonly #keys = new Set<string>()
  #scans: Scans | undefined
  /** The number of messages, records and scans. */
  #unkeyed = 0
  #isOver = false
  /** Whether the values of all reads fit into the memory together. */
  #keepsValues = true

  constructor(call: TransactionCall, snapshot: Snapshot | undefined, turn: Turn | undefined, writeCount: number) {
    this.#writeCount = writeCount
    this.#call = call
    this.#turn = turn
    this.#snapshot = snapshot
    this.#effects = new EffectBuffer(call.parts, () => this.#left())
  }

  get get(): Transaction['get'] {
    return (map, key) => this.#get(map, key)
  }

  get scan(): Transaction['scan'] {
    return publicCall((map, options = NO_OPTIONS) => this.#scan(map, options))
  }

  get set(): Transaction['set'] {
    return publicCall((map, key, value, options = NO_OPTIONS) => this.#forKey(map, key).set(map, key, value, options))
  }

  get delete(): Transaction['delete'] {
    return publicCall((map, key) => this.#forKey(map, key).delete(map, key))
  }

  get emit(): Transaction['emit'] {
    return publicCall((queue, value, options = NO_OPTIONS) => this.#forUnkeyed().send(queue, value, options))
  }

  get signalRun(): Transaction['signalRun'] {
    return publicCall((...signal: SignalCall) => this.#forUnkeyed().signalRun(...signal))
  }

  get publish(): Transaction['publish'] {
    return publicCall((topic, value, options = NO_OPTIONS) => this.#forUnkeyed().publish(topic, value, options))
  }

  /** The names of the keys that the function has read or changed. */
  get keys(): readonly string[] {
    return [...this.#keys]
  }

  /** The keys and ranges for which the next run needs its turn in the engine, by their names. */
  get wanted(): ReadonlyMap<string, Reserved> {
    const changed = new Set(this.changed)
    const keys = this.keys.map((name) => [name, { ...placeOfEntry(name), isWritten: changed.has(name) }] as const)
    return new Map([...keys, ...(this.#scans?.wanted(this.changed.map(placeOfEntry)) ?? [])])
  }

  /** The names of the keys that the function has changed. */
  get changed(): readonly string[] {
    return this.#effects.changed
  }

  /**
   * Runs the function, and commits its changes.
   *
   * @param isReserved says whether another transaction of this program has its turn for a key
   */
  async run<Result>(
    use: (transaction: Transaction) => Result | Promise<Result>,
    isReserved: (name: string) => boolean,
  ): Promise<Result> {
    const { parts, end } = this.#call
    const began = parts.clock.now()
    let result: Result
    let effects: readonly TransactionEffect[]
    try {
      result = await within(Promise.resolve(use(this)), 'the function of the transaction', end, parts)
      this.#isOver = true
      const all = this.#effects.withoutResult()
      effects = all instanceof Promise ? await within(all, 'the schema of a value', end, parts) : all
    } catch (error) {
      this.#isOver = true
      this.durationMs = parts.clock.now() - began
      // The function may have thrown because another client changed two keys between its reads of them.
      if (end.signal?.aborted !== true && parts.clock.now() < end.deadline) await this.#checkReads()
      throw error
    }
    this.durationMs = parts.clock.now() - began
    this.hasYielded = this.#turn === undefined && this.#reads.size > 0 && this.changed.some(isReserved)
    if (effects.length === 0) await this.#checkReads()
    else if (this.hasYielded) throw this.#conflict()
    else await this.#commit(tracedEffects(parts.tracer, effects))
    return result
  }

  /** Reads a key with its revision, without the changes of this run. Tools need this, and programs do not. */
  async entry(map: MapDefinition<unknown>, key: string): Promise<Versioned<unknown> | undefined> {
    const { found } = await this.#read(map.name, key, this.#use(map, key))
    return found.value === undefined ? undefined : { ...found, value: this.#call.parts.codec.decode(found.value) }
  }

  /**
   * Reads the revision of a key, 0 if it is absent, and forgets its value. So a tool must call `entry` for a key first, if
   * it needs both.
   */
  async revision(map: MapDefinition<unknown>, key: string): Promise<bigint> {
    const name = this.#use(map, key)
    this.#keepsValues = false
    const read = await this.#read(map.name, key, name)
    if (read.found.value !== undefined && !this.#isOver)
      this.#reads.set(name, { ...read, found: { ...read.found, value: NO_BYTES } })
    return revisionOf(read)
  }

  /** Reads the keys of this run again, all at one moment. Resolves with undefined if the driver cannot. */
  async readAgain(): Promise<Snapshot | undefined> {
    if (this.#reads.size < 2 || !this.#keepsValues) return undefined
    const places = Array.from(this.#reads.values(), ({ map, key, found }) => ({ map, key, seen: found }))
    try {
      const all = await this.#call.parts.driver.transactions.read?.(places, this.#left())
      if (all === undefined) return undefined
      const reads = places.flatMap((place, at) =>
        all[at] === undefined ? [] : { map: place.map, key: place.key, found: all[at] },
      )
      return new Map(reads.map((read) => [entryName(read.map, read.key), read]))
    } catch (error) {
      if (isTroupeError(error, ...NO_SNAPSHOT)) return undefined
      throw error
    }
  }

  /** Reads the keys of this run again in one round, while a turn holds them. Only a commit proves that they fit together. */
  async readHeld(): Promise<Snapshot | undefined> {
    if (!this.#keepsValues) return undefined
    const read = async ([name, { map, key }]: readonly [string, Place]): Promise<readonly [string, Read]> => {
      const found = await this.#call.parts.driver.maps.get(map, key, this.#latest())
      return [name, { map, key, found }]
    }
    return new Map(await Promise.all(Array.from(this.#reads, read)))
  }

  /** Throws unless all keys had the values that the function has read at one moment. One key alone is always valid. */
  async #checkReads(): Promise<void> {
    if (this.#scans !== undefined && this.#scans.expected.length > 0) return this.#commit([])
    if (this.#reads.size < 2) return
    if (this.#call.fence !== undefined || this.#turn !== undefined) return this.#commit([])
    if (this.#agreesWith(this.#snapshot) || haveOneMoment(Array.from(this.#reads.values(), ({ found }) => found)))
      return
    const newer = await this.readAgain()
    if (newer === undefined) return this.#commit([])
    if (this.#agreesWith(newer)) return
    this.newer = newer
    throw this.#conflict()
  }

  #agreesWith(snapshot: Snapshot | undefined): boolean {
    return [...this.#reads].every(([name, read]) => {
      const other = snapshot?.get(name)
      return other !== undefined && revisionOf(other) === revisionOf(read)
    })
  }

  /** Commits the effects if nobody has changed the keys that the function has read. */
  async #commit(effects: readonly TransactionEffect[]): Promise<void> {
    const { parts, fence, commit } = this.#call
    const all: TransactionEffect[] = [...(this.#scans?.expected ?? [])]
    for (const [name, read] of this.#reads) {
      const { map, key } = read
      if (!this.#effects.changes(name)) all.push({ type: 'expect', map, key, ifRevision: revisionOf(read) })
    }
    for (const effect of effects) {
      all.push(this.#conditional(effect))
      if ('map' in effect && 'key' in effect && !parts.writes.isFree(effect.map, effect.key))
        await this.#afterEarlierWrites(effect)
    }
    if (this.#turn !== undefined && all[0] !== undefined) all[0] = { ...all[0], turn: this.#turn }
    try {
      const options = fence === undefined ? this.#left() : { ...this.#left(), ...plainFence(fence) }
      if (commit !== undefined && effects.length > 0) await commit(all)
      else await parts.driver.transactions.commit(this.#placeOf(all), all, options)
    } catch (error) {
      this.hasConflict = isKeyConflict(error)
      throw error
    } finally {
      this.#effects.noteWritten()
    }
  }

  /** A driver without `read` may know only transactions in one shard, and needs a key of it. */
  #placeOf(effects: readonly TransactionEffect[]): Place {
    const { place, parts } = this.#call
    if (place !== undefined || parts.driver.transactions.read !== undefined) return place ?? ANYWHERE
    const { map, key } = effects.find((effect) => 'map' in effect && 'key' in effect) ?? ANYWHERE
    return { map, key }
  }

  async #get<Value, Input>(map: MapDefinition<Value, Input>, key: string): Promise<Value | undefined> {
    const { parts, end } = this.#call
    try {
      const name = this.#use(map, key)
      const change = this.#effects.changeOf(map.name, key)
      if (change !== undefined) {
        const changed = await change
        return changed.type === 'set' ? (parts.codec.decode(changed.value) as Value) : undefined
      }
      const gate = parts.definitions?.use(map)
      if (gate !== undefined) await gate.pass(this.#left())
      const read = this.#scans?.find(map.name, key) ?? (await this.#read(map.name, key, name)).found
      // A scan may have answered during the read.
      const { value } = this.#scans?.find(map.name, key) ?? read
      const stored = value === undefined ? undefined : this.#storedValue(map, key, value)
      return stored instanceof Promise ? await stored : stored
    } catch (error) {
      return forCaller(Promise.reject(error), end.signal)
    }
  }

  async #scan<Value, Input>(
    map: MapDefinition<Value, Input>,
    options: TransactionScanOptions,
  ): Promise<MapEntry<Value>[]> {
    const { parts, end } = this.#call
    checkStrongMap('map', map)
    const scan = scanOf(map.name, options)
    const changing = Promise.all(this.#forUnkeyed().changesOf(map.name))
    const changes = await (this.#effects.isAsync ? within(changing, 'the schema of a value', end, parts) : changing)
    await parts.definitions?.use(map)?.pass(this.#left())
    if (!parts.writes.isFree(map.name, ALL_KEYS)) await this.#afterEarlierWrites({ map: map.name, key: ALL_KEYS })
    this.#scans ??= new Scans({ fetch: (asked) => this.#fetch(asked), readsOf: (name) => this.#readsOf(name) })
    const entries: MapEntry<Value>[] = []
    for (const { value: bytes, ...entry } of await this.#scans.scan(scan, changes)) {
      try {
        const isOwn = entry.revision === 0n
        const value = isOwn ? (parts.codec.decode(bytes) as Value) : await this.#storedValue(map, entry.key, bytes)
        entries.push({ ...entry, value })
      } catch (error) {
        if (end.signal?.aborted === true || parts.closed.aborted || isTroupeError(error, 'TIMEOUT')) throw error
        entries.push(unreadable(entry, error))
      }
    }
    return entries
  }

  #fetch({ map, from, until, reverse, limit }: Scan): AsyncIterable<ScannedEntry> {
    const { transactions, name } = this.#call.parts.driver
    if (transactions.scan !== undefined)
      return transactions.scan(map, { from, until }, { ...this.#left(), reverse, limit })
    throw new TroupeError(
      'UNSUPPORTED',
      `the driver '${name}' cannot scan a range in a transaction: read single keys, or use Troupe's own engine or PostgreSQL`,
      { details: { driver: name } },
    )
  }

  *#readsOf(name: string): Iterable<readonly [string, ScannedEntry | undefined]> {
    for (const { map, key, found } of this.#reads.values()) {
      if (map !== name) continue
      if (found.value === undefined) yield [key, undefined]
      else yield [key, { key, value: found.value, revision: found.revision, ...defined({ ttl: found.ttl }) }]
    }
  }

  #storedValue<Value, Input>(map: MapDefinition<Value, Input>, key: string, bytes: Uint8Array): Value | Promise<Value> {
    const { parts, end } = this.#call
    const value = parts.codec.decode(bytes)
    if (map.schema === undefined) return value as Value
    const valid = validate(map.schema, value, `the stored value of '${key}'`)
    return valid instanceof Promise ? within(valid, `the schema of '${map.name}'`, end, parts) : valid
  }

  /** The first answer for a key counts, so that the function always sees the same value. */
  async #read(map: string, key: string, name: string): Promise<Read> {
    const { driver, writes } = this.#call.parts
    let read = this.#reads.get(name) ?? this.#snapshot?.get(name)
    if (read === undefined) {
      if (!writes.isFree(map, key)) await this.#afterEarlierWrites({ map, key })
      const found = await driver.maps.get(map, key, this.#latest())
      read = this.#reads.get(name) ?? { map, key, found }
    }
    if (!this.#isOver) this.#reads.set(name, read)
    return read
  }

  /** Waits until this program's earlier writes of a key have reached the driver. Later ones may wait for this transaction. */
  async #afterEarlierWrites({ map, key }: Place): Promise<void> {
    const { parts, end } = this.#call
    const earlier = parts.writes.earlier(map, key, this.#writeCount)
    if (earlier !== undefined) await within(earlier, `an earlier write to '${map}'`, end, parts)
  }

  /** Adds the revision that the function has read to the change of a key. */
  #conditional(effect: TransactionEffect): TransactionEffect {
    if (effect.type !== 'set' && effect.type !== 'delete') return effect
    const read = this.#reads.get(entryName(effect.map, effect.key))
    return read === undefined ? effect : { ifRevision: revisionOf(read), ...effect }
  }

  #conflict(): TroupeError {
    this.hasConflict = true
    return new TroupeError('CONFLICT', 'another call changes the keys of this transaction: run it again')
  }

  #left(): CallOptions {
    return optionsLeft(this.#call)
  }

  #latest(): KeyReadOptions {
    const left = optionsLeft(this.#call)
    return left.signal === undefined
      ? { read: 'linearizable', wantsMoment: true, timeout: left.timeout }
      : { read: 'linearizable', wantsMoment: true, ...left }
  }

  #forKey<Value, Input>(map: MapDefinition<Value, Input>, key: string): EffectBuffer {
    this.#use(map, key)
    return this.#effects
  }

  /** Checks and counts a key. Returns its `entryName`. */
  #use<Value, Input>(map: MapDefinition<Value, Input>, key: string): string {
    checkEntry(map, key)
    const name = entryName(map.name, key)
    this.#checkRoom(this.#keys.has(name) ? 0 : 1)
    this.#keys.add(name)
    return name
  }

  #forUnkeyed(): EffectBuffer {
    this.#checkRoom(1)
    this.#unkeyed++
    return this.#effects
  }

  #checkRoom(more: number): void {
    if (this.#isOver)
      throw new TroupeError('CLOSED', 'this transaction is over: await all its calls before the function returns')
    if (this.#keys.size + this.#unkeyed + more <= TRANSACTION_LIMIT) return
    throw invalidArgument(
      `a transaction may have at most ${TRANSACTION_LIMIT} keys, messages and records together, and each scan counts as a key. It has more: divide it, or read some keys outside it`,
    )
  }
}

/** Returns the options of a driver's call that ends with the transaction. */
export function optionsLeft({
  parts,
  end: { signal, deadline },
}: TransactionCall): CallOptions & { readonly timeout: Millis } {
  const timeout = Math.max(1, deadline - parts.clock.now())
  return signal === undefined ? { timeout } : { timeout, signal }
}

/** The name of a map has no NUL. */
function placeOfEntry(name: string): Place {
  const at = name.indexOf('\0')
  return { map: name.slice(0, at), key: name.slice(at + 1) }
}

function revisionOf({ found }: Read): bigint {
  return found.value === undefined ? 0n : found.revision
}
