/** Finds and loads the interrupted runs of a shard that this program has taken over. */

import { messageOf } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { endOfPrefix } from '../../data/key.ts'
import { INDEX, indexPrefix, summaryOf } from '../history/index-entry.ts'
import type { Home } from './resident.ts'

const AGAIN_MS: Millis = 1000
/** How many interrupted runs are loaded at once. */
const RECOVERED_AT_ONCE = 64

interface OwnRuns {
  has(id: string): boolean
  load(id: string): Promise<void>
}

export class Recovery {
  readonly #home: Home
  readonly #shard: number
  readonly #runs: OwnRuns

  constructor(home: Home, shard: number, runs: OwnRuns) {
    this.#home = home
    this.#shard = shard
    this.#runs = runs
  }

  /** Continues the runs that the former owner has left. A paused run gets another try, because this code may fit it. */
  async all(): Promise<void> {
    const seen = new Set<string>()
    while (this.#home.writer.isHeld) {
      const isWhole = await this.#listed(seen).catch(() => false)
      if (isWhole) return
      await pause(this.#home.parts, AGAIN_MS)
    }
  }

  /** Returns false if some shard of the index has not answered. */
  async #listed(seen: Set<string>): Promise<boolean> {
    const shards = await this.#home.store.learnShards()
    let isWhole = true
    const onMissing = (): void => {
      isWhole = false
    }
    const options = { reverse: false, limit: Number.POSITIVE_INFINITY, onMissing }
    const loading = new Set<Promise<unknown>>()
    for (const state of ['running', 'paused'] as const) {
      const from = indexPrefix(this.#home.definition.name, state)
      for await (const entry of this.#home.parts.driver.maps.scan(INDEX, { from, until: endOfPrefix(from) }, options)) {
        const { id } = summaryOf(entry)
        if (!this.#home.writer.isHeld) return true
        if (shards.shardOf(id) !== this.#shard || seen.has(id)) continue
        seen.add(id)
        const load: Promise<unknown> = this.one(id).then(() => loading.delete(load))
        if (loading.add(load).size >= RECOVERED_AT_ONCE) await Promise.race(loading)
      }
    }
    return isWhole
  }

  async one(id: string): Promise<void> {
    try {
      await this.#runs.load(id)
    } catch (error) {
      if (!this.#runs.has(id)) return
      this.#home.observer.warn(id, 'RUN_INTERRUPTED', `the run cannot be loaded: ${messageOf(error)}`)
      void pause(this.#home.parts, 60 * AGAIN_MS).then(() => this.one(id))
    }
  }
}
