/**
 * A straggler is a busy entity or run that stays with its program, while the rest of its shard moves on. It has another
 * lock than the shard. A list in the shard tells each later owner for which locks it must wait. See decision 100.
 * The parts of a shard share its list and these locks, so stragglers stay known while it divides or joins.
 */

import { hashText } from '../../../base/binary/hash.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { retry, SHORT_PAUSES } from '../../../call/retry.ts'
import type { AcquireOptions, CallOptions, Fence, Hold, Revision } from '../../../contract/contract.ts'
import type { EntityDefinition } from '../definition/entity.ts'
import { PAUSE_LIMIT_MS } from '../peer/network.ts'
import type { EntityShard } from '../run/instance.ts'
import { PARTS } from './division.ts'

/** The most stragglers of a shard if each has its own lock. With more, the shard waits until enough of them are idle. */
const MOST_LOCKS = 256
/** The same limit for stragglers that share a lock: their ids must fit into one value. */
const MOST_BYTES = 512 * 1024
const TEXT = new TextEncoder()

export interface ShardPlace {
  readonly definition: EntityDefinition
  /** A key that lies in the shard. */
  readonly key: string
  /** How long the locks last. */
  readonly ttl: Millis
}

/** Stragglers that share a lock. The label tells that lock from the others of the shard. */
export type Group = readonly [label: string, ids: readonly string[]]

/** The name of the lock of a shard, or of a group of its stragglers. */
export function lockOf({ definition, key }: ShardPlace, label?: string): string {
  return `entity/${definition.name}${label === undefined ? '' : `/${hashText(label)}`}@${placementOf(definition)}#${key}`
}

function placementOf({ map }: EntityDefinition): string {
  return map.slice(map.indexOf('@') + 1)
}

/** The stragglers of one shard or part, as the holder of its lock sees them. */
export class Stragglers {
  /** The entities that earlier owners of the shard may still run, each with the label of its lock. */
  readonly awaited: Map<string, string> = new Map()
  readonly #parts: EntityShard['parts']
  readonly #place: ShardPlace
  readonly #list: { readonly map: string; readonly key: string }
  readonly #fence: Fence
  readonly #covers: ((id: string) => boolean) | undefined
  /** The removal of the list, which a new list must not overtake. */
  #clearing: Promise<unknown> | undefined
  #follower: { readonly signal: AbortSignal; readonly arrived: (id: string) => void } | undefined

  /**
   * @param place that of the whole shard
   * @param covers tells the entities of a part from the others of its shard; undefined for a whole shard
   */
  constructor(
    parts: EntityShard['parts'],
    place: ShardPlace,
    { name, token }: Fence,
    covers?: (id: string) => boolean,
  ) {
    const { definition, key } = place
    this.#parts = parts
    this.#place = place
    this.#list = { map: `troupe/stragglers/${hashText(definition.name)}@${placementOf(definition)}`, key }
    this.#fence = { name, token }
    this.#covers = covers
  }

  /** Reads the list. Call this before any entity of the shard runs. */
  async read(signal: AbortSignal): Promise<void> {
    for (const [label, ids] of (await this.#load({ signal })).groups)
      for (const id of ids) if (this.#covers?.(id) !== false) this.awaited.set(id, label)
  }

  /** Calls `arrived` for each straggler once it is free, and removes the list after the last one. */
  follow(signal: AbortSignal, arrived: (id: string) => void): void {
    this.#follower = { signal, arrived }
    for (const [label, ids] of this.#groups) void this.#passLock(label, signal).then(() => this.free([label, ids]))
  }

  /** Notes that the holder of a lock no longer runs these stragglers. */
  free([label, ids]: Group): void {
    for (const id of ids) {
      if (this.#follower?.signal.aborted !== false || this.awaited.get(id) !== label) continue
      this.awaited.delete(id)
      // A list that stays only makes the next owner ask for locks that are free.
      if (this.awaited.size === 0) this.#clearing = this.#store([]).catch(() => {})
      this.#follower.arrived(id)
    }
  }

  hasRoomFor(ids: readonly string[], sharesLock: boolean): boolean {
    const all = [...this.awaited.keys(), ...ids]
    const room = this.#covers === undefined ? MOST_BYTES : MOST_BYTES / PARTS
    return sharesLock ? TEXT.encode(all.join()).length <= room : all.length <= MOST_LOCKS
  }

  /** Adds stragglers, and returns the lock of each; undefined if that has failed. End `follow` first. */
  async keep(groups: readonly Group[]): Promise<Map<string, Hold> | undefined> {
    const holds = new Map<string, Hold>()
    const acquired = groups.map(async ([label, ids]) => {
      const hold = await this.#acquire(label, { wait: false })
      for (const id of ids) holds.set(id, hold)
    })
    await Promise.allSettled([...acquired, this.#clearing])
    try {
      await Promise.all(acquired)
      await this.#store([...this.#groups, ...groups])
      return holds
    } catch {
      for (const hold of new Set(holds.values())) hold.release({}).catch(() => {})
      return undefined
    }
  }

  get #groups(): Iterable<Group> {
    const groups = new Map<string, string[]>(Array.from(this.awaited.values(), (label) => [label, []]))
    for (const [id, label] of this.awaited) groups.get(label)?.push(id)
    return groups
  }

  /** Takes the lock of a group for a moment. From then on, its fence refuses the former owner. */
  async #passLock(label: string, signal: AbortSignal): Promise<void> {
    const acquire = (): Promise<Hold> => this.#acquire(label, { wait: true, signal, timeout: Number.POSITIVE_INFINITY })
    await retry(this.#parts, { ...SHORT_PAUSES, isTransient: () => true }, signal, acquire)
      .then((hold) => hold.release({}))
      .catch(() => {})
  }

  #acquire(label: string, options: Pick<AcquireOptions, 'wait' | 'signal' | 'timeout'>): Promise<Hold> {
    const { driver, codec } = this.#parts
    const mutex = { permits: 1, of: 1, lockDelay: 0, value: codec.encode(null), pauseLimit: PAUSE_LIMIT_MS }
    return driver.locks.acquire(lockOf(this.#place, label), { ...mutex, ttl: this.#place.ttl, ...options })
  }

  async #load(options: CallOptions): Promise<{ readonly groups: readonly Group[]; readonly revision: Revision }> {
    const { driver, untraced = driver, codec } = this.#parts
    const stored = await untraced.maps.get(this.#list.map, this.#list.key, options)
    if (stored.value === undefined) return { groups: [], revision: 0n }
    return { groups: codec.decode(stored.value) as readonly Group[], revision: stored.revision }
  }

  /** Replaces the stragglers of this shard or part in the list. The owners of other parts may change it meanwhile. */
  #store(own: readonly Group[]): Promise<unknown> {
    const covers = this.#covers
    if (covers === undefined) return this.#commit(own)
    const policy = { ...SHORT_PAUSES, isTransient: (error: unknown) => isTroupeError(error, 'CONFLICT') }
    return retry(this.#parts, policy, undefined, async () => {
      const { groups, revision } = await this.#load({})
      const others = groups.map(([label, ids]): Group => [label, ids.filter((id) => !covers(id))])
      return this.#commit([...others.filter(([, ids]) => ids.length > 0), ...own], { ifRevision: revision })
    })
  }

  #commit(groups: readonly Group[], condition?: { readonly ifRevision: Revision }): Promise<unknown> {
    const { driver, codec } = this.#parts
    const change =
      groups.length === 0 ? { type: 'delete' as const } : { type: 'set' as const, value: codec.encode(groups) }
    return driver.transactions.commit(this.#list, [{ ...change, ...this.#list, ...condition }], { fence: this.#fence })
  }
}
