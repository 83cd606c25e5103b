/** The state of one queue: its messages, from sending until they are settled or deleted. */

import { assert } from '../../../../base/assert.ts'
import { NO_BYTES } from '../../../../base/binary/bytes.ts'
import { MAX_ATTEMPTS_HEADER } from '../../../../base/binary/headers.ts'
import type { HeapEntry } from '../../../../base/collection/heap.ts'
import { maxAttemptsOf } from '../../../../contract/convention/attempts.ts'
import { WAITING_FOR_CHILDREN } from '../../../../contract/convention/flow.ts'
import { OMITTED } from '../../../../contract/convention/retention.ts'
import type { QueueTraffic } from '../../../../contract/model/measures.ts'
import { DEFAULT_QUEUE_RULES, FIRING_HEADER, type QueueRules } from '../../../../contract/model/rules.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import type { StoredLoss } from '../../../format/command/child-loss.ts'
import { differing } from '../../../format/command/command.ts'
import { headerIn, parentsIn } from '../../../format/command/flow-parent.ts'
import { LEVEL_0_6, type Level } from '../../../format/command/level.ts'
import { ANNOUNCED_RESULT_BYTES, DEATHS, QUEUE_SETTINGS } from '../../../format/command/queue.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import { SINCE } from '../former/rules.ts'
import type { CalendarState, Correction } from '../table/calendar.ts'
import type { MachineLimits } from '../table/limits.ts'
import { Backlogs } from './backlogs.ts'
import type { Died } from './death-notice.ts'
import { Windows } from './deduplication.ts'
import { arrived, type Flow, flowNameOf, lost } from './flow.ts'
import { IdList } from './ids.ts'
import { type BodyStore, FLAG, Messages, type NewMessage } from './messages.ts'
import { DeliveryOrder, type LeaderNotices } from './order.ts'
import { type ParentPorts, Parents } from './parents.ts'
import { SpentRates } from './rate.ts'
import type { Removals } from './removals.ts'
import { Results } from './results.ts'
import type { Uploads } from './uploads.ts'

export interface QueueContext {
  /** The level of the log entry that is being executed. */
  level: Level
  /** Whether this replica leads the shard. Only metrics may depend on it. */
  isLeader: boolean
  readonly nextId: (time: LeaderMicros) => number
  /** Notifies callers that wait for the result of a message. */
  readonly announce: (queue: string, id: number, result: Uint8Array, time: LeaderMicros) => void
  readonly calendar: CalendarState
  readonly parents: ParentPorts
  /** Sends the notice of a death to the notice queues of a queue. */
  readonly reportDeath: (queue: string, died: Died) => void
  /** Whether the messages of a schedule keep their order: see `ShardServices.isOrdered`. */
  readonly isOrdered: (queue: string, schedule: string) => boolean
  readonly notices: LeaderNotices
  readonly bodies: BodyStore
  readonly cold?: ColdStore | undefined
  readonly uploads: Uploads
  readonly removals: Removals
  readonly limits: MachineLimits
}

/** The properties of a queue, without its messages. */
export interface QueueFacts {
  readonly name: string
  readonly settings: QueueRules
  readonly isPaused: boolean
  /** Whether somebody has set the queue's rules. */
  readonly hasRules: boolean
  /** The number of dead letters that were deleted to make room for others. */
  readonly dropped: number
  readonly traffic?: QueueTraffic
}

const NEW_QUEUE: Omit<QueueFacts, 'name'> = {
  settings: DEFAULT_QUEUE_RULES,
  isPaused: false,
  hasRules: true,
  dropped: 0,
}

/** How many bytes of an error are kept with its message. */
export const ERROR_LIMIT_BYTES = 4096
/** How many messages expire, become due or are dropped together at most, so that a million do not block the shard. */
const DUE_LIMIT = 5000
const NOBODY: Int32Array = new Int32Array(0)

type Death = (typeof DEATHS)[number]
/** How a message ends without becoming a dead letter. */
type End = 'done' | 'cancelled'
const RATES: readonly (keyof QueueRules)[] = ['rate', 'ratePeriodMs', 'keyRate', 'keyRatePeriodMs']
const OVERFLOW: number = DEATHS.indexOf('overflow') + 1

/**
 * Invariant: `live` and `dead` together have each used slot of `messages` once.
 * Invariant: a message is delayed until its due time. Only `advance` and commands end that.
 */
export class QueueState implements QueueFacts {
  readonly name: string
  settings: QueueRules
  isPaused: boolean
  hasRules: boolean
  readonly messages: Messages
  /** The messages that wait, are delayed or are held by consumers. */
  readonly live: IdList = new IdList()
  readonly dead: DeadList
  /** Messages that became dead letters because the queue was full. */
  readonly #surplus: IdList = new IdList()
  readonly order: DeliveryOrder
  readonly windows: Windows
  readonly results: Results
  readonly spent: SpentRates = new SpentRates()
  /** Undefined until a limit needs them, so that other queues do not pay for them. */
  #backlogs: Backlogs | undefined
  /** The id of each flow that still exists, by the flow's name. */
  readonly flows: Map<string, number> = new Map()
  /** The id of each message whose content was replaced, by its edition: the number by which its holder settles it. */
  readonly #editions: Map<number, number> = new Map()
  /** How many of the live messages are delayed. */
  delayed = 0
  dropped: number
  readonly traffic: QueueTraffic
  /** The queue's entry in the heap of queues with timed changes. */
  place: HeapEntry<QueueState> | undefined
  /** Whether the queue is empty and may soon go to its compact form: see `QueueRegistry`. */
  isReady = false
  readonly #context: QueueContext
  readonly #parents: Parents

  constructor(name: string, context: QueueContext, facts: Omit<QueueFacts, 'name'> = NEW_QUEUE) {
    this.name = name
    this.settings = facts.settings
    this.isPaused = facts.isPaused
    this.hasRules = facts.hasRules
    this.dropped = facts.dropped
    this.traffic = facts.traffic ?? { sent: 0, acknowledged: 0, failed: 0 }
    this.#context = context
    this.messages = new Messages(context.bodies, context.uploads, context.cold)
    this.dead = new DeadList(this.messages)
    this.windows = new Windows(context.limits.windows)
    this.results = new Results(context.limits)
    this.#parents = new Parents(name, this.messages, this.results, context.parents)
    this.order = new DeliveryOrder(this.messages, facts.settings, context.notices)
  }

  /** Whether the queue has no messages, deduplication windows, results, used-up rate limits or holds. */
  get isEmpty(): boolean {
    const { live, dead, windows, results, spent, holds } = this
    return live.size === 0 && dead.size === 0 && windows.isEmpty && results.isEmpty && spent.isEmpty && holds.isEmpty
  }

  get holds(): SpentRates {
    return this.order.rates.holds
  }

  get calendar(): CalendarState {
    return this.#context.calendar
  }

  /** The level of the log entry that is being executed. */
  get level(): Level {
    return this.#context.level
  }

  get removals(): QueueContext['removals'] {
    return this.#context.removals
  }

  get uploads(): Uploads {
    return this.#context.uploads
  }

  get dueAt(): LeaderMicros {
    const { messages, windows, results, spent, holds } = this
    return Math.min(messages.dueHeap.dueAt, windows.dueAt, results.dueAt, spent.dueAt, holds.dueAt)
  }

  /** Sets the rules of the queue. Returns a bit for each setting that has changed; 0 if the queue had no rules. */
  configure(settings: QueueRules): number {
    const { order, keyConcurrency, keyRate, deadKeepMs } = this.settings
    const changed = this.hasRules ? differing(this.settings, settings, QUEUE_SETTINGS) : 0
    if (differing(this.settings, settings, RATES) !== 0) {
      if (this.level >= SINCE.keptWindows) this.spent.adopt(settings)
      else if (this.level >= SINCE.storedRates) this.spent.clear()
    }
    this.settings = settings
    this.hasRules = true
    if (settings.keyLimit === undefined && settings.overflow !== 'drop-oldest') this.#backlogs = undefined
    if (deadKeepMs !== settings.deadKeepMs) for (const slot of this.dead.slots()) this.#keepDead(slot)
    const isSame =
      order === settings.order && keyConcurrency === settings.keyConcurrency && keyRate === settings.keyRate
    if (isSame) this.order.adopt(settings)
    else this.order.reorder(settings, order === settings.order ? NOBODY : this.live.slots())
    return changed
  }

  /** Stores a message, even beyond the limit. Returns its id. */
  send(message: NewMessage, time: LeaderMicros): number {
    const id = this.#context.nextId(time)
    const slot = this.messages.add(id, time, message)
    if (message.flow !== undefined) this.keepFlow(slot, message.flow)
    this.restore(slot, this.#flagsOf(message, time))
    this.#count('sent')
    return id
  }

  keepResult(id: number, until: LeaderMicros, value: Uint8Array, time: LeaderMicros): void {
    const dropped = this.results.add(id, until, value)
    if (dropped > 0) this.#context.limits.reached?.('results', this.name, dropped)
    const travels = this.level >= SINCE.announcedResults && value.length <= ANNOUNCED_RESULT_BYTES
    this.#context.announce(this.name, id, travels ? value : NO_BYTES, time)
  }

  keepFlow(slot: number, flow: Flow): void {
    this.messages.detail(slot, { flow })
    this.flows.set(flowNameOf(flow), this.messages.idOf(slot))
  }

  /** Finds the slot of a live message, by its id or its edition (see {@link Details}); -1 if the message is gone. */
  find(id: number): number {
    const slot = this.live.find(id)
    return slot === -1 && this.#editions.size > 0 ? this.live.find(this.#editions.get(id) ?? 0) : slot
  }

  /** Finds the slot of a message, like `find`, but also that of a dead letter. */
  locate(id: number): number {
    const living = this.find(id)
    return living === -1 ? this.dead.find(id) : living
  }

  /** Finds a message by the number under which it was delivered; -1 if its content was replaced since. */
  findHeld(edition: number): number {
    const slot = this.find(edition)
    return this.#editions.size === 0 || slot === -1 || this.messages.editionOf(slot) === edition ? slot : -1
  }

  /** Returns the slots of the messages that were replaced or moved. */
  renewed(): number[] {
    return Array.from(this.#editions.values(), (id) => this.locate(id))
  }

  /** Whether the message is a flow with children that are not done. */
  isWaitingForChildren(slot: number): boolean {
    const { due, details } = this.messages
    return due.get(slot) === WAITING_FOR_CHILDREN && (details.get(slot)?.flow?.missing ?? 0) > 0
  }

  /** Finds the slot of the flow that its children know by this name; -1 if the flow is gone. */
  findFlow(name: string): number {
    const slot = this.locate(this.flows.get(flowNameOf({ name })) ?? 0)
    return this.messages.details.get(slot)?.flow?.name === name ? slot : -1
  }

  /** Stores in a flow how one of its children has ended. Returns how many children are missing. */
  arrive(slot: number, child: number, end: Uint8Array | StoredLoss, time: LeaderMicros): number {
    const { messages } = this
    const before = messages.details.get(slot)?.flow
    if (before === undefined) return 0
    const flow = end instanceof Uint8Array ? arrived(before, child, end) : lost(before, child, end)
    messages.detail(slot, { flow })
    const isWaiting = !messages.has(slot, FLAG.dead) && messages.due.get(slot) === WAITING_FOR_CHILDREN
    if (flow.missing === 0 && isWaiting) this.#shift(slot, time, 0)
    return flow.missing
  }

  /** Makes a waiting flow a dead letter, because a child that it needs has become one. */
  failFlow(slot: number, child: number, error: Uint8Array, time: LeaderMicros): void {
    const flow = this.messages.details.get(slot)?.flow
    if (this.messages.has(slot, FLAG.dead) || flow === undefined) return
    if (child >= flow.results.length || flow.results[child] !== undefined) return
    this.#note(slot, error)
    this.die(slot, 'rejected', time)
  }

  /** Adds the message in this slot to the live messages, with these flags. */
  restore(slot: number, flags: number): void {
    const { messages } = this
    messages.setFlags(slot, flags)
    this.live.add(messages.idOf(slot), slot)
    this.#backlogs?.add(slot)
    this.#place(slot)
  }

  /** Whether a key has as many messages as `keyLimit` allows. */
  isKeyFull(key: string): boolean {
    const { keyLimit } = this.settings
    if (keyLimit === undefined || key === '') return false
    return this.#byKey().sizeOf(this.messages.keys.find(key)) >= keyLimit
  }

  #byKey(): Backlogs {
    this.#backlogs ??= new Backlogs(this.messages, this.live.slots())
    return this.#backlogs
  }

  /**
   * Makes room for a message of this key: turns the oldest messages into dead letters, even if consumers hold them. These are several
   * if the limit was lowered.
   */
  makeRoom(key: string, time: LeaderMicros): void {
    const { keys } = this.messages
    const separatesOverflow = this.level >= SINCE.separateOverflow
    const limitsKeys = this.level >= SINCE.keyLimits
    let left = separatesOverflow ? DUE_LIMIT : 1
    for (; left > 0 && this.isKeyFull(key); left--) this.die(this.#byKey().oldestOf(keys.find(key)), 'overflow', time)
    for (; left > 0 && this.live.size >= this.settings.limit; left--)
      this.die(limitsKeys ? this.#byKey().oldestOfLargest(keys.find(key)) : this.live.first(), 'overflow', time)
  }

  /**
   * Removes a message that is done or cancelled. If it is cancelled, the message that `requeue` kept for later is not
   * sent.
   */
  finish(slot: number, time: LeaderMicros, end: End = 'done'): void {
    const isCancelled = end === 'cancelled'
    if (isCancelled) {
      this.order.revoke(slot)
      if (this.level >= SINCE.losslessQueues) this.removals.add(this.name, this.messages.idOf(slot), time)
    } else {
      this.#spend(slot, time)
      this.#count('acknowledged')
    }
    this.#tellParents(slot, isCancelled)
    const successor = this.#leave(slot, isCancelled)
    this.#remove(slot)
    if (successor === undefined) return
    if (!isCancelled) this.#follow(successor, time)
    else if (this.level >= SINCE.trackedChildren) this.#parents.tellRemoved(parentsIn(successor.body), 0)
  }

  /**
   * Acknowledges a message that has become a dead letter in the same transaction: its handler sent a message to this
   * queue, which was full and dropped the handled one to make room. Returns false if there is no such dead letter.
   */
  finishDropped(edition: number): boolean {
    const slot = this.level >= SINCE.separateOverflow ? this.dead.find(this.#editions.get(edition) ?? edition) : -1
    if (slot === -1) return false
    this.#tellParents(slot, false)
    this.#removeDead(slot)
    this.#remove(slot)
    return true
  }

  /** Replaces a message by another with the same id. Flows that wait for the old one now wait for the new one. */
  replace(slot: number, message: NewMessage, time: LeaderMicros, sentAt: LeaderMicros): void {
    const { messages } = this
    const id = messages.idOf(slot)
    const parents = this.#parents.of(slot)
    this.order.revoke(slot)
    this.#withdraw(slot)
    const edition = this.#context.nextId(time)
    // Add before removing: the old and the new message may refer to the same upload.
    const next = messages.add(id, sentAt, message)
    this.#remove(slot)
    this.restoreEdition(next, edition)
    messages.detail(next, { parents })
    if (message.flow !== undefined) this.keepFlow(next, message.flow)
    this.restore(next, this.#flagsOf(message, time))
  }

  restoreEdition(slot: number, edition: number): void {
    this.messages.detail(slot, { edition })
    this.#editions.set(edition, this.messages.idOf(slot))
  }

  /**
   * Handles a new message that was not sent, because message `id` has the same deduplication id. If the new message is
   * a child of a flow, the flow now waits for message `id`.
   */
  adopt(id: number, body: Uint8Array): void {
    const parents = this.level >= SINCE.trackedChildren ? parentsIn(body) : []
    if (parents.length === 0) return
    const slot = this.locate(id)
    if (slot === -1) {
      this.#parents.tellResult(parents, id)
      return
    }
    const { details } = this.messages
    this.messages.detail(slot, { parents: [...(details.get(slot)?.parents ?? []), ...parents] })
    const death = DEATHS[(details.get(slot)?.death ?? 0) - 1]
    if (death !== undefined) this.#parents.tellDead(parents, slot, death)
  }

  /** Counts on one replica only, so that the sum over all nodes is right. */
  #count(event: keyof QueueTraffic): void {
    if (this.#context.isLeader) this.traffic[event]++
  }

  /** Counts a failed attempt. Returns the number of attempts. */
  fail(slot: number, delay: number, error: Uint8Array, time: LeaderMicros): number {
    const { messages } = this
    const attempts = messages.attempts.get(slot) + 1
    messages.attempts.set(slot, attempts)
    this.#count('failed')
    this.#spend(slot, time)
    this.#note(slot, error)
    const own = this.level >= SINCE.ownLimits ? headerIn(messages.body(slot), MAX_ATTEMPTS_HEADER) : undefined
    if (attempts >= maxAttemptsOf(own, this.settings.maxAttempts)) this.die(slot, 'attempts', time)
    else this.#delay(slot, delay, time)
    return attempts
  }

  /** Delivers the message again after a delay, without counting an attempt. The messages of its key wait meanwhile. */
  postpone(slot: number, delay: number, error: Uint8Array, time: LeaderMicros): void {
    this.#note(slot, error)
    this.#delay(slot, delay, time)
  }

  #delay(slot: number, delay: number, time: LeaderMicros): void {
    const { messages } = this
    const isFree =
      this.level >= SINCE.passingFirings &&
      isFiring(messages, slot) &&
      !this.#context.isOrdered(this.name, messages.keyOf(slot))
    const flags = delay === 0 ? 0 : isFree ? FLAG.delayed : FLAG.delayed | FLAG.retried
    this.#shift(slot, Math.min(time + delay, Number.MAX_SAFE_INTEGER), flags)
  }

  reject(slot: number, reason: Death, error: Uint8Array, time: LeaderMicros): void {
    // The reason `rejected` means that a handler ran and failed.
    if (this.level >= SINCE.countedRejections && reason === 'rejected') {
      this.messages.attempts.set(slot, this.messages.attempts.get(slot) + 1)
    }
    this.#count('failed')
    this.#note(slot, error)
    this.#spend(slot, time)
    this.die(slot, reason, time)
  }

  move(slot: number, key: string, due: LeaderMicros, time: LeaderMicros): void {
    this.order.revoke(slot)
    this.order.remove(slot)
    if (this.level >= SINCE.editions) this.#renew(slot, time)
    this.#backlogs?.remove(slot)
    this.messages.rename(slot, key)
    this.#backlogs?.add(slot)
    this.#shift(slot, Math.max(due, time), this.#flagsOf({ due, isDated: true }, time))
  }

  /** Gives a message a new edition, so that a settlement by its present consumer has no effect. */
  #renew(slot: number, time: LeaderMicros): void {
    const { messages } = this
    const place = messages.placeOf(slot)
    this.#editions.delete(messages.editionOf(slot))
    this.restoreEdition(slot, this.#context.nextId(time))
    messages.detail(slot, { place })
  }

  die(slot: number, reason: Death, time: LeaderMicros): void {
    const { messages } = this
    if (reason === 'expired' || reason === 'overflow') this.order.revoke(slot)
    const successor = this.#leave(slot, false)
    messages.setFlags(slot, FLAG.dead)
    messages.detail(slot, { death: DEATHS.indexOf(reason) + 1, died: time })
    this.restoreDead(slot)
    if (reason === 'overflow') this.#context.limits.reached?.('overflow', this.name)
    if (this.level >= SINCE.losslessQueues)
      this.#context.reportDeath(this.name, { messages, slot, death: reason, time })
    if (this.level >= SINCE.trackedChildren) this.#parents.tellDead(this.#parents.of(slot), slot, reason)
    const bounded = this.level >= SINCE.separateOverflow ? this.#surplus : this.dead
    while (bounded.size > this.settings.limit) {
      this.forget(bounded.first(), time)
      this.dropped++
      this.#context.limits.reached?.('dead-letters', this.name)
    }
    if (successor === undefined) return
    const followed = this.#follow(successor, time)
    // The full queue has no room for the message that follows either.
    if (reason === 'overflow') this.die(this.live.find(followed), reason, time)
  }

  restoreDead(slot: number): void {
    const { messages } = this
    messages.setFlags(slot, FLAG.dead)
    this.dead.add(messages.idOf(slot), slot)
    if (messages.details.get(slot)?.death === OVERFLOW) this.#surplus.add(messages.idOf(slot), slot)
    this.#keepDead(slot)
  }

  /** Deletes a dead letter. Its deduplication id is free again: a duplicate would stand for work that never happens. */
  forget(slot: number, time: LeaderMicros): void {
    if (this.level >= SINCE.losslessQueues)
      this.windows.ended(this.messages.deduplication.get(slot), this.messages.idOf(slot), true)
    if (this.level >= SINCE.losslessQueues) this.removals.add(this.name, this.messages.idOf(slot), time)
    this.#tellParents(slot, true)
    this.#removeDead(slot)
    this.#remove(slot)
  }

  #removeDead(slot: number): void {
    const id = this.messages.idOf(slot)
    const wasDead = this.dead.remove(id)
    assert(wasDead, 'a dead letter is in the list of dead letters')
    this.#surplus.remove(id)
  }

  /** Lets a dead letter wait again, at its old place in its key, without expiry. A flow also waits for its children. */
  redrive(slot: number, time: LeaderMicros): void {
    const { messages } = this
    const id = messages.idOf(slot)
    const deduplication = messages.deduplication.get(slot)
    this.#removeDead(slot)
    // Open the deduplication window again, for as long as the message exists.
    if (this.level >= SINCE.exactWindows && deduplication !== '' && this.windows.get(deduplication) === undefined)
      this.windows.open(deduplication, id, NEVER)
    messages.detail(slot, { death: 0, died: 0 })
    messages.attempts.set(slot, 0)
    messages.expires.set(slot, NEVER)
    const isWaiting = (messages.details.get(slot)?.flow?.missing ?? 0) > 0
    messages.due.set(slot, isWaiting ? WAITING_FOR_CHILDREN : time)
    this.restore(slot, isWaiting ? FLAG.delayed : 0)
  }

  /** Executes the queue's timed changes in their order, up to a limit; the next batch does the rest. */
  advance(time: LeaderMicros): void {
    const { messages } = this
    for (let left = DUE_LIMIT; left > 0 && messages.dueHeap.dueAt <= time; left--) {
      const slot = messages.dueHeap.first()
      if (messages.has(slot, FLAG.dead)) this.#outlive(slot, time)
      else if (messages.expires.get(slot) <= time) this.die(slot, 'expired', time)
      else this.#shift(slot, messages.dueOf(slot), 0)
    }
    this.windows.advance(time, (id) => this.level >= SINCE.exactWindows && this.live.find(id) !== -1)
    this.results.advance(time)
    this.spent.advance(time)
    this.holds.advance(time)
  }

  /** Keeps each remaining duration, and each date, when the calendar is corrected. */
  correct(correction: Correction): void {
    const { messages } = this
    for (const slot of messages.dueHeap.slots()) {
      messages.postpone(slot, correction)
      if (messages.has(slot, FLAG.dead)) this.#keepDead(slot)
      else this.#await(slot)
    }
    if (correction.jump === 0) return
    this.windows.postpone(correction.jump)
    this.results.postpone(correction.jump)
    for (const [key, until] of this.holds.buckets()) this.holds.set(key, until + correction.jump)
  }

  #flagsOf({ due, isDated }: Pick<NewMessage, 'due' | 'isDated'>, time: LeaderMicros): number {
    if (due <= time) return 0
    return isDated === true && this.level >= SINCE.datedDelays ? FLAG.delayed | FLAG.dated : FLAG.delayed
  }

  /** Deletes a dead letter whose time is over. From level 7 on, a queue without a `retention` keeps them all instead. */
  #outlive(slot: number, time: LeaderMicros): void {
    if (this.level < LEVEL_0_6 || this.settings.deadKeepMs !== OMITTED.deadKeepMs) this.forget(slot, time)
    else {
      this.settings = { ...this.settings, deadKeepMs: Number.POSITIVE_INFINITY }
      for (const dead of this.dead.slots()) this.#keepDead(dead)
    }
  }

  #keepDead(slot: number): void {
    const died = this.messages.details.get(slot)?.died ?? 0
    this.messages.dueHeap.set(slot, died + this.settings.deadKeepMs * 1000)
  }

  /** Gives a live message another due time and place. */
  #shift(slot: number, due: LeaderMicros, flags: number): void {
    const { messages } = this
    this.#unplace(slot)
    messages.due.set(slot, due)
    messages.setFlags(slot, flags)
    this.#place(slot)
  }

  #place(slot: number): void {
    if (this.#await(slot)) this.delayed++
    assert(this.delayed <= this.live.size, 'only live messages count as delayed')
    this.order.add(slot)
  }

  #unplace(slot: number): void {
    this.order.remove(slot)
    if (this.messages.has(slot, FLAG.delayed)) this.delayed--
    assert(this.delayed >= 0, 'each delayed message was counted')
  }

  /** Notes when a live message becomes due or expires. Returns whether it is delayed. */
  #await(slot: number): boolean {
    const { messages } = this
    const isDelayed = messages.has(slot, FLAG.delayed)
    messages.dueHeap.set(slot, Math.min(isDelayed ? messages.dueOf(slot) : NEVER, messages.expires.get(slot)))
    return isDelayed
  }

  #remove(slot: number): void {
    const details = this.messages.details.size === 0 ? undefined : this.messages.details.get(slot)
    if (details?.flow !== undefined) this.#forgetFlow(details.flow, slot)
    if (details !== undefined && details.edition > 0) this.#editions.delete(details.edition)
    this.messages.remove(slot)
  }

  #forgetFlow(flow: Flow, slot: number): void {
    const name = flowNameOf(flow)
    if (this.flows.get(name) === this.messages.idOf(slot)) this.flows.delete(name)
  }

  #tellParents(slot: number, isRemoved: boolean): void {
    if (this.level < SINCE.trackedChildren) return
    if (isRemoved) this.#parents.tellRemoved(this.#parents.of(slot), this.messages.idOf(slot))
    else this.#parents.tellDone(slot)
  }

  /** Removes a live message. Returns the message that follows it, if any. */
  #leave(slot: number, isCancelled: boolean): NewMessage | undefined {
    const id = this.messages.idOf(slot)
    const deduplication = this.messages.deduplication.get(slot)
    this.#withdraw(slot)
    return deduplication === '' ? undefined : this.windows.ended(deduplication, id, isCancelled)
  }

  /** Counts a settled delivery towards rate limits. */
  #spend(slot: number, time: LeaderMicros): void {
    const { rate, ratePeriodMs, keyRate, keyRatePeriodMs } = this.settings
    if ((rate === NEVER && keyRate === NEVER) || this.level < SINCE.storedRates) return
    const key = this.messages.keyOf(slot)
    const how = this.level >= SINCE.storedWindows ? 'count' : 'spend'
    if (rate !== NEVER) this.spent[how]('', time, rate, ratePeriodMs * 1000)
    if (keyRate !== NEVER && key !== '') this.spent[how](key, time, keyRate, keyRatePeriodMs * 1000)
  }

  #withdraw(slot: number): void {
    this.#unplace(slot)
    this.#backlogs?.remove(slot)
    const wasLive = this.live.remove(this.messages.idOf(slot))
    assert(wasLive, 'a live message is in the list of live messages')
  }

  #follow(successor: NewMessage, time: LeaderMicros): number {
    const id = this.send({ ...successor, due: Math.max(successor.due, time) }, time)
    this.windows.open(successor.deduplication, id, NEVER)
    return id
  }

  #note(slot: number, error: Uint8Array): void {
    if (error.length === 0) return
    const lastError = error.slice(0, ERROR_LIMIT_BYTES)
    const firstError = this.messages.details.get(slot)?.firstError ?? lastError
    this.messages.detail(slot, { firstError, lastError })
  }
}

/** Finds the slot of the live message with this deduplication id; -1 if there is none. */
export function findDeduplicated(
  { live, windows }: { readonly live: IdList; readonly windows: Windows },
  deduplicationId = '',
): number {
  return deduplicationId === '' ? -1 : live.find(windows.get(deduplicationId)?.id ?? 0)
}

/**
 * Whether the message comes from a schedule. Later firings do not wait for its retry, unless the schedule is ordered.
 */
function isFiring(messages: Messages, slot: number): boolean {
  const firing = messages.deduplication.get(slot)
  return firing !== '' && headerIn(messages.body(slot), FIRING_HEADER) === firing
}

/** The dead letters of a queue, which are found by id and by deduplication id. */
class DeadList extends IdList {
  readonly #messages: Messages
  /**
   * The ids of the dead letters, grouped by deduplication id. No command depends on this index, so it is built only for
   * the first search.
   */
  #named: Map<string, Set<number>> | undefined

  constructor(messages: Messages) {
    super()
    this.#messages = messages
  }

  override add(id: number, slot: number): void {
    super.add(id, slot)
    if (this.#named !== undefined) this.#name(this.#named, id, slot)
  }

  override remove(id: number): boolean {
    const name = this.#named === undefined ? '' : this.#messages.deduplication.get(this.find(id))
    const ids = this.#named?.get(name)
    ids?.delete(id)
    if (ids?.size === 0) this.#named?.delete(name)
    return super.remove(id)
  }

  /** Returns the newest dead letter with this deduplication id; 0 if there is none. */
  newest(deduplication: string): number {
    if (this.#named === undefined) {
      this.#named = new Map()
      for (const slot of this.slots()) this.#name(this.#named, this.#messages.idOf(slot), slot)
    }
    let newest = 0
    for (const id of this.#named.get(deduplication) ?? []) newest = Math.max(newest, id)
    return newest
  }

  #name(named: Map<string, Set<number>>, id: number, slot: number): void {
    const name = this.#messages.deduplication.get(slot)
    if (name === '') return
    const ids = named.get(name) ?? new Set()
    named.set(name, ids.add(id))
  }
}
