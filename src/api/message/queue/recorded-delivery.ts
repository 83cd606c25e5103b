/** Records what happens to a delivery. The entry of a completed message is an effect of its acknowledgement. */

import { type Headers, withoutOrigin } from '../../../base/binary/headers.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis, Timer, WallMillis } from '../../../base/time.ts'
import type { CallOptions, Delivery, Effect, NamedTopic } from '../../../contract/contract.ts'
import type { PolledIterator } from '../../../contract/facet/call.ts'
import { outside } from '../../../contract/middleware/within.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { decodeFailure } from '../failure-record.ts'
import type { FinishedMessage, HistoryTopics, QueueEventDetails } from '../history.ts'
import { NO_HEADERS } from '../outgoing.ts'
import type { MessageParts } from '../parts.ts'

/** The most bytes of a value or result that an entry keeps. */
export const KEPT_BYTES: number = 64 * 1024
/** How long the event of a start waits, so that the acknowledgement of a short handler can carry it. */
const START_WAIT_MS: Millis = 10

/** An entry as its topic keeps it. Undefined members may be missing, as in JSON. */
export type StoredEntry = Pick<FinishedMessage, 'id' | 'key' | 'state' | 'isTruncated' | 'attempts' | 'finishedAt'> &
  Partial<Omit<FinishedMessage, 'cursor'>> & { readonly sentAt: WallMillis; readonly headers: Headers }

type Published = Extract<Effect, { type: 'publish' }>

export interface Recording extends HistoryTopics {
  readonly parts: Pick<MessageParts, 'codec' | 'clock' | 'scheduler' | 'driver' | 'pool'>
  readonly consumer: string
}

/**
 * Passes each delivery through `wrap`.
 *
 * @param answer returns a promise while `wrap` does not know yet whether the queue has a history
 */
export function recordingAll(
  deliveries: PolledIterator<Delivery>,
  answer: () => Promise<void> | undefined,
  wrap: (delivered: Delivery) => Delivery,
): PolledIterator<Delivery> {
  const take = (result: IteratorResult<Delivery>): IteratorResult<Delivery> | Promise<IteratorResult<Delivery>> => {
    if (result.done === true) return result
    return answer()?.then(() => ({ value: wrap(result.value) })) ?? { value: wrap(result.value) }
  }
  return {
    next: () => deliveries.next().then(take),
    // Workers poll only for the rest of a burst, right after `next`, so the answer is still fresh.
    poll() {
      const delivered = deliveries.poll?.()
      return delivered && wrap(delivered)
    },
    return: async () => (await deliveries.return?.()) ?? { done: true, value: undefined },
  }
}

/** Replaces the methods of a delivery with ones that also record. A delivery without effects stays as it is. */
export function recorded(delivered: Delivery, recording: Recording): Delivery {
  if (delivered.commit === undefined) return delivered
  const recorder = new Recorder(delivered, delivered.commit.bind(delivered), recording)
  const [begin, progress] = [delivered.begin?.bind(delivered), delivered.progress?.bind(delivered)]
  const [retry, reject] = [delivered.retry.bind(delivered), delivered.reject.bind(delivered)]
  delivered.begin = (begun) => {
    const start = (): void => {
      recorder.started()
      begun()
    }
    if (begin === undefined) start()
    else begin(start)
  }
  delivered.acknowledge = (options) => recorder.commit([], options)
  delivered.commit = (effects, options) => recorder.commit(effects, options)
  delivered.retry = (delay, error, options) => retry(delay, recorder.failed(error), options)
  delivered.reject = (reason, error, options) => reject(reason, recorder.failed(error), options)
  if (progress !== undefined)
    delivered.progress = (value, options) => progress(value, options).then(() => recorder.progressed(value))
  return delivered
}

class Recorder {
  readonly #delivered: Delivery
  readonly #commit: NonNullable<Delivery['commit']>
  readonly #recording: Recording
  #startedAt: WallMillis | undefined
  /** Runs while the start has not been told. */
  #untold: Timer | undefined
  #hasFailed = false

  constructor(delivered: Delivery, commit: NonNullable<Delivery['commit']>, recording: Recording) {
    this.#delivered = delivered
    this.#commit = commit
    this.#recording = recording
  }

  started(): void {
    const { clock, scheduler } = this.#recording.parts
    this.#startedAt = clock.wallTime()
    this.#untold = scheduler.at(clock.now() + START_WAIT_MS, () => this.#tell())
  }

  progressed(value: Uint8Array): void {
    this.#tell({ type: 'progress', progress: this.#decoded(value) })
  }

  /** Tells the failure before the settlement, so that it comes before the death that the settlement may cause. */
  failed(error: Uint8Array): Uint8Array {
    if (!this.#hasFailed) this.#tell({ type: 'failed', error: decodeFailure(error) })
    this.#hasFailed = true
    return error
  }

  async commit(effects: readonly Effect[], options: CallOptions): Promise<void> {
    const result = effects.find((effect) => effect.type === 'result')?.value
    // A rollback of the application's transaction must not take the start with it.
    if (this.#recording.parts.driver.isWithin?.() === true) this.#tell()
    const start = this.#takeStart()
    const commit = (mostBytes: number): Promise<void> =>
      this.#commitWith(
        effects,
        [...start.map((event) => this.#event(event)), ...this.#completion(result, mostBytes)],
        options,
      )
    try {
      // An engine that stores JSON may have delivered a value that it cannot store, such as the bytes of another program.
      await commit(KEPT_BYTES).catch((error) =>
        isTroupeError(error, 'UNSERIALIZABLE') ? commit(0) : Promise.reject(error),
      )
    } catch (error) {
      if (!isTroupeError(error) || error.outcome === 'failed') this.#tell(...start)
      throw error
    }
  }

  /** Loose records need no other shard in the commit. If too many are under way, the commit waits for their shards. */
  async #commitWith(effects: readonly Effect[], records: readonly Published[], options: CallOptions): Promise<void> {
    try {
      await this.#commit([...effects, ...records.map((record) => ({ ...record, isLoose: true }))], options)
    } catch (error) {
      if (!isTroupeError(error, 'FULL')) throw error
      await this.#commit([...effects, ...records], options)
    }
  }

  #completion(stored: Uint8Array | undefined, mostBytes: number): readonly Published[] {
    const { id, key, headers, attempt, sentAt, payload, large } = this.#delivered
    const { parts, consumer, finished } = this.#recording
    const hasValue = large === undefined && payload.length <= mostBytes
    const hasResult = stored === undefined || stored.length <= mostBytes
    const result = hasResult && stored !== undefined ? this.#decoded(stored) : undefined
    const entry: StoredEntry = {
      id,
      key,
      state: 'completed',
      value: hasValue ? this.#decoded(payload) : undefined,
      result,
      isTruncated: !(hasValue && hasResult),
      headers: withoutOrigin(headers),
      attempts: attempt,
      sentAt,
      startedAt: this.#startedAt,
      finishedAt: parts.clock.wallTime(),
      consumer,
    }
    return [this.#record(finished, entry), this.#event({ type: 'completed', result })]
  }

  #takeStart(): QueueEventDetails[] {
    if (this.#untold === undefined) return []
    this.#untold.cancel()
    this.#untold = undefined
    return [{ type: 'started', consumer: this.#recording.consumer }]
  }

  /** Publishes events that no settlement carries. The message does not wait for them, so an outage may lose them. */
  #tell(...all: readonly QueueEventDetails[]): void {
    const { parts, events } = this.#recording
    const publish = async (details: QueueEventDetails): Promise<unknown> =>
      outside(parts, () => parts.driver.topics.publish(events, this.#event(details), NO_OPTIONS))
    for (const details of [...this.#takeStart(), ...all]) publish(details).catch(() => undefined)
  }

  #event(details: QueueEventDetails): Published {
    const { id, key, attempt } = this.#delivered
    return this.#record(this.#recording.events, { id, key, attempt, ...details })
  }

  #record(topic: NamedTopic, value: object): Published {
    const { codec, pool } = this.#recording.parts
    const payload = codec.encode(value, undefined, pool)
    return { type: 'publish', topic, key: this.#delivered.id, payload, headers: NO_HEADERS }
  }

  #decoded(bytes: Uint8Array): unknown {
    return this.#recording.parts.codec.decode(bytes)
  }
}
