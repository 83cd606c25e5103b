/**
 * A busy leader sends entries at once only to the fastest voters that it needs for a majority. The
 * other voters and the learners are *spares*: they get the news of all groups together, a moment later (docs/decisions/0086).
 */

import type { Millis } from '../../../../base/time.ts'
import { type Leadership, nextTick } from './leadership.ts'
import type { Progress } from './progress.ts'
import { majorityOf } from './quorum.ts'
import { type Ranking, SPARE_MS } from './ranking.ts'
import type { Replica } from './replica.ts'

/** How many bytes of entries a spare may lack before it gets them at once. A larger batch would save nothing. */
export const SPARED_BYTES: number = 64 * 1024
/** A spare gets committed entries with the next heartbeat, but at least this often. */
const LONGEST_MS: Millis = 50

/** Lets a peer's news wait if the peer is a spare. Returns false if the peer must get it now. */
export function postpones(replica: Replica, leadership: Leadership, peer: Progress): boolean {
  const { ranking, now } = replica
  if (ranking === undefined || leadership.areSparesDue) return false
  // Learners with a pace only keep a copy, so they can always wait. Those of the meta group act on its entries.
  const isCopy = replica.pace !== undefined && replica.configuration.learners.includes(peer.node)
  if (!isCopy && (ranking.syncs?.isSlow === true || !ranking.isBusyAt(now))) return false
  if (!isSpare(replica, leadership, peer, ranking)) return false
  // All groups of a node have the same times, so that one frame has the news of all.
  if (leadership.sparesAt === Infinity)
    leadership.sparesAt = nextTick(now, Math.min(replica.timing.heartbeatMs, LONGEST_MS))
  if (!isCopy && leadership.stalledAt === Infinity && replica.commit < replica.log.lastIndex) {
    leadership.stalledAt = nextTick(now + SPARE_MS / 2, SPARE_MS / 2)
    leadership.awaited = replica.log.lastIndex
  }
  return true
}

function isSpare(replica: Replica, leadership: Leadership, peer: Progress, ranking: Ranking): boolean {
  const { configuration, log, self } = replica
  const { incoming: voters, outgoing } = configuration
  if (outgoing.length > 0 || leadership.transfer !== undefined || !isReady(peer)) return false
  const rank = ranking.rankOf(peer.node)
  let faster = voters.includes(self) && !ranking.isOwnDiskSlow ? 1 : 0
  for (const other of leadership.peers) {
    // A node can owe its rank to other groups, and still be behind in this one.
    const isAhead = ranking.rankOf(other.node) > rank && other.match >= peer.match
    if (isAhead && isReady(other) && voters.includes(other.node)) faster++
  }
  const isNeeded = voters.includes(peer.node) && faster < majorityOf(voters.length)
  return !isNeeded && log.bytes(peer.next - 1, log.lastIndex) < SPARED_BYTES
}

function isReady({ connected, state, isRecovering }: Progress): boolean {
  return connected && state === 'replicate' && !isRecovering
}
