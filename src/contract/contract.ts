/** The driver contract: what the API of Troupe requires of an engine, in one small facet for each kind of use. */

export type { SpanKind, SpanRecord, StageTimes, TraceContext, TracedCall } from '../telemetry/span.ts'
export type * from './facet/atomics.ts'
export type * from './facet/call.ts'
export type * from './facet/driver.ts'
export type * from './facet/eventual.ts'
export type * from './facet/expiry.ts'
export type * from './facet/first.ts'
export type * from './facet/flow.ts'
export type * from './facet/lock.ts'
export type * from './facet/map.ts'
export type * from './facet/migration.ts'
export type * from './facet/nodes.ts'
export type * from './facet/peers.ts'
export type * from './facet/queue.ts'
export type * from './facet/queue-admin.ts'
export type * from './facet/registers.ts'
export type * from './facet/schedule.ts'
export type * from './facet/topic.ts'
export type * from './facet/transaction.ts'
export type { BackupStatus } from './model/backup.ts'
export type * from './model/measures.ts'
export type {
  Border,
  LeaderChange,
  LeavingNode,
  MemberChange,
  MemberProgress,
  PlaceChange,
  PlanRequest,
  RangeChange,
} from './model/member.ts'
export type {
  FinishedMove,
  KeyMove,
  MoveChange,
  MovedShard,
  MoveLimits,
  MovePlan,
  PlannedMove,
  ReplicaMove,
} from './model/moves.ts'
export type { Overflow, QueueOrder, QueueRules, TopicRules } from './model/rules.ts'
export type {
  Acceptance,
  ClusterStatus,
  ConsumerStatus,
  CriticalZone,
  GroupStatus,
  MapSize,
  MemberStatus,
} from './model/status.ts'
