/** The loop of a consumer group's member. A Troupe that drains lets it finish its batch, and then ends it. */

import type { Millis } from '../../../base/time.ts'
import { waitAtMost } from '../../data/waiting.ts'
import type { MessageParts, Working } from '../parts.ts'
import type { TopicBatch } from '../topic.ts'

type Next<Value> = IteratorResult<TopicBatch<Value>>

export class GroupLoop<Value> implements AsyncIterator<TopicBatch<Value>>, Working {
  readonly #parts: MessageParts
  readonly #draining = new AbortController()
  readonly #batches: AsyncIterator<TopicBatch<Value>>
  /** The batch on which the application works, until it commits that batch or asks for the next one. */
  #present: TopicBatch<Value> | undefined
  #finished: (() => void) | undefined

  constructor(parts: MessageParts, subscribe: (draining: AbortSignal) => AsyncIterable<TopicBatch<Value>>) {
    this.#parts = parts
    this.#batches = subscribe(this.#draining.signal)[Symbol.asyncIterator]()
  }

  async next(): Promise<Next<Value>> {
    if (this.#draining.signal.aborted) return this.return()
    this.#present = undefined
    this.#parts.workers.add(this)
    try {
      const next = await this.#batches.next()
      if (next.done !== true) this.#follow(next.value)
      return next
    } finally {
      if (this.#present === undefined) this.#parts.workers.delete(this)
    }
  }

  async return(): Promise<Next<Value>> {
    await this.close()
    await this.#batches.return?.()
    return { done: true, value: undefined }
  }

  refuseJobs(): void {
    this.#draining.abort()
  }

  async drain({ timeout }: { readonly timeout: Millis }): Promise<void> {
    this.#draining.abort()
    const finished = new Promise<void>((resolve) => {
      this.#finished = resolve
    })
    if (this.#present !== undefined) await waitAtMost(this.#parts, timeout, finished)
    await this.return()
  }

  /** The driver ends the subscription itself, with the reason. */
  async close(): Promise<void> {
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
      this.#finished?.()
    }
  }
}
