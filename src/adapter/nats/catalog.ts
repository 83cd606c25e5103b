/** Remembers where queues and topics are, so that their streams are looked up once. */

import { RecentNames } from '../../base/collection/recent-names.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { orAborted } from '../shared/calls.ts'
import type { NatsClient } from './client.ts'
import { Deadline } from './deadline.ts'

interface Wanted {
  readonly name: string
  readonly rules?: object | undefined
}

export class Places<Named extends Wanted, Place> {
  readonly #client: NatsClient
  readonly #prepare: (wanted: Named, deadline: Deadline) => Promise<Place>
  readonly #known = new RecentNames<Place>()
  readonly #rules = new KnownRules()
  readonly #searches = new Map<string, Promise<Place>>()

  /**
   * Creates an empty memory of places.
   *
   * @param prepare creates the stream if there is none, and tells it new rules
   */
  constructor(client: NatsClient, prepare: (wanted: Named, deadline: Deadline) => Promise<Place>) {
    this.#client = client
    this.#prepare = prepare
  }

  async find(wanted: Named, deadline: Deadline): Promise<Place> {
    const { name, rules } = wanted
    const known = this.#known.get(name)
    // Programs often define a queue again with each use. The stream must learn only rules that are new.
    if (known !== undefined && (rules === undefined || !this.#rules.isNew(name, rules))) return known
    return this.#client.until(deadline, (signal) => orAborted(this.#search(wanted), signal))
  }

  /** Forgets a place, so that the next `find` of its name looks at the stream again. */
  forget(name: string): void {
    this.#known.delete(name)
  }

  /** Searches a place. All callers wait for the same search, which therefore has a deadline of its own. */
  #search(wanted: Named): Promise<Place> {
    const { name, rules } = wanted
    const running = this.#searches.get(name)
    if (running !== undefined) return running
    const deadline = new Deadline({})
    if (rules !== undefined) this.#rules.isNew(name, rules)
    const search = this.#client
      .connect(deadline)
      .then(() => this.#prepare(wanted, deadline))
      .then((place) => {
        this.#known.set(name, place)
        return place
      })
      .catch((error: unknown) => {
        this.#rules.forget(name)
        throw error
      })
      .finally(() => this.#searches.delete(name))
    this.#searches.set(name, search)
    return search
  }
}
