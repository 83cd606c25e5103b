/** The state that a replica has only while it recovers entries that it may have lost. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { LogIndex, LogPosition, Term, Written } from '../core.ts'

/**
 * Why a replica recovers:
 *
 * - `'outdated'`: its disk is an older copy, so it may have forgotten votes and entries.
 * - `'new'`: it is new to a running group, and an earlier replica on its node may have confirmed entries.
 * - `'damaged'`: its disk has damaged entries, but the replica knows its vote, and how far its log reached.
 */
export type RecoveryCause = 'outdated' | 'new' | 'damaged'

export class Recovery {
  readonly cause: RecoveryCause
  /**
   * The last position that a damaged replica had confirmed. It votes only for candidates whose log reaches that far.
   */
  readonly confirmed: LogPosition | undefined
  /** Whether the replica cannot load its state any more. Its recovery then ends only when a new replica replaces it. */
  isStateLost = false
  /** How far writes have reached the disk since the recovery began. */
  written: Written = { index: 0, term: 0, currentTerm: 0 }
  /** The terms of the nodes that have answered. */
  readonly terms: Map<NodeId, Term> = new Map()
  /** Whether all other nodes have answered with their terms. */
  hasTerm: boolean
  askAt: Millis
  /**
   * The commit index that the leader had when it first sent entries in its term. The recovery lasts until this index is
   * reached.
   */
  goal: { readonly term: Term; readonly commit: LogIndex } | undefined

  constructor(now: Millis, cause: RecoveryCause, confirmed?: LogPosition) {
    this.cause = cause
    this.confirmed = confirmed
    this.hasTerm = cause !== 'outdated'
    this.askAt = cause === 'new' ? Number.POSITIVE_INFINITY : now
  }

  /** Whether the replica is new to its group: it has forgotten no votes, only entries. */
  get isNew(): boolean {
    return this.cause === 'new'
  }

  /** Whether the replica may vote for a candidate with a log up to `last`. */
  allows(last: LogPosition): boolean {
    const { confirmed } = this
    if (confirmed === undefined) return false
    return last.term > confirmed.term || (last.term === confirmed.term && last.index >= confirmed.index)
  }
}
