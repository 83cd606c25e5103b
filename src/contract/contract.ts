/**
 * The driver contract: what the API of Troupe requires of an engine, in one small facet for each kind of use.
 * `troupe/driver` exports all of it.
 */

export type { SpanKind, SpanRecord, StageTimes, TraceContext, TracedCall } from '../telemetry/span.ts'
export type { AtomicOperations, Counted, CountOptions, Demand, Rate, Verdict } from './facet/atomics.ts'
export type {
  CallOptions,
  ExpiryOptions,
  Fence,
  OperationOutcome,
  PolledIterator,
  Receipt,
  Revision,
  TracedOptions,
} from './facet/call.ts'
export type {
  BrokerLack,
  Connection,
  ConnectOptions,
  Emulation,
  FacetDriver,
  FacetName,
  Facets,
  Feature,
} from './facet/driver.ts'
export type {
  Dot,
  EventualCount,
  EventualEntry,
  EventualFound,
  EventualItem,
  EventualKeyChange,
  EventualKind,
  EventualMaps,
  EventualOptions,
  EventualReadOptions,
  EventualScanOptions,
  EventualStep,
  EventualTimedWrite,
  EventualWatchOptions,
  EventualWrite,
  EventualWritten,
  Stamp,
  WarrantOptions,
  WarrantScope,
} from './facet/eventual.ts'
export type { Expiry, FillOptions, MapLimit } from './facet/expiry.ts'
export type { EndOfChild, Flows, IfDead, OutgoingChild, OutgoingFlow, QueuedMessage } from './facet/flow.ts'
export type { AcquireOptions, Elections, Hold, LeaseHold, Leases, LockStatus, Locks } from './facet/lock.ts'
export type {
  Absent,
  Accepted,
  AckOptions,
  Change,
  ChangedKeys,
  ChangedKeysOptions,
  FedMap,
  KeyRange,
  KeyReadOptions,
  MapFeed,
  MapMark,
  Maps,
  MissingShard,
  OnPartition,
  ReadLevel,
  ReadOptions,
  ScannedEntry,
  ScanOptions,
  StoredValue,
  Watches,
  WatchOptions,
  WriteOptions,
  Written,
} from './facet/map.ts'
export type {
  ChangedPlaces,
  MarkSubject,
  Migration,
  MigrationMark,
  MovedHold,
  MovedItem,
  MovedKey,
  MovedMessage,
  MovedParent,
  MovedQueue,
  MovedWindow,
  PauseOptions,
  QueueSize,
} from './facet/migration.ts'
export type { GroupLag, Measures, Nodes, QueueLength, SpanExchange } from './facet/nodes.ts'
export type { Membership, Peer, PeerHandler, Peers } from './facet/peers.ts'
export type {
  ConsumeOptions,
  DeathReason,
  DeduplicationMode,
  Delivered,
  Delivery,
  Effect,
  LargePayload,
  NamedQueue,
  OutgoingEffect,
  OutgoingMessage,
  Queues,
  Sent,
} from './facet/queue.ts'
export type {
  InspectedMessage,
  MessageHolder,
  MessageState,
  Messages,
  NamedQueueStats,
  PeekRange,
  QueueAdmin,
  QueueHold,
  QueueStats,
  RedriveFilter,
} from './facet/queue-admin.ts'
export type { RegisterScanOptions, Registers, RegisterWriteOptions } from './facet/registers.ts'
export type { ScheduleRule, ScheduleStatus, Schedules } from './facet/schedule.ts'
export type {
  GroupOffsets,
  NamedTopic,
  OutgoingRecord,
  PartitionStatus,
  Position,
  Published,
  ReadRecord,
  RecordBatch,
  RecordName,
  RecordRange,
  SkippedRecords,
  SubscribeOptions,
  TopicAdmin,
  Topics,
} from './facet/topic.ts'
export type {
  Expectation,
  Hunk,
  Place,
  RangeExpectation,
  Reserved,
  Shards,
  TransactionEffect,
  Transactions,
  Turn,
} from './facet/transaction.ts'
export type { BackupStatus } from './model/backup.ts'
export type { NodeMeasures, QueueCounts, QueueMeasures, QueueTraffic, ShardMeasures } from './model/measures.ts'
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
