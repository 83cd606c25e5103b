/** A message that Redis has given to a consumer of this program. */

import { decodeHeaders } from '../../base/binary/headers.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { CallOptions, DeathReason, QueueRules } from '../../contract/contract.ts'
import type { HeldMessage } from '../shared/queue/delivery.ts'
import type { Argument } from './link.ts'
import { unpackBody } from './packed-body.ts'

/** A consumer can make these changes to a message. A `DeathReason` turns the message into a dead letter. */
type Change = 'retry' | 'release' | 'extend' | 'progress' | DeathReason

/** A settlement tells the Lua script `settle` how to change a message. An empty one acknowledges the message. */
export type Settlement = readonly [] | readonly [change: Change, number: number, text: Argument]

/** The consumer of a message. */
export interface Holder {
  readonly rules: Pick<QueueRules, 'leaseMs' | 'attemptMs'>
  /** Settles a message. Rejects with `FENCED` if another consumer has the message now. */
  settle(message: RedisMessage, settlement: Settlement, options: CallOptions): Promise<void>
  /** Forgets a delivery whose lease is lost. */
  forget(delivery: string): void
}

/** A message in the answer to the program `take`. */
interface Taken {
  readonly id: string
  readonly token: string
  readonly attempt: number
  readonly body: Buffer
}

export class RedisMessage implements HeldMessage {
  readonly id: string
  readonly token: string
  /** The id and the token in one text. Redis publishes this text when it revokes the delivery. */
  readonly delivery: string
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly attempt: number
  readonly #holder: Holder

  constructor({ id, token, attempt, body }: Taken, holder: Holder) {
    const { key, headers, payload } = unpackBody(body)
    this.id = id
    this.token = token
    this.delivery = `${id} ${token}`
    this.attempt = attempt
    this.key = key
    this.headers = decodeHeaders(headers)
    this.payload = payload
    this.#holder = holder
  }

  get sentAt(): WallMillis {
    return sentAtOf(this.id)
  }

  get leaseMs(): Millis {
    return this.#holder.rules.leaseMs
  }

  get attemptMs(): Millis | undefined {
    return this.#holder.rules.attemptMs
  }

  acknowledge(options: CallOptions): Promise<void> {
    return this.#holder.settle(this, [], options)
  }

  retry(delay: Millis, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle('retry', delay, error, options)
  }

  reject(reason: DeathReason, error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle(reason, 0, error, options)
  }

  release(options: CallOptions): Promise<void> {
    return this.#settle('release', 0, '', options)
  }

  postpone(delay: Millis, _error: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle('release', delay, '', options)
  }

  extend(lease: Millis, options: CallOptions): Promise<void> {
    return this.#settle('extend', lease, '', options)
  }

  progress(value: Uint8Array, options: CallOptions): Promise<void> {
    return this.#settle('progress', 0, value, options)
  }

  expired(): void {
    this.#holder.forget(this.delivery)
  }

  #settle(change: Change, time: Millis, text: Argument, options: CallOptions): Promise<void> {
    return this.#holder.settle(this, [change, Math.ceil(time), text], options)
  }
}

/** Returns the time at which Redis got a message, which the message's id tells in microseconds. */
export function sentAtOf(id: string): WallMillis {
  return Math.floor(Number(id) / 1000)
}
