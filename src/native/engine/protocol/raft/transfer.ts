/** Transfers leadership to a chosen voter without waiting for an election timeout (Raft thesis §3.10). */

import type { NodeId } from '../../../../base/identity.ts'
import type { Leadership } from './leadership.ts'
import { isVoter } from './quorum.ts'
import type { Replica } from './replica.ts'

/**
 * Starts a transfer of the leadership. Requests are ignored when the target has no vote or leads already, and while
 * another transfer is in progress: proposals are refused until it ends, so its deadline must not move.
 */
export function startTransfer(replica: Replica, leadership: Leadership, to: NodeId): void {
  if (leadership.transfer !== undefined || to === replica.self || !isVoter(replica.configuration, to)) return
  leadership.transfer = { to, deadline: replica.now + replica.timing.electionTimeoutMs }
  continueTransfer(replica, leadership)
}

/** Tells the target to campaign once it has the whole log. Before that it could not win. */
export function continueTransfer(replica: Replica, leadership: Leadership): void {
  const { transfer } = leadership
  if (transfer === undefined || leadership.peer(transfer.to)?.match !== replica.log.lastIndex) return
  leadership.lease.giveUp()
  replica.outbox.send(transfer.to, { type: 'timeout-now', term: replica.term })
}

/** Ends a transfer whose target did not take over in time, so that the group accepts proposals again. */
export function expireTransfer(replica: Replica, leadership: Leadership): void {
  if (leadership.transfer !== undefined && leadership.transfer.deadline <= replica.now) leadership.transfer = undefined
}
