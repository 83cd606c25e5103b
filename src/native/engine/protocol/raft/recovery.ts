/**
 * Recovers a replica whose disk was restored from an older copy, so that it may lack confirmed entries. Raft relies on a
 * replica never forgetting two things: the latest term in which it voted, and the entries that it helped to commit. Until
 * the replica has both again, it neither votes nor campaigns.
 *
 * 1. The replica asks every other node for its term and does nothing else. If it forgot a vote, that vote went to one
 *    of them; if it forgot confirmed entries, one of them was their leader. Those nodes are at least in that term, so
 *    the highest term among all answers is at least the forgotten one. The replica enters the highest term and votes
 *    for nobody else in it. A majority of answers would not be enough: of three voters, the missing one may lead thanks to
 *    the forgotten vote. Nodes without a replica answer, too: the replica does not know who has joined or left the group
 *    since the copy was made. A node that has left the cluster cannot lead, so its answer is not needed.
 * 2. The replica then follows and confirms entries like any other, still without voting. Leaders are elected without
 *    its vote, or with a vote from before the loss, so each leader has every committed entry. The recovery ends when
 *    the replica has committed an entry of the leader's own term, and everything that the leader had committed when it
 *    first sent entries. By then the leader has been told to discard what this replica had confirmed earlier
 *    (`forgotten`).
 *
 * A replica that is new to a running group does only the second step. So does one with damaged entries: it knows its
 * vote and the last position that it had confirmed, so it may even vote, for candidates that have everything up to there.
 *
 * A new replica can take the place of one that its node has deleted. Messages for the deleted replica may still arrive,
 * and the leader may not know of the change. The new replica then tells the leader to discard what was confirmed.
 */

import type { NodeId } from '../../../../base/identity.ts'
import { ORIGIN, type Term } from '../core.ts'
import type { Append, Heartbeat, RaftMessage } from './message.ts'
import { Recovery, type Replica } from './replica.ts'

/** Asks a node for its term. Nobody grants this pre-vote, and every version answers it, also without a replica. */
export const TERM_QUESTION: RaftMessage = { type: 'pre-vote', term: 1, last: ORIGIN }

/** Begins the recovery. The replica becomes a follower, whatever its role was. */
export function startRecovery(replica: Replica): void {
  replica.recovery = new Recovery(replica.now, 'outdated')
  replica.matchedTerm = 0
  replica.becomeFollower(replica.term, undefined)
  askMembers(replica, replica.recovery)
}

/**
 * Begins the recovery of a replica that knows its log, but cannot load its state. A new replica takes its place as soon
 * as another node leads. Until then it still votes.
 */
export function noteDamage(replica: Replica): void {
  const { now, term, log, leadership } = replica
  replica.recovery ??= new Recovery(now, 'damaged', log.last)
  replica.recovery.isStateLost = true
  if (leadership === undefined) replica.awaitElection()
  else replica.becomeFollower(term, undefined)
  askMembers(replica, replica.recovery)
}

/** Asks the other members what a recovering replica needs to know, again and again while they may not have answered. */
export function askMembers(replica: Replica, recovery: Recovery): void {
  if (recovery.cause === 'damaged') resign(replica, recovery)
  else askForTerms(replica, recovery)
}

/** Repeats that this replica does not lead any more, because a damaged replica does not campaign. */
function resign(replica: Replica, recovery: Recovery): void {
  recovery.askAt = replica.now + replica.timing.electionTimeoutMs
  if (replica.leader === undefined) announceResignation(replica)
}

/**
 * Tells the other members that this replica does not lead any more, by a pre-vote for a later term that nobody grants.
 * Otherwise they would trust their leader for as long as they hear from its node.
 */
export function announceResignation(replica: Replica): void {
  const question: RaftMessage = { type: 'pre-vote', term: replica.term + 1, last: ORIGIN }
  for (const member of replica.otherMembers) replica.outbox.send(member, question)
}

/** Asks the nodes that have not answered for their terms. */
function askForTerms(replica: Replica, recovery: Recovery): void {
  if (recovery.hasTerm) return
  recovery.askAt = replica.now + replica.timing.electionTimeoutMs
  for (const node of replica.otherNodes) {
    if (recovery.terms.has(node)) continue
    replica.outbox.send(node, TERM_QUESTION)
  }
  // The last node that had not answered may have left the cluster.
  if (recovery.terms.size > 0) enterTerm(replica, recovery)
}

/** Handles a message while the recovering replica does not know its term yet. */
export function recoveryReceives(replica: Replica, recovery: Recovery, from: NodeId, message: RaftMessage): void {
  if (message.type === 'pre-vote-reply') noteTerm(replica, recovery, from, message.term)
}

/** Notes the term of another node. */
export function noteTerm(replica: Replica, recovery: Recovery, node: NodeId, term: Term): void {
  recovery.terms.set(node, term)
  enterTerm(replica, recovery)
}

/** Enters the highest term of all other nodes, once they have answered. */
function enterTerm(replica: Replica, recovery: Recovery): void {
  if (!replica.otherNodes.every((node) => recovery.terms.has(node))) return
  recovery.hasTerm = true
  recovery.askAt = Infinity
  const term = Math.max(replica.term, ...recovery.terms.values())
  const known = term === replica.term ? replica.vote : undefined
  replica.setHardState(term, known ?? replica.self)
}

/** Whether a heartbeat counts on entries that this new replica lacks, and that an earlier one may have confirmed. */
export function isForEarlierReplica({ recovery, firstTerm, log }: Replica, { term, commit }: Heartbeat): boolean {
  return recovery?.isNew === true && term === firstTerm && commit > log.lastIndex
}

/** Tells the leader to discard what the earlier replica on this node has confirmed. */
export function disownEarlierReplica({ recovery, outbox, term, commit }: Replica, leader: NodeId): void {
  if (recovery === undefined) return
  recovery.wasMistaken = true
  recovery.goal = undefined
  outbox.send(leader, { type: 'append-reply', term, accepted: false, match: 0, refused: 0, matchTerm: 0, commit })
}

/** Remembers the commit index with which a leader first sends entries in its term. */
export function noteGoal({ recovery, term, log }: Replica, { previous, commit }: Append): void {
  if (recovery === undefined || recovery.goal?.term === term) return
  // Until its entries fit this log, a mistaken leader may commit more with the confirmations of the earlier replica.
  if (!recovery.wasMistaken || log.holds(previous)) recovery.goal = { term, commit }
}

/** Ends the recovery once everything that was missing is on disk, so that a crash cannot lose it again. */
export function reviewRecovery(replica: Replica): void {
  const { recovery, term, commit, log } = replica
  const goal = recovery?.isStateLost === false ? recovery.goal : undefined
  if (goal?.term !== term || commit < goal.commit || log.termAt(commit) !== term) return
  if (recovery?.written.currentTerm !== term || recovery.written.index < commit) return
  replica.recovery = undefined
  // An earlier replica on this node may have voted for this leader, so this one votes for nobody else in its term.
  if (recovery.isNew && replica.vote === undefined) replica.setHardState(term, replica.leader)
  replica.awaitElection()
  replica.outbox.event({ type: 'recovered', term, index: commit })
}
