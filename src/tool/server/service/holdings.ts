/** Keeps the messages, locks and places in consumer groups that clients of the HTTP API hold, each until a time. */

import { badArgument } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Millis, TimePorts, Timer } from '../../../base/time.ts'
import { NAMESPACE_MARK } from '../../../contract/convention/namespace.ts'
import type { SettleBody } from '../schema/body.ts'
import type { Datasets } from './transaction.ts'
import type { Plan } from './transaction-plan.ts'

/** A checked settlement. */
export interface Settlement extends Omit<SettleBody, keyof Plan | 'lease' | 'retention'> {
  readonly lease?: Millis
  /** The `retention`, under the name that servers of version 0.5.0 know. */
  readonly keep?: Duration
  /** The changes that take effect with an acknowledgement. */
  readonly changes?: { readonly plan: Plan; readonly datasets: Datasets }
}

/** A message or lock that a client of the HTTP API holds. */
export interface Held {
  /** The dataset of the message or lock, such as `queue:orders`. */
  readonly place: string
  /** Gives it back. */
  release(): Promise<unknown>
  /** Takes it from a client whose time is over. */
  expire(): Promise<unknown>
  /**
   * Ends or prolongs the hold as the client wishes. Returns for how many milliseconds the client still has the message
   * or lock; 0 if it no longer has it.
   */
  settle(body: Omit<Settlement, 'receipt'>): Promise<Millis>
  /** Aborts when the client has lost the message or lock. */
  readonly lost: AbortSignal
}

interface Holding {
  readonly held: Held
  timer: Timer | undefined
}

export class Holdings {
  readonly #ports: TimePorts & { readonly random: Random }
  /** The node of this server, which is a part of each receipt: a client may settle through another node. */
  readonly #node: string
  readonly #all = new Map<string, Holding>()

  constructor(node: string, ports: TimePorts & { readonly random: Random }) {
    this.#node = node
    this.#ports = ports
  }

  /** Returns the receipt. */
  add(held: Held, duration: Millis): string {
    const receipt = `${randomId(this.#ports.random).toString(36)}@${this.#node}`
    const holding: Holding = { held, timer: undefined }
    this.#all.set(receipt, holding)
    this.#prolong(receipt, holding, duration)
    held.lost.addEventListener('abort', () => this.#forget(receipt), { once: true })
    return receipt
  }

  /**
   * Settles a message or changes a lock that a client holds.
   *
   * @throws TroupeError `FENCED` if the client does not hold it any more
   */
  async settle({ receipt, ...body }: Settlement, place: string): Promise<Millis> {
    const holding = this.#all.get(receipt)
    if (holding === undefined || holding.held.place !== place) {
      throw new TroupeError(
        'FENCED',
        'this receipt is no longer valid: stop the work, because the message or lock may have another holder',
      )
    }
    const left = await holding.held.settle(body)
    if (left > 0 && this.#all.has(receipt)) this.#prolong(receipt, holding, left)
    else this.#forget(receipt)
    return left
  }

  count(kind: abstract new (...given: never) => Held): number {
    return [...this.#all.values()].filter(({ held }) => held instanceof kind).length
  }

  /** Returns undefined if the client does not hold it any more. */
  find(receipt: string, place: string): Held | undefined {
    const held = this.#all.get(receipt)?.held
    return held?.place === place ? held : undefined
  }

  /** Gives back a message or lock that its client has never got. */
  release(receipt: string): void {
    this.#end(receipt, 'release')
  }

  #end(receipt: string, how: 'release' | 'expire'): void {
    const holding = this.#all.get(receipt)
    this.#forget(receipt)
    holding?.held[how]().catch(() => undefined)
  }

  #prolong(receipt: string, holding: Holding, duration: Millis): void {
    const { clock, scheduler } = this.#ports
    holding.timer?.cancel()
    holding.timer = scheduler.at(clock.now() + duration, () => this.#end(receipt, 'expire'))
  }

  #forget(receipt: string): void {
    this.#all.get(receipt)?.timer?.cancel()
    this.#all.delete(receipt)
  }
}

/** Names the dataset of a message or lock that a client holds. */
export function placeIn(namespace: string, kind: 'queue' | 'lock' | 'group', name: string): string {
  return `${kind}:${namespace}${NAMESPACE_MARK}${name}`
}

export function nodeOf(receipt: string): string {
  const [, node] = /^[^@]+@(.*)$/.exec(typeof receipt === 'string' ? receipt : '') ?? []
  if (node === undefined) throw badArgument('receipt', 'the text that came with the message or the lock', receipt)
  return node
}
