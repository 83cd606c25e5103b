/** A candidate first asks whether it would win (pre-vote, thesis §9.6), then asks for the votes. */

import type { NodeId } from '../../../../base/identity.ts'
import type { Term } from '../core.ts'
import { becomeLeader } from './leader.ts'
import type { PreVoteReply, RaftMessage, VoteReply } from './message.ts'
import { countVotes } from './quorum.ts'
import type { Replica } from './replica.ts'

/** Starts a pre-vote. This changes no term, so a replica that was cut off deposes no leader when it returns. */
export function startPreVote(replica: Replica): void {
  if (!replica.isPromotable) return
  if (replica.hasPromisedAgainst(replica.self)) {
    replica.electionAt = replica.promisedUntil + replica.timing.lostLeaderMs * replica.random.next()
    return
  }
  replica.changeRole('pre-candidate', undefined)
  replica.awaitCampaign()
  replica.preVotes = new Map([[replica.self, true]])
  for (const voter of replica.otherVoters) replica.outbox.send(voter, preVoteOf(replica))
  countPreVotes(replica)
}

export function preVoteOf({ term, log }: Replica): RaftMessage {
  return { type: 'pre-vote', term: term + 1, last: log.last }
}

/** Starts an election in a new term. `transfer` says that the present leader asked for it. */
export function startVote(replica: Replica, transfer: boolean): void {
  if (!replica.isPromotable) return
  replica.setHardState(replica.term + 1, replica.self)
  replica.changeRole('candidate', undefined)
  replica.awaitCampaign()
  replica.outbox.event({ type: 'voted', term: replica.term, candidate: replica.self })
  const request: RaftMessage = { type: 'vote', term: replica.term, last: replica.log.last, transfer }
  // A candidate's own vote must be on disk before it counts. No reply can arrive before that, because the requests wait
  // for the same write.
  for (const voter of replica.otherVoters) replica.outbox.sendAfterPersist(voter, request)
}

/**
 * Whether the replica is a candidate that still writes its own vote, and has asked nobody yet. Another election would
 * delay this one.
 */
export function isAwaitingOwnVote(replica: Replica): boolean {
  return replica.role === 'candidate' && !replica.votes.has(replica.self)
}

/**
 * Counts the candidate's own vote, because everything that was written in `term` is on disk. A vote of an earlier term
 * does not count.
 */
export function candidatePersisted(replica: Replica, term: Term): void {
  if (replica.role !== 'candidate' || term !== replica.term) return
  replica.votes.set(replica.self, true)
  countElection(replica)
}

export function onPreVoteReply(replica: Replica, from: NodeId, reply: PreVoteReply): void {
  const expected = reply.granted ? replica.term + 1 : replica.term
  if (replica.role !== 'pre-candidate' || reply.term > expected) return
  if (reply.granted && reply.term !== expected) return
  replica.preVotes.set(from, reply.granted)
  countPreVotes(replica)
}

/**
 * Counts a vote for this replica in its present term. On an overloaded machine, votes may arrive after it has begun to
 * ask for the next term.
 */
export function onVoteReply(replica: Replica, from: NodeId, reply: VoteReply): void {
  if (!replica.votes.has(replica.self)) return
  replica.votes.set(from, reply.granted)
  countElection(replica)
}

function countPreVotes(replica: Replica): void {
  const result = countVotes(replica.configuration, (voter) => replica.preVotes.get(voter))
  if (result === 'won') startVote(replica, false)
  else if (result === 'lost') giveUp(replica)
}

function countElection(replica: Replica): void {
  const result = countVotes(replica.configuration, (voter) => replica.votes.get(voter))
  if (result === 'won') becomeLeader(replica)
  else if (result === 'lost' && replica.role === 'candidate') giveUp(replica)
}

function giveUp(replica: Replica): void {
  replica.becomeFollower(replica.term, undefined)
  replica.awaitCampaign()
}
