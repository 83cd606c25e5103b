/**
 * The figures that a node reports about the shards that it leads. Each shard has one leader, so the cluster counts each
 * message once.
 */

import type { Millis } from '../../base/time.ts'

/** How many messages of a queue are in each state. */
export interface QueueCounts {
  readonly waiting: number
  readonly delayed: number
  readonly leased: number
  readonly dead: number
}

/**
 * Counts the messages of a queue that this node has handled as the leader of their shard, since it started. Only for
 * metrics: no snapshot has it.
 */
export interface QueueTraffic {
  sent: number
  acknowledged: number
  failed: number
}

/** A queue's messages in the shards of one node. */
export interface QueueMeasures extends QueueCounts, Readonly<QueueTraffic> {
  /** The name of the measured queue. */
  readonly queue: string
  /** How long the oldest waiting message has waited; absent if that takes too long to find out. */
  readonly oldestMs?: Millis
}

export interface ShardMeasures {
  /** The number of the measured shard; `'meta'` for the group that agrees on the shard map. */
  readonly shard: number | 'meta'
  /** The index of the last log entry that is on a majority of the replicas. Its growth is the rate of entries. */
  readonly commitIndex: number
  /** The entries of the log that no snapshot has replaced yet. */
  readonly logEntries: number
  /** The transactions that hold keys of the shard, and the writes that wait for them. */
  readonly intents?: number
}

export interface NodeMeasures {
  /** The name of the measured node. */
  readonly node: string
  /** How many shards have no leader, as far as this node knows. */
  readonly leaderless: number
  /** The measurements of the shards that the node leads. */
  readonly shards: readonly ShardMeasures[]
  /** The queues with the most messages, each by name. */
  readonly queues: readonly QueueMeasures[]
  /** All queues that are not in `queues`, counted together. */
  readonly otherQueues: QueueCounts
  /** How many queues are not in `queues`. */
  readonly omittedQueues?: number
  /** The consumer groups that are furthest behind, named as `topic/group`. Other nodes may lead their partitions. */
  readonly groups: readonly string[]
  /** How many consumer groups are not in `groups`. */
  readonly omittedGroups?: number
}
