/** A voter grants one vote a term, only to a candidate with an up-to-date log, and none while a leader is alive. */

import { hashText } from '../../../../base/binary/hash.ts'
import type { NodeId } from '../../../../base/identity.ts'
import { preVoteOf } from './candidate.ts'
import type { PreVote, Vote } from './message.ts'
import { TERM_QUESTION } from './recovery.ts'
import type { Replica } from './replica.ts'

/** Answers how this replica would vote; its term and vote do not change. */
export function onPreVote(replica: Replica, from: NodeId, message: PreVote): void {
  // A leader that campaigns for a later term no longer leads, even if its node is alive.
  if (message.term > replica.term && replica.leader === from) {
    replica.becomeFollower(replica.term, undefined)
    replica.awaitCampaign()
  }
  const isFree = !replica.hasLiveLeader() && !replica.hasPromisedAgainst(from)
  // Two replicas that noticed the loss of their leader at the same time would split the votes again and again.
  const isRival = replica.role === 'pre-candidate' && message.term === replica.term + 1
  const yields = !isRival || !precedes(replica, from, message)
  const granted = message.term > replica.term && isFree && yields && replica.mayElect(message.last)
  if (granted && isRival) {
    replica.becomeFollower(replica.term, undefined)
    replica.awaitCampaign()
  }
  const term = granted ? message.term : replica.term
  replica.outbox.send(from, { type: 'pre-vote-reply', term, granted })
  if (!isFree && message.term > replica.term + 1) questionLeader(replica)
  // The rival may have refused this replica before it noticed the loss of the leader. Now it would agree.
  if (!yields && replica.preVotes.get(from) !== true) replica.outbox.send(from, preVoteOf(replica))
  // The sender may not know this leader, and gets a heartbeat. If its term is later, its reply deposes this leader.
  const peer = granted ? undefined : replica.leadership?.peer(from)
  if (peer === undefined) return
  peer.heartbeatDue = peer.connected = true
  // It counts as stale until an append tells it what is committed, and an idle group sends none.
  peer.emptyAppendDue ||= peer.state === 'replicate'
}

/**
 * Asks the leader for its term, because another replica is in a later one. The leader may have been deposed, and have
 * lost its vote. Then it never campaigns, so only its answer ends the trust of this follower.
 */
function questionLeader({ leader, self, outbox }: Replica): void {
  if (leader !== undefined && leader !== self) outbox.send(leader, TERM_QUESTION)
}

/** Whether this replica should campaign before another with an equal log. Both compute the same order. */
function precedes({ self, log }: Replica, other: NodeId, { last, term }: PreVote): boolean {
  if (last.index !== log.lastIndex || last.term !== log.lastTerm) return !log.isCoveredBy(last)
  const [own, others] = [self, other].map((node) => hashText(node, last.index + term))
  return own === others ? self < other : Number(own) < Number(others)
}

/** Whether to ignore a vote request of a later term, because it would depose a live leader (Raft thesis §4.2.3). */
export function isDisruptive(replica: Replica, from: NodeId, message: Vote): boolean {
  if (message.transfer) return false
  return replica.hasPromisedAgainst(from) || (replica.leader !== from && replica.hasLiveLeader())
}

export function onVote(replica: Replica, from: NodeId, message: Vote): void {
  const free = replica.vote === from || (replica.vote === undefined && replica.leader === undefined)
  // A leader gives up its lease before it asks another replica to take over.
  const mayVote = message.transfer || !replica.hasPromisedAgainst(from)
  const granted = free && mayVote && replica.mayElect(message.last)
  if (!granted) {
    // A candidate with a shorter log may win each pre-vote and no vote. Campaign soon, before it raises the term again.
    if (replica.leader === undefined && !replica.log.isCoveredBy(message.last)) replica.awaitCampaign()
    replica.outbox.send(from, { type: 'vote-reply', term: replica.term, granted })
    return
  }
  if (replica.vote !== from) {
    replica.setHardState(replica.term, from)
    replica.outbox.event({ type: 'voted', term: replica.term, candidate: from })
  }
  replica.awaitElection()
  replica.outbox.sendAfterPersist(from, { type: 'vote-reply', term: replica.term, granted })
}
