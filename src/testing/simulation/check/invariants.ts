/** Checks the invariants of Raft and of storage after every event, on the replicas that have changed. */

import { ByteReader } from '../../../base/binary/bytes.ts'
import { hashText } from '../../../base/binary/hash.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../base/identity.ts'
import type { Clock } from '../../../base/time.ts'
import type { Group } from '../../../native/engine/cluster/group/group.ts'
import type { ClusterNode } from '../../../native/engine/cluster/node/node.ts'
import { isLocal } from '../../../native/engine/host/local-log.ts'
import type { Machine } from '../../../native/engine/machine/machine.ts'
import { SHARD_LIMITS, type ShardLimits } from '../../../native/engine/machine/shard/shard.ts'
import { digestOf, SnapshotReader } from '../../../native/engine/machine/shard/snapshot.ts'
import type { Piece } from '../../../native/engine/machine/table/pieces.ts'
import { TABLE } from '../../../native/engine/machine/table/table.ts'
import type { LogIndex, Term } from '../../../native/engine/protocol/core.ts'
import type { RaftMessage, Role } from '../../../native/engine/protocol/raft/message.ts'
import { isDamagedBlock } from '../../../native/engine/records/cold-store.ts'
import { readGroupMessage } from '../../../native/engine/wire/envelope.ts'
import { FRAME } from '../../../native/format/wire/request.ts'
import type { Coverage } from '../world/coverage.ts'
import type { Scenario } from '../world/scenario.ts'
import type { Durable, WatchedLog } from '../world/watched-log.ts'
import { Corrections } from './corrections.ts'
import { type Election, Ledger, type LedgerReplica, Violation } from './ledger.ts'
import { Shadow } from './shadow.ts'

/** A running node. */
export interface Inspected {
  readonly id: NodeId
  readonly node: ClusterNode
  readonly log: WatchedLog
}

/** The state of a replica at the last check. */
interface Seen {
  role: Role
  term: Term
  commit: LogIndex
  lastIndex: LogIndex
  lastTerm: Term
  applied: LogIndex
  first: LogIndex
}

/** How many entries are committed between two comparisons of state digests, which read the whole state. */
const DIGEST_EVERY = 16
/** How many entries are committed between two runs of a replica's own assertions, which read its whole log. */
const CHECK_EVERY = 16

export class Invariants {
  readonly corrections: Corrections = new Corrections()
  readonly elections: Election[] = []
  readonly #coverage: Coverage
  readonly #clock: Clock
  readonly #limits: ShardLimits
  readonly #hashed: number
  readonly #ledgers = new Map<GroupId, Ledger>()
  /** The groups that have committed nothing since they forgot their history. Their snapshots are ahead of their ledgers. */
  readonly #forgotten = new Set<GroupId>()
  readonly #seen = new Map<Group, Seen>()
  /** The log and votes that each node had on disk when it last stopped. */
  readonly #durable = new Map<NodeId, ReadonlyMap<GroupId, Durable>>()
  /** How far the log of each node that is down reaches, its snapshots included. */
  readonly #reach = new Map<NodeId, ReadonlyMap<GroupId, LogIndex>>()
  /** How far the logs reached on disks that were lost. */
  readonly #lost = new Map<NodeId, ReadonlyMap<GroupId, LogIndex>>()
  /** The log of each node when it last stopped. */
  readonly #stoppedLogs = new Map<NodeId, WatchedLog>()
  readonly #running = new Map<NodeId, Inspected>()
  readonly #damaged = new Set<NodeId>()
  /** The names of the nodes in whose files a fault has changed bytes. Only these may have a damaged block. */
  readonly #decayed = new Set<NodeId>()
  /** Nodes whose disk was replaced by an older copy, and that have not caught up yet. */
  readonly #outdated = new Set<NodeId>()
  /** The second processes that have run as each node, on copies of its disk. */
  readonly #twins = new Map<NodeId, readonly NodeId[]>()
  /** Whether a check runs. It may read the disk of a node, which is no step of that node. */
  isChecking = false
  /** A violation that was found in the middle of an event. */
  #broken: string | undefined

  /**
   * Creates a checker for all replicas of a simulated cluster.
   *
   * @param setting the limits of every shard, and the number of shards that have hashed keys
   */
  constructor(coverage: Coverage, clock: Clock, { limits, shards }: Pick<Scenario, 'limits' | 'shards'>) {
    this.#coverage = coverage
    this.#hashed = shards
    this.#limits = { ...SHARD_LIMITS, ...limits }
    this.#clock = clock
  }

  /** Checks that a node still has what its disk had confirmed before a crash. */
  started(inspected: Inspected): void {
    const { id, log } = inspected
    for (const [group, before] of this.#durable.get(id) ?? []) {
      const now = log.durable(group)
      // A local log has no elections, so its term means nothing.
      if (now.term < before.term && !isLocal(group))
        throw new Violation(`${id} went back to term ${now.term} of group ${group} after ${before.term}`)
      if (now.term === before.term && before.vote !== undefined && now.vote !== before.vote) {
        throw new Violation(`${id} forgot its vote for ${before.vote} in term ${before.term} of group ${group}`)
      }
      if (now.last < before.last)
        throw new Violation(`${id} lost entries of group ${group} from ${now.last + 1} to ${before.last}`)
      if (now.last > this.#ledger(group).decided) this.#coverage.reached('recovered-unacknowledged')
    }
    this.#running.set(id, inspected)
  }

  stopped(id: NodeId): void {
    const inspected = this.#running.get(id)
    if (inspected === undefined) return
    if (inspected.log.isAhead) this.#coverage.reached('recovered-less-than-staged')
    const groups = [...inspected.node.groups.keys()]
    this.#durable.set(id, new Map(inspected.log.groups))
    this.#stoppedLogs.set(id, inspected.log)
    this.#reach.set(id, new Map(groups.map((group) => [group, onDisk(inspected, group)])))
    for (const group of inspected.node.groups.values()) this.#seen.delete(group)
    this.#running.delete(id)
  }

  check(id: NodeId): void {
    this.isChecking = true
    try {
      this.#check(id)
    } finally {
      this.isChecking = false
    }
  }

  #check(id: NodeId): void {
    const inspected = this.#running.get(id)
    if (this.#broken !== undefined) throw new Violation(this.#broken)
    if (inspected === undefined) return
    for (const group of inspected.node.groups.values()) {
      const { core } = group
      const { last } = core
      const end = inspected.log.end(group.id)
      // Skip a node in the middle of a turn of the event loop: its log gets the new entries at the end of the turn.
      if (end.index !== last.index || end.term !== last.term) continue
      const seen = this.#seen.get(group)
      if (
        seen === undefined ||
        core.commit !== seen.commit ||
        core.term !== seen.term ||
        core.role !== seen.role ||
        group.applied.index !== seen.applied ||
        last.index !== seen.lastIndex ||
        last.term !== seen.lastTerm
      ) {
        this.#checkReplica(inspected, group, seen)
      }
    }
  }

  /** Checks that a node has its votes and confirmed entries on disk before it sends them. */
  sent(from: NodeId, to: NodeId, frame: Uint8Array): void {
    const inspected = this.#running.get(from)
    if (inspected === undefined || frame[0] !== FRAME.envelope) return
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) {
      const { group, message } = readGroupMessage(reader)
      this.#checkMessage(inspected, to, group, message)
    }
  }

  /** Notes that the disk of a stopped node was replaced by an older copy, so it may lack anything. */
  restored(node: NodeId): void {
    this.#durable.delete(node)
    this.#reach.delete(node)
    this.#outdated.add(node)
  }

  /** Notes that a second process runs as a node. Entries on its disk count as those of the node. */
  copied(node: NodeId, twin: NodeId): void {
    this.#twins.set(node, [...(this.#twins.get(node) ?? []), twin])
  }

  /** Notes that a stopped node becomes a new cluster, which forgets the history of each group of which it lacks entries. */
  continuesAlone(node: NodeId): void {
    const log = this.#stoppedLogs.get(node)
    for (const [group, ledger] of this.#ledgers) {
      const isLong = (this.#reach.get(node)?.get(group) ?? -1) >= ledger.decided
      // A deposed leader can have other entries in the place of the committed ones.
      if (isLong && ledger.has({ chainAt: (index) => log?.chainAt(group, index) }, ledger.decided)) continue
      this.forgetHistory(group)
    }
    this.restored(node)
  }

  /** Notes that an operator gives up the last committed entries of a group. */
  forgetHistory(group: GroupId): void {
    this.#ledgers.delete(group)
    this.#forgotten.add(group)
  }

  /** Notes that a stopped node has lost its disk. */
  erased(node: NodeId): void {
    this.#lost.set(node, this.#reach.get(node) ?? new Map())
    this.#durable.delete(node)
    this.#reach.delete(node)
  }

  /** Notes that a node with an older copy of its disk has caught up. */
  recovered(node: NodeId): void {
    this.#outdated.delete(node)
  }

  /** Notes that the disk of a node has damaged pieces of payloads, so the node may lack some. */
  damaged(node: NodeId): void {
    this.#damaged.add(node)
    this.decayed(node)
  }

  /** Notes that a fault has changed bytes in the files of the node with this name. */
  decayed(name: NodeId): void {
    this.#decayed.add(name)
  }

  /** Whether a running replica has a damaged block that its node has not found yet. */
  get hasHiddenDamage(): boolean {
    return [...this.#running.values()].some(({ id, node }) =>
      [...node.groups.values()].some((group) => !hasGivenUp(group) && this.#isUnreadable(id, group)),
    )
  }

  /**
   * Compares the states of all running replicas. Each must be readable, unless its node has found a damaged block in it.
   * Those that are up to date must have all pieces of payloads.
   */
  checkDigests(): void {
    for (const { id, node } of this.#running.values()) {
      for (const group of node.groups.values()) {
        const ledger = this.#ledger(group.id)
        if (hasGivenUp(group) && this.#isUnreadable(id, group)) continue
        ledger.digests(id, group.applied.index, group.machine.digest())
        // Whether a replica must have all pieces of payloads. After a restart, it may lack pieces that later entries
        // delete, until it has executed all committed entries again.
        if (this.#damaged.has(id) || group.applied.index < ledger.decided) continue
        for (const piece of group.machine.pieces()) checkPiece(id, group, piece)
      }
    }
  }

  /** Checks that shards keep nothing after all data was deleted. The meta group keeps the shard map. */
  checkEmptiness(): void {
    for (const { id, node } of this.#running.values()) {
      for (const group of node.groups.values()) {
        const left = group.id === META_GROUP ? [] : [...group.machine.shards.values()].flatMap(leftoverOf)
        if (left.length > 0) throw new Violation(`${id}, group ${group.id} still keeps ${left.join(', ')}`)
      }
    }
  }

  #checkReplica(inspected: Inspected, group: Group, before: Seen | undefined): void {
    const { id, log } = inspected
    const { core } = group
    const { last, term, role, commit, configuration } = core
    const ledger = this.#ledger(group.id)
    const replica: LedgerReplica = {
      node: inspected.node.settings.node,
      term,
      last,
      configuration,
      chainAt: (index) => log.chainAt(group.id, index),
    }
    if (before === undefined || before.role !== role || before.term !== term || commit % CHECK_EVERY === 0) core.check()
    if (before === undefined) {
      checkMemory(inspected, group)
      this.#shadow(id, group)
    } else checkProgress(inspected, group, before)
    if (before === undefined || last.index !== before.lastIndex || last.term !== before.lastTerm) ledger.ends(replica)
    if (role === 'leader' && (before?.role !== 'leader' || before.term !== term)) this.#leads(ledger, replica)
    if (commit > (before?.commit ?? 0) && ledger.commits(replica, before?.commit ?? 0, commit)) {
      this.#checkQuorum(group, ledger, { after: before?.commit ?? 0, commit })
    }
    if (core.persistedIndex > onDisk(inspected, group.id)) {
      throw new Violation(
        `${id} takes entry ${core.persistedIndex} of group ${group.id} for durable, but its disk confirmed ${log.durable(group.id).last}`,
      )
    }
    this.#checkApplied(id, group, before)
    if (before !== undefined) this.#cover(group, before)
    // A snapshot comes without a damaged piece if its sender reaches no other replica that has the piece.
    const hasInstalled = before !== undefined && core.first.index > before.first && core.first.index > before.applied
    if (hasInstalled && core.leader !== undefined && this.#damaged.has(core.leader)) this.#damaged.add(id)
    this.#seen.set(group, seenOf(group))
  }

  #shadow(id: NodeId, { id: group, machine }: Group): void {
    const report = (broken: string): void => {
      // A crash ends the node in the middle of an entry, if the entry needs a value that lies on the disk.
      if (this.#running.has(id)) this.#broken ??= `${id}, group ${group}: ${broken}`
    }
    for (const [number, shard] of machine.shards) {
      const hasInterval = number >= this.#hashed
      this.corrections.watch(shard)
      new Shadow(shard, hashText(id) % 97, report, { ...this.#limits, hasInterval })
    }
  }

  #leads(ledger: Ledger, replica: LedgerReplica): void {
    ledger.leads(replica)
    this.elections.push({ group: ledger.group, at: this.#clock.now() })
    ledger.voted(replica.node, replica.term, replica.node)
    for (const { id, node } of this.#running.values()) {
      const other = node.groups.get(ledger.group)
      if (id !== replica.node && other?.isLeader) this.#coverage.reached('two-leaders-at-once')
    }
  }

  #checkApplied(id: NodeId, group: Group, before: Seen | undefined): void {
    const { applied } = group
    const { decided } = this.#ledger(group.id)
    if (group.isLeader && group.core.termAt(group.core.commit) === group.core.term) this.#forgotten.delete(group.id)
    if (applied.index > decided && !this.#forgotten.has(group.id)) {
      throw new Violation(`${id} applied ${applied.index} of group ${group.id}, committed is ${decided}`)
    }
    const isDue = Math.floor(applied.index / DIGEST_EVERY) > Math.floor((before?.applied ?? 0) / DIGEST_EVERY)
    if (isDue && !this.#isUnreadable(id, group) && !this.#hasLostValues(id, group))
      this.#ledger(group.id).digests(id, applied.index, group.machine.digest())
  }

  /** Whether a fault has cost the only replica of a group some values, which it had at the same index before. */
  #hasLostValues(id: NodeId, { machine, isAlone }: Group): boolean {
    if (!isAlone || !this.#decayed.has(id)) return false
    const [frozen, lost] = [machine.freeze(), new Set<unknown>()]
    digestOf(frozen.chunks(undefined, (key) => lost.add(key)))
    frozen.release()
    return lost.size > 0
  }

  /** Whether a fault has damaged a cold block of a replica. A node reads no blocks at its start, so it may not know yet. */
  #isUnreadable(id: NodeId, { machine }: Group): boolean {
    if (!this.#decayed.has(this.#running.get(id)?.node.settings.node ?? id)) return false
    const frozen = machine.freeze()
    try {
      digestOf(frozen.chunks())
      return false
    } catch (error) {
      if (isDamagedBlock(error)) return true
      throw error
    } finally {
      frozen.release()
    }
  }

  /**
   * Checks that a committed entry is on the disks of a majority. If entries after `after` have begun a change of
   * members, a majority of the old voters must have it, too: they may still elect a leader that does not know it.
   */
  #checkQuorum(group: Group, ledger: Ledger, entries: { readonly after: LogIndex; readonly commit: LogIndex }): void {
    const { core } = group
    const { after, commit } = entries
    const { index, configuration } = core.configurationAt(commit)
    this.#checkMajority(group, ledger, { commit, voters: configuration.incoming })
    if (configuration.outgoing.length === 0 || index <= Math.max(after, core.first.index)) return
    this.#checkMajority(group, ledger, { commit: index, voters: configuration.outgoing })
    this.#coverage.reached('members-changed')
  }

  /** Checks that a majority of the voters has the entry on disk. The disks of stopped nodes count, too. */
  #checkMajority(
    group: Group,
    ledger: Ledger,
    { commit, voters }: { readonly commit: LogIndex; readonly voters: readonly NodeId[] },
  ): void {
    const holds = (voter: NodeId): boolean => {
      // A voter with an older copy of its disk counts as a holder: it does not vote until it has the entry again.
      if (this.#outdated.has(voter)) return true
      // A voter may have confirmed the entry just before its disk was lost. A new disk has no vote.
      if ((this.#lost.get(voter)?.get(group.id) ?? 0) >= commit) return true
      const running = this.#running.get(voter)
      if (running === undefined) return (this.#reach.get(voter)?.get(group.id) ?? 0) >= commit
      const isThere = onDisk(running, group.id) >= commit
      return isThere && ledger.has({ chainAt: (index) => running.log.chainAt(group.id, index) }, commit)
    }
    const holders = voters.filter((voter) => holds(voter) || this.#twins.get(voter)?.some(holds) === true)
    if (holders.length * 2 <= voters.length) {
      throw new Violation(
        `entry ${commit} of group ${group.id} is committed, but only on the disks of: ${holders.join(', ') || 'no node'}`,
      )
    }
  }

  #checkMessage(inspected: Inspected, to: NodeId, group: GroupId, message: RaftMessage): void {
    const { id, node, log } = inspected
    const durable = log.durable(group)
    if (message.type === 'vote-reply' && message.granted) {
      this.#ledger(group).voted(node.settings.node, message.term, to)
      const isThere = durable.term > message.term || (durable.term === message.term && durable.vote === to)
      if (!isThere)
        throw new Violation(`${id} voted for ${to} in term ${message.term} of group ${group} before its disk knew`)
    }
    // Check only confirmations of the present term: one of an older term may be sent after its entries were replaced.
    const isCurrent = message.term === node.groups.get(group)?.core.term
    if (message.type === 'append-reply' && message.accepted && isCurrent && onDisk(inspected, group) < message.match) {
      throw new Violation(`${id} confirmed entry ${message.match} of group ${group}, its disk only ${durable.last}`)
    }
  }

  #cover({ core }: Group, before: Seen): void {
    if (before.role === 'leader' && core.role !== 'leader' && core.term === before.term) {
      this.#coverage.reached('leader-deposed-by-no-quorum')
    }
    if (core.first.index <= before.first) return
    this.#coverage.reached(core.first.index > before.lastIndex ? 'snapshot-installed' : 'snapshot-taken')
  }

  #ledger(group: GroupId): Ledger {
    return this.#ledgers.getOrInsertComputed(group, () => new Ledger(group, this.#coverage))
  }
}

/** Whether a node has stopped a replica, because it has found a damaged block in it. */
function hasGivenUp({ failure }: Group): boolean {
  return failure?.details.isInSnapshot === true
}

/** Checks that a replica starts with the term and the vote on its disk. */
function checkMemory({ id, log }: Inspected, { id: group, core }: Group): void {
  const kept = log.recovered.get(group)
  if (kept === undefined) return
  const isForgotten = core.term === kept.term && kept.vote !== undefined && core.vote !== kept.vote
  if (core.term < kept.term || isForgotten) {
    throw new Violation(
      `${id} starts in term ${core.term} of group ${group} with a vote for ${core.vote}, its disk has kept term ${kept.term} and ${kept.vote}`,
    )
  }
}

/** Checks that terms do not decrease, and that a leader commits only entries of its own term (Raft paper, figure 8). */
function checkProgress({ id }: Inspected, { id: group, core }: Group, before: Seen): void {
  const { term, commit, role } = core
  if (term < before.term) throw new Violation(`${id} went back from term ${before.term} to ${term} in group ${group}`)
  const hasCounted = role === 'leader' && before.role === 'leader' && before.term === term && commit > before.commit
  if (hasCounted && core.termAt(commit) !== term) {
    throw new Violation(`${id} leads term ${term} and counted entry ${commit} of group ${group}, of an older term`)
  }
}

/** Returns the last index that a node has on disk. An installed snapshot is durable before the log knows of it. */
function onDisk({ node, log }: Inspected, group: GroupId): LogIndex {
  return Math.max(log.durable(group).last, node.groups.get(group)?.core.first.index ?? 0)
}

function seenOf({ core, applied }: Group): Seen {
  const { role, term, commit, last, first } = core
  return { role, term, commit, lastIndex: last.index, lastTerm: last.term, applied: applied.index, first: first.index }
}

function checkPiece(id: NodeId, { id: group, machine }: Group, piece: Piece): void {
  if (machine.readPiece(piece) !== undefined) return
  throw new Violation(`${id} lacks the piece at ${piece.offset} of payload ${piece.upload} of group ${group}`)
}

/** The most bytes of an empty table, which still stores its counters, and for a day the newest tokens of up to 14 locks. */
const COUNTERS_BYTES = 640

/** The beginning of the names of maps that are never deleted: they have the results of `once` and latches. */
const REMEMBERED = 'troupe/'

/** Describes each kind of data that is left in a snapshot, such as `'3 pieces'`. */
function leftoverOf(machine: Machine): readonly string[] {
  const counts = new Map<string, number>()
  const count = (what: string, by = 1): void => void counts.set(what, (counts.get(what) ?? 0) + by)
  const reader = new SnapshotReader({
    header() {},
    // Ignore idle sessions, which are removed when the next client arrives.
    session() {},
    expired: () => count('expired sessions'),
    records: (map, { length }) => {
      if (!map.startsWith(REMEMBERED)) count(`records of map ${map}`, length)
    },
    section(type, section) {
      count(`bytes of ${nameOf(type)}`, section.remaining)
      section.at = section.end
    },
    piece: () => count('pieces'),
  })
  const frozen = machine.freeze()
  for (const chunk of frozen.chunks()) reader.push(chunk)
  reader.finish()
  frozen.release()
  return [...counts]
    .filter(([what, size]) => !(what.startsWith('bytes') && size <= COUNTERS_BYTES))
    .map(([what, size]) => `${size} ${what}`)
}

function nameOf(type: number): string {
  return Object.entries(TABLE).find(([, number]) => number === type)?.[0] ?? `table ${type}`
}
