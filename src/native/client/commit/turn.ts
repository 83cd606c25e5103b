/** Gets a transaction its turn in the shards of its keys: see docs/decisions/0089-transactions-take-turns.md. */

import { appendTo } from '../../../base/collection/lists.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis } from '../../../base/time.ts'
import type { CallOptions, Turn } from '../../../contract/contract.ts'
import type { LeaderMicros } from '../../format/command/batch.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { INTENT_COMMAND, INTENT_MS, writePreparation } from '../../format/command/intent.ts'
import { type HeldRanges, rangePart, unheld } from '../../format/command/range.ts'
import type { Part } from '../../format/command/transaction.ts'
import { encodeValue, idempotentVerb } from '../route/body.ts'
import { Busy } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { type Arrival, abortIn, arrivalOf, type Deadline, grantOf } from './requests.ts'

/** How far a rank may be ahead of the time of a shard. Beyond that, all later turns would overtake it. */
const SKEW_MICROS: LeaderMicros = 250_000
/** The share of its time that a reservation may spend while others of its turn still wait. Then it is renewed. */
const STAGGER = 1 / 4

interface Answer extends Arrival {
  readonly isGranted: boolean
}

const RESERVE = idempotentVerb(INTENT_COMMAND.prepare, encodeValue, (bytes): Answer => {
  const isGranted = decodeCommandReply(bytes).status !== 'busy'
  return { isGranted, ...(isGranted ? grantOf(bytes) : arrivalOf(bytes)) }
})

/** Something that a turn holds in one shard. */
export type Hold = { readonly shard: number } & (NamedHold | HeldRanges)

/** The key of a map, a message or a record. */
interface NamedHold {
  /** Tells it from all else in this shard. */
  readonly name: string
  readonly isExclusive: boolean
  readonly part: Part
  /** The key of a map as a range, because a held range may include it. */
  readonly range?: HeldRanges
}

/** The reservation of a turn in one shard. */
interface Request {
  readonly id: number
  readonly shard: number
  readonly body: Uint8Array
  /** 0 until the shard has granted it. */
  ticket: number
}

/** Estimates the time of the shards from their tickets, so that a program with a wrong clock gets no other rank. */
export class Ranks {
  readonly #router: Router
  /** The time of the shards minus that of the monotonic clock. */
  #ahead: LeaderMicros | undefined

  constructor(router: Router) {
    this.#router = router
  }

  next(): LeaderMicros {
    const { clock } = this.#router
    const time = this.#ahead === undefined ? clock.wallTime() * 1000 : clock.now() * 1000 + this.#ahead
    return Math.max(1, Math.floor(time))
  }

  observe(date: LeaderMicros, sentAt: Millis): void {
    this.#ahead = date - sentAt * 1000
  }
}

export interface TurnPlan {
  /** The id of the attempt that will use the turn. */
  readonly id: number
  readonly holdMs: Millis
  /** Whether the transaction acknowledges a message. */
  readonly settles: boolean
}

export class NativeTurn implements Turn {
  readonly id: number
  readonly #router: Router
  readonly #ranks: Ranks
  readonly #plan: TurnPlan
  readonly #rank: LeaderMicros
  /** Says for each name whether the turn holds it exclusively. */
  readonly #held = new Map<string, boolean>()
  /** The ranges that the turn holds, by their shards. */
  readonly #ranges = new Map<number, HeldRanges[]>()
  #requests: Request[] = []
  #isOver = false

  constructor(router: Router, ranks: Ranks, plan: TurnPlan) {
    this.id = plan.id
    this.#router = router
    this.#ranks = ranks
    this.#plan = plan
    this.#rank = ranks.next()
  }

  /** Whether the turn has been released, or a commit has used it. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** Waits in all shards at once for the holds that the turn lacks. Call `release` if it rejects. */
  async take(holds: readonly Hold[], home: number, deadline: Deadline): Promise<void> {
    const { clock } = this.#router
    const requests = this.#requestsFor(holds)
    this.#requests.push(...requests)
    for (let isSettled = requests.length === 0; !isSettled;) {
      const before = requests.map(({ ticket }) => ticket)
      const grantedAt = await Promise.all(
        requests.map((request) => this.#ask(request, home, deadline).then(() => clock.now())),
      )
      const isTogether = clock.now() - Math.min(...grantedAt) <= STAGGER * this.#plan.holdMs
      isSettled = isTogether || requests.every(({ ticket }, at) => ticket === before[at])
    }
  }

  /** Ends the turn. Resolves with whether it has held everything without a break. */
  async end(options: CallOptions): Promise<boolean> {
    this.#isOver = true
    const requests = this.#requests.splice(0)
    const dropped = await Promise.all(requests.map(({ shard, id }) => abortIn(this.#router, shard, id, options)))
    return requests.every(({ ticket }, at) => dropped[at] === ticket)
  }

  /** The reservations that this misses lapse. */
  release(): void {
    this.end({ timeout: INTENT_MS }).catch(() => {})
  }

  /** Ends the turn after a commit, which has ended its reservations in these shards. */
  spend(shards: ReadonlySet<number>): void {
    this.#requests = this.#requests.filter(({ shard }) => !shards.has(shard))
    this.release()
  }

  #requestsFor(holds: readonly Hold[]): Request[] {
    const router = this.#router
    const shards = new Map<number, Part[]>()
    for (const hold of holds) {
      const { shard } = hold
      const part = this.#add(hold)
      if (part === undefined) continue
      appendTo(shards, shard, part)
    }
    return Array.from(shards, ([shard, parts]) => ({
      id: randomId(router.random),
      shard,
      body: router.bodies.transaction(parts),
      ticket: 0,
    }))
  }

  /** Notes a hold, and returns the part that asks for what the turn lacks of it; undefined if it lacks nothing. */
  #add(hold: Hold): Part | undefined {
    const { shard, isExclusive } = hold
    const ranges = this.#ranges.get(shard) ?? []
    if ('ranges' in hold) {
      const lacking = unheld(hold, ranges)
      if (lacking !== undefined) this.#ranges.set(shard, [...ranges, lacking])
      return lacking && rangePart(lacking)
    }
    const held = this.#held.get(`${shard} ${hold.name}`)
    if (held === true || held === isExclusive || (hold.range && unheld(hold.range, ranges) === undefined))
      return undefined
    this.#held.set(`${shard} ${hold.name}`, isExclusive)
    return hold.part
  }

  /** Asks until the shard grants a reservation. The rank stays, so only a limited number of turns can overtake it. */
  async #ask(request: Request, home: number, deadline: Deadline): Promise<void> {
    const router = this.#router
    const { id, shard, body } = request
    const { holdMs, settles } = this.#plan
    const reservation = { turn: this.id, rank: this.#rank, holdMs }
    while (!this.#isOver) {
      const sentAt = router.clock.now()
      const { ticket, date, isGranted } = await router.ask(RESERVE, shard, deadline.options(), (writer) => {
        writePreparation(writer, { id, home, waits: true, settles, reservation })
        writer.raw(body)
      })
      if (ticket !== request.ticket) this.#ranks.observe(date, sentAt)
      if (isGranted) {
        request.ticket = ticket
        return
      }
      if (this.#rank > date + SKEW_MICROS) throw new Busy()
    }
  }
}
