/**
 * Divides each shard into parts while a definition has more programs than shards (decision 157). Parts are owned like
 * shards, and their numbers follow those of the whole shards.
 */

import { hashText } from '../../../base/binary/hash.ts'
import type { Hold, Shards } from '../../../contract/contract.ts'

/** The names of locks follow from this number and this seed, so neither may ever change. */
export const PARTS = 4
const SEED = 157

export class Division {
  readonly #shards: Shards
  readonly #tokenOf: (shard: number) => number
  /** The number of whole shards. */
  readonly wholes: number

  /** @param tokenOf returns the token of the last known owner of a shard or part, or 0 */
  constructor(shards: Shards, tokenOf: (shard: number) => number) {
    this.#shards = shards
    this.#tokenOf = tokenOf
    this.wholes = shards.keys.length
  }

  /** The shards and parts that have entities now. */
  get inEffect(): readonly number[] {
    return this.#shards.keys.flatMap((_, whole) => (this.#isDivided(whole) ? this.rivalsOf(whole) : whole))
  }

  /** Returns the shard or part that has an entity now. */
  shardOf(id: string): number {
    const whole = this.#shards.shardOf(id)
    return this.#isDivided(whole) ? whole + this.wholes * partOf(id) : whole
  }

  /** Whether an entity of the whole shard belongs to this shard or part. */
  covers(shard: number, id: string): boolean {
    return shard < this.wholes || Math.floor(shard / this.wholes) === partOf(id)
  }

  /** Returns the parts of a whole shard, or the whole of a part. They never have owners at the same time. */
  rivalsOf(shard: number): readonly number[] {
    if (shard >= this.wholes) return [shard % this.wholes]
    return this.#shards.isDivisible ? Array.from({ length: PARTS }, (_, at) => shard + this.wholes * (at + 1)) : []
  }

  /** Returns the key after which the lock of a shard or part is named. */
  keyOf(shard: number): string {
    const key = this.#shards.keys[shard % this.wholes] ?? ''
    return shard < this.wholes ? key : `${key}/${Math.floor(shard / this.wholes)}`
  }

  /** Parts stay until half of the programs are left, so that a deploy at the limit does not move all entities. */
  isWantedBy(programs: number): boolean {
    if (this.#shards.isDivisible !== true) return false
    return programs > this.wholes || (programs > this.wholes / 2 && this.inEffect.length > this.wholes)
  }

  #isDivided(whole: number): boolean {
    if (this.#shards.isDivisible !== true) return false
    const token = this.#tokenOf(whole)
    for (let part = 1; part <= PARTS; part++) if (this.#tokenOf(whole + this.wholes * part) > token) return true
    return false
  }
}

function partOf(id: string): number {
  return 1 + ((hashText(id, SEED) >>> 0) % PARTS)
}

/** Returns the lock of a part, which ends together with its permit of the whole shard's lock. */
export function withPermit(part: Hold, permit: Hold): Hold {
  const either = AbortSignal.any([part.lost, permit.lost])
  return {
    name: part.name,
    token: part.token,
    get lost() {
      // Each hold compares the clock when it is asked.
      return [part.lost, permit.lost].find(({ aborted }) => aborted) ?? either
    },
    // The permit goes first, because the next owner of the part needs it.
    release: (options) => permit.release({}).finally(() => part.release(options)),
  }
}
