/** Finds the queues of a shard by name. An empty queue takes no more memory than its settings. */

import { assert, required } from '../../../../base/assert.ts'
import { Heap } from '../../../../base/collection/heap.ts'
import { SortedNames } from '../../../../base/key/sorted-names.ts'
import type { QueueTraffic } from '../../../../contract/model/measures.ts'
import type { QueueRules } from '../../../../contract/model/rules.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import { differing } from '../../../format/command/command.ts'
import { QUEUE_SETTINGS } from '../../../format/command/queue.ts'
import { type QueueContext, type QueueFacts, QueueState } from './state.ts'

/** How many recent settings are remembered, so that queues with equal settings share one object. */
const SHARED_LIMIT = 8

/**
 * The compact form of an empty queue that is not used. Such a queue *sleeps*: only these facts stay in memory. `since`
 * is when this replica had begun to lead; undefined if it did not lead.
 */
interface Sleeping extends QueueFacts {
  readonly since: LeaderMicros | undefined
}

/** Invariant: a sleeping queue has no messages, windows or results, and its rates hold nothing back. */
export class QueueRegistry {
  readonly #context: QueueContext
  readonly #queues: Map<string, QueueState | Sleeping> = new Map()
  /** The sorted names of all queues, from the first time on that somebody lists them. */
  #sorted: SortedNames | undefined
  /** The queues whose full state is in memory. */
  readonly #awake: Set<QueueState> = new Set()
  readonly #due: Heap<QueueState> = new Heap()
  /**
   * The queues that may go to sleep, because their last change left them empty. The first has waited longest. Most of
   * them are soon used again, so some are kept as they are.
   */
  readonly #ready: Set<QueueState> = new Set()
  #shared: readonly QueueRules[] = []
  /** The time since which this replica leads; undefined while it does not. */
  #since: LeaderMicros | undefined

  constructor(context: QueueContext) {
    this.#context = context
  }

  get size(): number {
    return this.#queues.size
  }

  get dueAt(): LeaderMicros {
    return this.#due.lowest
  }

  get names(): Iterable<string> {
    return this.#queues.keys()
  }

  get all(): Iterable<QueueState | QueueFacts> {
    return this.#queues.values()
  }

  /** All queues that have messages, and a few empty ones. */
  get allAwake(): Iterable<QueueState> {
    return this.#awake
  }

  /** Returns a queue, and restores its full state if it sleeps (see `Sleeping`). */
  get(name: string): QueueState | undefined {
    const known = this.#queues.get(name)
    return known === undefined || known instanceof QueueState ? known : this.#wake(known)
  }

  /** Returns a queue unless it sleeps, which only empty queues do. */
  awake(name: string): QueueState | undefined {
    const known = this.#queues.get(name)
    return known instanceof QueueState ? known : undefined
  }

  trafficOf(name: string): QueueTraffic | undefined {
    return this.#queues.get(name)?.traffic
  }

  /**
   * Returns at most `limit` queues after the name `after`, in the order of their names. Sleeping ones go on sleeping.
   */
  page(after: string, limit: number): readonly (QueueState | QueueFacts)[] {
    this.#sorted ??= new SortedNames(this.#queues.keys())
    return this.#sorted.after(after, limit).map((name) => required(this.#queues.get(name), 'a listed queue'))
  }

  /** Returns a queue for reading only. */
  look(name: string): QueueState {
    const known = this.#queues.get(name)
    return known instanceof QueueState ? known : new QueueState(name, this.#context, known)
  }

  settingsOf(name: string): QueueRules | undefined {
    return this.#queues.get(name)?.settings
  }

  add(state: QueueState): void {
    if (!this.#queues.has(state.name)) this.#sorted?.add(state.name)
    this.#queues.set(state.name, state)
    this.#awake.add(state)
  }

  delete(state: QueueState): void {
    this.#queues.delete(state.name)
    this.#sorted?.delete(state.name)
    this.#rest(state)
  }

  /** Updates the indexes after a change of a queue. */
  settle(state: QueueState, time: LeaderMicros): void {
    const { dueAt, place } = state
    if (place !== undefined) {
      if (place.priority !== dueAt) this.#due.update(place, dueAt)
    } else if (dueAt !== NEVER) state.place = this.#due.add(state, dueAt)
    if (!state.isReady && state.isEmpty) this.#keepReady(state, time)
  }

  /** Returns the queues with timed changes that are due, in the order of their names. */
  takeDue(time: LeaderMicros): readonly QueueState[] {
    const due: QueueState[] = []
    while (this.#due.lowest <= time) {
      const state = required(this.#due.take(), 'a due queue')
      state.place = undefined
      due.push(state)
    }
    return due.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  lead(since: LeaderMicros): void {
    this.#since = since
    for (const state of this.#awake) state.order.rates.lead(since, state.spent)
  }

  unholdAll(): void {
    this.#since = undefined
    for (const state of this.#awake) state.order.unholdAll()
  }

  #keepReady(state: QueueState, time: LeaderMicros): void {
    state.isReady = true
    this.#ready.add(state)
    if (this.#ready.size > this.#context.limits.readyQueues) this.#sleepOldest(time)
  }

  #wake(facts: Sleeping): QueueState {
    const state = new QueueState(facts.name, this.#context, facts)
    this.add(state)
    if (this.#since !== undefined && facts.since !== this.#since) state.order.rates.lead(this.#since, state.spent)
    // Let the queue return to its compact form soon, in case the command that needed it changes nothing.
    this.#keepReady(state, 0)
    return state
  }

  #sleepOldest(time: LeaderMicros): void {
    const [state] = this.#ready
    assert(state !== undefined, 'a queue is ready to sleep')
    this.#ready.delete(state)
    state.isReady = state.isEmpty && !state.order.rates.isUnused(time)
    if (state.isReady) this.#ready.add(state)
    if (state.isReady || !state.isEmpty) return
    const { name, isPaused, hasRules, dropped, traffic } = state
    const settings = this.#share(state.settings)
    this.#rest(state)
    this.#queues.set(name, { name, settings, isPaused, hasRules, dropped, traffic, since: this.#since })
  }

  #rest(state: QueueState): void {
    if (state.place !== undefined) this.#due.remove(state.place)
    state.place = undefined
    this.#ready.delete(state)
    this.#awake.delete(state)
  }

  /** Returns one object for equal settings, so that queues share it instead of keeping copies. */
  #share(settings: QueueRules): QueueRules {
    const same = this.#shared.find((other) => differing(other, settings, QUEUE_SETTINGS) === 0)
    if (same === undefined) this.#shared = [settings, ...this.#shared].slice(0, SHARED_LIMIT)
    return same ?? settings
  }
}
