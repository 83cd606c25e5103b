/** Declares the answers about the cluster, its nodes and its programs. */

import type { ProgramActors } from '../../../../api/actor/inspect/census.ts'
import type { EngineProfile } from '../../../../contract/convention/profile.ts'
import type { BackupStatus } from '../../../../contract/model/backup.ts'
import type { MovePlan } from '../../../../contract/model/moves.ts'
import type { Acceptance, ClusterStatus, GroupStatus, MemberStatus } from '../../../../contract/model/status.ts'
import type { NodeFacts } from '../../../../telemetry/node/facts.ts'
import type { Gathered, Page } from './basic.ts'

/** `GET /ready`: whether this node has loaded its data, and its calls reach all shards. */
export interface HealthAnswer {
  /** `unavailable`: the node runs, but it reaches no majority of some shard, or it was removed. */
  readonly state: 'starting' | 'ready' | 'unavailable' | 'stopping' | 'failed'
  /** How much of its log a starting node has loaded, from 0 to 1. */
  readonly loaded?: number
  /** Why the node is not ready. */
  readonly reason?: string
  /** The calls that the node accepts: fewer while it is cut off from other nodes. Absent while it starts or stops. */
  readonly accepts?: Acceptance
}

/** `GET /status`: the health of this node, and the problems of the whole cluster. */
export interface StatusAnswer extends HealthAnswer {
  /** Whether writes succeed in all shards. */
  readonly isWritable: boolean
  readonly problems: readonly Problem[]
}

/** `GET /api/cluster`. */
export interface ClusterAnswer extends Gathered {
  readonly cluster: string
  readonly now: number
  /** The node that gave this answer. */
  readonly answeredBy: string
  /** The node of the HTTP server that was asked. Absent if its process has none. */
  readonly servedBy?: string
  /** The URLs at which the HTTP servers of the other nodes listen, by node. */
  readonly consoles?: Readonly<Record<string, string>>
  readonly level: ClusterStatus['level']
  readonly nodes: readonly NodeAnswer[]
  readonly groups: readonly GroupStatus[]
  /** The calls that the answering node and the nodes within its reach accept. Absent if it does not report them. */
  readonly accepts?: Acceptance
  /** The backups that the cluster makes by itself. Absent without the option `backup`. */
  readonly backup?: BackupStatus
  /** The other engines of this server's program, and what they lack. Absent if it has only Troupe's own. */
  readonly engine?: EngineProfile
  /** The moves of data. Absent while the cluster does not tell them. */
  readonly moves?: MovePlan
  /** Problems that somebody should look at, the worst first, such as `NO_QUORUM shard 3`. */
  readonly problems: readonly Problem[]
}

export interface NodeAnswer extends MemberStatus {
  /** Facts that only the node itself knows; absent if the node did not answer. */
  readonly facts?: NodeFacts
}

export interface Problem {
  /** The problem as a code for programs, such as `NO_QUORUM`, `NODE_DOWN`, `EVENT_LOOP_BLOCKED` or `NO_CONSUMER`. */
  readonly code: string
  readonly severity: 'error' | 'warning'
  /** Describes the problem in a sentence with its remedy. */
  readonly message: string
  readonly since: number
}

/** `GET /api/actors`. */
export interface ActorsAnswer extends Gathered {
  readonly programs: readonly ProgramActors[]
}

/** `GET /api/audit`: the newest entries first. */
export interface AuditAnswer extends Page<AuditItem> {
  /** Set during an outage. The answer then has only the entries that this server has not stored yet. */
  readonly isPartial?: boolean
}

/** An action of an operator, or the count of a program's actions in one minute. */
export interface AuditItem {
  readonly time: number
  /** The node that ran the action. */
  readonly node: string
  /** The name of the token. */
  readonly by: string
  /** The route of the action, such as `POST /api/queue/redrive`. */
  readonly action: string
  /** The queue, map, topic, lock, rate limit, workflow or entity that the action was about. */
  readonly name: string
  /** The keys that the action has named, separated by commas, up to 2,000 characters. */
  readonly key?: string
  /** The id of the message, schedule, entity or task. */
  readonly id?: string
  /** The further parameters that say what the action is about, as in `what=dead, to=emails`. */
  readonly selection?: string
  /** How many actions of a program the entry counts. Its `action` or `name` is `*` if they differ in it. */
  readonly count?: number
  /** The id of the run, for an action on a workflow. */
  readonly run?: string
  /** The labels by which an action has selected runs, as in `customer=ann`. */
  readonly labels?: string
  readonly changed?: number
  /** The code of the error if the action has failed. It is `OUTCOME_UNKNOWN` while it runs, or if its node has died. */
  readonly error?: string
}
