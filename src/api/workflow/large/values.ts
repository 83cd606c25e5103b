/**
 * Keeps large inputs and results outside their histories. A value is a message in a queue that nobody consumes, so it travels
 * and rests like a large payload. It is found by its deduplication id, because a migration changes the ids of messages.
 */

import { COLD_HEADER } from '../../../base/binary/headers.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import { randomId } from '../../../base/random.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions, OutgoingMessage } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { outgoingMessage } from '../../message/outgoing.ts'
import { defineQueue, type QueueDefinition } from '../../message/queue.ts'
import type { Head, Parent } from '../history/head.ts'
import { PLACEMENT } from '../history/mail.ts'
import { type HistoryRecord, type LargeValue, largeOf, referenceIn } from '../history/record.ts'
import { FORKING_MS, READING_MS, RunStore } from '../history/store.ts'
import { tried } from '../history/values.ts'
import { Uploads } from './uploads.ts'

/** A larger value takes several messages, so that it fits each engine to which it may migrate. */
const PART_BYTES = 16 * 1024 * 1024
const ENDLESS = { placement: PLACEMENT, order: 'none', limit: Number.POSITIVE_INFINITY } as const
const COLD = { key: '', delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, headers: { [COLD_HEADER]: '' } } as const

/** The history to which a value belongs. */
export interface Holder {
  readonly run: string
  readonly nonce: number
}

/** The call whose record will refer to a value, and the first page that can have this record. */
export interface Claim {
  readonly call: string
  readonly page: number
}

/** The message that deletes a value once nothing refers to it. */
export interface Sweep extends Holder {
  readonly workflow: string
  readonly value: LargeValue
  readonly storedAt: WallMillis
  /** Undefined once the history is known to refer to the value. */
  readonly claim: Claim | undefined
  /** The nonce of the history that stores a value without a claim. The value stays with it too, until its own begins. */
  readonly writer?: number
}

/** The sweeps of all workflows. Older programs would drop them from a workflow's own messages. */
export function sweepQueue(): QueueDefinition<Sweep> {
  return defineQueue<Sweep>('troupe/workflow/large', { ...ENDLESS, maxAttempts: Number.POSITIVE_INFINITY })
}

export function canKeepLarge({ driver }: RunStore['parts']): boolean {
  return tried(() => driver.messages.find !== undefined && driver.messages.payload !== undefined) === true
}

export class LargeValues {
  readonly #store: RunStore
  readonly #queue: QueueDefinition<unknown>

  constructor(store: RunStore) {
    this.#store = store
    this.#queue = defineQueue(`troupe/workflow/large/${store.workflow}`, ENDLESS)
  }

  /** Returns the result of a run, which may be a reference. */
  static async resolve(result: Uint8Array, parts: RunStore['parts'], options: CallOptions): Promise<Uint8Array> {
    const value = referenceIn(result)
    return value ? new LargeValues(new RunStore(value.workflow, parts)).get(value, value, options) : result
  }

  /** Names a value that is not stored yet. */
  nameFor({ length }: Uint8Array): LargeValue {
    return { id: randomId(this.#store.parts.random), bytes: length }
  }

  /**
   * Stores a value after its sweep, so that no failure leaves it behind.
   *
   * @param repeat sends each message, and may do that several times
   */
  async put(
    given: Omit<Sweep, 'workflow' | 'storedAt'>,
    bytes: Uint8Array,
    options: CallOptions,
    repeat: (send: () => Promise<unknown>) => Promise<unknown> = (send) => send(),
  ): Promise<void> {
    const { driver, clock, codec, engineClock } = this.#store.parts
    const sweep = { ...given, workflow: this.#store.workflow, storedAt: engineClock.wallTime() }
    const delay = (sweep.claim ?? sweep.writer) === undefined ? FORKING_MS : READING_MS
    const due = clock.now() + delay
    const sweeps = sweepQueue()
    // The queue has no schema, so the message is no promise.
    const sweeping = outgoingMessage(sweeps, sweep, { delay }, codec) as OutgoingMessage
    await repeat(() => driver.queues.send(sweeps, sweeping, options))
    for (const { id, from } of partsOf(sweep, sweep.value)) {
      const deduplication = { id, mode: 'drop', window: 0 } as const
      const part = { ...COLD, payload: bytes.subarray(from, from + PART_BYTES), deduplication }
      await repeat(() => Uploads.of(driver).pass(part.payload, () => driver.queues.send(this.#queue, part, options)))
    }
    // The first sweep may have ended before the value came.
    if (clock.now() >= due) await repeat(() => driver.queues.send(sweeps, sweeping, options))
  }

  /** Rejects with `NOT_FOUND` if the history is gone, and otherwise with `DATA_DAMAGED` if the value is. */
  async get(holder: Holder, value: LargeValue, options: CallOptions): Promise<Uint8Array> {
    const { driver } = this.#store.parts
    if (!canKeepLarge(this.#store.parts)) {
      const message = `the driver '${driver.name}' cannot read the large results of ${this.#store.nameOf(holder.run)}: use a driver with \`messages.payload\``
      throw new TroupeError('UNSUPPORTED', message)
    }
    let whole: Uint8Array | undefined
    for (const { id, from } of partsOf(holder, value)) {
      const part = await this.#read(id, options).catch((error: unknown) => this.#lost(holder, value, options, error))
      if (part?.length !== Math.min(PART_BYTES, value.bytes - from)) return this.#lost(holder, value, options)
      if (part.length === value.bytes) return part
      whole ??= new Uint8Array(value.bytes)
      whole.set(part, from)
    }
    return whole ?? new Uint8Array(0)
  }

  /** Returns a record with its large value in it. */
  async inlined(holder: Holder, record: HistoryRecord, options: CallOptions): Promise<HistoryRecord> {
    const large = largeOf(record)
    if (large === undefined) return record
    return Object.assign({}, record, { value: await this.get(holder, large, options), large: undefined })
  }

  /** Gives a parent its own copy of a child's large result. If that is lost, the parent becomes stuck when it reads it. */
  async adopt(result: Uint8Array, { id: run, nonce }: Parent): Promise<void> {
    const value = referenceIn(result)
    if (value === undefined) return
    try {
      const bytes = await LargeValues.resolve(result, this.#store.parts, NO_OPTIONS)
      await this.put({ run, nonce, value, claim: undefined, writer: nonce }, bytes, NO_OPTIONS)
    } catch (error) {
      if (!isTroupeError(error, 'NOT_FOUND', 'DATA_DAMAGED')) throw error
    }
  }

  /** Gives a fork its own copies, one at a time, so that it outlives its origin. */
  async copy(values: readonly LargeValue[], origin: Holder, fork: Holder, options: CallOptions): Promise<void> {
    const { clock } = this.#store.parts
    const { timeout = Number.POSITIVE_INFINITY } = options
    const deadline = clock.now() + timeout
    for (const value of values) {
      if (clock.now() >= deadline) {
        const message = `the large results of ${this.#store.nameOf(origin.run)} were not copied within ${timeout} ms: give the fork a longer \`timeout\``
        throw new TroupeError('TIMEOUT', message)
      }
      await this.put({ ...fork, value, claim: undefined }, await this.get(origin, value, options), options)
    }
  }

  async remove(holder: Holder, value: LargeValue, options: CallOptions): Promise<void> {
    const { messages } = this.#store.parts.driver
    for (const { id } of partsOf(holder, value)) {
      const found = await messages.find?.(this.#queue.name, id, options)
      if (found !== undefined) await messages.remove(this.#queue.name, found, options)
    }
  }

  /** Resolves with the head of a run as long as the run has this history. */
  async headOf(
    { run, nonce, writer }: Holder & Pick<Sweep, 'writer'>,
    options: CallOptions,
  ): Promise<Head | undefined> {
    const { head } = await this.#store.readHead(run, options)
    return head?.nonce === nonce || head?.nonce === writer ? head : undefined
  }

  async #read(name: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const { messages } = this.#store.parts.driver
    const id = await messages.find?.(this.#queue.name, name, options)
    return id === undefined ? undefined : messages.payload?.(this.#queue.name, id, options)
  }

  async #lost(holder: Holder, { bytes }: LargeValue, options: CallOptions, cause?: unknown): Promise<never> {
    if (cause !== undefined && !isTroupeError(cause, 'DATA_DAMAGED')) throw cause
    const name = this.#store.nameOf(holder.run)
    if ((await this.headOf(holder, options)) === undefined)
      throw new TroupeError('NOT_FOUND', `${name} has expired or continued as new while it was read: try again`)
    const message = `${name} lacks an input or result of ${bytes} bytes: restore a backup, or kill the run`
    throw new TroupeError('DATA_DAMAGED', message, cause === undefined ? {} : { cause })
  }
}

/** The deduplication id and the offset of each message of a value. */
function partsOf({ nonce }: Holder, { id, bytes }: LargeValue): { readonly id: string; readonly from: number }[] {
  return Array.from({ length: Math.ceil(bytes / PART_BYTES) }, (_, part) => ({
    id: `${nonce.toString(36)} ${id.toString(36)} ${part}`,
    from: part * PART_BYTES,
  }))
}
