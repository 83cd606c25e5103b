/** A message that a consumer has taken from the table. */

import { TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason, Effect } from '../../contract/contract.ts'
import { messageId } from '../../contract/convention/message.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import { textOf } from './names.ts'
import type { Lease, Settlement, Settling } from './settling.ts'
import type { StoredValues } from './stored-values.ts'

export interface TakenRow {
  readonly id: bigint
  /** The key of the message; null if the message has none. */
  readonly key: Uint8Array | null
  readonly payload: Uint8Array
  /** An object as JSON. */
  readonly headers: string
  readonly attempt: number
  readonly sentAt: bigint
  /** Null for no limit. */
  readonly leaseMs: bigint | null
  readonly attemptMs: bigint | null
}

/** The consumer that has a message. */
export interface Holder {
  readonly queue: string
  readonly token: bigint
  /** All messages that the consumer has. */
  readonly held: Map<bigint, HeldRow>
  readonly settling: Settling
  readonly values: StoredValues
  readonly commit: (effects: readonly Effect[], lease: Lease, options: CallOptions) => Promise<void>
}

export class HeldRow implements HeldMessage {
  readonly number: bigint
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly sentAt: WallMillis
  readonly leaseMs: Millis
  readonly attemptMs: Millis | undefined
  /** Tells the handler that it has lost the message. */
  revoke: (reason: Error) => void = () => {}
  readonly #holder: Holder

  constructor(row: TakenRow, holder: Holder) {
    this.number = row.id
    this.key = row.key === null ? '' : textOf(row.key)
    this.payload = holder.values.fromStored(row.payload)
    this.headers = row.headers === '{}' ? {} : JSON.parse(row.headers)
    this.attempt = row.attempt
    this.sentAt = Number(row.sentAt)
    this.leaseMs = row.leaseMs === null ? Number.POSITIVE_INFINITY : Number(row.leaseMs)
    this.attemptMs = row.attemptMs === null ? undefined : Number(row.attemptMs)
    this.#holder = holder
    holder.held.set(row.id, this)
  }

  get id(): string {
    return messageId(0, Number(this.number))
  }

  get token(): bigint {
    return this.#holder.token
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#settle(() => this.#holder.settling.acknowledge(this.#holder.queue, this.#lease, options))
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#end('retry', { delay, error }, options)
  }

  postpone(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#end('postpone', { delay, error }, options)
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#end(reason, { error }, options)
  }

  release(options: CallOptions): Promise<void> {
    return this.#end('release', {}, options)
  }

  extend(lease: Millis, options: CallOptions): Promise<void> {
    return this.#change('extend', { delay: lease }, options)
  }

  progress(value: Uint8Array, options: CallOptions): Promise<void> {
    return this.#change('progress', { error: value }, options)
  }

  commit(effects: readonly Effect[], options: CallOptions): Promise<void> {
    return this.#settle(() => this.#holder.commit(effects, this.#lease, options))
  }

  expired(): void {
    this.#holder.held.delete(this.number)
  }

  /** Tells the handler that it has lost the message, unless the message was settled since the list `asked` was made. */
  lose(asked: readonly HeldRow[]): void {
    if (!asked.includes(this)) return
    this.expired()
    this.revoke(
      new TroupeError(
        'LEASE_LOST',
        `the lease of message ${this.id} is over, because the message was removed, replaced, moved or has expired: stop handling it`,
      ),
    )
  }

  get #lease(): Lease {
    return { id: this.number, token: this.#holder.token }
  }

  #end(
    kind: Settlement,
    more: { readonly delay?: Millis; readonly error?: Uint8Array },
    options: CallOptions,
  ): Promise<void> {
    return this.#settle(() => this.#change(kind, more, options))
  }

  #change(
    kind: Settlement,
    { delay = 0, error }: { readonly delay?: Millis; readonly error?: Uint8Array },
    options: CallOptions,
  ): Promise<void> {
    const { queue, settling } = this.#holder
    return settling.change(queue, { ...this.#lease, kind, delay, error }, options)
  }

  /** Settles the message. Until the settlement has failed, the consumer does not regard the message as its own. */
  async #settle(settle: () => Promise<void>): Promise<void> {
    this.#holder.held.delete(this.number)
    try {
      await settle()
    } catch (error) {
      this.#holder.held.set(this.number, this)
      throw error
    }
  }
}
