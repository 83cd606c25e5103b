/** The state of a cluster and of its queues, as nodes report it and applications get it. */

import { compareKeys } from '../../base/key/key-order.ts'
import type { Millis } from '../../base/time.ts'
import type { BackupStatus } from './backup.ts'

/** The state of the cluster as one node sees it. */
export interface ClusterStatus {
  /** The name of the cluster. */
  readonly cluster: string
  /** The node that gave this answer; undefined for drivers without nodes. */
  readonly answeredBy: string | undefined
  /**
   * The highest level of commands that all members can execute. It rises when the last member has been upgraded.
   * Undefined for drivers without nodes.
   */
  readonly level: number | undefined
  /**
   * How many damaged pieces of large payloads this node has replaced with copies from other replicas. If the number
   * grows, check the node's disk.
   */
  readonly mendedPieces: number
  /** All members, also those that are down. */
  readonly members: readonly MemberStatus[]
  /**
   * Counts the changes of the members: nodes with the same number list the same members. Undefined for drivers without
   * nodes.
   */
  readonly membersVersion?: number
  /**
   * Set while `troupe migrate` bars the whole engine: it fills it from the `other` engine, has frozen it, or has moved its
   * data there. A node without a replica of a shard does not know this.
   */
  readonly migration?: { readonly state: 'filling' | 'frozen' | 'moved'; readonly other: string }
  /** The Raft groups: one for each shard, and the meta group. */
  readonly groups: readonly GroupStatus[]
  /**
   * The calls that succeed at the answering node. Ask a node on each side of a cut network. Undefined for drivers
   * without nodes.
   */
  readonly accepts?: Acceptance
  /**
   * Set while the answering node reaches no majority of the nodes that store the Paxos maps. It names the `missing` nodes,
   * and the first of these `maps` of which it has a copy.
   */
  readonly paxosOutage?: { readonly missing: readonly string[]; readonly maps: readonly string[] }
  /** Whether data is still being copied or loaded, so that the answering node cannot become ready. Undefined means no. */
  readonly awaitsCopy?: boolean
  /** Whether the answering node is getting its own copy of all data, and is not ready meanwhile. Undefined means no. */
  readonly isCopying?: boolean
  /**
   * Set while the answering node meets a `node` of another cluster with the same name. If `prevails`, that cluster is
   * older and serves, so this one is not ready.
   */
  readonly rival?: { readonly node: string; readonly address: string; readonly prevails: boolean }
  /** The zones whose loss would stop a part of the cluster. Undefined if no node has a zone. */
  readonly criticalZones?: readonly CriticalZone[]
  /** The zone whose nodes should lead, by the option of the answering node. Undefined for any zone. */
  readonly leaderZone?: string
  /** The backups that the cluster makes by itself. Undefined if the answering node lacks the option `backup`. */
  readonly backup?: BackupStatus
}

/** A zone without which a part of the cluster has no majority. */
export interface CriticalZone {
  /** The name of the zone. */
  readonly zone: string
  /** The numbers of the shards that need the zone; `'meta'` for the meta group, and `'registers'` for Paxos maps. */
  readonly stops: readonly (number | 'meta' | 'registers')[]
}

/**
 * The calls that a node and those that it reaches can carry out at present. `'some'`: those for some shards, and so for
 * some keys.
 */
export interface Acceptance {
  /** Reads and writes of strongly consistent maps; also calls for queues, topics and locks. */
  readonly strong: 'all' | 'some' | 'none'
  /** Reads of such maps that may be stale: with `read: 'local'` or `onPartition: 'read-stale'`. */
  readonly stale: 'all' | 'some' | 'none'
  /** How old stale reads at this node are, at most. Undefined if the node does not know. */
  readonly staleMs?: Millis
  /** Reads and writes of eventually consistent maps. */
  readonly eventual: boolean
  /** Reads and writes of maps with `consensus: 'paxos'`. */
  readonly paxos: boolean
}

/** A member of the cluster as the answering node sees it. */
export interface MemberStatus {
  /** The name of the member. */
  readonly node: string
  /** The `host:port` at which the other members reach it. */
  readonly address: string
  /** The zone that the node has named with its option `zone`; undefined for none. */
  readonly zone?: string
  /**
   * `'starting'`: the node has started again and serves, but has not caught up with its leaders yet. So it is not known
   * yet whether its data directory is complete. A node that catches up after a full disk has this state, too.
   *
   * `'recovering'`: the node started with an older copy of its data directory, and the other members are bringing it up
   * to date.
   */
  readonly state: 'up' | 'down' | 'starting' | 'recovering'
  /** How many times the node has started; 0 if the answering node has not heard from it. */
  readonly generation: number
  /**
   * `'spare'`: the node is to keep no shard, and forwards calls. `'standby'`: it keeps the data without a vote, as
   * a reserve or while it is away. Undefined for a node with data and a vote.
   */
  readonly role?: 'spare' | 'standby'
  /** Whether the node has announced a graceful stop, and has not started again. Undefined means no. */
  readonly isStopped?: boolean
  /** Whether the node leaves the cluster, as soon as other nodes have its data. Undefined means no. */
  readonly isLeaving?: boolean
  /** Whether the disk of the node is full, so that it leaves new data to the other nodes. Undefined means no. */
  readonly isDiskFull?: boolean
  /** Whether the node refuses writes that need more memory. Undefined means no. */
  readonly isMemoryFull?: boolean
  /**
   * Set while the node is clearly and lastingly slower than another, so that others lead. A write that it led would take
   * `scoreMs`. If only the link to one other node is slow, `peer` names that node.
   */
  readonly slow?: { readonly scoreMs: Millis; readonly peer?: string }
}

/** A Raft group as the answering node sees it. */
export interface GroupStatus {
  /** The number of the group of replicas. */
  readonly group: number
  /** The number of the shard, or `'meta'` for the group that stores which nodes have which shards. */
  readonly shard: number | 'meta'
  /** The first key of a shard that has an interval of keys; undefined for shards of hashed keys. */
  readonly from?: { readonly map: string; readonly key: string }
  /** The first keys of the shard's other intervals, if it has several. */
  readonly further?: readonly { readonly map: string; readonly key: string }[]
  /** The node on which `troupe.cluster.placeTenant` has placed the shard's tenant, which is the part of `from` before the slash. */
  readonly home?: string
  /** The shard from which a new shard still copies its keys. */
  readonly copies?: number
  /** Whether the shard has handed all its keys over in a merge. The next split uses it again. */
  readonly isSpare?: boolean
  /** The node that leads the group; undefined while none is known. */
  readonly leader: string | undefined
  /** The Raft term, which grows with each election. */
  readonly term: number
  /** The nodes that hold a replica of the group. */
  readonly replicas: readonly string[]
  /** The nodes that vote at present. Undefined if these are the `replicas`. */
  readonly voters?: readonly string[]
  /** Set while the group has no majority: the nodes that are up, and have its data. */
  readonly survivors?: readonly string[]
  /**
   * The nodes that still have to give up their vote, and those that still have to get one. A node reports this only
   * while replicas of the group are moving, and only if it has one of them.
   */
  readonly move?: { readonly from: readonly string[]; readonly to: readonly string[] }
  /** The index of the last log entry that is on a majority of the group's replicas. */
  readonly commitIndex: number
  /** The last log entry that the answering node has executed. */
  readonly appliedIndex: number
  /** The last log entry that the answering node has on its disk or in memory. */
  readonly lastIndex: number
  /**
   * Why the replica on the answering node has stopped; absent while it works. Other shards are not affected. Report the
   * message, then upgrade the node or restore its data.
   */
  readonly failure?: string
}

/**
 * Counts the keys of each map.
 *
 * @param names for each key the name of its map
 */
export function sizesOf(names: readonly string[]): readonly MapSize[] {
  const sizes = new Map<string, number>()
  for (const name of names) sizes.set(name, (sizes.get(name) ?? 0) + 1)
  return Array.from(sizes, ([name, keys]) => ({ name, keys })).toSorted((one, other) =>
    compareKeys(one.name, other.name),
  )
}

/** A map with the number of its keys. */
export interface MapSize {
  /** The name with its placement, if it has one: `name` or `name@placement`. */
  readonly name: string
  /** How many keys the map has. */
  readonly keys: number
}

/** A worker or receiver, as the leaders that deliver to it see it. Those with the same name count as one. */
export interface ConsumerStatus {
  /** The name of the worker or receiver, from its option `consumer`. */
  readonly consumer: string
  /** How long ago the consumer last asked for messages, settled one or extended a lease. */
  readonly lastPollMs: Millis
  /** How many unsettled messages the consumer has. */
  readonly unsettled: number
  /** How long the consumer has had its oldest unsettled message; 0 if it has none. */
  readonly oldestUnsettledMs: Millis
}

/** Whether all nodes stop, and will make a last backup. */
export function isLastStop({ backup, members }: ClusterStatus): boolean {
  return backup?.backsUpAtStop === true && members.every(({ state, isStopped }) => isStopped || state === 'down')
}

/** Whether a member answers and votes. A node that is starting does both. */
export function isServing({ state }: Pick<MemberStatus, 'state'>): boolean {
  return state === 'up' || state === 'starting'
}
