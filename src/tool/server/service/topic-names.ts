/** Finds the topics that clients name. A lookup lists all topics, which takes too long for each record. */

import type { TopicDefinition, TroupeTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { setNewest } from '../../../base/collection/set-newest.ts'
import type { Clock, Millis, TimePorts } from '../../../base/time.ts'
import type { CallOptions, NamedTopic } from '../../../contract/contract.ts'
import { definitionOf, notFound, type TopicLister, topicNamed } from '../../operation/dataset.ts'
import { sharedInTurn } from './turn.ts'

/** How long the server uses a topic's definition before it looks the definition up again. */
const KEPT_MS: Millis = 5_000
const MOST_KEPT = 1_000

export type TopicFinder = (name: string) => Promise<TopicDefinition<unknown>>

interface Kept {
  readonly definition: TopicDefinition<unknown>
  readonly until: Millis
}

export class TopicNames {
  readonly #troupe: Troupe
  readonly #clock: Clock
  readonly #lister: TopicLister
  /** The definitions of the topics that get records. */
  readonly #kept = new Map<string, Kept>()

  constructor(troupe: Troupe, { clock, scheduler }: TimePorts) {
    this.#troupe = troupe
    this.#clock = clock
    const shared = sharedInTurn<readonly NamedTopic[]>(scheduler)
    const list = (options: CallOptions): Promise<readonly NamedTopic[]> => troupe.cluster.topics(options)
    this.#lister = { cluster: { topics: (options) => shared('', options as CallOptions, list) } }
  }

  async existing(name: string, options: CallOptions): Promise<TroupeTopic<unknown>> {
    const known = (await this.#lister.cluster.topics(options)).find((topic) => topic.name === name)
    if (known === undefined) throw notFound(`there is no topic '${name}'`)
    return this.#troupe.topic(definitionOf(known))
  }

  /** Returns the present definition, for a record that another server publishes. */
  find(name: string, options: CallOptions): Promise<TopicDefinition<unknown>> {
    return topicNamed(this.#lister, name, options)
  }

  /** Calls a function that publishes at least one record to each topic that it finds. */
  async use<Result>(options: CallOptions, publish: (find: TopicFinder) => Promise<Result>): Promise<Result> {
    const used: string[] = []
    const fresh: (readonly [name: string, definition: TopicDefinition<unknown>])[] = []
    try {
      const published = await publish(async (name) => {
        used.push(name)
        const kept = this.#kept.get(name)
        if (kept !== undefined && this.#clock.now() < kept.until) return kept.definition
        const definition = await this.find(name, options)
        fresh.push([name, definition])
        return definition
      })
      // Keep a definition only now that the shards know its rules: sent later, they could undo a change by another
      // process.
      for (const [name, definition] of fresh)
        setNewest(this.#kept, name, { definition, until: this.#clock.now() + KEPT_MS }, MOST_KEPT)
      return published
    } catch (error) {
      for (const name of used) this.forget(name)
      throw error
    }
  }

  /** Forgets the definition of a deleted topic. */
  forget(name: string): void {
    this.#kept.delete(name)
  }
}
