/** Delivers the messages of a shard's queues to consumers, each under a lease that only the shard's leader knows. */

import { required } from '../../../../base/assert.ts'
import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { lossRecord, PRIME_LOSSES } from '../../../../contract/convention/message.ts'
import type { ConsumerStatus } from '../../../../contract/model/status.ts'
import { type LeaderMicros, NEVER } from '../../../format/command/batch.ts'
import {
  ANONYMOUS,
  anonymousCommand,
  COMMAND,
  COMMAND_HEAD_BYTES,
  type CommandHead,
  isCommitted,
  NO_SESSION,
  readHead,
  STATUS,
} from '../../../format/command/command.ts'
import type { Bar } from '../../../format/command/migration.ts'
import { encodeRetry, QUEUE_COMMAND } from '../../../format/command/queue.ts'
import {
  type Claim,
  type ConsumeRequest,
  type ConsumersRequest,
  type ExtendRequest,
  type HeldFacts,
  type HeldPage,
  RELEASE_ALL,
  readSettleRequest,
} from '../../../format/wire/delivery.ts'
import type { HandoverNote } from '../../../format/wire/handover-note.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { QueueView } from '../../machine/table/leader-view.ts'
import type { CreditWindow } from '../stream/credit-window.ts'
import { barRefusal, leaderHint, streamEnd } from '../stream/refusal.ts'
import { Source } from '../stream/source.ts'
import { Consumer, type Lease, Settlement } from './consumer.ts'
import { Claims, DeliveryLeases } from './delivery-leases.ts'
import { DueTimer, type LeaderPorts, type TimerPorts } from './leader-time.ts'

export interface DeliveryPorts extends LeaderPorts {
  queues(): QueueView
  /** Returns the handover note of the last leader, if it has arrived. */
  inherited(): HandoverNote | undefined
  /** Returns the mark by which a migration bars a queue. */
  barOf(queue: string): Bar | undefined
}

const LEASE_LIMIT_MS: Millis = 86_400_000
/** How long to wait before proposing the end of an expired lease again. */
const EXPIRE_RETRY_MS: Millis = 100
/** How long a consumer whose connection is lost may take to return for the messages that it works on. */
const RETURN_MS: Millis = 1000
const CONSUMERS_LIMIT = 10_000

/** How long messages wait for a consumer that is not behind a jammed link. It may be busy for long, or drain. */
const LATE_WAIT_MICROS: LeaderMicros = 3_000_000

/** Invariant: a message is held in the machine's view exactly while there is a lease for it. */
export class Deliveries {
  readonly #ports: DeliveryPorts
  readonly #rotations = new Map<string, Rotation>()
  readonly #consumers = new Set<Consumer>()
  readonly #leases: DeliveryLeases
  readonly #settledBy = (settlement: Settlement<Lease>, status: number, machineStatus: number): void =>
    this.#settled(settlement, status, machineStatus)
  /** The head of the command that settles messages. One object is reused for each settlement. */
  readonly #head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
  #dirty: Rotation[] = []
  /** The credit windows that may have room again. */
  readonly #freed = new Set<CreditWindow>()
  readonly #claims: Claims
  /** The time since which this replica leads; undefined before it does. */
  #ledSince: LeaderMicros | undefined
  #ledTerm = 0
  /** The consumers that had messages of the last leader, and have not returned; undefined without its handover note. */
  #awaited: Map<number, ConsumeRequest> | undefined
  #pausedUntil: Millis = 0
  #pauseTimer: Timer | undefined

  constructor(ports: DeliveryPorts) {
    this.#ports = ports
    this.#leases = new DeliveryLeases(ports, (lease) => this.#expire(lease))
    this.#claims = new Claims(ports, () => this.#serveAll())
  }

  open(source: Source, id: number, request: ConsumeRequest): void {
    if (this.#consumers.size >= CONSUMERS_LIMIT) {
      this.#ports.reached?.('streams', request.queue)
      source.reply(id, REPLY.ended, streamEnd('OVERLOADED'))
      return
    }
    const bar = this.#ports.barOf(request.queue)
    if (bar?.state === 'moved') {
      source.reply(id, REPLY.refused, barRefusal(bar))
      return
    }
    const rotation = this.#rotation(request.queue)
    const former = rotation.consumers.find(({ consumption }) => consumption === request.consumption)
    // A request that has taken a detour must not end the stream that has replaced it.
    if (former !== undefined && former.serial > (request.serial ?? 0)) {
      source.reply(id, REPLY.ended, streamEnd('moved'))
      return
    }
    const now = this.#ports.clock.now()
    const consumer = new Consumer(source, { id, request, now }, () => this.#serve(rotation))
    rotation.consumers.push(consumer)
    source.open(id, {
      credit: (messages) => this.#credit(consumer, messages | 0),
      resume: () => this.#serve(rotation),
      close: () => this.#close(consumer),
    })
    this.#consumers.add(consumer)
    if (request.claims !== undefined) this.#takeClaims(consumer, request.claims)
    // The worker's former connection may be dead.
    if (former?.isClosed === false) this.#dismiss([former])
    this.#returned([consumer])
    this.#serve(rotation)
    consumer.creditWindow.offerRoom()
    consumer.tellAllSent()
  }

  #credit(consumer: Consumer, messages: number): void {
    if (messages === RELEASE_ALL) {
      consumer.releasesAll = true
      return
    }
    consumer.polled(this.#ports.clock.now())
    consumer.credit(messages)
    this.#serve(this.#rotation(consumer.queue))
    consumer.creditWindow.offerRoom()
    if (messages > 0) consumer.tellAllSent()
  }

  /**
   * Ends a consumer whose connection is lost. Messages whose handlers have not begun go to other consumers at once. If
   * the connection is lost, all of its consumers end together, so that none gets the messages of another.
   */
  #close(consumer: Consumer): void {
    const { source, isClosed } = consumer
    if (isClosed) return
    this.#drop(source.isClosed ? [...this.#consumers].filter((other) => other.source === source) : [consumer])
  }

  /**
   * Handles a command that ends deliveries. If a token is stale, the refusal goes through the log: for a copy of a
   * command that was executed, the session then returns the first answer.
   */
  settle(source: Source, id: number, bytes: Uint8Array): void {
    const { tokens, command } = readSettleRequest(new ByteReader(bytes))
    if (command.length < COMMAND_HEAD_BYTES)
      throw malformed(`a request that settles messages must contain a command, got ${command.length} bytes`)
    const head = this.#head
    readHead(new ByteReader(command), head)
    this.#keepForAwaited()
    const leases = tokens.map(this.#leaseToSettle)
    if (!leases.every((lease) => lease !== undefined)) {
      const token = required(tokens[leases.indexOf(undefined)], 'a token')
      if (!this.#awaitsClaim(source, id, bytes, token)) this.#ports.propose(source, id, refuse(command))
      return
    }
    for (const lease of leases) this.#heard(lease.consumer)
    if (head.kind === QUEUE_COMMAND.progress) {
      this.#ports.propose(source, id, command)
      return
    }
    this.#end(new Settlement(leases, head, source, this.#settledBy), id, command)
  }

  /** Finds a lease that no command settles, except a copy of the one in `#head`. */
  readonly #leaseToSettle = (token: number): Lease | undefined => {
    const lease = this.#leases.find(token)
    const under = lease?.settlement
    if (under === undefined) return lease
    const { session, sequence } = this.#head
    return under.session === session && under.sequence === sequence && session !== NO_SESSION ? lease : undefined
  }

  /** Lets a settlement wait if a consumer may still claim the lease of an earlier leader. */
  #awaitsClaim(source: Source, id: number, bytes: Uint8Array, token: number): boolean {
    if (this.#leases.find(token) !== undefined || !this.#claims.areOpen || !this.#leases.isEarlier(token)) return false
    const copy = bytes.slice()
    return this.#claims.wait({ source, id, again: () => this.settle(source, id, copy) })
  }

  /** Extends all of the leases, or none if a token is stale. */
  extend(source: Source, id: number, request: ExtendRequest): void {
    if (request.isBeginning === true) {
      this.#begin(request)
      // Answer a node that has forwarded the request, because it waits. An application does not wait.
      if (source.isPeer) source.reply(id, REPLY.answered, statusReply(true))
      return
    }
    const { tokens, leaseMs } = request
    this.#keepForAwaited()
    const leases = tokens.map((token) => this.#leases.find(token))
    const mayCome = tokens.some((token, at) => leases[at] === undefined && this.#leases.isEarlier(token))
    if (mayCome && this.#claims.wait({ source, id, again: () => this.extend(source, id, request) })) return
    const doStand = leases.every((lease) => lease !== undefined && lease.settlement === undefined)
    for (const lease of doStand ? leases : []) if (lease !== undefined) this.#prolong(lease, leaseMs)
    source.reply(id, REPLY.answered, statusReply(doStand))
  }

  /** Records the loss of each message that a killed process had. Answers for each whether that is done. */
  lose(source: Source, id: number, request: ConsumeRequest): void {
    if (!this.#leads()) {
      source.reply(id, REPLY.notLeader, leaderHint(undefined))
      return
    }
    const consumer = this.#standIn(request)
    const ends = Array.from(request.claims ?? [], (claim) =>
      this.#isLossCounted(consumer, claim, request.losses) ? 1 : 0,
    )
    source.reply(id, REPLY.answered, Uint8Array.from(ends))
  }

  /** Makes a consumer for a worker that is not connected. */
  #standIn(request: ConsumeRequest): Consumer {
    const source = new Source(false, () => true, [])
    const consumer = new Consumer(source, { id: 0, request, now: this.#ports.clock.now() }, () => {})
    consumer.close()
    return consumer
  }

  /** Proposes to record a loss. True if it is recorded, or if the message is settled or delivered again. */
  #isLossCounted(consumer: Consumer, claim: Claim, known = 0): boolean {
    const { token, id, attempt } = claim
    const queues = this.#ports.queues()
    if (!queues.isAt(consumer.queue, id, attempt - 1) || this.#hasMoved(consumer)) return true
    if (consumer.isolates && queues.lossesOf(consumer.queue, id) > known) return true
    this.#adopt(consumer, claim)
    const lease = this.#leases.find(token)
    if (lease?.message === id && lease.settlement === undefined) this.#expire(lease)
    return false
  }

  /** Answers with the consumers of a queue, or with the messages that they hold, as JSON text. */
  tellConsumers(source: Source, id: number, request: ConsumersRequest): void {
    const ports = this.#ports
    if (request.awaitsConsumers === true && this.#leads() && ports.clock.now() < this.#claims.returnedAt) {
      ports.scheduler.at(this.#claims.returnedAt, () => {
        this.tellConsumers(source, id, request)
        ports.touch()
      })
    } else if (ports.isActive()) source.reply(id, REPLY.status, this.#factsOf(request))
    else source.reply(id, REPLY.notLeader, leaderHint(undefined))
  }

  #factsOf({ queue, held }: ConsumersRequest): Uint8Array {
    const now = this.#ports.clock.now()
    const consumers = queue === '' ? this.#consumers : (this.#rotations.get(queue)?.consumers ?? [])
    const facts =
      held === undefined
        ? consumerFacts(queue, consumers, this.#leases.all(), now)
        : heldFacts(queue, held, this.#leases.all(), now)
    return new TextEncoder().encode(JSON.stringify(facts))
  }

  /** Whether a consumer has messages that it could not claim from the next leader. */
  get hasUnclaimable(): boolean {
    return [...this.#leases.all()].some(({ consumer }) => !consumer.reportsStarts)
  }

  /** Lists the consumers that may claim messages from the next leader; undefined if this replica does not know all. */
  handoverNote(): Omit<HandoverNote, 'absent'> | undefined {
    if (this.#ledSince === undefined || (this.#claims.areOpen && this.#awaited === undefined)) return undefined
    const holders = holdersOf(this.#leases.all(), this.#ports.clock.now())
    return { term: this.#ledTerm, holders: [...(this.#awaited?.values() ?? []), ...holders] }
  }

  /** Called when a handover note has arrived. It usually comes before the election has ended. */
  inherit(): void {
    if (this.#ledSince === undefined) return
    this.#awaitHolders()
    this.#serveAll()
  }

  #awaitHolders(): void {
    const holders = this.#ports.inherited()?.holders
    this.#awaited = holders && new Map(holders.map((holder) => [holder.consumption, holder]))
    this.#returned(this.#consumers)
  }

  /**
   * Leaves their messages to the holders that have not returned in time, because their event loops may be blocked.
   * Call it before a token counts as stale: a holder that is refused drops its message, and never ends the lease.
   */
  #keepForAwaited(): void {
    if (this.#awaited === undefined || this.#claims.areOpen) return
    for (const holder of this.#awaited.values()) {
      const consumer = this.#standIn(holder)
      for (const claim of holder.claims ?? []) this.#adopt(consumer, claim)
    }
    this.#awaited = undefined
  }

  #returned(consumers: Iterable<Consumer>): void {
    for (const { consumption } of consumers) this.#awaited?.delete(consumption)
    if (this.#awaited?.size === 0) this.#claims.close()
  }

  /** Pauses deliveries until the given time, so that consumers can settle their messages before the leader changes. */
  pause(until: Millis): void {
    this.#pausedUntil = until
    this.#pauseTimer?.cancel()
    this.#pauseTimer = this.#ports.scheduler.at(until, () => this.#serveAll())
  }

  /** Delivers the messages that applied entries have made available. */
  advance(): void {
    if (this.#leads() && this.#rotations.size > 0) this.#advance()
    this.#offerRoom()
  }

  /** Ends the consumers of queues that have moved, and serves those of queues that are open again. */
  followMarks(): void {
    this.#dismiss([...this.#consumers].filter((consumer) => this.#hasMoved(consumer)))
    this.#serveAll()
  }

  #dismiss(ended: readonly Consumer[]): void {
    this.#drop(ended)
    for (const { source, id } of ended) source.reply(id, REPLY.ended, streamEnd('moved'))
  }

  #hasMoved({ queue }: Consumer): boolean {
    return this.#ports.barOf(queue)?.state === 'moved'
  }

  /** Drops all leases, because this replica no longer leads. Consumers claim their messages from the next leader. */
  stepDown(): void {
    this.#ledSince = undefined
    this.#awaited = undefined
    this.#ports.queues().unholdAll()
    this.#leases.clear()
    for (const { consumers, opening } of this.#rotations.values()) {
      opening.set(Number.POSITIVE_INFINITY)
      for (const consumer of consumers) {
        consumer.abandon()
        this.#freed.add(consumer.creditWindow)
        consumer.source.reply(consumer.id, REPLY.ended, streamEnd('moved'))
      }
    }
    this.#claims.end()
    this.#pausedUntil = 0
    this.#pauseTimer?.cancel()
    this.#rotations.clear()
    this.#consumers.clear()
    this.#dirty = []
    this.#offerRoom()
  }

  /** Whether this replica leads. The first call after its election also sets up rates and claims. */
  #leads(): boolean {
    if (!this.#ports.isActive()) return false
    if (this.#ledSince !== undefined) return true
    this.#ledSince = this.#ports.time.now()
    this.#ports.queues().lead(this.#ledSince)
    this.#ledTerm = this.#ports.term()
    this.#claims.begin(this.#ledTerm)
    this.#awaitHolders()
    for (const rotation of this.#rotations.values()) this.#markDirty(rotation)
    return true
  }

  #advance(): void {
    const queues = this.#ports.queues()
    const revoked = queues.takeRevoked()
    if (revoked.length > 0) {
      const messages = new Set(revoked)
      this.#revoke((lease) => {
        lease.isRevoked ||= messages.has(lease.message)
        return lease.isRevoked
      })
    }
    for (const queue of queues.takeChanged()) this.#markDirty(this.#rotations.get(queue))
    for (const rotation of this.#dirty) this.#serve(rotation)
    this.#dirty.length = 0
  }

  #serveAll(): void {
    this.#keepForAwaited()
    for (const rotation of this.#rotations.values()) this.#serve(rotation)
    this.#offerRoom()
    this.#ports.touch()
  }

  /** Checks the claims of a consumer, once this replica has executed everything that was committed before it led. */
  #takeClaims(consumer: Consumer, claims: readonly Claim[]): void {
    consumer.tellClaimsFollow()
    if (claims.length === 0) return
    const { source, id } = consumer
    if (this.#leads()) this.#checkClaims(consumer, claims)
    else this.#claims.wait({ source, id, again: () => this.#checkClaims(consumer, claims) })
  }

  #checkClaims(consumer: Consumer, claims: readonly Claim[]): void {
    if (consumer.isClosed) return
    for (const claim of claims) if (!this.#grant(consumer, claim)) consumer.revoke(claim.token)
    consumer.flush()
    this.#claims.retry()
  }

  /** Grants the claim of a consumer, unless another consumer has the message, or the attempt was counted as failed. */
  #grant(consumer: Consumer, claim: Claim): boolean {
    const { token, id } = claim
    const lease = this.#leases.find(token)
    if (lease !== undefined) {
      if (lease.message !== id || lease.consumer.queue !== consumer.queue) return false
      lease.consumer.end(lease)
      lease.consumer = consumer
      lease.isBegun = true
      lease.begunAt ??= this.#ports.clock.now() - (claim.begunMs ?? 0)
      lease.count?.(this.#ports.time.now())
      consumer.take(lease)
      if (lease.settlement === undefined) this.#leases.setDeadline(lease, lease.until)
      return true
    }
    return this.#leases.isEarlier(token) && this.#adopt(consumer, claim)
  }

  /** Gives a consumer the lease that it claims. Returns false if the message does not wait for this attempt. */
  #adopt(consumer: Consumer, claim: Claim): boolean {
    const message = this.#ports.queues().claim(consumer.queue, claim.id, claim.attempt - 1)
    message?.count?.(this.#ports.time.now())
    if (message !== undefined) this.#leases.adopt(claim, consumer, message)
    return message !== undefined
  }

  #rotation(queue: string): Rotation {
    const known = this.#rotations.get(queue)
    if (known !== undefined) return known
    const rotation = new Rotation(queue, this.#ports, (opened) => {
      this.#serve(opened)
      this.#ports.touch()
    })
    this.#rotations.set(queue, rotation)
    return rotation
  }

  #serve(rotation: Rotation): void {
    rotation.isDirty = false
    const since = this.#ports.clock.now()
    if (!this.#leads() || since < this.#pausedUntil || (this.#claims.areOpen && this.#mayBeHeld(rotation))) return
    if (this.#ports.barOf(rotation.queue) !== undefined) return
    this.#keepForAwaited()
    const view = this.#ports.queues()
    const now = this.#ports.time.now()
    rotation.hasWaited = now >= rotation.waitsUntil
    let consumer = rotation.next()
    for (; consumer !== undefined; consumer = rotation.next()) {
      const message = view.hold(rotation.queue, now, consumer.reportsStarts)
      if (message === undefined) break
      consumer.begin(this.#leases.give(consumer, message, since), message)
    }
    if (consumer === undefined) {
      const priority = view.topPriority(rotation.queue)
      const isNews = rotation.wantsMore || priority !== rotation.priority
      if (isNews && view.isReady(rotation.queue, now)) rotation.wait(priority)
    }
    for (const consumer of rotation.consumers) consumer.flush()
    const isStuck = consumer === undefined && rotation.hasLate && view.isReady(rotation.queue, now)
    rotation.waitsUntil = isStuck ? Math.min(rotation.waitsUntil, now + LATE_WAIT_MICROS) : NEVER
    const retryAt = rotation.hasWaited ? NEVER : rotation.waitsUntil
    rotation.opening.set(Math.min(retryAt, rotation.wantsMore ? view.nextAt(rotation.queue, now) : NEVER))
  }

  /** Whether a consumer may still claim a message of this queue that an earlier leader has delivered. */
  #mayBeHeld({ queue }: Rotation): boolean {
    if (this.#awaited !== undefined && ![...this.#awaited.values()].some((holder) => holder.queue === queue))
      return false
    return this.#ports.queues().oldestAt(queue) < (this.#ledSince ?? 0)
  }

  /** Notes that the handlers of these messages begin. From now on, an end without a settlement is a failed attempt. */
  #begin({ tokens, leaseMs }: ExtendRequest): void {
    const now = this.#ports.clock.now()
    let heard: Consumer | undefined
    for (const token of tokens) {
      const lease = this.#leases.find(token)
      if (lease === undefined) continue
      lease.isBegun = true
      lease.begunAt ??= now
      lease.count?.(this.#ports.time.now())
      if (leaseMs > 0 && lease.settlement === undefined) this.#prolong(lease, leaseMs)
      else if (lease.consumer !== heard) {
        heard = lease.consumer
        this.#heard(heard)
      }
    }
  }

  #prolong(lease: Lease, leaseMs: Millis): void {
    lease.until = this.#ports.clock.now() + Math.min(leaseMs, LEASE_LIMIT_MS)
    this.#leases.setDeadline(lease, lease.until)
    this.#heard(lease.consumer)
  }

  /**
   * Notes that the consumer is alive. If the leader had assumed that the consumer hangs, it delivers messages to it
   * again.
   */
  #heard(consumer: Consumer): void {
    const wasSilent = consumer.isSilent
    consumer.polled(this.#ports.clock.now())
    const rotation = wasSilent ? this.#rotations.get(consumer.queue) : undefined
    if (rotation !== undefined) this.#serve(rotation)
  }

  /** Marks the leases as being settled, and proposes the command that settles them. */
  #end(settlement: Settlement<Lease>, id: number, command: Uint8Array): void {
    for (const lease of settlement.leases) this.#leases.settle(lease, settlement)
    this.#ports.propose(settlement, id, command)
  }

  #settled({ leases, isExpiry }: Settlement<Lease>, status: number, machineStatus: number): void {
    const isOver = status === REPLY.answered && (isExpiry || isCommitted(machineStatus))
    for (const lease of leases) {
      // The lease is gone if a copy of the command has ended it, or if this replica no longer leads.
      if (this.#leases.find(lease.token) !== lease) continue
      lease.settlement = undefined
      if (isOver || lease.isRevoked) this.#release(lease)
      else if (isExpiry) this.#leases.setDeadline(lease, this.#ports.clock.now() + EXPIRE_RETRY_MS)
      else if (lease.consumer.isClosed) this.#reserve(lease)
      else this.#leases.setDeadline(lease, lease.until)
    }
    if (status !== REPLY.answered) this.advance()
  }

  #release(lease: Lease): void {
    const { consumer } = lease
    this.#leases.remove(lease)
    lease.count?.(this.#ports.time.now())
    consumer.end(lease)
    this.#freed.add(consumer.creditWindow)
    if (!lease.isRevoked) this.#ports.queues().unhold(consumer.queue, lease.message)
    this.#markDirty(this.#rotations.get(consumer.queue))
  }

  /** Marks a queue that may have messages to deliver, so that it is served soon. */
  #markDirty(rotation: Rotation | undefined): void {
    if (rotation === undefined || rotation.isDirty) return
    rotation.isDirty = true
    this.#dirty.push(rotation)
  }

  /** Ends leases and tells their consumers. A lease with a settlement under way is left to that settlement. */
  #revoke(isMeant: (lease: Lease) => boolean): void {
    const told = new Set<Consumer>()
    for (const lease of this.#leases.all()) {
      if (!isMeant(lease) || lease.settlement !== undefined) continue
      lease.consumer.revoke(lease.token)
      told.add(lease.consumer)
      this.#release(lease)
    }
    for (const consumer of told) consumer.flush()
  }

  /**
   * Handles a lease that has run out. If the handler had begun, that is a loss, and the log must say so
   * before another consumer gets the message. The leader then assumes that the consumer hangs. It delivers nothing more
   * to this consumer until the consumer sends something, and gives messages whose handlers have not begun to others at
   * once.
   */
  #expire(lease: Lease): void {
    const { consumer } = lease
    // A consumer that only forgot to settle a message answers the revocation, and then gets messages again.
    if (consumer.reportsStarts) {
      consumer.revoke(lease.token)
      consumer.flush()
    }
    if (lease.isBegun === false) this.#release(lease)
    else this.#end(new Settlement<Lease>([lease], ANONYMOUS, undefined, this.#settledBy), 0, this.#lossOf(lease))
    if (!consumer.reportsStarts || consumer.isClosed || consumer.isSilent) return
    consumer.isSilent = true
    this.#revoke((other) => other.consumer === consumer && other.isBegun === false)
    this.advance()
    this.#ports.touch()
  }

  /** Makes the command that records a loss. The message is due at once, unless it has its own backoff. */
  #lossOf({ consumer, message }: Lease): Uint8Array {
    const { name, queue, isClosed, isolates } = consumer
    const queues = this.#ports.queues()
    const losses = queues.lossesOf(queue, message)
    const isSpared = isolates && losses < PRIME_LOSSES
    const kind = isSpared ? QUEUE_COMMAND.postpone : QUEUE_COMMAND.retry
    const error = lossRecord(name, isClosed, losses)
    const delay = queues.backoffOf(queue, message)
    return anonymousCommand(kind, (writer) => encodeRetry(writer, { queue, id: message }, delay, error))
  }

  #drop(dropped: readonly Consumer[]): void {
    const rotations = new Set<Rotation>()
    for (const consumer of dropped) {
      const rotation = this.#rotation(consumer.queue)
      rotation.consumers.splice(rotation.consumers.indexOf(consumer), 1)
      rotations.add(rotation)
      this.#consumers.delete(consumer)
      consumer.close()
    }
    const gone = new Set(dropped)
    for (const lease of this.#leases.all()) {
      if (lease.settlement === undefined && gone.has(lease.consumer)) this.#reserve(lease)
    }
    for (const rotation of rotations) {
      if (rotation.consumers.length > 0) this.#serve(rotation)
      else this.#forget(rotation)
    }
    this.#offerRoom()
  }

  /** Handles a lease whose consumer is gone. A message whose handler has begun stays reserved for a second. */
  #reserve(lease: Lease): void {
    if (lease.isBegun !== true || lease.consumer.releasesAll) this.#release(lease)
    else this.#leases.setDeadline(lease, Math.min(lease.until, this.#ports.clock.now() + RETURN_MS))
  }

  /** Offers freed credit to the shards of this node that wait for it. */
  #offerRoom(): void {
    if (this.#freed.size === 0) return
    for (const creditWindow of this.#freed) {
      this.#freed.delete(creditWindow)
      creditWindow.offerRoom()
    }
  }

  #forget(rotation: Rotation): void {
    rotation.opening.set(Number.POSITIVE_INFINITY)
    this.#rotations.delete(rotation.queue)
    this.#dirty = this.#dirty.filter((other) => other !== rotation)
  }
}

/**
 * Encodes the refusal of a command: a `refuse` with the same head. If the command has run before, its session returns
 * the first answer. Otherwise the session records the refusal.
 */
function refuse(command: Uint8Array): Uint8Array {
  const refused = command.slice(0, COMMAND_HEAD_BYTES)
  refused[0] = COMMAND.refuse
  return refused
}

/** Lists the workers that have leases. One whose connection has closed has only a moment left, and keeps nothing. */
function holdersOf(leases: Iterable<Lease>, now: Millis): Iterable<ConsumeRequest> {
  const holders = new Map<number, ConsumeRequest & { readonly claims: Claim[] }>()
  for (const { consumer, token, message: id, attempt, isBegun, begunAt = now, deadline, settlement } of leases) {
    const { queue, name, consumption, isolates } = consumer
    const holder = holders.get(consumption) ?? { queue, consumer: name, consumption, isolates, credit: 0, claims: [] }
    holders.set(consumption, holder)
    if (isBegun === true && settlement === undefined && deadline > now + RETURN_MS + 1)
      holder.claims.push({ token, id, attempt, begunMs: Math.round(now - begunAt) })
  }
  return holders.values()
}

function statusReply(isDone: boolean): Uint8Array {
  const reply = new ByteWriter(9)
  reply.u8(isDone ? STATUS.ok : STATUS.fenced)
  reply.u53(0)
  return reply.take()
}

/** The most messages in one answer of `heldFacts`. */
const PAGE_LIMIT = 1000

/**
 * Describes the consumers of a queue.
 *
 * @param queue `''` for all queues: each consumer then comes with its `queue`
 */
function consumerFacts(
  queue: string,
  consumers: Iterable<Consumer>,
  leases: Iterable<Lease>,
  now: Millis,
): readonly ConsumerStatus[] {
  const oldest = new Map<Consumer, Lease>()
  for (const lease of leases) if (!oldest.has(lease.consumer)) oldest.set(lease.consumer, lease)
  return Array.from(consumers, (consumer) => ({
    ...consumer.facts(now, oldest.get(consumer)),
    ...(queue === '' ? { queue: consumer.queue } : {}),
  }))
}

/** Returns the messages of a queue that consumers hold, in the order of their ids. */
function heldFacts(
  queue: string,
  { after, limit }: HeldPage,
  leases: Iterable<Lease>,
  now: Millis,
): readonly HeldFacts[] {
  const held: Lease[] = []
  for (const lease of leases) if (lease.consumer.queue === queue && lease.sentId > after) held.push(lease)
  const page = held.sort((a, b) => a.sentId - b.sentId).slice(0, Math.min(limit, PAGE_LIMIT))
  return page.map(({ sentId, attempt, consumer, begunAt }) => ({
    id: sentId,
    attempt,
    consumer: consumer.name,
    ...(begunAt === undefined ? {} : { begunMs: now - begunAt }),
  }))
}

/** The consumers of one queue in this shard, which take turns. */
class Rotation {
  readonly queue: string
  readonly consumers: Consumer[] = []
  isDirty = false
  /** The priority with which the consumers were last listed as waiting. */
  priority = 0
  /** The timer that fires when the queue's rate limit allows the next message. */
  readonly opening: DueTimer
  /** When the messages that wait for a prompt consumer go to a late one after all, and whether that time has come. */
  waitsUntil: LeaderMicros = NEVER
  hasWaited = false
  #cursor = 0

  /** @param opened called when the queue's rate limit allows the next message */
  constructor(queue: string, ports: TimerPorts, opened: (rotation: Rotation) => void) {
    this.queue = queue
    this.opening = new DueTimer(ports, () => opened(this))
  }

  /** A consumer behind a slow node gets only the messages for which no other has room. */
  next(): Consumer | undefined {
    const { consumers } = this
    let lagging: Consumer | undefined
    for (let tried = 0; tried < consumers.length; tried++) {
      this.#cursor = (this.#cursor + 1) % consumers.length
      const consumer = consumers[this.#cursor]
      if (consumer?.hasRoom !== true) continue
      if (!consumer.source.isLagging) return consumer
      if (this.#takes(consumer)) lagging ??= consumer
    }
    return lagging
  }

  /** Whether there is a consumer that is alive and not yet listed as waiting for room. */
  get wantsMore(): boolean {
    return this.consumers.some((consumer) => this.#takes(consumer) && !consumer.creditWindow.isWaiting(consumer))
  }

  get hasLate(): boolean {
    return this.consumers.some(({ source }) => source.isLate)
  }

  /** A message would be stuck behind a jammed or silent node, so it first waits for any other consumer. */
  #takes({ isSilent, source }: Consumer): boolean {
    if (isSilent || !source.isLate || this.hasWaited) return !isSilent
    return this.consumers.every((other) => other.isSilent || other.source.isLate)
  }

  /** Lists the consumers as waiting, so that they get messages when they have room again. */
  wait(priority: number): void {
    this.priority = priority
    for (const consumer of this.consumers) if (this.#takes(consumer)) consumer.creditWindow.wait(consumer, priority)
  }
}
