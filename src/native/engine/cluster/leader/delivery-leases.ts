/** The leases of a shard's deliveries, by token and by deadline. */

import { TurnoverMap } from '../../../../base/collection/turnover.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { Deadlines } from '../../../../call/deadlines.ts'
import type { Claim } from '../../../format/wire/delivery.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { HeldMessage } from '../../machine/table/leader-view.ts'
import { leaderHint } from '../stream/refusal.ts'
import type { Source } from '../stream/source.ts'
import { type Consumer, Lease, type Settlement } from './consumer.ts'

export interface DeliveryLeasePorts extends TimePorts {
  term(): number
}

const TERM = 2 ** 32
const LAST_COUNT = TERM - 1

/** Invariant: a lease is among the deadlines unless a settlement of it is under way. */
export class DeliveryLeases {
  readonly #ports: DeliveryLeasePorts
  /** Leases that this leader has given, by the count in their tokens, oldest first. */
  readonly #given = new TurnoverMap<number, Lease>()
  /** Leases of earlier leaders that consumers have claimed, by their tokens. */
  readonly #claimed = new Map<number, Lease>()
  readonly #deadlines: Deadlines<Lease>
  #count = 0
  #countTerm = 0

  /** @param expired handles a lease that has run out */
  constructor(ports: DeliveryLeasePorts, expired: (lease: Lease) => void) {
    this.#ports = ports
    this.#deadlines = new Deadlines(ports, expired, { isExact: true })
  }

  *all(): Generator<Lease> {
    yield* this.#claimed.values()
    yield* this.#given.values()
  }

  find(token: number): Lease | undefined {
    const lease = this.#given.get(countOf(token))
    if (lease?.token === token) return lease
    return this.#claimed.size === 0 ? undefined : this.#claimed.get(token)
  }

  /** Whether an earlier leader has given this token. */
  isEarlier(token: number): boolean {
    return Math.floor(token / TERM) < this.#ports.term()
  }

  give(consumer: Consumer, message: HeldMessage, since: Millis): Lease {
    const lease = this.#add(this.#nextToken(), consumer, message, since)
    this.#given.set(countOf(lease.token), lease)
    return lease
  }

  /** Adopts the lease of an earlier leader, whose message the consumer works on. */
  adopt({ token, begunMs = 0 }: Claim, consumer: Consumer, message: HeldMessage): void {
    const now = this.#ports.clock.now()
    const lease = this.#add(token, consumer, message, now)
    lease.isBegun = true
    lease.begunAt = now - begunMs
    this.#claimed.set(token, lease)
    consumer.take(lease)
  }

  setDeadline(lease: Lease, deadline: Millis): void {
    const now = this.#ports.clock.now()
    this.#deadlines.add(lease, Math.max(0, deadline - now), now)
  }

  /** Leaves the end of a lease to a settlement. The lease has no deadline from now on. */
  settle(lease: Lease, settlement: Settlement<Lease>): void {
    lease.settlement = settlement
    this.#deadlines.remove(lease)
  }

  remove(lease: Lease): void {
    if (this.#claimed.size === 0 || !this.#claimed.delete(lease.token)) this.#given.delete(countOf(lease.token))
    this.#deadlines.remove(lease)
  }

  clear(): void {
    for (const lease of this.all()) this.#deadlines.remove(lease)
    this.#given.clear()
    this.#claimed.clear()
    this.#deadlines.stop()
  }

  #add(token: number, consumer: Consumer, message: HeldMessage, since: Millis): Lease {
    const lease = new Lease(token, consumer, message, since)
    this.#deadlines.add(lease, message.leaseMs, since)
    return lease
  }

  #nextToken(): number {
    const term = this.#ports.term()
    if (term !== this.#countTerm && this.#given.size === 0) {
      this.#countTerm = term
      this.#count = 0
    }
    this.#count = countAfter(this.#count, this.#given)
    return term * TERM + this.#count
  }
}

/** The count in a token: its lower 32 bits. */
function countOf(token: number): number {
  return token >>> 0
}

/**
 * The next count that no lease has. After 2^32 deliveries the counts begin again, because a higher one would make the
 * token look like one of the next leader.
 */
export function countAfter(count: number, given: Pick<ReadonlyMap<number, unknown>, 'has'>): number {
  let next = count
  do next = (next % LAST_COUNT) + 1
  while (given.has(next))
  return next
}

/**
 * How long consumers may claim their deliveries from a new leader. Clients find it within this time, even if it has
 * just restarted.
 */
export const CLAIM_MS: Millis = 1000
const EARLY_LIMIT = 10_000
/** How long the slowest consumers of a lost leader may need to find the next one. */
const RETURN_MS: Millis = 3000
const FIRST_TERM = 1

/** A request under a lease of an earlier leader, which the consumer may still claim from this leader. */
interface EarlyRequest {
  readonly source: Source
  readonly id: number
  readonly again: () => void
}

/** After a change of leader, gives consumers time to claim their deliveries before these are repeated. */
export class Claims {
  readonly #ports: TimePorts
  readonly #closed: () => void
  #until: Millis = Number.POSITIVE_INFINITY
  /** When the consumers of the last leader will have had time to return. */
  returnedAt: Millis = 0
  #timer: Timer | undefined
  #early: EarlyRequest[] = []

  /** @param closed called when consumers can no longer claim their deliveries */
  constructor(ports: TimePorts, closed: () => void) {
    this.#ports = ports
    this.#closed = closed
  }

  /**
   * Opens the time for claims, because this replica begins to lead. In the first term there was no earlier leader, so
   * there is nothing to claim.
   */
  begin(term: number): void {
    const { clock } = this.#ports
    const isFirst = term === FIRST_TERM
    this.#closeAt(clock.now() + (isFirst ? 0 : CLAIM_MS))
    this.returnedAt = clock.now() + (isFirst ? 0 : RETURN_MS)
    this.retry()
  }

  /** Ends the time for claims now, because all consumers with messages have returned. */
  close(): void {
    if (this.areOpen) this.#closeAt(this.#ports.clock.now())
  }

  #closeAt(until: Millis): void {
    this.#until = until
    this.#timer?.cancel()
    this.#timer = this.#ports.scheduler.at(until, () => {
      this.retry()
      this.#closed()
    })
  }

  /** Whether consumers can still claim the deliveries that they have from the former leader. */
  get areOpen(): boolean {
    return this.#ports.clock.now() < this.#until
  }

  /**
   * Keeps a request until a claim has come, or the time for claims is over. Returns false if the request must be
   * answered now.
   */
  wait(request: EarlyRequest): boolean {
    if (!this.areOpen || this.#early.length >= EARLY_LIMIT) return false
    this.#early.push(request)
    return true
  }

  /** Handles the kept requests again. Those that must still wait for claims are kept again. */
  retry(): void {
    for (const { again } of this.#early.splice(0)) again()
  }

  /** Drops the kept requests, because this replica no longer leads: clients send them to the next leader. */
  end(): void {
    this.#timer?.cancel()
    this.#until = Number.POSITIVE_INFINITY
    for (const { source, id } of this.#early.splice(0)) source.reply(id, REPLY.notLeader, leaderHint(undefined))
  }
}
