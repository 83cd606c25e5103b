/** Raft: replicas agree on a log while a minority may fail (Ongaro, "Consensus: bridging theory and practice"). */

import { malformed } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis } from '../../../../base/time.ts'
import type { Core, LogIndex, LogPosition, Term, Written } from '../core.ts'
import { candidatePersisted, isAwaitingOwnVote, onPreVoteReply, onVoteReply } from './candidate.ts'
import type { RaftStart } from './config.ts'
import type { ConfigurationEntry } from './configuration.ts'
import { contradictionOf, mayLead } from './contradiction.ts'
import { followerFlushes, followerReceives, followerSubmits, followerWakes, onInstallSnapshot } from './follower.ts'
import {
  hasDuties,
  leaderFlushes,
  leaderPersisted,
  leaderReceives,
  leaderSubmits,
  leaderWakeAt,
  leaderWakes,
} from './leader.ts'
import { takeOver } from './membership.ts'
import type { Configuration, RaftEvent, RaftMessage, RaftOutput, RaftRequest, RaftWrite, Role } from './message.ts'
import type { ProgressState } from './progress.ts'
import { majorityOf } from './quorum.ts'
import type { RaftReady } from './ready.ts'
import { noteDamage, recoveryReceives, reviewRecovery, startRecovery } from './recovery.ts'
import { Replica } from './replica.ts'
import { isDisruptive, onPreVote, onVote } from './voter.ts'

export interface PeerProgress {
  readonly node: NodeId
  readonly state: ProgressState
  readonly match: LogIndex
  readonly next: LogIndex
  readonly commit: LogIndex
}

/** One replica of a group: applies Raft's rules about terms and dispatches to the functions of its current role. */
export class Raft implements Core<RaftMessage, RaftRequest, RaftOutput, RaftWrite, RaftEvent> {
  readonly #replica: Replica
  /** Whether an input that may need a reaction has arrived since the last call of `takeReady`. */
  #dirty = false

  constructor(start: RaftStart) {
    this.#replica = new Replica(start)
  }

  get role(): Role {
    return this.#replica.role
  }

  get term(): Term {
    return this.#replica.term
  }

  get vote(): NodeId | undefined {
    return this.#replica.vote
  }

  get leader(): NodeId | undefined {
    return this.#replica.leader
  }

  get commit(): LogIndex {
    return this.#replica.commit
  }

  /** The last position of the newest snapshot, after which the log begins. */
  get first(): LogPosition {
    return this.#replica.log.snapshot
  }

  get last(): LogPosition {
    return this.#replica.log.last
  }

  /** The position that the host passes to `persisted` once everything taken so far is durable. */
  get written(): Written {
    const { log, term } = this.#replica
    const { index, term: lastTerm } = log.last
    return { index, term: lastTerm, currentTerm: term }
  }

  get persistedIndex(): LogIndex {
    return this.#replica.persistedIndex
  }

  /** Whether the replica may lack entries that it has confirmed, so that it neither votes nor campaigns. */
  get isRecovering(): boolean {
    return this.#replica.recovery?.isNew === false
  }

  /** Whether the replica is new to its group, and has no vote yet because it still lacks entries. */
  get isNew(): boolean {
    return this.#replica.recovery?.isNew === true
  }

  /** When this replica last had every acknowledged write, if it has executed everything up to `applied`. */
  currentAt(applied: LogIndex, now: Millis): Millis {
    return this.#replica.freshness.currentAt(this.#replica, applied, now)
  }

  /** Notes the present contact with the leader. Call this before the connection to a node is forgotten. */
  noteContact(now: Millis): void {
    this.#replica.freshness.note(this.#replica, now)
  }

  get configuration(): Configuration {
    return this.#replica.configuration
  }

  /** Returns the members that are in force at this entry. A snapshot that ends there keeps them. */
  configurationAt(index: LogIndex): ConfigurationEntry {
    return this.#replica.configurations.at(index)
  }

  /**
   * Returns the term of an entry, or of the snapshot's last position; `undefined` before the snapshot and after the
   * end.
   */
  termAt(index: LogIndex): Term | undefined {
    return this.#replica.log.termAt(index)
  }

  /** Returns the size of the entries in (after, upTo], without those that the log has deleted. */
  bytes(after: LogIndex, upTo: LogIndex): number {
    return this.#replica.log.bytes(after, upTo)
  }

  /** Whether `node` can be the leader of `term`, as far as this replica knows. */
  mayLead(node: NodeId, term: Term): boolean {
    return mayLead(this.#replica, node, term)
  }

  /**
   * The index at which reads that have arrived by now are linearizable, once a majority of the voters confirms that it
   * still `follows`. This leader is one of them. Undefined if only the request `read` can tell.
   */
  get readIndex(): LogIndex | undefined {
    return this.#replica.usesLeases ? undefined : this.#settledCommit
  }

  /**
   * The index at which a read is linearizable, if `witness` had the read while it followed this leader in `term`.
   * Undefined unless the two are a majority: then no later leader can have been elected before the read began.
   */
  witnessedIndex(witness: NodeId, term: Term): LogIndex | undefined {
    const { incoming } = this.configuration
    const isMajority = incoming.includes(witness) && majorityOf(incoming.length) <= 2
    return isMajority && term === this.term ? this.#settledCommit : undefined
  }

  /** The commit index of a leader that has committed in its term, and is one of a single set of voters. */
  get #settledCommit(): LogIndex | undefined {
    const { leadership, commit, configuration, self } = this.#replica
    if (leadership === undefined || commit < leadership.noopIndex) return undefined
    return configuration.outgoing.length === 0 && configuration.incoming.includes(self) ? commit : undefined
  }

  /** Whether this replica follows that leader in that term, and so has voted in no later one. */
  follows(leader: NodeId, term: Term): boolean {
    const replica = this.#replica
    return replica.term === term && replica.leader === leader && replica.recovery === undefined
  }

  /** Whether the leadership is being transferred. Proposals are refused until that ends. */
  get isTransferring(): boolean {
    return this.#replica.leadership?.transfer !== undefined
  }

  /** The progress of the replication to each peer; empty unless this replica leads. */
  progress(): readonly PeerProgress[] {
    const peers = this.#replica.leadership?.peers ?? []
    return peers.map(({ node, state, match, next, commit }) => ({ node, state, match, next, commit }))
  }

  check(): void {
    this.#replica.check()
  }

  /**
   * Handles a message of a peer. Throws `DATA_DAMAGED`, and changes nothing, for a message that no correct peer can
   * have sent.
   */
  receive(from: NodeId, message: RaftMessage, now: Millis): void {
    const replica = this.#replica
    const contradiction = contradictionOf(replica, from, message)
    if (contradiction !== undefined) throw malformed(contradiction)
    this.#noteInput(now)
    const { recovery } = replica
    if (recovery !== undefined && !recovery.hasTerm) recoveryReceives(replica, recovery, from, message)
    else if (message.term < replica.term) this.#receiveStale(from, message)
    else if (message.term === replica.term || this.#enterTerm(from, message)) this.#receiveCurrent(from, message)
  }

  submit(request: RaftRequest, now: Millis): void {
    this.#noteInput(now)
    const replica = this.#replica
    if (request.type === 'compact') this.#compact(request.upTo)
    else if (request.type === 'install-snapshot') onInstallSnapshot(replica, request)
    else if (request.type === 'recover') startRecovery(replica)
    else if (request.type === 'take-over') takeOver(replica, request)
    else if (request.type === 'damaged') noteDamage(replica)
    else if (replica.leadership !== undefined) leaderSubmits(replica, replica.leadership, request)
    else followerSubmits(replica, request)
  }

  wake(now: Millis): boolean {
    const replica = this.#replica
    const { leadership } = replica
    replica.now = Math.max(replica.now, now)
    if (leadership === undefined) followerWakes(replica)
    else leaderWakes(replica, leadership)
    // An idle leader has no news: it has only found that a majority is still in contact.
    const hasNews = !replica.outbox.isEmpty || (leadership !== undefined && hasDuties(replica, leadership))
    if (hasNews) this.#dirty = true
    return hasNews
  }

  persisted(upTo: Written): boolean {
    const replica = this.#replica
    // If the entry was overwritten meanwhile, the write says nothing about its replacement.
    if (upTo.index > replica.persistedIndex && replica.log.holds(upTo)) replica.persistedIndex = upTo.index
    if (replica.leadership !== undefined) leaderPersisted(replica, replica.leadership)
    else candidatePersisted(replica, upTo.currentTerm)
    if (replica.recovery !== undefined) {
      replica.recovery.written = upTo
      reviewRecovery(replica)
    }
    const hasNews = !replica.outbox.isEmpty
    if (hasNews) this.#dirty = true
    return hasNews
  }

  get wakeAt(): Millis {
    const replica = this.#replica
    if (replica.leadership !== undefined) return leaderWakeAt(replica.leadership)
    return Math.min(replica.electionAt, replica.reads.deadline, replica.recovery?.askAt ?? Infinity)
  }

  takeReady(): RaftReady | undefined {
    if (!this.#dirty) return undefined
    this.#dirty = false
    const replica = this.#replica
    if (replica.leadership !== undefined) leaderFlushes(replica, replica.leadership)
    else followerFlushes(replica)
    return replica.outbox.take()
  }

  #noteInput(now: Millis): void {
    this.#dirty = true
    if (now > this.#replica.now) this.#replica.now = now
  }

  /** Follows a message into a later term, unless that deposes a live leader. Returns false to ignore the message. */
  #enterTerm(from: NodeId, message: RaftMessage): boolean {
    const replica = this.#replica
    if (message.type === 'pre-vote' || (message.type === 'pre-vote-reply' && message.granted)) return true
    if (message.type === 'vote' && isDisruptive(replica, from, message)) return false
    const isFromLeader = message.type === 'append' || message.type === 'heartbeat'
    replica.becomeFollower(message.term, isFromLeader ? from : undefined)
    // The pre-vote failed only because its term was outdated, so the next one follows after a short wait.
    if (message.type === 'pre-vote-reply') replica.awaitCampaign()
    return true
  }

  #receiveCurrent(from: NodeId, message: RaftMessage): void {
    const replica = this.#replica
    switch (message.type) {
      case 'pre-vote':
        onPreVote(replica, from, message)
        break
      case 'pre-vote-reply':
        onPreVoteReply(replica, from, message)
        break
      case 'vote':
        onVote(replica, from, message)
        break
      case 'vote-reply':
        onVoteReply(replica, from, message)
        break
      default:
        if (replica.leadership !== undefined) leaderReceives(replica, replica.leadership, from, message)
        else followerReceives(replica, from, message)
    }
  }

  /**
   * Handles a message of an earlier term. A candidate, a leader or a reader is told the current term, so that it can go
   * on; late replies are dropped. While this replica still writes its own vote for a new term, it does not depose the
   * old leader.
   */
  #receiveStale(from: NodeId, message: RaftMessage): void {
    const { outbox, term, commit, leader } = this.#replica
    // A leader asks for a pre-vote only while it recovers lost data: it no longer leads, even if its node is alive.
    if (message.type === 'pre-vote' && leader === from) this.#replica.becomeFollower(term, undefined)
    if (message.type === 'pre-vote-reply') onPreVoteReply(this.#replica, from, message)
    else if (message.type === 'pre-vote') outbox.send(from, { type: 'pre-vote-reply', term, granted: false })
    else if (message.type === 'vote') outbox.send(from, { type: 'vote-reply', term, granted: false })
    else if (message.type === 'read-index')
      outbox.send(from, { type: 'read-index-reply', term, id: message.id, index: 0 })
    else if ((message.type === 'append' || message.type === 'heartbeat') && !isAwaitingOwnVote(this.#replica)) {
      outbox.send(from, { type: 'heartbeat-reply', term, round: 0, commit })
    }
  }

  #compact(upTo: LogPosition): void {
    const { log, commit, configurations } = this.#replica
    const index = Math.min(upTo.index, commit)
    if (index <= log.snapshotIndex) return
    log.compact(index)
    configurations.compact(index)
  }
}
