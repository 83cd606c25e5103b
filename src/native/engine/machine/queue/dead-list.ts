/** The dead letters of a queue, which are found by id and by deduplication id. */

import { IdList } from './ids.ts'
import type { Messages } from './messages.ts'

export class DeadList extends IdList {
  readonly #messages: Messages
  /**
   * The ids of the dead letters, grouped by deduplication id. No command depends on this index, so it is built only for
   * the first search.
   */
  #named: Map<string, Set<number>> | undefined

  constructor(messages: Messages) {
    super()
    this.#messages = messages
  }

  override add(id: number, slot: number): void {
    super.add(id, slot)
    if (this.#named !== undefined) this.#name(this.#named, id, slot)
  }

  override remove(id: number): boolean {
    const name = this.#named === undefined ? '' : this.#messages.deduplication.get(this.find(id))
    const ids = this.#named?.get(name)
    ids?.delete(id)
    if (ids?.size === 0) this.#named?.delete(name)
    return super.remove(id)
  }

  /** Returns the newest dead letter with this deduplication id; 0 if there is none. */
  newest(deduplication: string): number {
    if (this.#named === undefined) {
      this.#named = new Map()
      for (const slot of this.slots()) this.#name(this.#named, this.#messages.idOf(slot), slot)
    }
    let newest = 0
    for (const id of this.#named.get(deduplication) ?? []) newest = Math.max(newest, id)
    return newest
  }

  #name(named: Map<string, Set<number>>, id: number, slot: number): void {
    const name = this.#messages.deduplication.get(slot)
    if (name === '') return
    const ids = named.get(name) ?? new Set()
    named.set(name, ids.add(id))
  }
}
