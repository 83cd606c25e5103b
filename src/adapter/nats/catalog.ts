/** Remembers where queues and topics are, so that their streams are looked up once. */

import { Once } from '../../call/once.ts'
import { orAborted } from '../../call/pause.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { Deadline, type NatsClient } from './client.ts'

interface Wanted {
  readonly name: string
  readonly rules?: object | undefined
}

export class NatsCatalog<Named extends Wanted, Stream extends object> {
  readonly #client: NatsClient
  readonly #prepare: (wanted: Named, deadline: Deadline) => Promise<Stream>
  readonly #known = new Once<Stream>()
  readonly #rules = new KnownRules()

  /** @param prepare creates the stream if there is none, and tells it new rules */
  constructor(client: NatsClient, prepare: (wanted: Named, deadline: Deadline) => Promise<Stream>) {
    this.#client = client
    this.#prepare = prepare
  }

  async find(wanted: Named, deadline: Deadline): Promise<Stream> {
    const { name, rules } = wanted
    const known = this.#known.get(name)
    // Programs often define a queue again with each use. The stream must learn only rules that are new.
    if (known !== undefined && (rules === undefined || !this.#rules.isNew(name, rules))) return known
    const search = (): Promise<Stream> => this.#search(wanted)
    return this.#client.until(deadline, (signal) => orAborted(this.#known.refresh(name, search), signal))
  }

  findAgain(wanted: Named, deadline: Deadline): Promise<Stream> {
    this.forget(wanted.name)
    return this.find(wanted, deadline)
  }

  /** Forgets a stream, so that the next `find` of its name looks at the stream again. */
  forget(name: string): void {
    this.#known.forget(name)
  }

  /** All callers wait for the same search, which therefore has a deadline of its own. */
  async #search(wanted: Named): Promise<Stream> {
    const { name, rules } = wanted
    const deadline = new Deadline({})
    if (rules !== undefined) this.#rules.isNew(name, rules)
    try {
      await this.#client.connect(deadline)
      return await this.#prepare(wanted, deadline)
    } catch (error) {
      this.#rules.forget(name)
      throw error
    }
  }
}
