/** Lets the only replica of a group go on after damage. See docs/decisions/0099-the-only-copy-outlives-damage.md. */

import type { TroupeError } from '../../../../base/error.ts'
import type { LogIndex, LogPosition } from '../../protocol/core.ts'
import type { Raft } from '../../protocol/raft/raft.ts'
import { isDamagedCopy } from '../../records/cold-store.ts'

interface Replica {
  readonly core: Raft
  readonly isAlone: boolean
  readonly applied: LogPosition
  readonly machine: { evacuate(): void }
  needsReview: boolean
}

export class OnlyCopy {
  readonly #replica: Replica
  /** The first damage since the last `evacuate`. */
  #damage: TroupeError | undefined
  /** No peer may get the entries up to this index. It would compute the values that this replica has lost. */
  withheld: LogIndex = 0
  /** A snapshot that began before an evacuation still needs the damaged blocks. */
  evacuations = 0

  constructor(replica: Replica) {
    this.#replica = replica
  }

  /** See `DamagePolicy.tolerates`. */
  tolerates(error: TroupeError): boolean {
    if (isDamagedCopy(error) || (this.#damage === undefined && !this.#isOnly())) return false
    this.#damage ??= error
    this.withheld = Number.POSITIVE_INFINITY
    this.#replica.needsReview = true
    return true
  }

  /** See `DamagePolicy.guess`. */
  guess(): void {
    if (this.#damage !== undefined && this.#isRepeating) throw this.#damage
  }

  /** Whether the replica still executes entries from before its start. */
  get #isRepeating(): boolean {
    const { core, applied } = this.#replica
    return core.role !== 'leader' || applied.term < core.term
  }

  /** Gives up the damaged blocks. If it returns an error, a new snapshot must replace the whole log. */
  evacuate(): TroupeError | undefined {
    const damage = this.#damage
    if (damage === undefined || this.#isRepeating) return undefined
    this.#replica.machine.evacuate()
    this.#damage = undefined
    this.evacuations++
    this.withheld = this.#replica.applied.index
    return damage
  }

  /** A learner does not count while it waits for a snapshot, which replaces all that it has. */
  #isOnly(): boolean {
    const { core, isAlone } = this.#replica
    const waiting = core.progress().filter(({ state, next }) => state === 'snapshot' || next <= core.first.index)
    return isAlone && core.configuration.learners.every((learner) => waiting.some(({ node }) => node === learner))
  }
}
