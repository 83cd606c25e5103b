/** `troupe`: everything an application needs. */

export type { ActorInfo, ActorState, ProgramActors } from '../api/actor/inspect/census.ts'
export type { MachineCalls, MachineDefinition, MachineOptions, MachineSelf } from '../api/actor/machine/definition.ts'
export { defineMachine } from '../api/actor/machine/definition.ts'
export type { EventSource, MachineEvent } from '../api/actor/machine/machine.ts'
export type { ActorCallOptions, ActorRef, Calls, Casts, Handlers } from '../api/actor/process/actor-ref.ts'
export type { HandlersOf, ProcessBody, Spawnable } from '../api/actor/process/definition.ts'
export type { ExitReason } from '../api/actor/process/exit-reason.ts'
export type { LostMessages } from '../api/actor/process/lost-messages.ts'
export type { MailboxOptions } from '../api/actor/process/mailbox.ts'
export { DownSignal, ExitSignal } from '../api/actor/process/notice.ts'
export { ActorRequest, ProcessSelf } from '../api/actor/process/plain.ts'
export type { ActorMonitor, Self } from '../api/actor/process/self.ts'
export type { RegistryKey, SpawnOptions } from '../api/actor/process/spawn.ts'
export type { RegistryCalls, RegistryDefinition, RegistryEntry } from '../api/actor/registry/definition.ts'
export { defineRegistry } from '../api/actor/registry/definition.ts'
export type { ActorGroup, GroupChange, GroupMember, GroupMembership } from '../api/actor/remote/group.ts'
export type { ProgramInfo } from '../api/actor/remote/peers.ts'
export type { ActorDefinition, ActorOptions } from '../api/actor/server/definition.ts'
export { defineActor } from '../api/actor/server/definition.ts'
export type { ActorSelf, Caller, Step } from '../api/actor/server/self.ts'
export type { Child, ChildOptions, Restart } from '../api/actor/supervisor/child.ts'
export type { SupervisorCalls, SupervisorDefinition, SupervisorOptions } from '../api/actor/supervisor/definition.ts'
export { defineSupervisor } from '../api/actor/supervisor/definition.ts'
export type {
  DynamicSupervisorCalls,
  DynamicSupervisorDefinition,
  DynamicSupervisorOptions,
} from '../api/actor/supervisor/dynamic.ts'
export { defineDynamicSupervisor } from '../api/actor/supervisor/dynamic.ts'
export { definePartitions, partitionOf } from '../api/actor/supervisor/partition.ts'
export type { AutoShutdown, ChildState, Strategy } from '../api/actor/supervisor/supervisor.ts'
export type { AgentCalls, AgentDefinition } from '../api/actor/task/agent.ts'
export { defineAgent } from '../api/actor/task/agent.ts'
export type { TaskCalls, TaskDefinition } from '../api/actor/task/task.ts'
export { defineTask } from '../api/actor/task/task.ts'
export type { CacheLimits, CacheOptions } from '../api/data/cache/cache-options.ts'
export { crdt } from '../api/data/crdt/catalogue.ts'
export type {
  CounterDraft,
  Crdt,
  CrdtCodec,
  CrdtFields,
  CrdtParts,
  CrdtTarget,
  FieldDrafts,
  FieldValues,
  FlagDraft,
  MapDraft,
  RegisterDraft,
  SetDraft,
  SetElement,
} from '../api/data/crdt/crdt.ts'
export type { YjsDraft, YjsModule } from '../api/data/crdt/yjs.ts'
export type { Barrier, Latch } from '../api/data/lock/barrier.ts'
export type { CampaignOptions, ObserveOptions, Office } from '../api/data/lock/election.ts'
export type { Lease, Lock, LockOptions, LockPlace, LockState, ReadWriteLockOptions } from '../api/data/lock/lock.ts'
export { readSequencer } from '../api/data/lock/lock.ts'
export type {
  ConflictingValue,
  CrdtMap,
  CrdtMapDefinition,
  EventualCallOptions,
  EventualCalls,
  EventualChangeOptions,
  EventualDefinition,
  EventualDeletion,
  EventualGetOptions,
  EventualMap,
  EventualMapChange,
  EventualMapDefinition,
  EventualMapEntry,
  EventualMapOptions,
  EventualMapScanOptions,
  EventualMapWatchOptions,
  EventualResult,
  EventualSchemaOptions,
  EventualSetOptions,
  EventualValue,
  EventualValues,
  EventualWriteOptions,
  KeepBothMap,
  KeepBothMapDefinition,
  MapConflict,
  MergeFunction,
} from '../api/data/map/eventual-map.ts'
export type { Lifetime } from '../api/data/map/expiry.ts'
export type { Feeding, FeedOption, FeedTarget } from '../api/data/map/feed.ts'
export type {
  AnyMapOptions,
  GetOptions,
  IncrementOptions,
  ManyWriteOptions,
  MapChange,
  MapDefinition,
  MapEntry,
  MapOptions,
  MapScanOptions,
  MapSchemaOptions,
  MapWatchOptions,
  PaxosMapDefinition,
  PaxosMapOptions,
  PaxosSchemaOptions,
  RememberOptions,
  SchemaOption,
  SelfFitting,
  SwapOptions,
  TroupeMap,
  UpdateOptions,
  Versioned,
} from '../api/data/map/map.ts'
export { defineMap } from '../api/data/map/map.ts'
export type {
  LeaderWriteOptions,
  MapReadOptions,
  MapWriteOptions,
  ReceiptOption,
  WithReceipt,
} from '../api/data/map/map-options.ts'
export type { PaxosGetOptions, PaxosMap, PaxosScanOptions, PaxosWriteOptions } from '../api/data/map/paxos-map.ts'
export type { RateLimiter, RateLimitOptions, TakeOptions } from '../api/data/rate-limit.ts'
export type { InputOf, OutputOf, SchemaIssue, SchemaResult, StandardSchema } from '../api/data/schema.ts'
export type {
  AfterRules,
  JsonFitting,
  Jsonified,
  JsonifiedItem,
  JsonifiedParts,
  JsonOptions,
  ValuesOption,
} from '../api/data/values.ts'
export type { EntityCollection, EntityIdsOptions, InspectedEntity } from '../api/entity/definition/collection.ts'
export { defineEntity, type EntityOptions, type HandlerValues } from '../api/entity/definition/define.ts'
export type {
  EntityCall,
  EntityCalls,
  EntityDefinition,
  EntityHandle,
  EntityHandlers,
  EntitySelf,
  EntityView,
  TimerFailure,
  TimerMessage,
  TimerOptions,
} from '../api/entity/definition/entity.ts'
export type { DeepReadonly, DefinedSelf, InputFit, TimerFit } from '../api/entity/definition/timer-types.ts'
export type { WorkCounts } from '../api/message/activity.ts'
export type { Around, HandledWork } from '../api/message/around.ts'
export type { FailureRecord } from '../api/message/failure-record.ts'
export type { ChildOutcome, FlowChildOptions, FlowChildren, FlowOptions } from '../api/message/flow.ts'
export type {
  FinishedMessage,
  HistoryLimits,
  HistoryOptions,
  HistoryRules,
  QueueEvent,
  QueueEventDetails,
  QueueEventOptions,
} from '../api/message/history.ts'
export type { DeadLetterFilter, DeadLetterOptions, DeadLetterProgress } from '../api/message/queue/dead-letters.ts'
export type { InspectedQueueMessage, MessageName } from '../api/message/queue/inspected-message.ts'
export type {
  AcknowledgeOptions,
  PeekOptions,
  ReceivedMessage,
  ReceiveOptions,
  RedriveOptions,
  StatsOptions,
  TroupeQueue,
} from '../api/message/queue/troupe-queue.ts'
export type {
  AnyQueueOptions,
  DeduplicateOptions,
  PerKeyOptions,
  QueueDefinition,
  QueueMessage,
  QueueOptions,
  QueueRate,
  QueueResultOptions,
  QueueSchemaOptions,
  SendOptions,
} from '../api/message/queue.ts'
export { defineQueue } from '../api/message/queue.ts'
export type { ExponentialDelayOptions, JitterOptions, LinearDelayOptions, RetryPolicy } from '../api/message/retry.ts'
export { exponentialDelay, fixedDelay, linearDelay } from '../api/message/retry.ts'
export type { BackfillRange, TriggerOptions } from '../api/message/schedule/manual-firings.ts'
export type { NextFiringsOptions } from '../api/message/schedule/next-firings.ts'
export type {
  CalendarDay,
  CalendarTime,
  ScheduleOptions,
  ScheduleState,
  ScheduleTime,
  Weekday,
} from '../api/message/schedule/schedule.ts'
export type { SignalledWorkflow, SignalRun } from '../api/message/signal-run.ts'
export type {
  DeleteGroupOptions,
  PatternSubscribeOptions,
  PeekedRecords,
  PublishOptions,
  TableView,
  TopicBatch,
  TopicDefinition,
  TopicOptions,
  TopicPeekOptions,
  TopicRecord,
  TopicSchemaOptions,
  TopicSubscribeOptions,
  TroupeTopic,
  UnreadRecord,
} from '../api/message/topic.ts'
export { defineTopic } from '../api/message/topic.ts'
export type {
  BatchContext,
  BatchHandler,
  BatchWorkOptions,
  DrainResult,
  FailedMessage,
  Handler,
  HandlerContext,
  Worker,
  WorkOptions,
} from '../api/message/worker/handler.ts'
export type { DeadLetter, DeadLetterHandler, DeadLetterWorkOptions } from '../api/message/worker/notice-worker.ts'
export type { TroupeActors } from '../api/runtime/actors.ts'
export type { NamedMap, TroupeCluster } from '../api/runtime/cluster.ts'
export type { Converted, Convertible, ConvertOptions } from '../api/runtime/conversion/convert.ts'
export type { ConversionProgress } from '../api/runtime/conversion/copy.ts'
export type { WorkDueResult } from '../api/runtime/due-work.ts'
export type { Health, RetireOptions } from '../api/runtime/health.ts'
export type { ActivateOptions, Leadership, RemoveNodeOptions } from '../api/runtime/members.ts'
export type { ChangeMovesOptions, MovesOptions } from '../api/runtime/moves.ts'
export type { Events, EventsOptions, NodeReport, NodesOptions } from '../api/runtime/nodes.ts'
export type { Durability, EngineMode, LogFormat, ReadProof, Trigger } from '../api/runtime/option-table.ts'
export type { DriverOptions, DriversOptions, LogOptions, OpenOptions, ServerOptions } from '../api/runtime/options.ts'
export type { TroupeSchedules } from '../api/runtime/schedules.ts'
export type { OrderedMap, PlaceOptions, TenantPlacement } from '../api/runtime/shards.ts'
export type { DrainOptions, MetricsOptions, MetricsText, TraceOptions, Troupe } from '../api/runtime/troupe.ts'
export type {
  Carried,
  Consuming,
  FacetNeeds,
  FeatureOptions,
  LackedOptions,
  TroupeWith,
  WithoutOptions,
} from '../api/runtime/troupe-with.ts'
export type { Transaction } from '../api/transaction/run.ts'
export type { TransactionScanOptions } from '../api/transaction/scan.ts'
export type { TenantTransaction } from '../api/transaction/transaction.ts'
export { type AnyWorkflowOptions, defineWorkflow, type OptionsArgument } from '../api/workflow/definition/define.ts'
export type {
  DeletedRuns,
  ForkOptions,
  QueryArguments,
  RunEvent,
  RunFilter,
  RunHandle,
  RunListOptions,
  RunRetryOptions,
  RunSelection,
  RunSignalOptions,
  RunState,
  RunStatus,
  RunStreamEntry,
  RunStreamOptions,
  RunSummary,
  RunWatchOptions,
  SignalArguments,
  StartOptions,
  TroupeWorkflow,
  TroupeWorkflows,
  WorkflowSummary,
  WorkflowSummaryOptions,
} from '../api/workflow/definition/handle.ts'
export type { RunRequest, RunRequestOptions } from '../api/workflow/definition/request.ts'
export { defineQuery, defineUpdate } from '../api/workflow/definition/request.ts'
export type { Stored, StoredArray, StoredObject } from '../api/workflow/definition/stored.ts'
export type {
  AnySignals,
  ChildArguments,
  ChildRun,
  ChildRunOptions,
  Continuation,
  ErrorClass,
  RaceMembers,
  RaceWinner,
  ReceivedSignals,
  RunLabels,
  RunScope,
  SentSignals,
  SignalSchemas,
  SignalValue,
  StepContext,
  StepOptions,
  UndoContext,
  WorkflowDefinition,
  WorkflowLimit,
  WorkflowLimits,
  WorkflowOptions,
  WorkflowRun,
} from '../api/workflow/definition/workflow.ts'
export type { Duration } from '../base/duration.ts'
export type { CodedError, ErrorCode, ErrorDetails, IfAnyError, Outcome } from '../base/error.ts'
export { isTroupeError, TroupeError } from '../base/error.ts'
export type { DetailsByCode } from '../base/error-details.ts'
export type { Random } from '../base/random.ts'
export type { Millis, Timer, WallMillis } from '../base/time.ts'
export type { Unchecked } from '../base/unchecked.ts'
export type {
  Acceptance,
  Accepted,
  BackupStatus,
  CallOptions,
  ClusterStatus,
  ConsumerStatus,
  CriticalZone,
  DeathReason,
  DeduplicationMode,
  ExpiryOptions,
  Feature,
  Fence,
  GroupOffsets,
  GroupStatus,
  IfDead,
  KeyRange,
  MapLimit,
  MemberStatus,
  MessageHolder,
  MessageState,
  MissingShard,
  NamedQueue,
  NamedQueueStats,
  NamedTopic,
  OnPartition,
  OperationOutcome,
  Overflow,
  PartitionStatus,
  Position,
  Published,
  QueueHold,
  QueueOrder,
  QueueRules,
  QueueStats,
  Receipt,
  Revision,
  Sent,
  SkippedRecords,
  TopicRules,
  Verdict,
  WriteOptions,
  Written,
} from '../contract/contract.ts'
export type {
  CombinedDriver,
  Drivers,
  EngineOfData,
  FacetsOfData,
  FacetsOfEngine,
} from '../contract/middleware/drivers.ts'
export type {
  FinishedMove,
  KeyMove,
  MovePlan,
  PlannedMove,
  ReplicaMove,
} from '../contract/model/moves.ts'
export type { ThreadContext, ThreadHandler } from '../platform/handler/in-thread.ts'
export { inThread } from '../platform/handler/in-thread.ts'
export type { SlowDownOptions } from '../platform/handler/slow-down.ts'
export { slowDown } from '../platform/handler/slow-down.ts'
export { nextFirings } from '../platform/next-firings.ts'
export type { Opened, OpenHooks } from '../platform/open.ts'
export type { SignalOptions } from '../platform/signals.ts'
export { handleSignals } from '../platform/signals.ts'
export type { WorkDueOptions } from '../platform/work-due.ts'
export type { LogEvent, LogLevel } from '../telemetry/log/event.ts'
export type { Logger } from '../telemetry/log/logger.ts'
export type {
  BusyKey,
  CertificateFacts,
  DiskFacts,
  NodeFacts,
} from '../telemetry/node/facts.ts'
export type { MemoryDriverOptions } from '../testing/memory/memory.ts'
export { open, openNow, workDue } from '../tool/open.ts'
// The type of a driver, and its parts. An application needs them to declare a driver, and `troupe/driver` has all others.
export type { BrokerLack, Connection, FacetDriver, Facets } from './driver.ts'
export { memoryDriver } from './testing/memory.ts'
