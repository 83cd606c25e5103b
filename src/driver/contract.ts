/** The driver contract: what the API of Troupe requires of an engine, in one small facet for each kind of use. */

export type * from '../command/measures.ts'
export type {
  Border,
  LeaderChange,
  LeavingNode,
  MemberChange,
  MemberProgress,
  PlaceChange,
  PlanRequest,
  RangeChange,
} from '../command/member.ts'
export type {
  FinishedMove,
  KeyMove,
  MoveChange,
  MovedShard,
  MoveLimits,
  MovePlan,
  PlannedMove,
  ReplicaMove,
} from '../command/moves.ts'
export type { Overflow, QueueOrder, QueueRules, TopicRules } from '../command/rules.ts'
export type {
  Acceptance,
  ClusterStatus,
  ConsumerStatus,
  GroupStatus,
  MapSize,
  MemberStatus,
} from '../command/status.ts'
export type { SpanKind, SpanRecord, StageTimes, TraceContext, TracedCall } from '../telemetry/span.ts'
export type * from './contract/call.ts'
export type * from './contract/driver.ts'
export type * from './contract/eventual.ts'
export type * from './contract/feature.ts'
export type * from './contract/first.ts'
export type * from './contract/flow.ts'
export type * from './contract/lock.ts'
export type * from './contract/map.ts'
export type * from './contract/measures.ts'
export type * from './contract/nodes.ts'
export type * from './contract/peers.ts'
export type * from './contract/queue.ts'
export type * from './contract/queue-admin.ts'
export type * from './contract/registers.ts'
export type * from './contract/schedule.ts'
export type * from './contract/spans.ts'
export type * from './contract/topic.ts'
export type * from './contract/transaction.ts'
