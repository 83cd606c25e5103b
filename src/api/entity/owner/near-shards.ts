/** Learns which shards the node of this program leads. The entities of these shards run fastest in this program. */

import type { Millis, TimePorts } from '../../../base/time.ts'
import type { Shards } from '../../../contract/contract.ts'

/**
 * How often the leaders are checked. A leader counts once it was found by two checks in a row, so that entities do not
 * follow every election.
 */
const CHECK_MS: Millis = 5000

export class NearShards {
  readonly #shards: Shards
  readonly #time: TimePorts
  readonly #closed: AbortSignal
  readonly #changed: (near: ReadonlySet<number>) => void
  /** For each shard, whether it was near at the last check. */
  #found: readonly (boolean | undefined)[]
  #near: ReadonlySet<number>

  /** @param changed called when `all` has changed */
  constructor(shards: Shards, time: TimePorts, closed: AbortSignal, changed: (near: ReadonlySet<number>) => void) {
    this.#shards = shards
    this.#time = time
    this.#closed = closed
    this.#changed = changed
    this.#found = this.#look()
    this.#near = new Set([...this.#found.keys()].filter((shard) => this.#found[shard] === true))
    this.#checkLater()
  }

  get all(): ReadonlySet<number> {
    return this.#near
  }

  #look(): readonly (boolean | undefined)[] {
    return this.#shards.keys.map((_, shard) => this.#shards.isNear(shard))
  }

  #checkLater(): void {
    const { clock, scheduler } = this.#time
    scheduler.at(clock.now() + CHECK_MS, () => {
      if (this.#closed.aborted) return
      this.#check()
      this.#checkLater()
    })
  }

  #check(): void {
    const [former, found] = [this.#found, this.#look()]
    this.#found = found
    const isNear = (shard: number): boolean =>
      found[shard] === former[shard] && found[shard] !== undefined ? found[shard] : this.#near.has(shard)
    const near = new Set([...found.keys()].filter(isNear))
    if (near.size === this.#near.size && [...near].every((shard) => this.#near.has(shard))) return
    this.#near = near
    this.#changed(near)
  }
}
