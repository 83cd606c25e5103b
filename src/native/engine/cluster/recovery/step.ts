/** The steps that `troupe recover` asks of the remaining nodes of a running cluster. Steps and answers travel as JSON. */

import type { GroupId, NodeId } from '../../../../base/identity.ts'
import type { KeyInterval } from '../../../../base/key/key-interval.ts'
import type { WallMillis } from '../../../../base/time.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Ticket } from '../../../format/command/intent.ts'
import type { Level } from '../../../format/command/level.ts'
import type { Ranges } from '../../../format/sharding/ranges.ts'
import type { LogPosition, Term } from '../../protocol/core.ts'
import type { Configuration } from '../../protocol/raft/message.ts'
import type { MemberList } from '../../wire/member.ts'
import type { RecoveryRecord } from '../group/meta.ts'
import type { Inquiry } from './audit.ts'
import type { Missed } from './findings.ts'

/** Each step can be repeated. A node answers false if it has not finished the step, or cannot take it now. */
export type RecoveryStep =
  /** Changes nothing, and returns a {@link Survey}. */
  | { readonly type: 'survey' }
  /** Changes nothing, and returns the first {@link Page} of the answer to the inquiry. */
  | { readonly type: 'examine'; readonly group: GroupId; readonly inquiry: Inquiry }
  /** Returns a further page of the node's last answer. */
  | { readonly type: 'page'; readonly answer: number; readonly from: number }
  /** Makes the node refuse these members for good, if its list of members still has this version. */
  | { readonly type: 'exclude'; readonly nodes: readonly string[]; readonly version: number }
  /** Lets the leader of the meta group store its list of members, and the record. */
  | { readonly type: 'record'; readonly record: RecoveryRecord }
  /** Lets a shard refuse to commit the transactions with tickets up to these. */
  | { readonly type: 'give-up'; readonly group: GroupId; readonly shard: number; readonly tickets: readonly Ticket[] }
  /** Lets the leader of a range shard give it the keys that the shard map of this epoch names. */
  | { readonly type: 'assign'; readonly group: GroupId; readonly epoch: number }
  | TakeOver

/** Makes the node's replica the only voter of its group, if its log still ends at `last`. */
export interface TakeOver {
  readonly type: 'take-over'
  readonly group: GroupId
  readonly last: LogPosition
  /** The latest term of any remaining replica. */
  readonly term: Term
  readonly now: WallMillis
  readonly missed: readonly Missed[]
  /** As in `give-up`. */
  readonly tickets: readonly Ticket[]
}

/** A part of the JSON text of an answer, which may be too long for one frame. */
export interface Page {
  /** The random number of the answer. */
  readonly answer: number
  readonly text: string
  readonly isLast: boolean
}

export interface SurveyedReplica {
  readonly node: NodeId
  readonly group: GroupId
  readonly term: Term
  readonly last: LogPosition
  readonly configuration: Configuration
  /** Only a `'whole'` replica votes. A `'partial'` one was still copying its group, or has lost entries. */
  readonly state: 'whole' | 'partial' | 'failed'
  /** Whether it leads, and has executed everything that was committed before. */
  readonly isServing: boolean
  /** The present date of each of its shards, which need not follow the node's clock, and the lead of their time. */
  readonly calendars: readonly { readonly date: LeaderMicros; readonly lead: LeaderMicros }[]
  /** The keys of a range shard, and whether they fit the shard map. */
  readonly owned: readonly KeyInterval[]
  readonly fits: boolean
}

export interface Survey {
  readonly node: NodeId
  readonly now: WallMillis
  readonly level: Level
  readonly list: MemberList
  /** The members that the last recovery has given up. */
  readonly givenUp: readonly string[]
  /** The other members that answer this node. */
  readonly peers: readonly NodeId[]
  /** The epoch of the shard map, its groups with their shards, and its ranges. */
  readonly epoch: number
  readonly groups: readonly (readonly [group: GroupId, shards: readonly number[]])[]
  readonly ranges: Ranges
  readonly areMovesPaused: boolean
  /** The nodes that store the Paxos registers. */
  readonly acceptors: readonly NodeId[]
  readonly replicas: readonly SurveyedReplica[]
}
