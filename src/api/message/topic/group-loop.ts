/** The loop of a consumer group's member. A Troupe that drains lets it finish its batch, and then ends it. */

import type { Millis } from '../../../base/time.ts'
import { waitAtMost } from '../../data/waiting.ts'
import type { MessageParts, Working } from '../parts.ts'
import type { TopicBatch } from '../topic.ts'
import { FirstBatches } from './first-batches.ts'
import { StoppedPartitions } from './stopped-partitions.ts'

type Next<Value> = IteratorResult<TopicBatch<Value>>

export class GroupLoop<Value> implements AsyncIterator<TopicBatch<Value>>, Working {
  readonly #parts: MessageParts
  readonly #draining = new AbortController()
  /** Ends the wait before a batch that has crashed. */
  readonly #stopping = new AbortController()
  readonly #join: () => AsyncIterator<TopicBatch<Value>>
  #batches: AsyncIterator<TopicBatch<Value>>
  /** The batch on which the application works, until it commits that batch or asks for the next one. */
  #present: TopicBatch<Value> | undefined
  readonly #first: FirstBatches
  readonly #stops: StoppedPartitions
  /** Whether the member must join its group again, so that dropped batches come again. */
  #isStale = false
  #finished: (() => void) | undefined

  constructor(
    parts: MessageParts,
    group: string,
    subscribe: (draining: AbortSignal, stops: StoppedPartitions) => AsyncIterable<TopicBatch<Value>>,
    signal?: AbortSignal,
  ) {
    this.#parts = parts
    this.#first = new FirstBatches(parts, group, [this.#stopping.signal, signal])
    this.#stops = new StoppedPartitions(parts, group, () => {
      this.#isStale = true
      // End the wait for a batch. A batch on which the application works keeps its partition.
      if (this.#present === undefined) this.#batches.return?.().catch(() => undefined)
    })
    this.#join = () => subscribe(this.#draining.signal, this.#stops)[Symbol.asyncIterator]()
    this.#batches = this.#join()
  }

  async next(): Promise<Next<Value>> {
    this.#first.end()
    this.#present = undefined
    this.#parts.workers.add(this)
    try {
      while (!this.#draining.signal.aborted) {
        if (this.#isStale) await this.#joinAgain()
        const { resumesAt } = this.#first
        const next = await (resumesAt === undefined ? this.#batches.next() : this.#nextBefore(resumesAt))
        if (next === undefined || this.#isStale) continue
        if (next.done === true) return next
        if (next.value.records.length === 0 && this.#stops.has(next.value.partition)) continue
        this.#follow(next.value)
        const admitted = this.#first.admit(next.value)
        if (admitted === true || (await admitted)) return next
        this.#present = undefined
        if (!this.#first.isPaused(next.value.partition)) break
      }
      return await this.return()
    } finally {
      if (this.#present === undefined) this.#parts.workers.delete(this)
    }
  }

  async return(): Promise<Next<Value>> {
    this.#first.leave()
    this.#stop()
    await this.#batches.return?.()
    return { done: true, value: undefined }
  }

  refuseJobs(): void {
    this.#draining.abort()
    this.#stopping.abort()
  }

  async drain({ timeout }: { readonly timeout: Millis }): Promise<void> {
    this.refuseJobs()
    const finished = new Promise<void>((resolve) => {
      this.#finished = resolve
    })
    if (this.#present !== undefined) await waitAtMost(this.#parts, timeout, finished)
    await this.close()
    await this.return()
  }

  /** The driver ends the subscription itself, with the reason. */
  async close(): Promise<void> {
    this.#stop()
    this.#first.end()
    await this.#first.ended
  }

  /** If no batch comes before the end of a pause, joins the group again, so that the dropped batches come again. */
  async #nextBefore(end: Millis): Promise<Next<Value> | undefined> {
    const left = end - this.#parts.clock.now()
    if (left > 0) {
      const next = await waitAtMost(this.#parts, left, this.#batches.next())
      if (next !== undefined) return next
    }
    this.#first.resume(end)
    await this.#joinAgain()
    return undefined
  }

  async #joinAgain(): Promise<void> {
    await this.#batches.return?.()
    this.#isStale = false
    if (!this.#stopping.signal.aborted) this.#batches = this.#join()
  }

  #stop(): void {
    this.#stopping.abort()
    this.#parts.workers.delete(this)
    this.#finished?.()
  }

  #follow(batch: TopicBatch<Value>): void {
    const commit = batch.commit.bind(batch)
    this.#present = batch
    batch.commit = async (options) => {
      await commit(options)
      if (this.#present !== batch) return
      this.#present = undefined
      this.#first.end()
      this.#finished?.()
    }
  }
}
