/**
 * Group commit: changes that several handlers make in one shard at the same moment become one transaction, which costs
 * less than one transaction for each.
 */

import { isTroupeError } from '../../../base/error.ts'
import type { Fence, Revision, TransactionEffect, Transactions } from '../../../contract/contract.ts'
import { isKeyConflict } from '../../message/settlement.ts'

const MOST_CHANGES = 256
const MOST_BYTES = 256 * 1024
/** How often a commit of several keys is sent while it ends in a conflict, because another transaction may cause that. */
const CONFLICT_ATTEMPTS = 3

type Change = Extract<TransactionEffect, { type: 'set' }>

/** Changes of several handlers that are committed together. */
interface Group {
  readonly changes: Change[]
  bytes: number
  /** Resolves with the revision of the last change. */
  readonly committed: Promise<Revision>
}

/**
 * Whether a commit was refused because of its lock. The shard of another key may be unable to check an old token. The
 * next holder of the lock gets a new one.
 */
export function isFencedOut(error: unknown): boolean {
  return isTroupeError(error, 'FENCED') || (isTroupeError(error) && error.details.fence === 'forgotten')
}

export class GroupCommit {
  readonly #map: string
  readonly #fence: Fence
  readonly #transactions: Transactions
  /** The group of changes that takes further ones. */
  #open: Group | undefined
  /** The locks of the entities that no longer rely on that of the shard. */
  #ownLocks: ReadonlyMap<string, Fence> | undefined
  /** How many commits under the lock of the shard are under way. */
  #shared = 0

  constructor(map: string, fence: Fence, transactions: Transactions) {
    this.#map = map
    this.#fence = fence
    this.#transactions = transactions
  }

  /** Whether a commit still needs the lock of the shard. */
  get needsShard(): boolean {
    return this.#shared > 0 || this.#open !== undefined
  }

  /** Commits the further changes of these entities under their own locks. */
  separate(locks: ReadonlyMap<string, Fence>): void {
    this.#ownLocks = new Map(Array.from(locks, ([id, { name, token }]) => [id, { name, token }]))
  }

  /** Adds changes to the transaction of this turn of the event loop. Resolves with the new revision of the entity. */
  async commit(id: string, effects: readonly TransactionEffect[]): Promise<Revision> {
    const [change] = effects
    if (effects.length !== 1 || change?.type !== 'set' || this.#ownLocks !== undefined)
      return this.#commitAlone(id, effects)
    const group = this.#open ?? this.#begin(id)
    const { changes } = group
    const place = changes.push(change)
    group.bytes += change.value.length
    if (place === MOST_CHANGES || group.bytes > MOST_BYTES) this.#open = undefined
    try {
      return (await group.committed) - BigInt(changes.length - place)
    } catch (error) {
      // If one change is refused, none is made. So commit each change by itself.
      if (changes.length > 1 && isTroupeError(error, 'CONFLICT', 'TOO_LARGE')) return this.commitOnce(id, effects)
      throw error
    }
  }

  /** Changes of other keys join no group, so that a key that is held or refused delays only its own entity. */
  async #commitAlone(id: string, effects: readonly TransactionEffect[]): Promise<Revision> {
    for (let left = CONFLICT_ATTEMPTS; ; left--) {
      try {
        return await this.commitOnce(id, effects)
      } catch (error) {
        if (left === 1 || !isKeyConflict(error) || effects.filter((effect) => 'map' in effect).length < 2) throw error
      }
    }
  }

  #begin(id: string): Group {
    const changes: Change[] = []
    // Commit a moment later: handlers that began together add their changes one after the other, before the next
    // microtask.
    const committed = Promise.resolve().then(() => {
      if (this.#open === group) this.#open = undefined
      return this.#commit(id, changes, this.#fence)
    })
    const group = { changes, bytes: 0, committed }
    this.#open = group
    return group
  }

  /** Commits changes by themselves, and does not try again. */
  commitOnce(id: string, effects: readonly TransactionEffect[]): Promise<Revision> {
    return this.#commit(id, effects, this.#ownLocks?.get(id) ?? this.#fence)
  }

  async #commit(id: string, effects: readonly TransactionEffect[], fence: Fence): Promise<Revision> {
    const place = { map: this.#map, key: id }
    if (fence === this.#fence) this.#shared++
    try {
      return (await this.#transactions.commit(place, effects, { fence, isLoose: true })).revision
    } finally {
      if (fence === this.#fence) this.#shared--
    }
  }
}
