/** Consumes the messages that a queue has in one shard. */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { LinkedList } from '../../../base/collection/linked-list.ts'
import type { Millis } from '../../../base/time.ts'
import {
  RELEASE_ALL,
  readDelivery,
  readRevocation,
  readSignal,
  writeConsumeRequest,
  writeExtendRequest,
} from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import type { Bodies } from '../route/body.ts'
import type { BackoffPorts } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'
import { ShardStream, type StreamHandler } from '../stream/shard-stream.ts'
import type { Allowance, Member } from './allowance.ts'
import { DeliveredMessage, type Holder } from './delivered.ts'
import type { EffectParts } from './effects.ts'
import type { LargePayloads } from './large.ts'
import type { BeginningReporter, Beginnings } from './start-reports.ts'

export interface ConsumptionParts {
  readonly router: Router
  readonly ports: BackoffPorts
  readonly bodies: Bodies
  readonly effects: EffectParts
  readonly large: LargePayloads
  readonly beginnings: Beginnings
  /** Makes sure that the cluster knows the queue's rules. */
  prepare(): Promise<unknown>
}

/** The call of `consume` to which this shard's consumer belongs. */
export interface ConsumptionHandler {
  readonly id: number
  delivered(message: DeliveredMessage, now: Millis): void
  /** Called when the lease of a message has ended early. */
  revoked(message: DeliveredMessage): void
  prolong(message: DeliveredMessage, until: Millis): void
  forget(message: DeliveredMessage): void
  allowanceOf(shard: number): Allowance
  needsCredit(shard: ShardConsumer): void
  hasSpareCredit(shard: ShardConsumer): void
  used(): void
  served(): void
  settling(shard: ShardConsumer): void
  settled(shard: ShardConsumer): void
  /** Called when the leader of the shard has revoked leases. */
  revoking(shard: ShardConsumer): void
  left(allowance: Allowance): void
  lost(shard: ShardConsumer, messages: ReadonlySet<DeliveredMessage>): void
}

export interface ConsumerPlace {
  readonly shard: number
  readonly queue: string
  readonly consumer: string
  readonly credit: number
  /** Whether the consumer reports which handlers begin. */
  readonly begins: boolean
}

export class ShardConsumer implements StreamHandler, Holder, Member, BeginningReporter {
  readonly router: Router
  readonly bodies: Bodies
  readonly effects: EffectParts
  readonly large: LargePayloads
  readonly beginnings: Beginnings
  readonly queue: string
  readonly consumer: string
  readonly shard: number
  readonly #place: ConsumerPlace
  readonly #parts: ConsumptionParts
  readonly #consumption: ConsumptionHandler
  readonly #stream: ShardStream
  readonly #messages = new LinkedList<DeliveredMessage>()
  /** The number of grants of credit that the node has not confirmed. */
  #granting = 0
  credit: number
  allowance: Allowance
  /** Whether the leader checks claims and wants to know which handlers begin. */
  #isHeard = false
  #isEnded = false
  /** Whether messages were claimed, and the leader has not said yet that it checks claims. */
  #isClaiming = false
  /** Tokens of the messages whose handlers begin in this turn of the event loop. */
  #beginnings: number[] = []
  /**
   * The longest lease that must be extended because a handler begins in this turn of the event loop; 0 if none must.
   */
  #renewed: Millis = 0

  constructor(place: ConsumerPlace, parts: ConsumptionParts, consumption: ConsumptionHandler) {
    this.router = parts.router
    this.bodies = parts.bodies
    this.effects = parts.effects
    this.large = parts.large
    this.beginnings = parts.beginnings
    this.queue = place.queue
    this.consumer = place.consumer
    this.shard = place.shard
    this.credit = place.credit
    this.#place = place
    this.#parts = parts
    this.#consumption = consumption
    const at = { operation: OPERATION.consume, shard: place.shard }
    this.#stream = new ShardStream(at, parts.router, parts.ports, this)
    this.allowance = consumption.allowanceOf(place.shard)
    this.allowance.join(this)
  }

  get unsettled(): number {
    return this.#messages.size
  }

  begin(): void {
    this.#stream.begin()
  }

  grant(credit: number): void {
    this.credit += credit
    this.allowance.credit += credit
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
    const { queue, consumer } = this.#place
    const now = this.now()
    const claimed = Array.from(this.#messages, ({ token, number: id, attempt, begunAt = now }) => {
      return { token, id, attempt, begunMs: Math.round(now - begunAt) }
    })
    const claims = this.#place.begins ? claimed : undefined
    this.#isClaiming = claimed.length > 0
    writeConsumeRequest(writer, { queue, consumer, consumption: this.#consumption.id, credit: this.credit, claims })
  }

  event(bytes: Uint8Array): void {
    if (this.#isEnded) return
    const signal = readSignal(bytes)
    if (signal === 'claims-follow') {
      this.#isHeard = true
      this.#isClaiming = false
      return
    }
    // A leader of version 0.1.0 ignores claims and has delivered the messages again.
    if (this.#isClaiming) this.#lose(() => true)
    this.#isClaiming = false
    if (signal === 'more-wait') this.#consumption.needsCredit(this)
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
    const now = this.now()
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
      this.allowance.unsettled++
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
    this.beginnings.add(message, begun)
    // The link then sends right after the handlers have begun, so that a quick one is acknowledged in the same turn.
    this.#stream.flushSoon()
  }

  noteBeginning(message: DeliveredMessage, isRenewed: boolean): void {
    this.#beginnings.push(message.token)
    if (isRenewed) this.#renewed = Math.max(this.#renewed, message.leaseMs)
    this.beginnings.notes?.add(message)
  }

  reportBeginnings(): void {
    const tokens = this.#beginnings
    const leaseMs = this.#renewed
    this.#beginnings = []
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
  lost(): void {
    this.#isHeard = false
    this.#lose((message) => !message.isBegun)
  }

  now(): Millis {
    return this.#parts.ports.clock.now()
  }

  settling(): void {
    this.#consumption.settling(this)
  }

  settled(message: DeliveredMessage): void {
    this.#consumption.forget(message)
    this.beginnings.notes?.forget(message)
    if (this.#messages.remove(message.held)) this.allowance.unsettled--
    this.#consumption.settled(this)
  }

  prolonged(message: DeliveredMessage, until: Millis): void {
    this.#consumption.prolong(message, until)
  }

  /** Moves the credit to the node that the stream will use. */
  #follow(): void {
    const former = this.allowance
    former.leave(this)
    this.allowance = this.#consumption.allowanceOf(this.shard)
    this.allowance.join(this)
    if (this.allowance !== former) this.#consumption.left(former)
  }

  #expect(grants: number): void {
    this.#granting += grants
    this.allowance.granting += grants
  }

  #lose(isMeant: (message: DeliveredMessage) => boolean): void {
    this.#expect(-this.#granting)
    const lost = new Set([...this.#messages].filter(isMeant))
    for (const message of lost) {
      this.#messages.remove(message.held)
      this.beginnings.notes?.forget(message)
    }
    this.allowance.unsettled -= lost.size
    this.#consumption.lost(this, lost)
  }
}
