/** The partitions in which a member of a group has stopped before a record that it cannot read. See decision 134. */

import { type RetryPolicy, retry } from '../../../call/retry.ts'
import type { ReadRecord, RecordBatch } from '../../../contract/contract.ts'
import type { MessageParts } from '../parts.ts'
import type { Committable } from './batch-commit.ts'

/** How often the member tries the record again, and reports it. `doctor` reads the events of the last minute. */
const POLICY: RetryPolicy = { firstMs: 30_000, longestMs: 30_000, isTransient: () => true }

/** A record that cannot be read. */
export interface Refusal {
  readonly record: ReadRecord
  readonly error: unknown
  readonly isReadable: () => Promise<boolean>
}

export class StoppedPartitions {
  readonly #parts: MessageParts
  readonly #group: string
  readonly #readAgain: () => void
  /** A stop lasts until the member loses its partition, or leaves the group. */
  readonly #stops = new Map<number, { readonly offset: bigint; readonly lost: AbortSignal }>()

  /** @param readAgain lets the member read its partitions from their last commits */
  constructor(parts: MessageParts, group: string, readAgain: () => void) {
    this.#parts = parts
    this.#group = group
    this.#readAgain = readAgain
  }

  has(partition: number): boolean {
    return this.#stops.has(partition)
  }

  /** Whether a new batch lies behind a stop, so that the member must drop it. */
  blocks(batch: RecordBatch): boolean {
    if (this.#stops.get(batch.partition)?.lost.aborted === true && !batch.lost.aborted)
      this.#stops.delete(batch.partition)
    return this.has(batch.partition)
  }

  add({ partition, lost }: RecordBatch, refusal: Refusal): void {
    this.#stops.set(partition, { offset: refusal.record.offset, lost })
    void this.#wait(refusal, lost)
  }

  /** Returns the batch that was just read, with a commit that ends before a stop. */
  cut(batch: RecordBatch): Committable {
    const stop = this.#stops.get(batch.partition)
    if (stop === undefined) return batch
    const commit: RecordBatch['commit'] = async (options) => batch.commitBefore?.(stop.offset, options)
    return { topic: batch.topic, partition: batch.partition, lost: stop.lost, commit }
  }

  async #wait({ record: { topic, partition, offset }, error, isReadable }: Refusal, lost: AbortSignal): Promise<void> {
    const { log } = this.#parts
    const message = `group '${this.#group}' cannot read offset ${offset} of partition ${partition} of '${topic}', so that partition waits: ${log?.describe(error)}. Deploy a schema that accepts the record. To skip it, pass \`onInvalid\`, or end the members and run \`troupe topic reset ${topic} ${this.#group} --to ${partition}:${offset + 1n}\``
    let isFirst = true
    const attempt = async (): Promise<void> => {
      if (!isFirst && (await isReadable())) return
      isFirst = false
      log?.add({ level: 'error', module: `topic:${topic}`, code: 'GROUP_STOPPED', message })
      throw error
    }
    await retry(this.#parts, POLICY, lost, attempt).catch(() => undefined)
    if (!lost.aborted) this.#readAgain()
  }
}
