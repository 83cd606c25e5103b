/** A leader orders the group's entries, serves its reads, and steps down when it no longer hears from a majority. */

import { assert } from '../../../../base/assert.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import { Leadership, nextTick } from './leadership.ts'
import { changeMembers, finishChange } from './membership.ts'
import type { RaftMessage, RaftRequest } from './message.ts'
import type { Progress } from './progress.ts'
import { committedIndex } from './quorum.ts'
import type { PendingRead } from './read.ts'
import { announceResignation } from './recovery.ts'
import type { Replica } from './replica.ts'
import {
  commitByCounting,
  hasUnconfirmedPeer,
  onAppendReply,
  onHeartbeatReply,
  repeatUnconfirmed,
  replicateToPeers,
} from './replication.ts'
import { continueTransfer, expireTransfer, startTransfer } from './transfer.ts'

type Proposal = Extract<RaftRequest, { readonly type: 'propose' }>

const EMPTY_PAYLOAD = new Uint8Array(0)

export function becomeLeader(replica: Replica): void {
  const { log, now, timing } = replica
  assert(replica.vote === replica.self, 'a leader has voted for itself')
  const noopIndex = log.lastIndex + 1
  replica.leadership = new Leadership(noopIndex, now + timing.electionTimeoutMs)
  replica.leadership.setPeers(replica.otherMembers, noopIndex, now)
  replica.changeRole('leader', replica.self)
  replica.appendOwn('empty', EMPTY_PAYLOAD)
}

/** Handles a message of the current term on the leader. */
export function leaderReceives(replica: Replica, leadership: Leadership, from: NodeId, message: RaftMessage): void {
  switch (message.type) {
    case 'append-reply':
      onAppendReply(replica, leadership, from, message)
      continueTransferTo(replica, leadership, from)
      break
    case 'heartbeat-reply':
      onHeartbeatReply(replica, leadership, from, message)
      answerReads(replica, leadership)
      break
    case 'read-index':
      leadership.areSparesDue = true
      acceptRead(replica, leadership, { id: message.id, from })
      break
    case 'append':
    case 'heartbeat':
      assert(false, 'a term has at most one leader')
      break
    default:
  }
}

/** Handles a request of this node on the leader. */
export function leaderSubmits(replica: Replica, leadership: Leadership, request: RaftRequest): void {
  switch (request.type) {
    case 'propose':
      propose(replica, leadership, request)
      break
    case 'read':
      acceptRead(replica, leadership, { id: request.id, from: undefined })
      break
    case 'hurry':
      leadership.areSparesDue = true
      break
    case 'transfer':
      startTransfer(replica, leadership, request.to)
      break
    case 'change-members':
      changeMembers(replica, leadership, request)
      break
    case 'snapshot-sent':
      onSnapshotSent(replica, leadership.peer(request.to), request.delivered)
      break
    case 'unreachable':
      leadership.peer(request.node)?.disconnect(replica.now)
      leadership.checkQuorumBefore(replica.now + replica.timing.electionTimeoutMs)
      break
    case 'silent':
      if (leadership.peer(request.node) !== undefined) leadership.checkQuorumBefore(replica.now)
      break
    case 'reachable':
      onReachable(leadership, request.node)
      break
    case 'forgotten':
      leadership.peer(request.node)?.forget()
      leadership.checkQuorumBefore(replica.now + replica.timing.electionTimeoutMs)
      break
    default:
  }
}

export function leaderWakes(replica: Replica, leadership: Leadership): void {
  const { now, timing } = replica
  if (now >= leadership.checkQuorumAt) {
    if (!replica.hasActiveQuorum(leadership)) {
      replica.becomeFollower(replica.term, undefined)
      announceResignation(replica)
      return
    }
    reviewConnections(replica, leadership)
    leadership.checkQuorumAt = areSteady(replica, leadership) ? Infinity : now + timing.electionTimeoutMs
  }
  expireTransfer(replica, leadership)
  if (now >= Math.min(leadership.sparesAt, leadership.stalledAt)) {
    leadership.sparesAt = leadership.stalledAt = Infinity
    leadership.areSparesDue = true
  }
  if (now >= leadership.heartbeatAt) {
    const busy = repeatUnconfirmed(replica, leadership)
    leadership.heartbeatAt = busy ? nextBeat(replica) : Infinity
  }
}

/** Handles a completed write on the leader's own disk, which may commit entries. */
export function leaderPersisted(replica: Replica, leadership: Leadership): void {
  commitByCounting(replica, leadership)
}

/**
 * Runs for a leader at the end of each turn of the event loop: starts one read round for its reads, and sends each peer
 * one range of entries.
 */
export function leaderFlushes(replica: Replica, leadership: Leadership): void {
  finishChange(replica, leadership)
  if (leadership.reads.hasTurn && replica.commit >= leadership.noopIndex) beginReads(replica, leadership)
  replicateToPeers(replica, leadership)
  if (!hasUnconfirmedPeer(replica, leadership)) leadership.heartbeatAt = Infinity
  else if (leadership.heartbeatAt === Infinity) leadership.heartbeatAt = nextBeat(replica)
}

/** Answers the reads of this turn of the event loop under the lease, or else begins a round of messages for them. */
function beginReads(replica: Replica, leadership: Leadership): void {
  const { reads, lease } = leadership
  const { now, commit } = replica
  if (lease.holds(now)) {
    for (const read of reads.takeTurn()) answerRead(replica, read, commit)
    if (reads.isWaiting || !lease.needsRenewal(now)) return
  }
  reads.open(commit)
  if (replica.usesLeases) lease.begin(reads.newest, now)
  answerReads(replica, leadership)
}

/** Whether the leader has more to do than to wait: something to send, a transfer, or a change of members. */
export function hasDuties(replica: Replica, leadership: Leadership): boolean {
  if (leadership.transfer !== undefined || replica.configuration.outgoing.length > 0) return true
  if (leadership.reads.hasTurn || leadership.areSparesDue || leadership.heartbeatAt < Infinity) return true
  return leadership.peers.some(({ heartbeatDue, emptyAppendDue }) => heartbeatDue || emptyAppendDue)
}

export function leaderWakeAt({ heartbeatAt, sparesAt, stalledAt, checkQuorumAt, transfer }: Leadership): Millis {
  return Math.min(heartbeatAt, sparesAt, stalledAt, checkQuorumAt, transfer?.deadline ?? Infinity)
}

/**
 * Returns when the next heartbeat is due. All groups of a node have the same times, so that one frame to each peer has
 * all their heartbeats.
 */
function nextBeat({ now, timing }: Replica): Millis {
  return nextTick(now, timing.heartbeatMs)
}

function propose(replica: Replica, leadership: Leadership, request: Proposal): void {
  const { id, payload } = request
  // Entries that a quorum has confirmed stay in memory until the leader's own disk has them, so they count, too.
  const pending = replica.log.bytes(Math.min(replica.commit, replica.persistedIndex), replica.log.lastIndex)
  if (leadership.transfer !== undefined) {
    replica.refuse(id, 'transferring')
  } else if (pending > 0 && pending + payload.length > replica.limits.uncommittedBytes) {
    replica.refuse(id, 'overloaded')
  } else {
    replica.appendOwn('command', payload)
    replica.outbox.output({ type: 'proposed', id, position: replica.log.last })
  }
}

function acceptRead(replica: Replica, leadership: Leadership, read: PendingRead): void {
  if (leadership.reads.add(read)) return
  if (read.from === undefined) replica.refuse(read.id, 'overloaded')
  else replica.outbox.send(read.from, { type: 'read-index-reply', term: replica.term, id: read.id, index: 0 })
}

/**
 * Answers the reads whose round a quorum has confirmed. This proves that no later leader had been elected when the
 * round began.
 */
function answerReads(replica: Replica, leadership: Leadership): void {
  const { reads } = leadership
  if (!reads.isWaiting) return
  const confirmedBy = (voter: NodeId): number =>
    voter === replica.self ? reads.newest : (leadership.peer(voter)?.round ?? 0)
  if (replica.usesLeases) {
    const promisedBy = (voter: NodeId): number => {
      if (voter === replica.self) return reads.newest
      return replica.liveness.clockAgrees?.(voter) === false ? 0 : (leadership.peer(voter)?.promised ?? 0)
    }
    leadership.lease.confirm(committedIndex(replica.configuration, promisedBy))
  }
  for (const round of reads.takeConfirmed(committedIndex(replica.configuration, confirmedBy))) {
    for (const read of round.reads) answerRead(replica, read, round.index)
  }
}

function answerRead(replica: Replica, read: PendingRead, index: number): void {
  if (read.from === undefined) replica.outbox.output({ type: 'readable', id: read.id, index })
  else replica.outbox.send(read.from, { type: 'read-index-reply', term: replica.term, id: read.id, index })
}

function continueTransferTo(replica: Replica, leadership: Leadership, from: NodeId): void {
  if (leadership.transfer?.to === from) continueTransfer(replica, leadership)
}

function onSnapshotSent(replica: Replica, peer: Progress | undefined, delivered: boolean): void {
  if (peer?.state !== 'snapshot') return
  if (delivered) peer.snapshotSentAt = replica.now
  else peer.snapshotFailed()
}

function onReachable(leadership: Leadership, node: NodeId): void {
  const peer = leadership.peer(node)
  if (peer === undefined) return
  peer.connected = true
  peer.heartbeatDue = true
  if (peer.state === 'probe') peer.probing = false
}

/** Whether the host will report each change that matters for the majority, so that the leader need not check it. */
function areSteady({ liveness }: Replica, { peers }: Leadership): boolean {
  return peers.every(
    ({ node, connected, isRecovering }) => connected && !isRecovering && liveness.isSteady?.(node) === true,
  )
}

/**
 * Stops sending to peers that were silent for an election timeout, and resumes when they are heard again. The node's
 * own reports of lost and restored connections may be missing or wrong.
 */
function reviewConnections(replica: Replica, leadership: Leadership): void {
  const since = replica.now - replica.timing.electionTimeoutMs
  for (const peer of leadership.peers) {
    const seenAt = Math.max(peer.heardAt, replica.liveness.lastHeard(peer.node))
    if (!peer.connected && seenAt > peer.lostAt) onReachable(leadership, peer.node)
    else if (peer.connected && seenAt <= since) peer.disconnect(replica.now)
  }
}
