/**
 * Keeps the order of writes to keys that can move to another shard: a write waits until the earlier ones to its keys
 * have ended. A shard may refuse one write because its key is moving, and accept the next one; so may two shards.
 * The `set`s that have waited are sent together, so that a key can be written more than once for each round trip.
 */

import { VALUE_LIMIT_BYTES } from '../../../base/limit.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { PARTS_LIMIT } from '../../format/command/transaction.ts'
import { type Operation, takeAll, wait } from './operation.ts'
import { type BatchPorts, WriteBatch } from './write-batch.ts'

/** A held write is sent only with a quarter of its timeout left, or with this much time. */
const ENOUGH_TIME_MS: Millis = 1000

/** Names a key in `Operation.ordered`. */
export function orderedKey(map: string, key: string): string {
  return `${map}\0${key}`
}

/** Invariant: at most one write or batch for each key has been let through and has not ended. */
export class WriteOrder {
  readonly #time: TimePorts
  readonly #ports: BatchPorts
  /** The keys that have a write under way, each with its later writes in the order of their calls. */
  readonly #busy = new Map<string, RemovableQueue<Operation<unknown>> | undefined>()
  /** For how many of its keys each held write still waits. */
  readonly #held = new Map<Operation<unknown>, number>()
  /** The writes that are sent at the end of this turn. */
  readonly #released = new Set<Operation<unknown>>()
  /** The operations whose keys stay busy after their end; see `keep`. */
  readonly #kept = new Set<Operation<unknown>>()
  readonly #sendReleased = (): void => {
    const now = this.#time.clock.now()
    for (const operation of takeAll(this.#released)) this.#send(operation, now)
  }

  constructor(time: TimePorts, ports: BatchPorts) {
    this.#time = time
    this.#ports = ports
  }

  /** The keys of a map that have writes under way. */
  keysOf(map: string): readonly string[] {
    const prefix = orderedKey(map, '')
    return [...this.#busy.keys()].filter((key) => key.startsWith(prefix))
  }

  /** Adds a new operation, and returns whether it must wait. It is then sent when its turn has come. */
  holds(operation: Operation<unknown>, keys: readonly string[]): boolean {
    let awaited = 0
    for (const key of keys) {
      if (this.#busy.has(key)) {
        this.#busy.set(key, (this.#busy.get(key) ?? new RemovableQueue<Operation<unknown>>()).add(operation))
        awaited++
      } else this.#busy.set(key, undefined)
    }
    if (awaited === 0) return false
    this.#held.set(operation, awaited)
    operation.delay = 'an earlier write to the same key is still under way'
    return true
  }

  /**
   * Lets the keys of a new operation stay busy after its turn, for a write that takes several requests. Returns the
   * function that frees them. Call it only after the operation has ended.
   */
  keep(operation: Operation<unknown>): () => void {
    this.#kept.add(operation)
    return () => {
      if (this.#kept.delete(operation) && operation.isAdmitted) this.ended(operation, operation.ordered ?? [])
    }
  }

  /** Removes an operation that has ended, whether it was sent or held. */
  ended(operation: Operation<unknown>, keys: readonly string[]): void {
    if (this.#held.delete(operation)) this.#kept.delete(operation)
    else if (this.#kept.has(operation)) return
    for (const key of keys) {
      const later = this.#busy.get(key)
      if (later?.delete(operation) === true) continue
      const next = later?.first
      if (next === undefined) this.#busy.delete(key)
      else {
        later?.delete(next)
        this.#advance(next)
      }
    }
  }

  #advance(operation: Operation<unknown>): void {
    const awaited = (this.#held.get(operation) ?? 1) - 1
    if (awaited > 0) {
      this.#held.set(operation, awaited)
      return
    }
    this.#held.delete(operation)
    // Do not send it at once: the signal, timeout or `close` that has ended the earlier write may end this one next.
    if (this.#released.size === 0) this.#time.scheduler.defer(this.#sendReleased)
    wait(operation, this.#released)
  }

  #send(operation: Operation<unknown>, now: Millis): void {
    const { ordered: keys = [] } = operation
    if (isTooLate(operation, now)) {
      this.#remove(operation)
      return
    }
    operation.delay = undefined
    const followers = isPlainSet(operation) ? this.#takeFollowers(operation, now) : []
    if (followers.length === 0) {
      this.#ports.send(operation)
      return
    }
    // The batch holds the key from now on, even if its first member ends early.
    operation.ordered = undefined
    new WriteBatch(this.#ports, [operation, ...followers], () => this.ended(operation, keys)).send()
  }

  /**
   * Removes and returns the writes that can be sent together with a `set`. A batch is no larger than one value may be.
   */
  #takeFollowers({ map, key, verb, bytes }: Operation<unknown>, now: Millis): Operation<unknown>[] {
    const later = this.#busy.get(orderedKey(map, key))
    const followers: Operation<unknown>[] = []
    let room = VALUE_LIMIT_BYTES - bytes
    for (let next = later?.first; next !== undefined && followers.length < PARTS_LIMIT - 1; next = later?.first) {
      if (next.verb !== verb || !isPlainSet(next) || next.bytes > room) break
      this.#remove(next)
      if (isTooLate(next, now)) continue
      followers.push(next)
      room -= next.bytes
    }
    return followers
  }

  /** Takes a write out of the order before it ends. */
  #remove(operation: Operation<unknown>): void {
    this.ended(operation, operation.ordered ?? [])
    operation.ordered = undefined
  }
}

function isPlainSet({ verb, ifRevision }: Operation<unknown>): boolean {
  return verb.isSet === true && ifRevision === undefined
}

/** Whether the answer might come after the timeout. A write that is not sent ends with `TIMEOUT`, which is certain. */
function isTooLate({ verb, deadline, timeout }: Operation<unknown>, now: Millis): boolean {
  return verb.isWrite && deadline - now < Math.min(timeout / 4, ENOUGH_TIME_MS)
}

/** A first-in, first-out queue from which any item can leave in constant time. */
class RemovableQueue<Item> {
  readonly #items = new Set<Item>()
  /** One iterator for all items, because a new one would first skip the places of all deleted items. */
  readonly #cursor = this.#items.values()
  #first: Item | undefined

  get first(): Item | undefined {
    // An iterator that has reached the end misses later items.
    if (this.#items.size > 0) this.#first ??= this.#cursor.next().value
    return this.#first
  }

  add(item: Item): this {
    this.#items.add(item)
    return this
  }

  /** Returns whether the item was in the queue. */
  delete(item: Item): boolean {
    if (item === this.#first) this.#first = undefined
    return this.#items.delete(item)
  }
}
