/** Limits the unsettled messages of one consumer, over all shards that this node leads. */

import { SHARE_OF_LOWEST } from '../../../format/wire/delivery.ts'

/**
 * How many bytes of unsettled payloads a consumer may have. Beyond this, a message is delivered only if no other is
 * unsettled.
 */
const UNSETTLED_BYTES = 16 * 1024 * 1024

/** One stream of the consumer. Each stream comes from one shard. */
export interface Member {
  /** Delivers the messages of the shard, as far as the consumer has credit at this node. */
  serve(): void
  /** Tells the client that more messages wait than its credit allows, and their highest priority. */
  tellMoreWait(priority: number): void
  /** Tells the client that no message waits for credit any more. */
  tellNoneWaits(): void
}

/**
 * The shards share one limit, because a burst comes to one shard at a time: with separate limits, each would need
 * credit for a whole burst. If more messages wait than there is room for, the shards take turns. The shard with
 * the highest priority goes first.
 *
 * Invariant: after `offerRoom`, members wait only if there is no room.
 */
export class CreditWindow {
  #members = 0
  #credit = 0
  #unsettled = 0
  #bytes = 0
  /** The streams with messages for which there was no room, longest wait first. */
  readonly #waiting = new Set<Member>()
  /** The waiting streams whose next message has a priority, with that priority. */
  readonly #urgent = new Map<Member, number>()
  /** How often a stream with a priority has overtaken another one. */
  #overtaken = 0
  #served: Member | undefined
  /**
   * The stream that has last told the client that more messages wait, until it takes that back. New credit does not end
   * this: the client may have sent the credit before it heard the stream, and would keep all its credit here for ever.
   */
  #told: Member | undefined
  #toldPriority = 0
  /** Whether credit has arrived since then, so that the client must be told again if it is too little. */
  #isAnswered = false

  get isEmpty(): boolean {
    return this.#members === 0
  }

  join(credit: number): void {
    this.#members++
    this.#credit += credit
  }

  leave(member: Member, credit: number): void {
    this.#members--
    this.#credit -= credit
    this.#waiting.delete(member)
    this.#urgent.delete(member)
    if (this.#told === member) this.#told = undefined
    this.#tell()
  }

  /** Adds credit, or takes it back if the number is negative. */
  add(credit: number): void {
    this.#credit += credit
    if (credit > 0) this.#isAnswered = true
  }

  begin(bytes: number): void {
    this.#unsettled++
    this.#bytes += bytes
    // The next message of this stream may have a lower priority than one that waits in another.
    if (this.#urgent.size > 0) this.#served = undefined
  }

  /** Notes that this many messages are settled, or do not count any more. */
  end(messages: number, bytes: number): void {
    this.#unsettled -= messages
    this.#bytes -= bytes
  }

  hasRoomFor(member: Member): boolean {
    return this.#hasRoom() && (this.#waiting.size === 0 || this.#served === member)
  }

  isWaiting(member: Member): boolean {
    return this.#waiting.has(member)
  }

  wait(member: Member, priority = 0): void {
    this.#waiting.add(member)
    if (priority > 0) this.#urgent.set(member, priority)
    else if (this.#urgent.size > 0) this.#urgent.delete(member)
    this.#tell()
  }

  /**
   * Offers the room to the waiting streams. Without priorities, the one that has waited longest gets all of it, because
   * messages that are delivered together are also settled together.
   */
  offerRoom(): void {
    while (this.#hasRoom() && this.#waiting.size > 0) {
      const [longest] = this.#waiting
      if (longest === undefined) break
      const next = this.#urgent.size === 0 ? longest : this.#takeUrgent(longest)
      this.#served = next
      this.#waiting.delete(next)
      next.serve()
    }
    this.#served = undefined
    if (this.#waiting.size > 0) this.#tell()
    else if (this.#hasRoom()) {
      this.#told?.tellNoneWaits()
      this.#told = undefined
    }
  }

  /** Chooses the stream with the highest priority, or now and then the one that has waited longest. */
  #takeUrgent(longest: Member): Member {
    const top = this.#topPriority()
    let next = longest
    if (this.#urgent.get(longest) !== top && ++this.#overtaken % SHARE_OF_LOWEST !== 0)
      next = [...this.#urgent].find(([, priority]) => priority === top)?.[0] ?? longest
    this.#urgent.delete(next)
    return next
  }

  #topPriority(): number {
    return this.#urgent.size === 0 ? 0 : Math.max(...this.#urgent.values())
  }

  #hasRoom(): boolean {
    return this.#unsettled < this.#credit && (this.#bytes < UNSETTLED_BYTES || this.#unsettled === 0)
  }

  #tell(): void {
    const priority = this.#topPriority()
    const asking = this.#isAnswered ? undefined : this.#told
    if ((asking !== undefined && priority === this.#toldPriority) || this.#unsettled < this.#credit) return
    const [first] = this.#waiting
    if (first === undefined) return
    this.#told = asking ?? first
    this.#toldPriority = priority
    this.#isAnswered = false
    this.#told.tellMoreWait(priority)
  }
}
