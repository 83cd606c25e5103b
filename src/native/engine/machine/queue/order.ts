/**
 * The delivery order of a queue: which message its leader may deliver next. It follows from the messages, so no
 * snapshot has it.
 */

import { assert, required } from '../../../../base/assert.ts'
import { Heap, type HeapEntry } from '../../../../base/collection/heap.ts'
import type { QueueRules } from '../../../../contract/model/rules.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { SHARE_OF_LOWEST } from '../../../format/wire/delivery.ts'
import { resized, roomFor } from './column.ts'
import { Lines } from './line.ts'
import { FLAG, type Messages, NO_KEY, PLACE } from './messages.ts'
import { RateLimits } from './rate.ts'

const PRIORITIES = 10
/**
 * How much a step of priority counts. If keys have no order, a step of priority outweighs 17 years of waiting. Nine
 * steps are still a safe integer.
 */
const PRIORITY_MICROS: LeaderMicros = 2 ** 49

/** Events of queues that the leader must handle. All queues of a shard share one object. */
export interface LeaderNotices {
  /** The held messages whose deliveries were revoked. */
  revoked: number[]
}

/**
 * The delivery state of a queue's keys, by their numbers. A lane is the list of a key's waiting messages, oldest first,
 * without held ones.
 *
 * Invariant: a key without a waiting or held message has no state.
 */
class Lanes {
  held: Uint32Array = new Uint32Array(0)
  /** The priority in whose ring (the keys that take turns) the lane is, plus one; 0 for none. */
  ring: Uint8Array = new Uint8Array(0)
  /**
   * For each priority, the keys in round-robin order. The rank of a key is its place in that order; 0 for a key
   * that has none yet.
   */
  readonly rings: Lines = new Lines()
  /** The rank that the key had when its last message was held. */
  heldRank: Float64Array = new Float64Array(0)
  /** How many more deliveries the key gets in the round that it has begun; 0 if its next delivery begins a new round. */
  left: Uint16Array = new Uint16Array(0)
  heldLeft: Uint16Array = new Uint16Array(0)
  readonly throttled: Map<number, HeapEntry<number>> = new Map()
  /** The keys that a rate limit holds back, by the time at which it admits them again. */
  readonly openings: Heap<number> = new Heap()

  constructor() {
    this.rings.growLines(PRIORITIES)
  }

  grow(capacity: number): void {
    this.held = resized(this.held, new Uint32Array(capacity))
    this.ring = resized(this.ring, new Uint8Array(capacity))
    this.heldRank = resized(this.heldRank, new Float64Array(capacity))
    this.left = resized(this.left, new Uint16Array(capacity))
    this.heldLeft = resized(this.heldLeft, new Uint16Array(capacity))
  }

  forget(key: number): void {
    this.leaveRing(key)
    this.left[key] = 0
    const entry = this.throttled.get(key)
    if (entry === undefined) return
    this.openings.remove(entry)
    this.throttled.delete(key)
  }

  leaveRing(key: number): void {
    const ring = required(this.ring[key], 'a lane')
    if (ring > 0) this.rings.remove(ring - 1, key)
    this.ring[key] = 0
    this.rings.setRank(key, 0)
  }
}

/** Lists of messages: one for each priority of messages without a key, then one for each key. */
const LANES = PRIORITIES - 1

/**
 * Each key with a message to deliver is in the ring of that message's priority, where keys take turns. After a delivery
 * the key goes to the end, so a key with a million messages delays another key by only one delivery. A key with a
 * weight gets that many deliveries before it goes to the end.
 *
 * Invariant: a lane is in a ring exactly if its first message may be delivered, apart from the rates of the queue.
 */
export class DeliveryOrder {
  /** How many messages of the queue are held by consumers. */
  held = 0
  readonly rates: RateLimits
  readonly #messages: Messages
  #settings: QueueRules
  /** The weights of keys; undefined if no key has one. */
  #weights: ReadonlyMap<string, number> | undefined
  readonly #lanes: Lanes = new Lanes()
  /** Whether a message with a priority has ever waited. */
  #hasPriorities = false
  #lastRank = 0
  #deliveries = 0
  readonly #notices: LeaderNotices

  constructor(messages: Messages, settings: QueueRules, notices: LeaderNotices) {
    this.#messages = messages
    this.#settings = settings
    this.#weights = weightsOf(settings)
    this.#notices = notices
    this.rates = new RateLimits(settings, 1000)
    messages.lines.growLines(PRIORITIES)
  }

  /**
   * Puts a message in its place. A message that is delayed by a failure stays in its key's lane, so that the key waits.
   */
  add(slot: number): void {
    const { place, lines } = this.#messages
    const flag = this.#messages.flagsOf(slot)
    const key = this.#keyOf(slot)
    const isOrdered = key !== NO_KEY && this.#settings.order === 'key'
    if ((flag & FLAG.delayed) !== 0 && !(isOrdered && (flag & FLAG.retried) !== 0)) return
    place[slot] = PLACE.inLine
    const priority = this.#priorityOf(slot)
    if (priority > 0) this.#hasPriorities = true
    if (key === NO_KEY) {
      lines.insert(priority, slot, ++this.#lastRank)
      return
    }
    this.#makeRoom(key)
    lines.insert(LANES + key, slot, this.#rankOf(slot))
    this.#refresh(key)
  }

  /** Reports a message as revoked if a consumer holds it. Call this before the message moves or is removed. */
  revoke(slot: number): void {
    const { place } = this.#messages
    if (place[slot] === PLACE.held) this.#notices.revoked.push(this.#messages.editionOf(slot))
  }

  /** Removes a message, whether it waits or is held. */
  remove(slot: number): void {
    const { place, lines } = this.#messages
    const was = place[slot]
    place[slot] = PLACE.none
    if (was === PLACE.none) return
    const key = this.#keyOf(slot)
    if (was === PLACE.held) this.#countReleased(key)
    else lines.remove(key === NO_KEY ? this.#priorityOf(slot) : LANES + key, slot)
    if (key !== NO_KEY) this.#refresh(key)
  }

  /** Holds the next message for a consumer and returns its slot; -1 if there is none. */
  hold(now: LeaderMicros): number {
    const priority = this.#openPriority(now)
    if (priority === -1) return -1
    const key = this.#nextKey(priority)
    this.#deliveries++
    return key === NO_KEY ? this.#take(priority) : this.#takeFrom(key)
  }

  /** Holds this message for a consumer, like `hold`. Returns false if the message is not waiting, or is delayed. */
  claim(slot: number): boolean {
    const { place, lines } = this.#messages
    if (place[slot] !== PLACE.inLine || this.#messages.has(slot, FLAG.delayed)) return false
    const key = this.#keyOf(slot)
    lines.remove(key === NO_KEY ? this.#priorityOf(slot) : LANES + key, slot)
    place[slot] = PLACE.held
    this.held++
    if (key === NO_KEY) return true
    const { heldRank, heldLeft, left, rings } = this.#lanes
    heldRank[key] = rings.rankOf(key)
    heldLeft[key] = required(left[key], 'a lane')
    this.#count(key, 1)
    this.#refresh(key)
    return true
  }

  /** Whether `hold` would return a message. */
  isReady(now: LeaderMicros): boolean {
    return this.#openPriority(now) !== -1
  }

  /** Puts a held message back in its place. */
  unhold(slot: number): void {
    const { place, lines } = this.#messages
    if (place[slot] !== PLACE.held) return
    const key = this.#keyOf(slot)
    place[slot] = PLACE.inLine
    this.#countReleased(key)
    if (key === NO_KEY) {
      lines.insert(this.#priorityOf(slot), slot, lines.rankOf(slot))
      return
    }
    const { ring, rings, heldRank, left, heldLeft } = this.#lanes
    lines.insert(LANES + key, slot, this.#rankOf(slot))
    if (ring[key] === 0) rings.setRank(key, required(heldRank[key], 'a lane'))
    left[key] = required(heldLeft[key], 'a lane')
    this.#refresh(key)
  }

  /** Forgets what only a leader knows: holds, and what was delivered within rates. */
  unholdAll(): void {
    const { place } = this.#messages
    for (let slot = place.indexOf(PLACE.held); slot !== -1; slot = place.indexOf(PLACE.held, slot + 1)) {
      this.unhold(slot)
    }
    this.rates.clear()
    this.#openThrottled(Number.POSITIVE_INFINITY)
  }

  resume(key: string, now: LeaderMicros): void {
    this.rates.endHold(key, now)
    this.#openThrottled(Number.POSITIVE_INFINITY)
  }

  /** Counts the waiting messages of a key. The first one of its lane may be delayed. */
  waitingOf(key: string): number {
    const { keys, lines } = this.#messages
    const number = keys.find(key)
    const size = number > NO_KEY ? lines.sizeOf(LANES + number) : 0
    return size > 0 && this.#messages.has(lines.first(LANES + number), FLAG.delayed) ? size - 1 : size
  }

  /** Visits the messages in the lane of a key, and returns how many more of them consumers hold. */
  visitLane(key: number, visit: (slot: number) => void): number {
    this.#messages.lines.forEach(LANES + key, visit)
    return this.#lanes.held[key] ?? 0
  }

  /** The highest priority of a message that may be delivered; 0 if there is none. */
  get topPriority(): number {
    return this.#hasPriorities ? Math.max(0, this.#nextPriority(false)) : 0
  }

  /** Returns when a rate limit admits the next message, if nothing else prevents its delivery; Infinity otherwise. */
  nextAt(now: LeaderMicros): LeaderMicros {
    if (this.held >= this.#settings.concurrency) return Number.POSITIVE_INFINITY
    const readyAt = this.#nextPriority() === -1 ? this.#lanes.openings.lowest : 0
    const at = Math.max(readyAt, this.rates.opensAt('', now))
    return at > now ? at : Number.POSITIVE_INFINITY
  }

  /** Takes over new settings that do not change which keys may deliver. */
  adopt(settings: QueueRules): void {
    this.#settings = settings
    this.#weights = weightsOf(settings)
    this.rates.rules = settings
    this.#openThrottled(Number.POSITIVE_INFINITY)
  }

  /**
   * Applies new settings. Messages keep their place, but other keys may now deliver. If `order` has changed, messages
   * that wait after an attempt or have a priority move; then `slots` are those of all live messages.
   */
  reorder(settings: QueueRules, slots: Int32Array): void {
    this.adopt(settings)
    for (const slot of slots) {
      const isInLane = this.#messages.place[slot] === PLACE.inLine && this.#keyOf(slot) !== NO_KEY
      if (!(isInLane && this.#priorityOf(slot) > 0) && !this.#messages.has(slot, FLAG.retried)) continue
      this.remove(slot)
      this.add(slot)
    }
    for (let key = NO_KEY + 1; key < this.#lanes.held.length; key++) this.#refresh(key)
  }

  #keyOf(slot: number): number {
    return this.#messages.keyNumberOf(slot)
  }

  #priorityOf(slot: number): number {
    return this.#messages.priorityOf(slot)
  }

  /** The rank of a message in the lane of its key: by age, or first by priority if keys have no order. */
  #rankOf(slot: number): number {
    const age = this.#messages.placeOf(slot)
    return this.#settings.order === 'key' ? age : age - this.#priorityOf(slot) * PRIORITY_MICROS
  }

  #makeRoom(key: number): void {
    const { length } = this.#lanes.held
    if (key < length) return
    const capacity = roomFor(key, length)
    this.#lanes.grow(capacity)
    this.#messages.lines.growLines(LANES + capacity)
  }

  #take(line: number): number {
    const { lines, place } = this.#messages
    const slot = lines.first(line)
    assert(place[slot] === PLACE.inLine, 'the list whose turn it is begins with a waiting message')
    lines.remove(line, slot)
    place[slot] = PLACE.held
    this.held++
    return slot
  }

  #takeFrom(key: number): number {
    const lanes = this.#lanes
    const slot = this.#take(LANES + key)
    const rank = lanes.rings.rankOf(key)
    this.#count(key, 1)
    lanes.heldRank[key] = rank
    lanes.leaveRing(key)
    if (this.#weights !== undefined) {
      const left = required(lanes.left[key], 'a lane')
      const leaves = left > 0 ? left - 1 : (this.#weights.get(this.#messages.keys.name(key)) ?? 1) - 1
      lanes.heldLeft[key] = left
      lanes.left[key] = leaves
      if (leaves > 0) lanes.rings.setRank(key, rank)
    }
    this.#refresh(key)
    return slot
  }

  /** Subtracts one from the number of messages that consumers hold. */
  #countReleased(key: number): void {
    assert(this.held > 0, 'a released message was counted as held')
    this.held--
    if (key !== NO_KEY) this.#count(key, -1)
  }

  #count(key: number, change: number): void {
    const { held } = this.#lanes
    held[key] = required(held[key], 'a lane') + change
  }

  /** Returns the priority whose turn it is, with a message that no rate limit holds back; -1 if there is none. */
  #openPriority(now: LeaderMicros): number {
    if (this.held >= this.#settings.concurrency || this.rates.opensAt('', now) > now) return -1
    this.#openThrottled(now)
    while (true) {
      const priority = this.#nextPriority()
      if (priority === -1 || !this.#throttle(this.#nextKey(priority), now)) return priority
    }
  }

  /** Returns the priority whose turn it is; -1 if no priority has a message to deliver. */
  #nextPriority(fromLowest = (this.#deliveries + 1) % SHARE_OF_LOWEST === 0): number {
    const { lines } = this.#messages
    const { rings } = this.#lanes
    for (let step = 0; step < PRIORITIES; step++) {
      const priority = fromLowest ? step : PRIORITIES - 1 - step
      if (!(rings.isEmpty(priority) && lines.isEmpty(priority))) return priority
    }
    return -1
  }

  /** Returns the key whose turn it is; `NO_KEY` if it is the turn of a message without a key. */
  #nextKey(priority: number): number {
    const { lines } = this.#messages
    const { rings } = this.#lanes
    const key = rings.first(priority)
    if (key === -1) return NO_KEY
    if (lines.isEmpty(priority)) return key
    return lines.rankOf(lines.first(priority)) < rings.rankOf(key) ? NO_KEY : key
  }

  /** Moves the key's lane to the ring of its priority, or out of all rings while it has nothing to deliver. */
  #refresh(key: number): void {
    const lanes = this.#lanes
    const first = this.#messages.lines.first(LANES + key)
    if (first === -1 && lanes.held[key] === 0) {
      lanes.forget(key)
      return
    }
    const ring = first === -1 || this.#isBlocked(key, first) ? 0 : this.#priorityOf(first) + 1
    if (ring === lanes.ring[key]) return
    const rank = lanes.rings.rankOf(key)
    lanes.leaveRing(key)
    if (ring === 0) return
    lanes.ring[key] = ring
    lanes.rings.insert(ring - 1, key, rank === 0 ? ++this.#lastRank : rank)
  }

  #isBlocked(key: number, first: number): boolean {
    const { held, throttled } = this.#lanes
    const isHeld = required(held[key], 'a lane')
    if ((throttled.size > 0 && throttled.has(key)) || isHeld >= this.#settings.keyConcurrency) return true
    return this.#settings.order === 'key' && (isHeld > 0 || this.#messages.has(first, FLAG.delayed))
  }

  /**
   * Whether the key's rate, or a hold, keeps its messages back. If so, the key is throttled until the rate admits one,
   * and keeps its rank.
   */
  #throttle(key: number, now: LeaderMicros): boolean {
    if (key === NO_KEY || (this.#settings.keyRate === Number.POSITIVE_INFINITY && this.rates.holds.isEmpty))
      return false
    const { throttled, openings, rings } = this.#lanes
    const opensAt = this.rates.opensAt(this.#messages.keys.name(key), now)
    if (opensAt <= now) return false
    throttled.set(key, openings.add(key, opensAt))
    const rank = rings.rankOf(key)
    this.#refresh(key)
    rings.setRank(key, rank)
    return true
  }

  #openThrottled(now: LeaderMicros): void {
    const { throttled, openings } = this.#lanes
    while (openings.lowest <= now) {
      const key = openings.take()
      if (key === undefined) return
      throttled.delete(key)
      this.#refresh(key)
    }
  }
}

function weightsOf({ keyWeights }: QueueRules): ReadonlyMap<string, number> | undefined {
  const weights = Object.entries(keyWeights)
  return weights.length === 0 ? undefined : new Map(weights)
}
