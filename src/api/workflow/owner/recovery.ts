/** Finds and loads the interrupted runs of a shard that this program has taken over. */

import { withJitter } from '../../../base/backoff.ts'
import { messageOf } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { pause } from '../../../call/pause.ts'
import { LONG_PAUSES, retry } from '../../../call/retry.ts'
import type { Shards } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { endOfPrefix } from '../../data/key.ts'
import type { Draft } from '../history/draft.ts'
import { INDEX, indexPrefix, reindex, summaryOf } from '../history/index-entry.ts'
import { RunLog } from '../history/run-log.ts'
import type { Home } from './resident.ts'

/** The longest pause before a run that could not be loaded gets another try. */
const RELOAD_MS: Millis = 60_000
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
    const { parts, writer } = this.#home
    await retry(parts, { ...LONG_PAUSES, isTransient: () => true }, undefined, async () => {
      if (writer.isHeld()) await this.#scan(seen)
    })
  }

  /** Reads the entries of the index that lie in this shard. */
  async #scan(seen: Set<string>): Promise<void> {
    const shards = await this.#home.store.learnShards()
    const options = { reverse: false, limit: Number.POSITIVE_INFINITY, shard: this.#shard }
    const loading = new Set<Promise<unknown>>()
    for (const state of ['running', 'paused'] as const) {
      const from = indexPrefix(this.#home.definition.name, state)
      for await (const entry of this.#home.parts.driver.maps.scan(INDEX, { from, until: endOfPrefix(from) }, options)) {
        if (shards.shardOf(entry.key) !== this.#shard) continue
        if (!this.#home.writer.isHeld()) return
        const { id } = summaryOf(entry)
        if (seen.has(id)) continue
        seen.add(id)
        const load: Promise<unknown> = this.one(id).then(() => loading.delete(load))
        if (loading.add(load).size >= RECOVERED_AT_ONCE) await Promise.race(loading)
      }
    }
  }

  async one(id: string): Promise<void> {
    if (!this.#runs.has(id)) return
    try {
      const shards = this.#home.store.shards ?? (await this.#home.store.learnShards())
      await (shards.shardOf(id) === this.#shard ? this.#runs.load(id) : this.#forward(id, shards))
    } catch (error) {
      if (!this.#runs.has(id)) return
      this.#home.observer.warn(id, 'RUN_INTERRUPTED', `the run cannot be loaded: ${messageOf(error)}`)
      void pause(this.#home.parts, withJitter(RELOAD_MS, this.#home.parts.random)).then(() => this.one(id))
    }
  }

  /** After a migration, an entry may lie in another shard than its run. One commit moves the entry and wakes the run. */
  #forward(id: string, shards: Shards): Promise<void> {
    const { store, writer } = this.#home
    const plan = (draft: Draft): void => {
      if (draft.head?.state !== 'running' && draft.head?.state !== 'paused') return
      reindex(draft, draft.head, shards)
      draft.post(id, { type: 'wake', alarm: 0 })
    }
    return new RunLog(store, id, { isHeld: writer.isHeld, options: NO_OPTIONS }).write({ plan, reads: 'once' })
  }
}
