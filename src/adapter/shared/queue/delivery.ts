/** The delivery of a message that a broker has given to a consumer. A delivery is settled once, or its lease ends. */

import { performance } from 'node:perf_hooks'
import { TroupeError } from '../../../base/error.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions, DeathReason, Delivery, Effect } from '../../../contract/contract.ts'
import { staleDelivery } from '../../../contract/errors.ts'
import type { PendingCall } from '../pending-calls.ts'

/**
 * A message that a broker has given to a consumer, and the calls that settle it at the broker. `HeldMessage` need not
 * check whether the message is settled already: the delivery does.
 */
export interface HeldMessage {
  readonly id: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  /** The number of the attempt to handle the message, 1 for the first. */
  readonly attempt: number
  readonly sentAt: WallMillis
  /**
   * The length of the lease. Infinity if the broker sets no limit: then only the end of the connection revokes the
   * message.
   */
  readonly leaseMs: Millis
  /** How long an attempt to handle the message may take; undefined for no limit. */
  readonly attemptMs?: Millis | undefined
  acknowledge(options: CallOptions): Promise<void>
  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void>
  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void>
  release(options: CallOptions): Promise<void>
  extend(lease: Millis, options: CallOptions): Promise<void>
  /** Called when the lease has ended. Omit it if the broker then delivers the message again by itself. */
  expired?(): void
  /**
   * Gives the message back without counting an attempt. Omit this method and the next ones if the broker cannot do it:
   * see `Delivery`.
   */
  postpone?(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void>
  progress?(value: Uint8Array, options: CallOptions): Promise<void>
  commit?(effects: readonly Effect[], options: CallOptions): Promise<void>
}

/** The states of a delivery. While a settlement is on its way, others are refused. */
type State = 'held' | 'settling' | 'over'

/** The consumer of a delivery. It calls `expire` when the lease ends. */
export interface DeliveryOwner {
  /** Called when `dueAt` has changed. */
  extended(delivery: BrokerDelivery): void
  /** Called once, when the message is settled or lost. */
  ended(delivery: BrokerDelivery): void
}

export class BrokerDelivery implements Delivery, PendingCall {
  declare readonly postpone?: NonNullable<Delivery['postpone']>
  declare readonly progress?: NonNullable<Delivery['progress']>
  declare readonly commit?: NonNullable<Delivery['commit']>
  readonly large: undefined
  /** When the lease ends, by `performance.now()`. */
  dueAt: Millis
  readonly #message: HeldMessage
  readonly #owner: DeliveryOwner
  #state: State = 'held'
  #lost: Error | undefined
  #controller: AbortController | undefined
  #tell: ((reason: Error) => void) | undefined

  /**
   * Creates the delivery of a message that a broker has given to this process.
   *
   * @param takenAt the time of `performance.now()` before the broker was asked for the message, when its lease may have
   * begun
   */
  constructor(message: HeldMessage, takenAt: Millis, owner: DeliveryOwner) {
    this.#message = message
    this.#owner = owner
    this.dueAt = takenAt + message.leaseMs
    const postpone: Delivery['postpone'] = (delay, error, options) =>
      this.#settle(options, async () => message.postpone?.(delay, error, options))
    const progress: Delivery['progress'] = (value, options) =>
      this.#use(options, async () => message.progress?.(value, options))
    const commit: Delivery['commit'] = (effects, options) =>
      this.#settle(options, async () => message.commit?.(effects, options))
    if (message.postpone !== undefined) this.postpone = postpone
    if (message.progress !== undefined) this.progress = progress
    if (message.commit !== undefined) this.commit = commit
  }

  get id(): string {
    return this.#message.id
  }

  get key(): string {
    return this.#message.key
  }

  get payload(): Uint8Array {
    return this.#message.payload
  }

  get headers(): Readonly<Record<string, string>> {
    return this.#message.headers
  }

  get attempt(): number {
    return this.#message.attempt
  }

  get sentAt(): WallMillis {
    return this.#message.sentAt
  }

  get leaseMs(): Millis {
    return this.#message.leaseMs
  }

  get attemptMs(): Millis | undefined {
    return this.#message.attemptMs
  }

  get lost(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#lost !== undefined) this.#controller.abort(this.#lost)
    }
    return this.#controller.signal
  }

  onLost(tell: (reason: Error) => void): void {
    if (this.#lost === undefined) this.#tell = tell
    else tell(this.#lost)
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#settle(options, () => this.#message.acknowledge(options))
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle(options, () => this.#message.retry(delay, error, options))
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle(options, () => this.#message.reject(reason, error, options))
  }

  release(options: CallOptions): Promise<void> {
    return this.#settle(options, () => this.#message.release(options))
  }

  extend(lease: Millis, options: CallOptions): Promise<void> {
    return this.#use(options, async () => {
      const from = performance.now()
      await this.#message.extend(lease, options)
      if (this.#state === 'over') return
      this.dueAt = from + lease
      this.#owner.extended(this)
    })
  }

  /** Revokes the message. Does nothing if it is settled or lost already. */
  lose(reason: Error): void {
    if (this.#state === 'over') return
    this.#end()
    this.#lost = reason
    this.#tell?.(reason)
    this.#controller?.abort(reason)
  }

  /** Settles the message. If this fails, the consumer still has the message, so that the caller can try again. */
  async #settle(options: CallOptions, settle: () => Promise<void>): Promise<void> {
    options.signal?.throwIfAborted()
    if (this.#state !== 'held') throw staleDelivery(this.id)
    this.#state = 'settling'
    try {
      await settle()
    } catch (error) {
      if (this.#state === 'settling') this.#state = 'held'
      throw error
    }
    if (this.#state === 'settling') this.#end()
  }

  async #use(options: CallOptions, use: () => Promise<void>): Promise<void> {
    options.signal?.throwIfAborted()
    if (this.#state === 'over') throw staleDelivery(this.id)
    await use()
  }

  #end(): void {
    this.#state = 'over'
    this.#owner.ended(this)
  }

  expire(): void {
    this.lose(
      new TroupeError(
        'LEASE_LOST',
        `the lease of message ${this.id} is over, so another worker may have it now: stop handling it`,
      ),
    )
    this.#message.expired?.()
  }
}
