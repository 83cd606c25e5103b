/**
 * Knows how stale a replica is, for local reads. Each call waits for one condition before it returns its result:
 *
 * | call | waits for | without a majority | returns |
 * | --- | --- | --- | --- |
 * | write | its entry on a majority's disks | refused, or outcome unknown | the revision, once it cannot be lost |
 * | read `linearizable` | one round of the leader to a majority (ReadIndex) | refused | the newest acknowledged one |
 * | read `local` | nothing | answered | this replica's value and its age |
 * | read `maxStalenessMs` | nothing | answered while young enough, then refused | this replica's value and its age |
 *
 * The age of a replica is the time since it last had every write that its group had acknowledged. A replica that is
 * catching up is old, although it is in contact with its leader, and so is one whose messages are long under way.
 */

import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { Liveness, LogIndex } from '../core.ts'
import type { RaftTiming } from './config.ts'
import type { Configuration, Role } from './message.ts'
import { SPARE_MS } from './ranking.ts'

/** The state of a replica that decides how fresh it is. */
interface ReplicaState {
  readonly self: NodeId
  readonly role: Role
  readonly leader: NodeId | undefined
  readonly configuration: Configuration
  readonly liveness: Liveness
  readonly timing: RaftTiming
  readonly commit: LogIndex
  /** From this index on, the replica has every write that its group had acknowledged. */
  readonly currentFrom: LogIndex
}

/**
 * Tracks when a replica last had every acknowledged write. While its contact with the leader lasts, the replica costs
 * nothing: the time comes from the node's connections when somebody asks.
 */
export class Freshness {
  /** When the replica had every acknowledged write, at the last call of `note`. */
  #notedAt: Millis = Number.NEGATIVE_INFINITY

  /** When the replica last had every acknowledged write, if it has executed everything up to `applied`. */
  currentAt(replica: ReplicaState, applied: LogIndex, now: Millis): Millis {
    return applied >= replica.currentFrom ? Math.max(this.#notedAt, lastContact(replica, now)) : this.#notedAt
  }

  /**
   * Notes the present contact with the leader. Call this before the contact ends, and before the replica falls behind.
   * Committed entries may still wait to be executed, because each read executes them first.
   */
  note(replica: ReplicaState, now: Millis): void {
    this.#notedAt = this.currentAt(replica, replica.commit, now)
  }
}

/**
 * The last contact of a follower with its leader, or of a leader with a majority. A leader announces a commit only with
 * its next heartbeat, so a follower's contact proves nothing about the moments before it.
 */
function lastContact({ self, role, leader, configuration, liveness, timing }: ReplicaState, now: Millis): Millis {
  if (leader === undefined) return Number.NEGATIVE_INFINITY
  if (role !== 'leader') return Math.min(now, lastSent(liveness, leader)) - timing.heartbeatMs - SPARE_MS
  const heardMajority = (voters: readonly NodeId[]): Millis => {
    const heard = voters.map((voter) => (voter === self ? now : lastSent(liveness, voter))).sort((a, b) => b - a)
    return heard[Math.floor(heard.length / 2)] ?? now
  }
  return Math.min(now, heardMajority(configuration.incoming), heardMajority(configuration.outgoing))
}

function lastSent(liveness: Liveness, node: NodeId): Millis {
  return liveness.lastSent?.(node) ?? liveness.lastHeard(node)
}
