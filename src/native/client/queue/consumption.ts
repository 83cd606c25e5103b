/** Consumes a queue from all shards, and moves credit to the nodes that have messages. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { LinkedList } from '../../../base/collection/linked-list.ts'
import type { TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import { Deadlines } from '../../../call/deadlines.ts'
import type { Feed, FeedSource } from '../../../call/feed.ts'
import type { ConsumeOptions, Delivered } from '../../../contract/contract.ts'
import {
  priorityOf,
  RELEASE_ALL,
  readDelivery,
  readRevocation,
  readSignal,
  SHARE_OF_LOWEST,
  writeConsumeRequest,
  writeExtendRequest,
} from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Router } from '../route/router.ts'
import { feedOf } from '../stream/feed.ts'
import { ShardStream, type StreamHandler } from '../stream/shard-stream.ts'
import { type CreditHolder, CreditPool } from './credit-pool.ts'
import { DeliveredMessage, type Holder, type LeaseEnd } from './delivered.ts'
import type { EffectParts } from './effects.ts'
import type { Holds } from './holds.ts'
import type { LargePayloads } from './large.ts'
import type { StartReporter, StartReports } from './start-reports.ts'

/** How long new credit counts as used at most. It counts as used until the node says that its messages have arrived. */
const ON_ITS_WAY_MS: Millis = 100
/** The most credit of a consumer. A higher number has the same effect as no limit, and would not fit into a request. */
const MOST_CREDIT = 2 ** 31 - 1
/** How long a node keeps its credit while others have less: each move costs two requests and an event. */
const KEEP_CREDIT_MS: Millis = 100
/**
 * Credit that nodes have given back goes to other nodes once it reaches this number of messages. It goes earlier if no
 * more credit is owed, or if a node that needs credit has none.
 */
const WORTH_MOVING = 16
/** How long the end of a consumer waits for the answers to its acknowledgements. */
const ENDING_MS: Millis = 2000
/** A consumer is busy if it has used at least this fraction, 1/4, of its credit at once. */
const BUSY_PART = 4

/**
 * Distributes the credit, which limits the unsettled messages, among the nodes. Each node has a part for all shards
 * that it leads. A node with more messages than credit says so, and gets credit that others do not use. A busy consumer
 * moves all idle credit, so that a burst is delivered and settled together. Otherwise it moves half, so that a message
 * finds credit in any shard.
 *
 * A node also says the highest priority that waits there. The credit of each settled message goes to the node with the
 * highest one.
 *
 * While credit moves between two nodes, both may use it. The consumer then has more messages than credit.
 *
 * Credit is stored for each shard, because a stream keeps its credit when its shard changes the leader.
 *
 * The client assumes that the shards of one leader share their credit. They do not if the client has guessed the wrong
 * leader, or if their streams reach it through different nodes. So a shard that still asks for credit after a moment
 * gets the idle credit of the other shards in its pool.
 */
export class Consumption implements FeedSource<Delivered> {
  readonly feed: Feed<Delivered>
  readonly #queue: string
  readonly #options: ConsumeOptions
  readonly #parts: ConsumptionParts
  readonly #deadlines: Deadlines<LeaseEnd>
  readonly id: number
  #shards: ShardConsumer[] = []
  /** The credit that each node has, with the shards that the node leads. */
  readonly #pools = new Map<string, CreditPool>()
  /** The pools of nodes that need more credit, with the shard that has said so. */
  readonly #needing = new Map<CreditPool, ShardConsumer>()
  /** The shards whose request for credit is not answered. Their nodes do not repeat it. */
  readonly #asking = new Set<ShardConsumer>()
  /** Credit that no node has at present. */
  #spare = 0
  /** Credit that nodes have promised to give back as soon as messages are settled. */
  #owed = 0
  /** The most messages that were unsettled at once since credit was last moved. */
  #most = 0
  /** How many messages were settled at a node while one with a lower priority needed credit. */
  #overtaken = 0
  /** The pool that gets the next credit in spite of its priority, so that it does not starve. */
  #favoured: CreditPool | undefined
  /** Whether credit is distributed again at the end of the turn of the event loop. */
  #isSharing = false
  /** Runs while a node has not confirmed a grant of credit, or asks for credit although it seems to have some. */
  #arrivalTimer: Timer | undefined
  #isEnded = false
  /** Shards that have revoked leases, and whose leaders wait for a sign that this consumer is alive. */
  readonly #unanswered = new Set<ShardConsumer>()

  constructor(queue: string, options: ConsumeOptions, parts: ConsumptionParts) {
    this.#queue = queue
    this.#options = options
    this.#parts = parts
    this.feed = feedOf<Delivered>(parts.router, this, options.signal)
    this.#deadlines = new Deadlines(parts.router, ({ message }) => this.#expel(message), { isExact: true })
    this.id = randomId(parts.router.random)
  }

  begin(): void {
    this.#options.draining?.addEventListener('abort', this.#drain, { once: true })
    const { router } = this.#parts
    const fail = (error: unknown): void => this.feed.fail(error)
    this.#parts.prepare().then(() => router.onReady((shards) => this.#spread(shards), fail), fail)
  }

  /** Resolves when the streams have ended, so that the queue can be deleted right afterwards. */
  end(): Promise<void> {
    this.#isEnded = true
    this.#options.draining?.removeEventListener('abort', this.#drain)
    this.#deadlines.stop()
    this.#arrivalTimer?.cancel()
    return new Promise((resolve) => {
      const { clock, scheduler } = this.#parts.router
      let left = this.#shards.length
      let timer: Timer | undefined
      const ended = (): void => {
        if (--left > 0) return
        timer?.cancel()
        resolve()
      }
      for (const shard of this.#shards) shard.end(ended)
      if (left === 0) resolve()
      else timer = scheduler.at(clock.now() + ENDING_MS, resolve)
    })
  }

  delivered(message: DeliveredMessage, now: Millis): void {
    this.prolong(message, message.leaseMs, now)
    this.feed.push(message)
  }

  /** Sets the local deadline of a lease. The cluster's own deadline is a little earlier, and decides. */
  prolong(message: DeliveredMessage, lease: Millis, from: Millis): void {
    this.#deadlines.add(message.leaseEnd, lease, from)
  }

  /** Handles a lease that the leader has ended early. */
  revoked(message: DeliveredMessage): void {
    this.forget(message)
    this.#expel(message)
  }

  /**
   * Shows the leader that this consumer is alive, as soon as the consumer asks for messages. A consumer that hangs does
   * not ask.
   */
  revoking(shard: ShardConsumer): void {
    this.#unanswered.add(shard)
    if (this.feed.isWaiting) this.asked()
  }

  asked(): void {
    if (this.#unanswered.size === 0) return
    for (const shard of this.#unanswered) shard.answer()
    this.#unanswered.clear()
  }

  forget(message: DeliveredMessage): void {
    this.#deadlines.remove(message.leaseEnd)
  }

  /** Returns the credit at the node that a stream of this shard will probably use. */
  poolOf(shard: number): CreditPool {
    const node = this.#parts.router.leaderOf(shard)
    const known = this.#pools.get(node)
    if (known !== undefined) return known
    const pool = new CreditPool(this.#parts.router.clock.now())
    this.#pools.set(node, pool)
    return pool
  }

  /** Notes that the shard's node has more messages than credit. */
  needsCredit(shard: ShardConsumer, priority: number): void {
    shard.pool.priority = priority
    this.#asking.add(shard)
    this.#needing.set(shard.pool, shard)
    this.#share()
  }

  /** Notes that the shard's node has more credit than messages, so that other nodes can have some of it. */
  hasSpareCredit(shard: ShardConsumer): void {
    const { pool } = shard
    pool.priority = 0
    if (!this.#answered(shard) || this.#needing.size === 0 || pool.idle <= 0) return
    this.#spare += pool.giveIdle('half')
    this.#share()
  }

  /** Notes that messages have arrived, and so how many are unsettled at once. */
  used(): void {
    let inUse = 0
    for (const { unsettled } of this.#pools.values()) inUse += unsettled
    this.#most = Math.max(this.#most, inUse)
  }

  /** Notes that all messages for the shard's credit have arrived: the rest of the credit is idle. */
  served(): void {
    if (this.#needing.size > 0) this.#shareSoon()
  }

  /**
   * Lets a node promise credit to another one that needs more and has less: half of the difference. A node that has
   * just got credit itself keeps it for a while. Between nodes with different priorities, only these count.
   */
  settling({ pool }: ShardConsumer): void {
    if (this.#needing.size === 0 || pool.credit === 0) return
    if (pool.priority > 0) this.#favourBelow(pool)
    const least = this.#leastCredit(pool)
    if (least === undefined) return
    const isBefore = least.priority > pool.priority || (least === this.#favoured && this.#owed === 0)
    if (isBefore) this.#owed += pool.owe(1)
    if (isBefore || least.priority < pool.priority) return
    const excess = pool.credit - least.credit
    if (excess < (least.credit === 0 ? 1 : 2)) return
    if (pool.grantedAt + KEEP_CREDIT_MS > this.#parts.router.clock.now()) return
    this.#owed += pool.owe(Math.ceil(excess / 2))
  }

  /** Now and then, favours the pool that has waited longest with a lower priority. */
  #favourBelow({ priority }: CreditPool): void {
    const lower = [...this.#needing.keys()].find((other) => other.priority < priority)
    if (lower !== undefined && ++this.#overtaken % SHARE_OF_LOWEST === 0) this.#favoured = lower
  }

  settled({ pool }: ShardConsumer): void {
    if (pool.pay()) {
      this.#owed--
      this.#spare++
    }
    if (this.#needing.size === 0) return
    if (this.#spare === 0) {
      // Move no credit away from a node that needs credit itself.
      if (this.#needing.has(pool)) this.#askAgain()
      else this.#shareSoon()
    } else if (this.#owed === 0 || this.#spare >= WORTH_MOVING || this.#leastCredit()?.credit === 0) this.#shareSoon()
  }

  /** Removes messages that the consumer of this shard no longer has. */
  lost(shard: ShardConsumer, messages: ReadonlySet<DeliveredMessage>): void {
    if (this.#answered(shard)) shard.pool.priority = 0
    this.#collect(shard.pool)
    this.feed.drop((message) => messages.has(message as DeliveredMessage))
    for (const message of messages) {
      this.forget(message)
      message.lose()
    }
    this.#share()
  }

  /** Notes that a stream and its unsettled messages have left this node for another one. */
  left(pool: CreditPool): void {
    this.#collect(pool)
    this.served()
  }

  /** Takes promised credit at once if the node has no unsettled message that could free it. */
  #collect(pool: CreditPool): void {
    for (; pool.hasOverpromised && pool.pay(); this.#owed--) this.#spare++
  }

  readonly #drain = (): void => {
    for (const shard of this.#shards) shard.grant(-shard.credit)
  }

  get #isDraining(): boolean {
    return this.#options.draining?.aborted === true
  }

  #spread(shards: readonly number[]): void {
    if (this.#isEnded) return
    const { consumer, begins = false, isolates = false } = this.#options
    const credit = this.#isDraining ? 0 : Math.min(MOST_CREDIT, this.#options.credit)
    const each = Math.floor(credit / shards.length)
    this.#spare = credit - each * shards.length
    this.#shards = shards.map((shard) => {
      const place = { shard, queue: this.#queue, consumer, credit: each, begins, isolates }
      return new ShardConsumer(place, this.#parts, this)
    })
    for (const shard of this.#shards) shard.begin()
  }

  #share(): void {
    while (this.#needing.size > 0 && !this.#isEnded && !this.#isDraining) {
      const least = this.#leastCredit()
      if (least === undefined) return
      const found = this.#spare > 0 ? this.#takeSpare(least) : this.#takeIdle()
      if (found === 0) break
      if (least === this.#favoured) this.#favoured = undefined
      least.grantedAt = this.#parts.router.clock.now()
      const shard = this.#needing.get(least)
      if (shard !== undefined) this.#answered(shard)
      shard?.grant(found)
    }
    for (const shard of this.#asking) if (shard.pool.hasIdleBeside(shard)) this.#askAgain()
  }

  /** Moves idle credit within each pool to the shard that asks for credit. */
  #shareWithin(): void {
    for (const shard of Array.from(this.#asking)) {
      const found = this.#isDraining ? 0 : shard.pool.giveIdle('all', shard)
      if (found === 0) continue
      this.#answered(shard)
      shard.grant(found)
    }
  }

  /**
   * Returns the pool that needs credit most: the one with the highest priority, then with the least credit, and
   * among equals the one that waits longest.
   */
  #leastCredit(except?: CreditPool): CreditPool | undefined {
    let least: CreditPool | undefined
    for (const pool of this.#needing.keys()) {
      if (pool === except) continue
      if (pool === this.#favoured) return pool
      if (least === undefined || (pool.priority - least.priority || least.credit - pool.credit) > 0) least = pool
    }
    return least
  }

  /** Distributes credit at the end of the turn of the event loop, because many messages are settled in one turn. */
  #shareSoon(): void {
    if (this.#isSharing) return
    this.#isSharing = true
    this.#parts.router.scheduler.defer(() => {
      this.#isSharing = false
      this.#share()
    })
  }

  /**
   * Removes a shard's request for credit. Returns true if that was the last request of its pool.
   */
  #answered(shard: ShardConsumer): boolean {
    const { pool } = shard
    if (!this.#asking.delete(shard)) return false
    this.#needing.delete(pool)
    for (const other of this.#asking) if (other.pool === pool) this.#needing.set(pool, other)
    return !this.#needing.has(pool)
  }

  /** Takes the share of a pool. Those with a lower priority get none. */
  #takeSpare(taker: CreditPool): number {
    let takers = 0
    for (const { priority } of this.#needing.keys()) if (priority >= taker.priority) takers++
    const share = Math.ceil(this.#spare / takers)
    this.#spare -= share
    return share
  }

  /** Takes idle credit from the nodes that need no more. */
  #takeIdle(): number {
    const since = this.#parts.router.clock.now() - ON_ITS_WAY_MS
    let found = 0
    let credit = 0
    for (const pool of this.#pools.values()) credit += pool.credit
    const part = this.#most * BUSY_PART >= credit ? 'all' : 'half'
    for (const pool of this.#pools.values()) {
      if (this.#needing.has(pool)) continue
      if (pool.granting === 0 || pool.grantedAt <= since) found += pool.giveIdle(part)
      else this.#askAgain()
    }
    if (found > 0) this.#most = 0
    return found
  }

  /** Distributes credit again later, even if the node has not confirmed its new credit by then: it may hang. */
  #askAgain(): void {
    if (this.#isEnded || this.#isDraining) return
    const { clock, scheduler } = this.#parts.router
    this.#arrivalTimer ??= scheduler.at(clock.now() + ON_ITS_WAY_MS, () => {
      this.#arrivalTimer = undefined
      this.#shareWithin()
      this.#share()
    })
  }

  #expel(message: DeliveredMessage): void {
    this.feed.drop((other) => other === message)
    message.expire()
  }
}

interface ConsumptionParts {
  readonly router: Router
  readonly effects: EffectParts
  readonly large: LargePayloads
  readonly holds: Holds
  readonly startReports: StartReports
  /** Makes sure that the cluster knows the queue's rules. */
  prepare(): Promise<unknown>
}

interface ConsumerPlace {
  readonly shard: number
  readonly queue: string
  readonly consumer: string
  readonly credit: number
  /** Whether the consumer reports which handlers begin. */
  readonly begins: boolean
  readonly isolates: boolean
}

/** Consumes the messages that a queue has in one shard. */
class ShardConsumer implements StreamHandler, Holder, CreditHolder, StartReporter {
  readonly router: Router
  readonly effects: EffectParts
  readonly large: LargePayloads
  readonly holds: Holds
  readonly startReports: StartReports
  readonly queue: string
  readonly consumer: string
  readonly shard: number
  readonly isolates: boolean
  readonly #begins: boolean
  readonly #consumption: Consumption
  readonly #stream: ShardStream
  readonly #messages = new LinkedList<DeliveredMessage>()
  /** The number of grants of credit that the node has not confirmed. */
  #granting = 0
  /** How often the stream was opened. */
  #requests = 0
  credit: number
  pool: CreditPool
  /** Whether the leader checks claims and wants to know which handlers begin. */
  #isHeard = false
  #isEnded = false
  /** Tokens of the messages whose handlers begin in this turn of the event loop. */
  #startedTokens: number[] = []
  /**
   * The longest lease that must be extended because a handler begins in this turn of the event loop; 0 if none must.
   */
  #renewed: Millis = 0

  constructor(place: ConsumerPlace, parts: ConsumptionParts, consumption: Consumption) {
    this.router = parts.router
    this.effects = parts.effects
    this.large = parts.large
    this.holds = parts.holds
    this.startReports = parts.startReports
    this.queue = place.queue
    this.consumer = place.consumer
    this.shard = place.shard
    this.credit = place.credit
    this.#begins = place.begins
    this.isolates = place.isolates
    this.#consumption = consumption
    const at = { operation: OPERATION.consume, shard: place.shard }
    this.#stream = new ShardStream(at, parts.router, this)
    this.pool = consumption.poolOf(place.shard)
    this.pool.join(this)
  }

  get unsettled(): number {
    return this.#messages.size
  }

  begin(): void {
    this.#stream.begin()
  }

  grant(credit: number): void {
    this.credit += credit
    this.pool.credit += credit
    if (this.#stream.credit(credit) && credit > 0) this.#expect(1)
  }

  /** The leader would refuse acknowledgements after the end of the stream, so the stream waits for their bundles. */
  end(ended: () => void): void {
    this.#isEnded = true
    const tokens = new Set(Array.from(this.#messages, ({ token }) => token))
    this.router.bundler.afterBundles(this.shard, tokens, () => {
      this.#stream.credit(RELEASE_ALL)
      this.#stream.end()
      ended()
    })
    this.grant(-this.credit)
    this.#lose(() => true)
  }

  encode(writer: ByteWriter): void {
    this.#follow()
    this.#expect(1)
    const { queue, consumer, credit, isolates } = this
    const now = this.router.clock.now()
    const claimed = Array.from(this.#messages, ({ token, number: id, attempt, begunAt = now }) => {
      return { token, id, attempt, begunMs: Math.round(now - begunAt) }
    })
    const claims = this.#begins ? claimed : undefined
    const consumption = this.#consumption.id
    writeConsumeRequest(writer, { queue, consumer, consumption, credit, claims, isolates, serial: ++this.#requests })
  }

  event(bytes: Uint8Array): void {
    if (this.#isEnded) return
    const signal = readSignal(bytes)
    if (signal === 'claims-follow') {
      this.#isHeard = true
      return
    }
    if (signal === 'more-wait') this.#consumption.needsCredit(this, priorityOf(bytes))
    else if (signal === 'none-waits') this.#consumption.hasSpareCredit(this)
    else if (signal === 'all-sent') this.#served()
    else this.#take(bytes)
  }

  #served(): void {
    this.#expect(-1)
    this.#consumption.served()
  }

  #take(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes)
    const now = this.router.clock.now()
    let isRevoked = false
    while (reader.remaining > 0) {
      const revoked = readRevocation(reader)
      if (revoked !== undefined) {
        isRevoked = true
        this.#revoked(revoked)
        continue
      }
      const message = new DeliveredMessage(this, readDelivery(reader))
      message.held = this.#messages.add(message)
      this.pool.unsettled++
      this.#consumption.delivered(message, now)
    }
    this.#consumption.used()
    if (isRevoked) this.#consumption.revoking(this)
  }

  /**
   * Shows that this consumer is alive. After a lease of this consumer has expired, the leader sends it no messages
   * until this call.
   */
  answer(): void {
    this.#stream.answer()
  }

  announce(message: DeliveredMessage, begun: () => void): void {
    this.startReports.add(message, begun)
    // The link then sends right after the handlers have begun, so that a quick one is acknowledged in the same turn.
    this.#stream.flushSoon()
  }

  noteStart(message: DeliveredMessage, isRenewed: boolean): void {
    this.#startedTokens.push(message.token)
    if (isRenewed) this.#renewed = Math.max(this.#renewed, message.leaseMs)
    this.startReports.notes?.add(message)
  }

  reportStarts(): void {
    const tokens = this.#startedTokens
    const leaseMs = this.#renewed
    this.#startedTokens = []
    this.#renewed = 0
    const isBeginning = this.#isHeard
    if (!isBeginning && leaseMs === 0) return
    const encode = (writer: ByteWriter): void => writeExtendRequest(writer, { tokens, leaseMs, isBeginning })
    this.#stream.tell(OPERATION.extend, encode)
  }

  #revoked(token: number): void {
    for (const message of this.#messages) if (message.token === token) this.#consumption.revoked(message)
  }

  /**
   * Handles the loss of the stream. The leader gives a message to another consumer if its handler has not begun. This
   * consumer claims the others later.
   */
  lost(refusal?: TroupeError): void {
    this.#isHeard = false
    if (refusal?.code === 'MIGRATED') this.#consumption.feed.fail(refusal)
    this.#lose((message) => !(this.#begins && message.isBegun))
  }

  settling(): void {
    this.#consumption.settling(this)
  }

  settled(message: DeliveredMessage): void {
    this.#consumption.forget(message)
    this.startReports.notes?.forget(message)
    if (this.#messages.remove(message.held)) this.pool.unsettled--
    this.#consumption.settled(this)
  }

  prolonged(message: DeliveredMessage, lease: Millis, from: Millis): void {
    this.#consumption.prolong(message, lease, from)
  }

  /** Moves the credit to the node that the stream will use. */
  #follow(): void {
    const former = this.pool
    former.leave(this)
    this.pool = this.#consumption.poolOf(this.shard)
    this.pool.join(this)
    if (this.pool !== former) this.#consumption.left(former)
  }

  #expect(grants: number): void {
    this.#granting += grants
    this.pool.granting += grants
  }

  #lose(isMeant: (message: DeliveredMessage) => boolean): void {
    this.#expect(-this.#granting)
    const lost = new Set([...this.#messages].filter(isMeant))
    for (const message of lost) {
      this.#messages.remove(message.held)
      this.startReports.notes?.forget(message)
    }
    this.pool.unsettled -= lost.size
    this.#consumption.lost(this, lost)
  }
}
