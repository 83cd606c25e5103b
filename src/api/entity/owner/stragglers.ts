/**
 * A straggler is a busy entity that stays with a draining program, while the rest of its shard moves on. It has a lock of
 * its own. A list in the shard tells each later owner for which locks it must wait. See decision 100.
 */

import { hashText } from '../../../base/binary/hash.ts'
import type { Millis } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import type { AcquireOptions, Fence, Hold, TransactionEffect } from '../../../contract/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { PAUSE_LIMIT_MS } from '../peer/network.ts'
import type { EntityShard } from '../run/instance.ts'

/** The most stragglers of a shard. With more busy entities, the shard waits until enough of them are idle. */
export const MOST_STRAGGLERS = 256
const AGAIN_MS: Millis = 200

export interface ShardPlace {
  readonly definition: EntityDefinition
  /** A key that lies in the shard. */
  readonly key: string
  /** How long the locks last. */
  readonly ttl: Millis
}

/** The name of the lock of a shard, or of one of its stragglers. */
export function lockOf({ definition, key }: ShardPlace, id?: string): string {
  return `entity/${definition.name}${id === undefined ? '' : `/${hashText(id)}`}@${placementOf(definition)}#${key}`
}

function placementOf({ map }: EntityDefinition): string {
  return map.slice(map.indexOf('@') + 1)
}

/** The stragglers of one shard, as the holder of its lock sees them. */
export class Stragglers {
  /** The entities that earlier owners of the shard may still run. */
  readonly awaited: Set<string> = new Set()
  readonly #parts: EntityShard['parts']
  readonly #place: ShardPlace
  readonly #list: { readonly map: string; readonly key: string }
  readonly #fence: Fence
  /** The removal of the list, which a new list must not overtake. */
  #clearing: Promise<unknown> | undefined

  constructor(parts: EntityShard['parts'], place: ShardPlace, { name, token }: Fence) {
    const { definition, key } = place
    this.#parts = parts
    this.#place = place
    this.#list = { map: `troupe/stragglers/${hashText(definition.name)}@${placementOf(definition)}`, key }
    this.#fence = { name, token }
  }

  /** Reads the list. Call this before any entity of the shard runs. */
  async read(signal: AbortSignal): Promise<void> {
    const { driver, untraced = driver, codec } = this.#parts
    const { value } = await untraced.maps.get(this.#list.map, this.#list.key, { signal })
    if (value !== undefined) for (const id of codec.decode(value) as readonly string[]) this.awaited.add(id)
  }

  /** Calls `arrived` for each straggler once its lock is free, and removes the list after the last one. */
  follow(signal: AbortSignal, arrived: (id: string) => void): void {
    const wait = async (id: string): Promise<void> => {
      await this.#passLock(id, signal)
      if (signal.aborted) return
      this.awaited.delete(id)
      // A list that stays only makes the next owner ask for locks that are free.
      if (this.awaited.size === 0) this.#clearing = this.#commit({ type: 'delete', ...this.#list }).catch(() => {})
      arrived(id)
    }
    for (const id of this.awaited) void wait(id)
  }

  /** Makes stragglers of these entities, and returns their locks; undefined if that has failed. End `follow` first. */
  async keep(ids: readonly string[]): Promise<Map<string, Hold> | undefined> {
    const holds = new Map<string, Hold>()
    const acquired = ids.map(async (id) => holds.set(id, await this.#acquire(id, { wait: false })))
    await Promise.allSettled([...acquired, this.#clearing])
    try {
      await Promise.all(acquired)
      await this.#commit({ type: 'set', ...this.#list, value: this.#parts.codec.encode([...this.awaited, ...ids]) })
      return holds
    } catch {
      for (const hold of holds.values()) hold.release({}).catch(() => {})
      return undefined
    }
  }

  /** Takes the lock of a straggler for a moment. From then on, its fence refuses the former owner. */
  async #passLock(id: string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const hold = await this.#acquire(id, { wait: true, signal, timeout: Number.POSITIVE_INFINITY }).catch(() => {})
      if (hold !== undefined) return hold.release({}).catch(() => {})
      await pauseUnlessAborted(this.#parts, AGAIN_MS, signal)
    }
  }

  #acquire(id: string, options: Pick<AcquireOptions, 'wait' | 'signal' | 'timeout'>): Promise<Hold> {
    const { driver, codec } = this.#parts
    const mutex = { permits: 1, of: 1, lockDelay: 0, value: codec.encode(null), pauseLimit: PAUSE_LIMIT_MS }
    return driver.locks.acquire(lockOf(this.#place, id), { ...mutex, ttl: this.#place.ttl, ...options })
  }

  #commit(effect: TransactionEffect): Promise<unknown> {
    return this.#parts.driver.transactions.commit(this.#list, [effect], { fence: this.#fence })
  }
}
