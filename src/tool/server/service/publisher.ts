/** Publishes records to topics that a client names. */

import type { TopicDefinition } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { setNewest } from '../../../base/collection/set-newest.ts'
import type { Clock, Millis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { topicNamed } from '../../operation/dataset.ts'

/** How long the server uses a topic's definition before it looks the definition up again. */
const KEPT_MS: Millis = 5_000
const MOST_KEPT = 1_000

interface Kept {
  readonly definition: TopicDefinition<unknown>
  readonly until: Millis
}

export class RecordPublisher {
  readonly #troupe: Troupe
  readonly #clock: Clock
  /**
   * The definitions of the topics in use. Finding a definition lists all topics, which takes too long for each record.
   */
  readonly #kept = new Map<string, Kept>()

  constructor(troupe: Troupe, clock: Clock) {
    this.#troupe = troupe
    this.#clock = clock
  }

  /** Calls a function that publishes at least one record with the definition of the topic. */
  async use<Result>(
    name: string,
    options: CallOptions,
    publish: (definition: TopicDefinition<unknown>) => Promise<Result>,
  ): Promise<Result> {
    const kept = this.#kept.get(name)
    const isFresh = kept !== undefined && this.#clock.now() < kept.until
    const definition = isFresh ? kept.definition : await topicNamed(this.#troupe, name, options)
    try {
      const published = await publish(definition)
      // Keep the definition only now that the shards know its rules: sent later, they could undo a change by another
      // process.
      if (!isFresh) setNewest(this.#kept, name, { definition, until: this.#clock.now() + KEPT_MS }, MOST_KEPT)
      return published
    } catch (error) {
      this.forget(name)
      throw error
    }
  }

  /** Forgets the definition of a deleted topic. */
  forget(name: string): void {
    this.#kept.delete(name)
  }
}
