/**
 * Keeps a program's writes in the order of their calls: see docs/decisions/0087-a-write-names-its-predecessor.md.
 *
 * Writes whose order matters stand in a *lane*. A write leaves once the one before it has ended, or right behind that one
 * on the same link. It then names that one as its predecessor, so that the shard cannot take it first.
 */

import { isRanged } from '../../../base/key/ranged-name.ts'
import type { Scheduler } from '../../../base/time.ts'
import type { Place } from '../../../contract/contract.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { Lane } from './lane.ts'
import { type Carrier, type Operation, takeAll } from './operation.ts'
import type { ClientSession } from './session.ts'
import type { ShardRoute, ShardRoutes } from './shard-route.ts'

/** Names a key in `Operation.ordered`. */
export function orderedKey(map: string, key: string): string {
  return `${map}\0${key}`
}

/** The key of a write to a hash shard, and the lane in which it stands. */
export interface Ordering extends Place {
  /** By default, that of the key. */
  readonly shard?: number
  readonly isForQueue?: boolean
  /** The lanes of keys that replace the lane of the shard; see `Operation.ordered`. */
  readonly ordered?: readonly string[] | undefined
}

export class WriteOrder {
  readonly #scheduler: Scheduler
  /** The lanes of single keys: of those that can move to another shard, and of those that have no leader. */
  readonly #ofKeys = new Map<string, Lane<Operation<unknown>>>()
  /**
   * For each kind of write without a leader, the link that has answered the last one. Another node may not be ready yet:
   * it could refuse one write, and execute the next.
   */
  readonly #proven = new Map<number, Carrier>()
  /** The operations that keep their lane entries after their end; see `keep`. */
  readonly #kept = new Set<Operation<unknown>>()
  /** The operations that have waited, and are sent at the end of this turn of the event loop. */
  readonly #released = new Set<Operation<unknown>>()
  readonly #sendReleased: () => void

  constructor(scheduler: Scheduler, send: (operation: Operation<unknown>) => void) {
    this.#scheduler = scheduler
    this.#sendReleased = () => {
      while (this.#released.size > 0) for (const operation of takeAll(this.#released)) send(operation)
    }
  }

  /** The keys of a map that have writes under way. */
  keysOf(map: string): readonly string[] {
    const prefix = orderedKey(map, '')
    return [...this.#ofKeys.keys()].filter((key) => key.startsWith(prefix))
  }

  /** Whether a key has a lane of its own at present. */
  hasLane(map: string, key: string): boolean {
    return this.#ofKeys.size > 0 && this.#ofKeys.has(orderedKey(map, key))
  }

  /** Puts an operation into the lanes of its keys, if it needs such lanes. */
  joinKeys(operation: Operation<unknown>): void {
    const { verb, map, key, isBound } = operation
    if (verb.isSentOnce === true) operation.ordered = [`${kindOf(operation)} ${orderedKey(map, key)}`]
    else if (verb.isOrdered === true && !isBound && isRanged(map)) operation.ordered = [orderedKey(map, key)]
    operation.laneEntries ??= operation.ordered?.map((name) => Lane.of(this.#ofKeys, name).add(operation))
  }

  /** Puts a write whose key cannot move into the lane that its map, queue or topic has in its shard. */
  joinShard(operation: Operation<unknown>, route: ShardRoute): void {
    const { verb, map, key, laneEntries } = operation
    if (verb.isOrdered === true && laneEntries === undefined && (key === '' || !isRanged(map)))
      operation.laneEntries = [Lane.of(verb.isForQueue === true ? route.queueLanes : route.lanes, map).add(operation)]
  }

  /** Whether a write to a key that can move must wait for a `clear` of its map in this shard, or for its cancellation. */
  awaitsClear({ verb, map, key }: Operation<unknown>, { lanes }: ShardRoute): boolean {
    return verb.isOrdered === true && key !== '' && isRanged(map) && lanes.has(map)
  }

  /** Whether the lane of one of these stored keys has a write to that key, or a cancellation. */
  hasWrites(places: readonly Place[], routes: ShardRoutes): boolean {
    return places.some(({ map, key }) => {
      if (isRanged(map)) return this.hasLane(map, key)
      return hasWrite(routes.at(routes.shardOf(map, key))?.lanes.get(map), key)
    })
  }

  /** Puts an operation at the end of its lane. Returns whether it must wait there for an earlier write of its key. */
  standInLane(operation: Operation<unknown>, { map, key, isForQueue, ordered }: Ordering, route: ShardRoute): boolean {
    operation.ordered = ordered
    if (ordered !== undefined) return true
    const lane = Lane.of(isForQueue === true ? route.queueLanes : route.lanes, map)
    const mustWait = hasWrite(lane, key)
    operation.laneEntries = [lane.add(operation, lane.last)]
    return mustWait
  }

  /** Whether a write of several requests is under way; see `keep`. */
  get isKeeping(): boolean {
    return this.#kept.size > 0
  }

  /** Puts an operation at the ends of the lanes of these stored keys. */
  joinLast(operation: Operation<unknown>, places: readonly Place[], routes: ShardRoutes): void {
    const lanes = places.map(({ map, key }) => {
      const ofShard = isRanged(map) ? undefined : routes.at(routes.shardOf(map, key))?.lanes
      return ofShard === undefined ? Lane.of(this.#ofKeys, orderedKey(map, key)) : Lane.of(ofShard, map)
    })
    operation.laneEntries = [...new Set(lanes)].map((lane) => lane.add(operation, lane.last))
  }

  /** Lets an operation wait unless it is first, or may follow a write that is under way. Returns whether it waits. */
  holds(operation: Operation<unknown>): boolean {
    const { laneEntries, verb } = operation
    if (laneEntries === undefined || verb.isStandIn === true) return false
    for (const { previous, lane } of laneEntries) {
      if (previous === undefined) continue
      const mayFollow = verb.isWrite && laneEntries.length === 1 && lane.allowance > 0
      if (!mayFollow || previous.operation.link === undefined) operation.hold()
    }
    return operation.state === 'behind'
  }

  /**
   * Like `holds`, for a write that has passed it, and would use this link and session. If the write need not wait, the
   * caller must send it.
   */
  holdsOn(operation: Operation<unknown>, link: Carrier, session: ClientSession | undefined): boolean {
    const entry = operation.laneEntries?.[0]
    const previous = entry?.previous?.operation
    operation.predecessor = undefined
    if (entry === undefined || previous === undefined || !operation.verb.isWrite) {
      operation.request?.lead()
      return false
    }
    const follows = previous.link === link && this.#follows(operation, previous, session)
    if (follows) entry.lane.allowance--
    else operation.hold()
    return !follows
  }

  #follows(operation: Operation<unknown>, previous: Operation<unknown>, session: ClientSession | undefined): boolean {
    // Writes without a leader have no session: see decision 59.
    if (session === undefined)
      return (
        this.#proven.get(kindOf(operation)) === previous.link && operation.request?.follow(previous.request) !== false
      )
    if (previous.source !== session || previous.shard !== operation.shard) return false
    if (operation.source !== undefined && operation.sequence < previous.sequence) return false
    operation.predecessor = previous
    return true
  }

  /** Returns the write that has waited for this one to be sent, and ends its waiting. */
  takeFollower({ laneEntries, link }: Operation<unknown>): Operation<unknown> | undefined {
    const next = link === undefined ? undefined : laneEntries?.[0]?.next?.operation
    if (next?.state !== 'behind') return undefined
    next.recall()
    return next
  }

  /** Whether later writes wait for this one. */
  isAwaited({ laneEntries }: Operation<unknown>): boolean {
    return laneEntries?.[0]?.lane.last?.operation.state === 'behind'
  }

  /** The writes that cannot have happened, and wait between this cancellation and the next one. */
  unsentBehind({ laneEntries = [] }: Operation<unknown>): readonly Operation<unknown>[] {
    const writes: Operation<unknown>[] = []
    for (const entry of laneEntries)
      for (let { next } = entry; next !== undefined && next.operation.verb.isStandIn !== true; next = next.next)
        if (next.operation.verb.isWrite && !next.operation.mayHaveHappened) writes.push(next.operation)
    return writes
  }

  /** Notes that a write has come back without effect. The shard refuses those behind it, so no more may follow them. */
  setBack(operation: Operation<unknown>): void {
    if (operation.verb.isSentOnce === true) this.#proven.delete(kindOf(operation))
    for (const { lane } of operation.laneEntries ?? []) {
      lane.setback = operation
      lane.allowance = 0
    }
  }

  /** Notes that a write was executed. After a setback, the writes under way double with each round trip. */
  taken(operation: Operation<unknown>): void {
    const { laneEntries, verb, link, predecessor } = operation
    const entry = laneEntries?.[0]
    if (entry === undefined) return
    if (verb.isSentOnce === true && link !== undefined) this.#proven.set(kindOf(operation), link)
    entry.lane.setback = undefined
    entry.lane.allowance += 2
    // The shard has taken all earlier writes too, even those that wait there for the keys of a transaction.
    while (predecessor !== undefined && entry.previous !== undefined) this.leave(entry.previous.operation)
  }

  /** Gives an operation the places of a write that ends, so that later writes wait for it instead. */
  standIn(operation: Operation<unknown>, write: Operation<unknown>): void {
    operation.laneEntries = write.laneEntries?.map((entry) => entry.lane.add(operation, entry))
  }

  /**
   * Lets a new operation keep its lane entries after its end, for a write that takes several requests. Returns the function that
   * gives them up. Call it only after the operation has ended.
   */
  keep(operation: Operation<unknown>): () => void {
    this.#kept.add(operation)
    return () => {
      this.#kept.delete(operation)
      this.leave(operation)
    }
  }

  /** Takes an operation out of its lanes, and lets the next ones go on. */
  leave(operation: Operation<unknown>): void {
    const { laneEntries } = operation
    if (laneEntries === undefined || (this.#kept.size > 0 && this.#kept.has(operation))) return
    operation.laneEntries = undefined
    for (const entry of laneEntries) {
      entry.lane.remove(entry)
      this.#release(entry.next?.operation)
    }
    this.#release(operation)
  }

  /** Does not send at once: the signal, timeout or `close` that has ended an earlier write may end this one next. */
  #release(operation: Operation<unknown> | undefined): void {
    if (operation?.state !== 'behind') return
    if (this.#released.size === 0) this.#scheduler.defer(this.#sendReleased)
    operation.park(this.#released)
  }
}

function hasWrite(lane: Lane<Operation<unknown>> | undefined, key: string): boolean {
  let entry = lane?.last
  while (entry !== undefined && !mayWrite(entry.operation, key)) entry = entry.previous
  return entry !== undefined
}

/** An operation without a key, such as a `clear`, may concern any. */
function mayWrite({ parts, key: own }: Operation<unknown>, key: string): boolean {
  return parts === undefined ? own === key || own === '' : parts.some((part) => mayWrite(part, key))
}

/** Writes with and without a time to live change the same keys. */
function kindOf({ verb }: Operation<unknown>): number {
  return verb.operation === OPERATION.eventualTimed ? OPERATION.eventual : verb.operation
}
