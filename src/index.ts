/** `troupe`: everything an application needs. */

export type { ActorInfo, ActorState, ProgramActors } from './actor/inspect/census.ts'
export type { MachineCalls, MachineDefinition, MachineOptions, MachineSelf } from './actor/machine/definition.ts'
export { defineMachine } from './actor/machine/definition.ts'
export type { EventSource, MachineEvent } from './actor/machine/machine.ts'
export type {
  ActorCallOptions,
  ActorRef,
  Calls,
  Casts,
  Handlers,
} from './actor/process/actor-ref.ts'
export type { HandlersOf, ProcessBody, Spawnable } from './actor/process/definition.ts'
export type { ExitReason } from './actor/process/exit-reason.ts'
export type { LostMessages } from './actor/process/lost-messages.ts'
export type { MailboxOptions } from './actor/process/mailbox.ts'
export { DownSignal, ExitSignal } from './actor/process/notice.ts'
export { ActorRequest, ProcessSelf } from './actor/process/plain.ts'
export type { ActorMonitor, Self } from './actor/process/self.ts'
export type { RegistryKey, SpawnOptions } from './actor/process/spawn.ts'
export type { RegistryCalls, RegistryDefinition, RegistryEntry } from './actor/registry/definition.ts'
export { defineRegistry } from './actor/registry/definition.ts'
export type { ActorGroup, GroupChange, GroupMember, GroupMembership } from './actor/remote/group.ts'
export type { ProgramInfo } from './actor/remote/programs.ts'
export type { ActorDefinition, ActorOptions } from './actor/server/definition.ts'
export { defineActor } from './actor/server/definition.ts'
export type { ActorSelf, Caller, Step } from './actor/server/self.ts'
export type { Child, ChildOptions, Restart } from './actor/supervisor/child.ts'
export type { SupervisorCalls, SupervisorDefinition, SupervisorOptions } from './actor/supervisor/definition.ts'
export { defineSupervisor } from './actor/supervisor/definition.ts'
export type {
  DynamicSupervisorCalls,
  DynamicSupervisorDefinition,
  DynamicSupervisorOptions,
} from './actor/supervisor/dynamic.ts'
export { defineDynamicSupervisor } from './actor/supervisor/dynamic.ts'
export { definePartitions, partitionOf } from './actor/supervisor/partition.ts'
export type { AutoShutdown, ChildState, Strategy } from './actor/supervisor/supervisor.ts'
export type { AgentCalls, AgentDefinition } from './actor/task/agent.ts'
export { defineAgent } from './actor/task/agent.ts'
export type { TaskCalls, TaskDefinition } from './actor/task/task.ts'
export { defineTask } from './actor/task/task.ts'
export type { ErrorCode, ErrorDetails, Outcome } from './base/error.ts'
export { isTroupeError, TroupeError } from './base/error.ts'
export type { Random } from './base/random.ts'
export type { Millis, Timer, WallMillis } from './base/time.ts'
export type {
  FinishedMove,
  KeyMove,
  MoveChange,
  MovedShard,
  MoveLimits,
  MovePlan,
  PlannedMove,
  ReplicaMove,
} from './command/moves.ts'
export type { LeaderWriteOptions, MapWriteOptions } from './data/ack.ts'
export type { Barrier, Latch } from './data/barrier.ts'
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
} from './data/crdt.ts'
export { crdt } from './data/crdt-catalogue.ts'
export type { YjsDraft, YjsModule } from './data/crdt-yjs.ts'
export type { CampaignOptions, ObserveOptions, Office } from './data/election.ts'
export type {
  ConflictingValue,
  CrdtMap,
  CrdtMapDefinition,
  EventualCallOptions,
  EventualCalls,
  EventualDefinition,
  EventualDeletion,
  EventualGetOptions,
  EventualMap,
  EventualMapDefinition,
  EventualMapOptions,
  EventualMapScanOptions,
  EventualResult,
  EventualSchemaOptions,
  EventualValue,
  EventualValues,
  EventualWriteOptions,
  KeepBothMap,
  KeepBothMapDefinition,
  MapConflict,
  MergeFunction,
} from './data/eventual-map.ts'
export type { Lease, Lock, LockOptions, LockPlace, LockState, ReadWriteLockOptions } from './data/lock.ts'
export type {
  GetOptions,
  MapChange,
  MapDefinition,
  MapEntry,
  MapOptions,
  MapScanOptions,
  MapSchemaOptions,
  MapWatchOptions,
  SelfFitting,
  TroupeMap,
  UpdateOptions,
  Versioned,
} from './data/map.ts'
export { defineMap } from './data/map.ts'
export type { PaxosMapDefinition, PaxosMapOptions, PaxosSchemaOptions } from './data/paxos-definition.ts'
export type { PaxosGetOptions, PaxosMap, PaxosScanOptions, PaxosWriteOptions } from './data/paxos-map.ts'
export type { ReceiptOption, WithReceipt } from './data/receipt.ts'
export type { InputOf, OutputOf, SchemaIssue, SchemaResult, StandardSchema } from './data/schema.ts'
export { readSequencer } from './data/sequencer.ts'
export type { CombinedDriver, Drivers, FacetsOfData } from './driver/combined.ts'
export type * from './driver/contract.ts'
export type { MemoryDriverOptions } from './driver/memory/memory.ts'
export type { EntityCollection, EntityIdsOptions, InspectedEntity } from './entity/definition/collection.ts'
export { defineEntity, type EntityOptions } from './entity/definition/define.ts'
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
} from './entity/definition/entity.ts'
export type { DeepReadonly, DefinedSelf, InputFit, TimerFit } from './entity/definition/timer-types.ts'
export type { DeadLetterFilter, DeadLetterOptions, DeadLetterProgress } from './message/dead-letters.ts'
export type { FailureRecord } from './message/failure-record.ts'
export type { ChildOutcome, FlowChildOptions, FlowChildren, FlowOptions } from './message/flow.ts'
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
} from './message/handler.ts'
export type { InspectedQueueMessage, MessageName } from './message/inspected-message.ts'
export type { NextFiringsOptions } from './message/next-firings.ts'
export type {
  DeduplicateOptions,
  PerKeyOptions,
  QueueDefinition,
  QueueMessage,
  QueueOptions,
  QueueSchemaOptions,
  RateLimit,
  SendOptions,
} from './message/queue.ts'
export { defineQueue } from './message/queue.ts'
export type { ExponentialDelayOptions, JitterOptions, LinearDelayOptions, RetryPolicy } from './message/retry.ts'
export { exponentialDelay, fixedDelay, linearDelay } from './message/retry.ts'
export type {
  CalendarDay,
  CalendarTime,
  ScheduleOptions,
  ScheduleState,
  ScheduleTime,
  Weekday,
} from './message/schedule.ts'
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
} from './message/topic.ts'
export { defineTopic } from './message/topic.ts'
export type { TenantTransaction, Transaction } from './message/transaction.ts'
export type {
  PeekOptions,
  ReceivedMessage,
  ReceiveOptions,
  RedriveOptions,
  TroupeQueue,
} from './message/troupe-queue.ts'
export { memoryDriver } from './platform/memory.ts'
export { nextFirings } from './platform/next-firings.ts'
export type { OpenHooks } from './platform/open.ts'
export { open } from './platform/open.ts'
export type { SignalOptions } from './platform/signals.ts'
export { handleSignals } from './platform/signals.ts'
export type { Health, RetireOptions } from './runtime/health.ts'
export type { NamedMap } from './runtime/list-maps.ts'
export type { ActivateOptions, Leadership, OrderedMap, RemoveNodeOptions } from './runtime/members.ts'
export type { ChangeMovesOptions, MovesOptions } from './runtime/moves.ts'
export type { Events, EventsOptions, NodeReport, NodesOptions } from './runtime/nodes.ts'
export type { Durability, EngineMode, LogFormat, ReadProof, Trigger } from './runtime/option-table.ts'
export type { DriverOptions, DriversOptions, LogOptions, OpenOptions } from './runtime/options.ts'
export type { PlaceOptions, TenantPlacement } from './runtime/tenants.ts'
export type { DrainOptions, MetricsOptions, MetricsText, TraceOptions, Troupe } from './runtime/troupe.ts'
export type {
  Carried,
  Consuming,
  FacetNeeds,
  FeatureOptions,
  LackedOptions,
  TroupeWith,
  WithoutOptions,
} from './runtime/troupe-with.ts'
export type { LogEvent, LogLevel, LogReport } from './telemetry/log/event.ts'
export type { Logger } from './telemetry/log/logger.ts'
export type { LogQuery, StoredEvent } from './telemetry/log/store.ts'
export type * from './telemetry/node/facts.ts'
