/** The entities of a shard that are in memory. */

import { type EntityShard, Instance } from '../run/instance.ts'
import type { Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'
import type { Residents } from './owned-shard.ts'

/**
 * How many entities stay in memory after their last use. Beyond that number, those that are idle leave the memory
 * earlier.
 */
const RECENT_LIMIT = 10_000

export class Instances implements Residents {
  readonly #shard: EntityShard
  /** The entities that were used since the last sweep, and those that were used between the last two sweeps. */
  #recent = new Map<string, Instance>()
  #older = new Map<string, Instance>()
  /** How many recent entities there are when the next sweep begins. */
  #limit = RECENT_LIMIT

  constructor(shard: EntityShard) {
    this.#shard = shard
  }

  get isIdle(): boolean {
    for (const instances of [this.#recent, this.#older])
      for (const { isIdle } of instances.values()) if (!isIdle) return false
    return true
  }

  get busy(): readonly string[] {
    return [...this.#recent.values(), ...this.#older.values()].filter(({ isIdle }) => !isIdle).map(({ id }) => id)
  }

  keepOnly(ids: ReadonlySet<string>): void {
    for (const instances of [this.#recent, this.#older])
      for (const id of instances.keys()) if (!ids.has(id)) instances.delete(id)
  }

  get runs(): readonly EntityRun[] {
    const runs: EntityRun[] = []
    for (const instances of [this.#recent, this.#older])
      for (const { run } of instances.values()) if (run !== undefined) runs.push(run)
    return runs
  }

  add(request: Request): void {
    const { id } = request
    let instance = this.#recent.get(id)
    if (instance === undefined) {
      instance = this.#older.get(id) ?? new Instance(this.#shard, id)
      this.#older.delete(id)
      this.#recent.set(id, instance)
      if (this.#recent.size > this.#limit) this.sweep()
    }
    instance.add(request)
  }

  runOf(id: string): EntityRun | undefined {
    return (this.#recent.get(id) ?? this.#older.get(id))?.run
  }

  sweep(): void {
    const kept = [...this.#older].filter(([, instance]) => !instance.isIdle)
    this.#older = this.#recent
    this.#recent = new Map(kept)
    this.#limit = kept.length + RECENT_LIMIT
  }

  close(reason: unknown): void {
    for (const run of this.runs) run.abort(reason)
  }
}
