/** Transactions of applications: reads and changes of keys in one shard, of which all happen or none. */

import { badArgument, checkFunction, invalidArgument } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { directoryName, isDirectory } from '../../base/key/ranged-name.ts'
import { intervalOfTenant, tenantOf } from '../../base/key/tenant.ts'
import { TRANSACTION_LIMIT } from '../../base/limit.ts'
import type { Millis } from '../../base/time.ts'
import type { CallOptions, Expectation, Fence, Place, TransactionEffect } from '../../contract/contract.ts'
import {
  CALL_OPTIONS,
  checkCall,
  checkFence,
  FENCED_OPTIONS,
  type FencedCall,
  NO_OPTIONS,
  plainFence,
} from '../data/call.ts'
import { checkKey, checkTenant } from '../data/key.ts'
import type { MapDefinition } from '../data/map/map.ts'
import { type HandleParts, MapHandle } from '../data/map/map-handle.ts'
import { checkDefinition, checkName } from '../data/name.ts'
import { type CallEnd, endOfCall, within } from '../data/waiting.ts'
import { EffectBuffer, type EntryCheck } from './effects.ts'
import type { MessageParts } from './parts.ts'
import type { QueueDefinition, SendOptions } from './queue.ts'
import { tracedEffects } from './settlement.ts'
import type { PublishOptions, TopicDefinition } from './topic.ts'

/** How long a transaction waits for an earlier one of this program with the same key. */
const TURN_MS: Millis = 1000

/**
 * The access of a function to its transaction. All keys of maps must lie in the transaction's shard: keys that equal the
 * transaction's key do, in all maps with its placement.
 */
export interface Transaction {
  /**
   * Reads a key: the value that this transaction has set, or the stored one. Resolves with undefined for an absent key.
   * The transaction runs again if somebody changes the key before the commit.
   */
  get<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string): Promise<Value | undefined>
  /** Writes a key when the transaction commits. */
  set<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string, value: Input): void
  /** Deletes a key when the transaction commits. */
  delete<Value, Input>(this: void, map: MapDefinition<Value, Input>, key: string): void
  /** Sends a message to any queue when the transaction commits. It arrives exactly once, perhaps a moment later. */
  emit<Value, Input>(this: void, queue: QueueDefinition<Value, Input>, value: Input, options?: SendOptions): void
  /** Publishes a record to any topic when the transaction commits. It arrives exactly once, perhaps a moment later. */
  publish<Value, Input>(this: void, topic: TopicDefinition<Value, Input>, value: Input, options?: PublishOptions): void
}

/** The access of a function to the transaction of a tenant. All keys must belong to that tenant. */
export type TenantTransaction = Pick<Transaction, 'get' | 'set' | 'delete'>

export type TransactionParts = HandleParts & Pick<MessageParts, 'tracer'>

/** The place of a transaction, and the function that it runs. */
export interface TransactionWork<Result> {
  readonly placement: string
  readonly key: string
  readonly use: (transaction: Transaction) => Result | Promise<Result>
}

/** Runs a transaction until it commits, fails or has no time left. */
export async function transact<Result>(
  parts: TransactionParts,
  work: TransactionWork<Result>,
  options: FencedCall,
): Promise<Result> {
  const { placement, key, use } = work
  checkName('placement', placement)
  checkKey(key)
  checkFunction('use', use)
  checkCall('troupe.transaction', options, FENCED_OPTIONS)
  checkFence(options.fence)
  return repeat(parts, { place: { map: placement, key }, fence: options.fence }, use, options)
}

/** Runs a transaction over keys of one tenant, in the maps that are sharded by the directory. */
export async function transactForTenant<Result>(
  parts: TransactionParts,
  {
    tenant,
    use,
  }: { readonly tenant: string; readonly use: (transaction: TenantTransaction) => Result | Promise<Result> },
  options: CallOptions,
): Promise<Result> {
  checkTenant(tenant)
  checkFunction('use', use)
  checkCall('troupe.tenantTransaction', options, CALL_OPTIONS)
  const checkEntry: EntryCheck = (map, key) => {
    checkDefinition('map', map, 'map')
    if (!isDirectory(map.name)) throw badArgument('map', "a map with `sharding: 'directory'`", map.name)
    checkKey(key)
    if (tenantOf(key) === tenant) return
    const remedy = 'other tenants may lie in other shards, so use a transaction for each'
    throw badArgument('key', `a key that begins with '${tenant}/'`, key, { remedy })
  }
  const place = { map: directoryName('tenants'), key: intervalOfTenant(tenant).from.key }
  const ofMaps = ({ get, set, delete: remove }: Transaction): Result | Promise<Result> =>
    use({ get, set, delete: remove })
  return repeat(parts, { place, fence: undefined, checkEntry }, ofMaps, options)
}

async function repeat<Result>(
  parts: TransactionParts,
  target: TransactionTarget,
  use: TransactionWork<Result>['use'],
  options: CallOptions,
): Promise<Result> {
  const { map: placement, key } = target.place
  const end = endOfCall(parts, options)
  const wait = <Before>(before: Promise<Before>): Promise<Before> =>
    within(before, `the transactions of '${key}' before this one`, end, parts)
  // Transactions with the same key would only make each other run again, so those of one program take turns.
  const turn = await parts.updates.enter(`\0${placement}\0${key}`, wait)
  const timer = parts.scheduler.at(parts.clock.now() + TURN_MS, () => turn.leave())
  try {
    let conflict: unknown
    while (parts.clock.now() < end.deadline) {
      const run = new TransactionRun(parts, end, target)
      try {
        return await run.run(use)
      } catch (error) {
        if (!run.hasConflict) throw error
        // Another change has succeeded, so repeating at once makes progress overall.
        conflict = error
      }
    }
    throw outOfTime(conflict)
  } finally {
    timer.cancel()
    turn.leave()
  }
}

interface TransactionTarget {
  readonly place: Place
  readonly fence: Fence | undefined
  /** Throws for a key that the transaction must not use. Default: one of a map that is not sharded by hash. */
  readonly checkEntry?: EntryCheck
}

/** One run of the function. Its methods are bound, because functions destructure their argument. */
class TransactionRun implements Transaction {
  /** Whether somebody has changed a key that the function has read. */
  hasConflict = false
  readonly #parts: TransactionParts
  readonly #end: CallEnd & { readonly deadline: Millis }
  readonly #target: TransactionTarget
  readonly #effects: EffectBuffer
  /** The keys that the function has read, by map and key. */
  readonly #reads = new Map<string, Expectation>()
  #isOver = false

  constructor(parts: TransactionParts, end: CallEnd & { readonly deadline: Millis }, target: TransactionTarget) {
    this.#parts = parts
    this.#end = end
    this.#target = target
    this.#effects = new EffectBuffer(parts, target.checkEntry)
  }

  get get(): Transaction['get'] {
    return (map, key) => this.#get(map, key)
  }

  get set(): Transaction['set'] {
    return (map, key, value) => this.#open().set(map, key, value)
  }

  get delete(): Transaction['delete'] {
    return (map, key) => this.#open().delete(map, key)
  }

  get emit(): Transaction['emit'] {
    return (queue, value, options = NO_OPTIONS) => this.#open().send(queue, value, options)
  }

  get publish(): Transaction['publish'] {
    return (topic, value, options = NO_OPTIONS) => this.#open().publish(topic, value, options)
  }

  async run<Result>(use: TransactionWork<Result>['use']): Promise<Result> {
    try {
      const result = await within(Promise.resolve(use(this)), 'the function of the transaction', this.#end, this.#parts)
      this.#isOver = true
      const effects = await within(this.#effects.withoutResult(), 'the schema of a value', this.#end, this.#parts)
      await this.#commit(tracedEffects(this.#parts.tracer, effects))
      return result
    } catch (error) {
      // The function may have thrown because another client changed two keys between its reads of them. Then the
      // function runs again.
      if (!this.#isOver && this.#hasTime) await this.#commit([])
      throw error
    } finally {
      this.#isOver = true
    }
  }

  /** Commits the effects if nobody has changed the keys that the function has read. One read alone is always valid. */
  async #commit(effects: readonly TransactionEffect[]): Promise<void> {
    if (effects.length === 0 && this.#reads.size < 2) return
    const changed = new Set(effects.flatMap((effect) => ('map' in effect ? [`${effect.map}\0${effect.key}`] : [])))
    const expected = [...this.#reads].flatMap(([name, read]) => (changed.has(name) ? [] : [read]))
    const all = [...expected, ...effects.map((effect) => this.#conditional(effect))]
    if (all.length > TRANSACTION_LIMIT) throw tooMany(expected.length, effects.length)
    const { place, fence } = this.#target
    try {
      await this.#parts.driver.transactions.commit(place, all, { ...this.#left(), ...plainFence(fence) })
    } catch (error) {
      // A conflict without a revision is not about a key, and would come again, such as a wrong number of partitions.
      this.hasConflict = isTroupeError(error, 'CONFLICT') && error.details.revision !== undefined
      throw error
    }
  }

  async #get<Value, Input>(map: MapDefinition<Value, Input>, key: string): Promise<Value | undefined> {
    const effects = this.#open()
    effects.checkEntry(map, key)
    const changed = await effects.changeOf(map.name, key)
    if (changed?.type === 'delete') return undefined
    if (changed?.type === 'set') return this.#parts.codec.decode(changed.value) as Value
    const found = await new MapHandle(map, this.#parts).get(key, this.#left())
    const name = `${map.name}\0${key}`
    // The first read counts: if a later one differs, the commit fails, and the function runs again.
    if (!this.#reads.has(name))
      this.#reads.set(name, { type: 'expect', map: map.name, key, ifRevision: found?.revision ?? 0n })
    return found?.value
  }

  /** Adds the revision that the function has read to the change of a key. */
  #conditional(effect: TransactionEffect): TransactionEffect {
    if (effect.type !== 'set' && effect.type !== 'delete') return effect
    const read = this.#reads.get(`${effect.map}\0${effect.key}`)
    return read === undefined ? effect : { ...effect, ifRevision: read.ifRevision }
  }

  get #hasTime(): boolean {
    return this.#end.signal?.aborted !== true && this.#parts.clock.now() < this.#end.deadline
  }

  #left(): { readonly timeout: Millis; readonly signal?: AbortSignal } {
    const { signal, deadline } = this.#end
    const timeout = Math.max(1, deadline - this.#parts.clock.now())
    return signal === undefined ? { timeout } : { timeout, signal }
  }

  #open(): EffectBuffer {
    if (!this.#isOver) return this.#effects
    throw new TroupeError('CLOSED', 'this transaction is over: await all its calls before the function returns')
  }
}

function tooMany(reads: number, changes: number): TroupeError {
  return invalidArgument(
    `a transaction may have at most ${TRANSACTION_LIMIT} reads and changes together, got ${reads} and ${changes}: divide it, or read some keys outside it`,
  )
}

function outOfTime(conflict: unknown): TroupeError {
  return new TroupeError(
    'TIMEOUT',
    'troupe.transaction did not commit within its `timeout`, because others kept changing the same keys. It changed nothing: try again, or allow more time',
    { cause: conflict },
  )
}
