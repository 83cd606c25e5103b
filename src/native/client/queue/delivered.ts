/** A message that this process holds under a lease, with the ways to settle it. */

import { badArgument } from '../../../base/argument.ts'
import { decodeHeaders, type Headers } from '../../../base/binary/headers.ts'
import type { Place } from '../../../base/collection/linked-list.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { DeadlineList, Expiring } from '../../../call/deadlines.ts'
import type { CallOptions, DeathReason, Delivered, Effect, LargePayload } from '../../../contract/contract.ts'
import { messageId, withSuccessor } from '../../../contract/convention/message.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import { COMMAND, decodeCommandReply } from '../../format/command/command.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import {
  encodeMessageId,
  encodeProgress,
  encodeReject,
  encodeRetry,
  QUEUE_COMMAND,
} from '../../format/command/queue.ts'
import type { Part } from '../../format/command/transaction.ts'
import { type Delivery, writeExtendRequest } from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { type Done, requestVerb, settleVerb } from '../route/body.ts'
import { type Bundling, bundleVerb } from '../route/bundle.ts'
import { refusal } from '../route/failure.ts'
import { Caller, Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import type { EffectParts } from './effects.ts'
import type { Holds } from './holds.ts'
import { type LargeName, type LargePayloads, largeOf, PieceMissing } from './large.ts'
import type { Begun } from './notes.ts'
import type { Starting, StartReporter } from './start-reports.ts'

const ACKNOWLEDGED: Measured = { kind: 'queue', operation: 'acknowledge' }
const ACKNOWLEDGE = settleVerb(QUEUE_COMMAND.acknowledge, ACKNOWLEDGED)
const ACKNOWLEDGEMENTS: Bundling<Done> = {
  one: ACKNOWLEDGE,
  all: bundleVerb(settleVerb(QUEUE_COMMAND.acknowledgeAll, ACKNOWLEDGED)),
  encodeHead: (writer, queue) => writer.text(queue),
  answerOf: (done) => done,
}
const RETRY = settleVerb(QUEUE_COMMAND.retry, { kind: 'queue', operation: 'retry' })
const POSTPONE = settleVerb(QUEUE_COMMAND.postpone)
const REJECT = settleVerb(QUEUE_COMMAND.reject, { kind: 'queue', operation: 'reject' })
const RELEASE = settleVerb(QUEUE_COMMAND.release)
const PROGRESS = settleVerb(QUEUE_COMMAND.progress)
const COMMIT = settleVerb(COMMAND.transaction, ACKNOWLEDGED)
const EXTEND = requestVerb(OPERATION.extend, (bytes) => {
  const { status, revision } = decodeCommandReply(bytes)
  if (status !== 'ok') throw refusal(status, revision)
})

/** The part of its length that a lease must still have when a handler begins. Otherwise the lease is extended. */
const FRESH_PART = 0.9

/** The consumer of one shard, which holds the message. */
export interface Holder {
  readonly router: Router
  readonly effects: EffectParts
  readonly large: LargePayloads
  readonly holds: Holds
  readonly queue: string
  readonly consumer: string
  readonly shard: number
  readonly isolates: boolean
  /** Called when the message is about to be settled. */
  settling(message: DeliveredMessage): void
  /** Called when the message is settled, or its lease is over. */
  settled(message: DeliveredMessage): void
  prolonged(message: DeliveredMessage, lease: Millis, from: Millis): void
  /** Tells the leader that the message's handler begins, and calls `begun` after that. */
  announce(message: DeliveredMessage, begun: () => void): void
  /** Called when the message's handler begins, and its lease may have to be extended. */
  noteStart(message: DeliveredMessage, isRenewed: boolean): void
  reportStarts(): void
}

/** The end of a message's lease by this process's clock. */
export class LeaseEnd implements Expiring {
  readonly message: DeliveredMessage
  deadline: Millis = 0
  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined

  constructor(message: DeliveredMessage) {
    this.message = message
  }
}

export class DeliveredMessage implements Delivered, Starting, Begun {
  readonly key: string
  readonly payload: Uint8Array
  readonly attempt: number
  readonly losses: number | undefined
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  readonly number: number
  readonly token: number
  readonly #sentId: number
  readonly #holder: Holder
  readonly #headers: Uint8Array
  #decoded: Headers | undefined
  readonly #time: number
  /** Private, so that a logger that prints one message does not follow the links to all others. */
  readonly #leaseEnd = new LeaseEnd(this)
  /** The message's places among the holder's messages, and in the notes. */
  held: Place<DeliveredMessage> | undefined
  noted: Place<Begun> | undefined
  /** Whether the handler has begun: an end without a settlement then costs an attempt. */
  get isBegun(): boolean {
    return this.begunAt !== undefined
  }
  begunAt: Millis | undefined
  #state: 'open' | 'settling' | 'settled' | 'lost' = 'open'
  #controller: AbortController | undefined
  #tell: ((reason: Error) => void) | undefined

  constructor(holder: Holder, delivery: Delivery) {
    this.#holder = holder
    this.key = delivery.key
    this.payload = delivery.payload
    this.attempt = delivery.attempt
    this.losses = holder.isolates ? (delivery.losses ?? 0) : undefined
    this.leaseMs = delivery.leaseMs
    this.attemptMs = delivery.attemptMs
    this.number = delivery.id
    this.token = delivery.token
    this.#sentId = delivery.sentId
    this.#headers = delivery.headers
    this.#time = delivery.time
  }

  get leaseEnd(): LeaseEnd {
    return this.#leaseEnd
  }

  get queue(): string {
    return this.#holder.queue
  }

  get consumer(): string {
    return this.#holder.consumer
  }

  get shard(): number {
    return this.#holder.shard
  }

  get id(): string {
    return messageId(this.#holder.shard, this.#sentId)
  }

  get headers(): Headers {
    this.#decoded ??= decodeHeaders(this.#headers)
    return this.#decoded
  }

  get large(): LargePayload | undefined {
    if (this.payload.length > 0) return undefined
    const name = largeOf(this.headers)
    return name && { bytes: name.bytes, fetch: () => this.#fetch(name) }
  }

  get sentAt(): WallMillis {
    return this.#time / 1000
  }

  get lost(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#state === 'lost') this.#controller.abort(lostError(this.id))
    }
    return this.#controller.signal
  }

  onLost(tell: (reason: Error) => void): void {
    if (this.#state === 'lost') tell(lostError(this.id))
    else this.#tell = tell
  }

  begin(begun: () => void): void {
    this.#holder.announce(this, begun)
  }

  /** Notes that the handler begins. A process that was suspended notices here that its leases are over. */
  noteStart(dirty: Set<StartReporter>, now: Millis): void {
    if (this.#state !== 'open') return
    const left = this.#leaseEnd.deadline - now
    if (left <= 0) {
      this.expire()
      return
    }
    this.begunAt = now
    const isRenewed = left < this.leaseMs * FRESH_PART
    if (isRenewed) this.#holder.prolonged(this, this.leaseMs, now)
    this.#holder.noteStart(this, isRenewed)
    dirty.add(this.#holder)
  }

  acknowledge(options: CallOptions): Promise<void> {
    const { router, queue, shard } = this.#holder
    if (!router.bundler.takes(options)) return this.#settle(ACKNOWLEDGE, this.#ownBody(), options)
    return this.#settleBy((caller) => {
      router.bundler.begin(ACKNOWLEDGEMENTS, { queue, shard, timeout: options.timeout }, 0).u53(this.number)
      router.bundler.add(caller)
    })
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    if (!(delay >= 0)) return Promise.reject(badArgument('delay', 'a number of milliseconds of at least 0', delay))
    const body = this.#holder.router.bodies.write((writer) => encodeRetry(writer, this.#name, Math.ceil(delay), error))
    return this.#settle(RETRY, body, options)
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    const body = this.#holder.router.bodies.write((writer) => encodeReject(writer, this.#name, reason, error))
    return this.#settle(REJECT, body, options)
  }

  postpone(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    const body = this.#holder.router.bodies.write((writer) => encodeRetry(writer, this.#name, Math.ceil(delay), error))
    return this.#settle(POSTPONE, body, options)
  }

  /** Holds first, because the settlement lets the next message come. */
  async hold(duration: Millis, scope: 'key' | 'all', error: Uint8Array, options: CallOptions): Promise<void> {
    options.signal?.throwIfAborted()
    this.#checkHeld()
    await this.#holder.holds.hold(this.#holder, scope === 'key' ? this.key : '', duration)
    return this.postpone(0, error, options)
  }

  release(options: CallOptions): Promise<void> {
    return this.#settle(RELEASE, this.#ownBody(), options)
  }

  async extend(lease: Millis, options: CallOptions): Promise<void> {
    if (!(lease > 0)) throw badArgument('lease', 'a number of milliseconds above 0', lease)
    this.#checkHeld()
    const { router, shard } = this.#holder
    const value = router.bodies.write((writer) =>
      writeExtendRequest(writer, { tokens: [this.token], leaseMs: Math.ceil(lease) }),
    )
    const sentAt = this.#holder.router.clock.now()
    try {
      await router.submit(new Operation(EXTEND, { shard, value }), options)
    } catch (error) {
      throw this.#declined(error)
    }
    if (this.#state === 'open') this.#holder.prolonged(this, lease, sentAt)
  }

  async progress(value: Uint8Array, options: CallOptions): Promise<void> {
    this.#checkHeld()
    const { router, shard } = this.#holder
    const body = router.bodies.write((writer) => encodeProgress(writer, this.#name, value))
    try {
      await router.submit(new Operation(PROGRESS, { shard, value: body, token: this.token }), options)
    } catch (error) {
      throw this.#declined(error)
    }
  }

  async commit(effects: readonly Effect[], options: CallOptions): Promise<void> {
    // Check the lease before the effects are prepared, because the preparation tells the shards the rules of their
    // queues and topics.
    this.#checkHeld()
    const { router, shard, queue, effects: encoder } = this.#holder
    const marked = router.sessions.level < LEVEL_0_6 ? effects : withSuccessor(effects, queue, this.key)
    const draft = await encoder.draftOf(marked, this.#name, shard, options)
    const settle = (parts: readonly Part[], call: CallOptions): Promise<void> =>
      this.#settle(COMMIT, router.bodies.transaction(parts), call)
    if (encoder.isAtHome(effects, draft)) return settle(draft.parts, options)
    return encoder.commits.commit(encoder.commitOf(effects, draft, { settles: true }), options, settle)
  }

  lose(): void {
    if (this.#state === 'settled' || this.#state === 'lost') return
    this.#state = 'lost'
    const reason = lostError(this.id)
    this.#controller?.abort(reason)
    this.#tell?.(reason)
  }

  /** Ends a lease that has run out by this process's clock. A settlement that is under way may still be in time. */
  expire(): void {
    if (this.#state === 'settling') return
    this.lose()
    this.#holder.settled(this)
  }

  /**
   * Fetches a large payload, and extends the message's lease meanwhile. If the payload cannot be read, an extension of
   * the lease shows whether the message still exists.
   */
  async #fetch(name: LargeName): Promise<Uint8Array> {
    const { large, queue, shard } = this.#holder
    let keepAt = this.#holder.router.clock.now() + this.leaseMs / 2
    const keep = async (): Promise<void> => {
      this.#checkHeld()
      if (this.#holder.router.clock.now() < keepAt) return
      keepAt = this.#holder.router.clock.now() + this.leaseMs / 2
      await this.extend(this.leaseMs, {})
    }
    try {
      return await large.fetch(name, { queue, shard }, keep)
    } catch (error) {
      if (error instanceof PieceMissing) await this.extend(this.leaseMs, {})
      throw error
    }
  }

  get #name(): { readonly queue: string; readonly id: number } {
    return { queue: this.#holder.queue, id: this.number }
  }

  #ownBody(): Uint8Array {
    const { router, queue } = this.#holder
    encodeMessageId(router.bodies.begin(), queue, this.number)
    return router.bodies.end()
  }

  #settle(verb: Verb<Done>, value: Uint8Array, options: CallOptions): Promise<void> {
    const { router, shard, queue } = this.#holder
    return this.#settleBy(({ token, resolve, reject }) => {
      const operation = new Operation(verb, { map: queue, shard, value, token })
      operation.resolve = resolve
      operation.reject = reject
      router.admit(operation, options)
    })
  }

  #settleBy(send: (caller: Caller<Done>) => void): Promise<void> {
    if (this.#state !== 'open') return Promise.reject(this.#notHeld())
    this.#state = 'settling'
    this.#holder.settling(this)
    // `router.submit` with `then` would cost a second promise for each message.
    return new Promise((resolve, reject) => {
      const settled = (): void => {
        this.#state = 'settled'
        this.#holder.settled(this)
        resolve()
      }
      const failed = (error: unknown): void => reject(this.#failed(error))
      send(new Caller(this.token, settled, failed))
    })
  }

  /** Handles a failed extension or progress. Once a settlement has begun, only its own answer counts. */
  #declined(error: unknown): unknown {
    return this.#state === 'open' ? this.#failed(error) : error
  }

  /** Handles a failed settlement. While the lease lasts, the message can be settled again. */
  #failed(error: unknown): unknown {
    if (isTroupeError(error, 'FENCED')) {
      this.lose()
      this.#holder.settled(this)
    } else if (this.#state === 'settling') {
      this.#state = 'open'
      // The lease has run out while the answer was awaited.
      if (this.#leaseEnd.deadlineList === undefined) this.expire()
    }
    return error
  }

  #checkHeld(): void {
    if (this.#state !== 'open') throw this.#notHeld()
  }

  #notHeld(): TroupeError {
    const message = `message ${this.id} of '${this.#holder.queue}'`
    if (this.#state === 'lost')
      return new TroupeError('FENCED', `the lease of ${message} is over: stop handling the message`)
    return new TroupeError('FENCED', `${message} is settled already: settle each message once`)
  }
}

function lostError(id: string): TroupeError {
  return new TroupeError(
    'LEASE_LOST',
    `the lease of message ${id} has ended, so another worker may get the message: stop handling it`,
  )
}
