/** Decides which message of a queue is delivered next. Each key has a lane, and lanes take turns by priority. */

import type { Millis } from '../../base/time.ts'
import type { QueueRules } from '../../contract/contract.ts'
import { RateLimits } from '../../native/engine/machine/queue/rate.ts'
import type { MemoryMessage } from './message.ts'

const PRIORITIES = 10
/** How often the lowest waiting priority gets a delivery: every 64th. */
const LOWEST_EVERY = 64

interface Lane {
  readonly name: string
  /**
   * The messages of the lane, sorted by place if the queue's order is `'key'`, otherwise by priority and then by
   * place.
   */
  readonly messages: MemoryMessage[]
  held: number
  readiness: number
  /** Whether the lane had a message to deliver just before a consumer settled or returned one of its messages. */
  wasReady: boolean
  /** The place of this lane among those of the same priority; 0 until it gets one. */
  rank: number
  /** How many deliveries this lane has left before the next lane comes. */
  left: number
}

const NOT_READY = -1

export class MemoryOrder {
  #rules: QueueRules
  readonly #lanes = new Map<string, Lane>()
  /** Lanes with a message to deliver, by the priority of their first message. A lane goes to the end after its turn. */
  readonly #ready: Set<Lane>[] = Array.from({ length: PRIORITIES }, () => new Set())
  readonly rates: RateLimits
  #held = 0
  #deliveries = 0
  #lastRank = 0
  /** When the rate limit admits the next message, if only rate limits prevented the last `take`. */
  opensAt: Millis = Number.POSITIVE_INFINITY

  constructor(rules: QueueRules) {
    this.rates = new RateLimits(rules, 1)
    this.#rules = rules
  }

  configure(rules: QueueRules, now: Millis): void {
    this.#rules = rules
    this.rates.rules = rules
    for (const lane of this.#lanes.values()) this.#refreshLane(lane, now)
  }

  /**
   * Adds a waiting message. With the order `'key'`, call this also for a message that is delayed for a retry, so that
   * its key waits.
   *
   * @param returns whether a consumer gives the message back, right after `unhold`. The message's key, or the message
   * itself if it has none, then gets its earlier rank back.
   */
  add(message: MemoryMessage, now: Millis, returns = false): void {
    const lane = this.#lane(message)
    if (returns) this.#giveBack(lane, message)
    const { messages } = lane
    let at = messages.length
    while (at > 0 && this.#isBefore(message, messages[at - 1])) at--
    messages.splice(at, 0, message)
    this.refresh(message, now)
  }

  delete(message: MemoryMessage, now: Millis): void {
    const { messages } = this.#lane(message)
    const at = messages.indexOf(message)
    if (at >= 0) messages.splice(at, 1)
    this.refresh(message, now)
  }

  take(now: Millis): MemoryMessage | undefined {
    this.opensAt = Number.POSITIVE_INFINITY
    if (this.#held >= this.#rules.concurrency) return undefined
    const open = this.rates.opensAt('', now)
    if (open > now && this.#ready.some((lanes) => lanes.size > 0)) this.opensAt = open
    if (open > now) return undefined
    const message = this.#next(now)
    if (message === undefined) return undefined
    message.count = this.rates.admit(message.key)
    this.#deliveries += 1
    this.#held += 1
    return message
  }

  /** Notes that a message that was taken is released or gone. */
  unhold(message: MemoryMessage, now: Millis): void {
    const lane = this.#lane(message)
    message.count?.(now)
    this.#held -= 1
    lane.held -= 1
    lane.wasReady = lane.readiness !== NOT_READY
    this.#refreshLane(lane, now)
  }

  /** Puts the lane of a message's key into its place, after something has changed for the key. */
  refresh(message: MemoryMessage, now: Millis): void {
    this.#refreshLane(this.#lane(message), now)
  }

  #giveBack(lane: Lane, { rank, left }: MemoryMessage): void {
    lane.left = left
    if (lane.wasReady) return
    this.#place(lane, NOT_READY)
    lane.rank = rank
  }

  #refreshLane(lane: Lane, now: Millis): void {
    const first = lane.messages[0]
    const most = this.#rules.order === 'key' ? 1 : this.#rules.keyConcurrency
    const isReady = first !== undefined && lane.held < most && first.dueAt <= now
    this.#place(lane, isReady ? first.priority : NOT_READY)
    if (lane.messages.length === 0 && lane.held === 0) this.#lanes.delete(lane.name)
  }

  #next(now: Millis): MemoryMessage | undefined {
    const fromLowest = (this.#deliveries + 1) % LOWEST_EVERY === 0
    for (let step = 0; step < PRIORITIES; step++) {
      for (const lane of this.#ready[fromLowest ? step : PRIORITIES - 1 - step] ?? []) {
        const message = this.#takeFrom(lane, now)
        if (message !== undefined) return message
      }
    }
    return undefined
  }

  #takeFrom(lane: Lane, now: Millis): MemoryMessage | undefined {
    const message = lane.messages[0]
    if (message === undefined) return undefined
    const open = message.key === '' ? now : this.rates.opensAt(message.key, now)
    if (open > now) this.opensAt = Math.min(this.opensAt, open)
    if (open > now) return undefined
    lane.messages.shift()
    message.rank = lane.rank
    message.left = lane.left
    lane.held += 1
    lane.left = (lane.left > 0 ? lane.left : this.#weightOf(message.key)) - 1
    this.#place(lane, NOT_READY)
    if (lane.left > 0) lane.rank = message.rank
    this.refresh(message, now)
    return message
  }

  #place(lane: Lane, readiness: number): void {
    if (lane.readiness === readiness) return
    this.#ready[lane.readiness]?.delete(lane)
    lane.readiness = readiness
    const others = this.#ready[readiness]
    if (others === undefined) lane.rank = 0
    else if (lane.rank > 0) this.#ready[readiness] = new Set([...others, lane].sort((a, b) => a.rank - b.rank))
    else {
      lane.rank = ++this.#lastRank
      others.add(lane)
    }
  }

  #weightOf(key: string): number {
    const { keyWeights } = this.#rules
    return Object.hasOwn(keyWeights, key) ? (keyWeights[key] ?? 1) : 1
  }

  /**
   * Returns the lane in which a message waits. Messages of one key share a lane, and each message without a key has its
   * own.
   */
  #lane(message: MemoryMessage): Lane {
    const name = message.key === '' ? `#${message.number}` : `=${message.key}`
    return this.#lanes.getOrInsertComputed(name, () => ({
      name,
      messages: [],
      held: 0,
      readiness: NOT_READY,
      wasReady: false,
      rank: 0,
      left: 0,
    }))
  }

  #isBefore(a: MemoryMessage, b: MemoryMessage | undefined): boolean {
    if (b === undefined) return false
    if (this.#rules.order === 'none' && a.priority !== b.priority) return a.priority > b.priority
    return a.place < b.place
  }
}
