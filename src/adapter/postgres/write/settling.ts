/** Settles messages and extends their leases, many with one statement. */

import { performance } from 'node:perf_hooks'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis } from '../../../base/time.ts'
import type { CallOptions, DeathReason } from '../../../contract/contract.ts'
import { staleDelivery } from '../../../contract/errors.ts'
import { countdown } from '../../shared/calls.ts'
import { PostgresBatches } from '../connection/batches.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, numbersArray } from '../connection/encoding.ts'
import { topicOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'

const CONCURRENT_STATEMENTS = 2
const ACKNOWLEDGE: Statement = { text: 'SELECT @.acknowledge($1, $2, $3) AS id', isWrite: true }
const ACKNOWLEDGE_FREE: Statement = {
  text: 'SELECT @.acknowledge_free($1, $2, $3) AS ids',
  isWrite: true,
  isPrepared: true,
}
const SETTLE: Statement = { text: 'SELECT @.settle_free($1, $2, $3, $4, $5, $6) AS ids', isWrite: true }
const EXTEND: Statement = { text: 'SELECT @.extend_free($1, $2, $3, $4) AS ids', isWrite: true, isUrgent: true }

/** A delivery: the number of its message, and the token under which the consumer has it. */
export interface Lease {
  readonly id: bigint
  readonly token: bigint
}

/** The change of a message when it is settled. With a reason of its death, the message becomes a dead letter. */
type Settlement = 'extend' | 'progress' | 'release' | 'retry' | 'postpone' | DeathReason

export interface Change extends Lease {
  readonly kind: Settlement
  readonly delay: Millis
  /** The error of the failed attempt, or the progress of the handler. */
  readonly error: Uint8Array | undefined
}

export class Settling {
  readonly #parts: PostgresParts
  readonly #done: PostgresBatches<Lease, boolean>
  readonly #changes: PostgresBatches<Change, boolean>
  readonly #extensions: PostgresBatches<Change, boolean>

  constructor(parts: PostgresParts) {
    const { database } = parts
    this.#parts = parts
    // A statement answers with the ids of messages, so it can have only one delivery of each.
    const shared = {
      concurrency: CONCURRENT_STATEMENTS,
      flush: 'turn' as const,
      isWrite: true,
      uniqueOf: ({ id }: Lease) => `${id}`,
    }
    this.#done = new PostgresBatches<Lease, boolean>(database.calls, {
      ...shared,
      send: (queue, leases) => this.#settle(ACKNOWLEDGE_FREE, queue, leases, () => []),
    })
    this.#changes = new PostgresBatches<Change, boolean>(database.calls, {
      ...shared,
      send: (queue, changes) => this.#settle(SETTLE, queue, changes, changeValues),
      bytesOf: ({ error }) => error?.length ?? 0,
    })
    this.#extensions = new PostgresBatches<Change, boolean>(database.calls, {
      ...shared,
      send: (queue, changes) => this.#settle(EXTEND, queue, changes, (sorted) => [delaysOf(sorted)]),
    })
  }

  acknowledge(queue: string, lease: Lease, options: CallOptions): Promise<void> {
    const { current } = this.#parts.own
    if (current === undefined) return this.#add(this.#done, queue, lease, options)
    return current.run(options, async (ask) => {
      const settled = await ask(ACKNOWLEDGE, [queue, numbersArray([lease.id]), numbersArray([lease.token])])
      if (settled.length === 0) throw staleDelivery(`0.${lease.id}`)
      current.notify([topicOf('queue', queue), topicOf('room', queue)])
    })
  }

  async change(queue: string, change: Change, options: CallOptions): Promise<void> {
    this.#parts.own.refuse('a failure or the return of a message')
    await this.#add(change.kind === 'extend' ? this.#extensions : this.#changes, queue, change, options)
  }

  /** The answer of a batch is false while an open transaction holds the message. */
  #add<Item extends Lease>(
    batches: PostgresBatches<Item, boolean>,
    queue: string,
    item: Item,
    options: CallOptions,
  ): Promise<void> {
    const settle = async (call: CallOptions): Promise<void> => {
      const left = countdown(call)
      while (!(await batches.add(queue, item, left())))
        await this.#parts.busy.whenFree([{ queue, number: item.id }], left())
    }
    return surely(options, settle, !Object.is(batches, this.#extensions))
  }

  async #settle<Item extends Lease>(
    statement: Statement,
    queue: string,
    leases: readonly Item[],
    more: (sorted: readonly Item[]) => Values,
  ): Promise<readonly (boolean | TroupeError)[]> {
    const { closing } = this.#parts.database.calls
    // All statements lock messages in the order of their numbers, so that they do not deadlock.
    const sorted = leases.toSorted((one, other) => (one.id < other.id ? -1 : 1))
    const [ids, tokens] = [sorted.map(({ id }) => id), sorted.map(({ token }) => token)]
    const values = [queue, numbersArray(ids), numbersArray(tokens), ...more(sorted)]
    const [answer] = await this.#parts.database.attempt<{ ids: string }>(statement, values, closing)
    const settled = new Set(answer?.ids.match(/-?\d+/g)?.map(BigInt))
    this.#parts.notifier.notify(topicOf('queue', queue))
    this.#parts.notifier.notify(topicOf('room', queue))
    return leases.map(({ id }) => !settled.has(-id) && (settled.has(id) || staleDelivery(`0.${id}`)))
  }
}

/**
 * Repeats a settlement whose answer was lost. If the repetition is refused, the first settlement has taken effect: the
 * consumer still has its lease, so nobody else can have settled the message.
 *
 * @param isEnd false for an extension, whose refusal always means that the message is gone
 */
export async function surely(
  options: CallOptions,
  settle: (call: CallOptions) => Promise<unknown>,
  isEnd = true,
): Promise<void> {
  const end = performance.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
  for (let doubt: TroupeError | undefined; ;) {
    try {
      await settle({ ...options, timeout: Math.max(1, end - performance.now()) })
      return
    } catch (error) {
      if (isEnd && doubt !== undefined && isTroupeError(error, 'FENCED')) return
      if (!isTroupeError(error, 'OUTCOME_UNKNOWN') || performance.now() >= end) throw error
      doubt = error
    }
  }
}

function changeValues(changes: readonly Change[]): readonly (Uint8Array | readonly string[])[] {
  return [changes.map(({ kind }) => kind), delaysOf(changes), bytesArray(changes.map(({ error }) => error))]
}

function delaysOf(changes: readonly Change[]): Uint8Array {
  return numbersArray(changes.map(({ delay }) => Math.ceil(delay)))
}
