/** The state that a replica has only while it leads: its peers, its reads and its deadlines. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { LogIndex } from '../core.ts'
import { Lease } from './lease.ts'
import { Progress } from './progress.ts'
import { LeaderReads } from './read.ts'

/** A leadership transfer in progress: proposals are refused until it ends. */
export interface Transfer {
  readonly to: NodeId
  readonly deadline: Millis
}

export class Leadership {
  peers: readonly Progress[] = []
  readonly reads: LeaderReads = new LeaderReads()
  readonly lease: Lease = new Lease()
  /**
   * The index of the no-op entry that began the term. Once this entry is committed, the leader's commit index is
   * current.
   */
  readonly noopIndex: LogIndex
  transfer: Transfer | undefined
  /** When the leader sends unconfirmed entries again; Infinity when every peer has confirmed everything. */
  heartbeatAt: Millis = Infinity
  /**
   * When to check next that a majority is still in contact (check-quorum); Infinity while all peers are steady, because
   * the host reports when one falls silent.
   */
  checkQuorumAt: Millis
  /** When the spares get the news that they wait for; Infinity if there is none. See `spares.ts`. */
  sparesAt: Millis = Infinity
  /** When they get it unless the entry `awaited` is committed first; Infinity if no entry waits for that. */
  stalledAt: Millis = Infinity
  awaited: LogIndex = 0
  /** Whether the spares get their news at the end of this turn of the event loop. */
  areSparesDue = false

  constructor(noopIndex: LogIndex, checkQuorumAt: Millis) {
    this.noopIndex = noopIndex
    this.checkQuorumAt = checkQuorumAt
  }

  /** Replicates to these nodes from now on. The logs of new ones are probed from the entry `next` on. */
  setPeers(nodes: readonly NodeId[], next: LogIndex, now: Millis): void {
    this.peers = nodes.map((node) => this.peer(node) ?? new Progress(node, next, now))
  }

  /** Makes sure that the majority is checked by then. */
  checkQuorumBefore(latest: Millis): void {
    this.checkQuorumAt = Math.min(this.checkQuorumAt, latest)
  }

  peer(node: NodeId): Progress | undefined {
    return this.peers.find((peer) => peer.node === node)
  }
}

/** Returns the next multiple of a period. */
export function nextTick(now: Millis, periodMs: Millis): Millis {
  return (Math.floor(now / periodMs) + 1) * periodMs
}
