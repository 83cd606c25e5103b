/**
 * The types of options with a duration or a rate that was a plain number in version 0.3.0. Programs compute with these
 * fields, and also write texts into them. Newer options need no entry here.
 */

import type { ActorCallOptions as ExactActorCallOptions } from '../../api/actor/process/actor-ref.ts'
import type { Child as ExactChild, ChildOptions as ExactChildOptions } from '../../api/actor/supervisor/child.ts'
import type { SupervisorOptions as ExactSupervisorOptions } from '../../api/actor/supervisor/definition.ts'
import type { DynamicSupervisorOptions as ExactDynamicSupervisorOptions } from '../../api/actor/supervisor/dynamic.ts'
import type { CampaignOptions as ExactCampaignOptions } from '../../api/data/lock/election.ts'
import type {
  LockOptions as ExactLockOptions,
  ReadWriteLockOptions as ExactReadWriteLockOptions,
} from '../../api/data/lock/lock.ts'
import type {
  EventualCallOptions as ExactEventualCallOptions,
  EventualChangeOptions as ExactEventualChangeOptions,
  EventualGetOptions as ExactEventualGetOptions,
  EventualMapOptions as ExactEventualMapOptions,
  EventualMapScanOptions as ExactEventualMapScanOptions,
  EventualSchemaOptions as ExactEventualSchemaOptions,
  EventualSetOptions as ExactEventualSetOptions,
  EventualWriteOptions as ExactEventualWriteOptions,
} from '../../api/data/map/eventual-map.ts'
import type {
  GetOptions as ExactGetOptions,
  IncrementOptions as ExactIncrementOptions,
  ManyWriteOptions as ExactManyWriteOptions,
  MapOptions as ExactMapOptions,
  MapScanOptions as ExactMapScanOptions,
  MapSchemaOptions as ExactMapSchemaOptions,
  RememberOptions as ExactRememberOptions,
  SwapOptions as ExactSwapOptions,
  UpdateOptions as ExactUpdateOptions,
} from '../../api/data/map/map.ts'
import type {
  LeaderWriteOptions as ExactLeaderWriteOptions,
  MapWriteOptions as ExactMapWriteOptions,
} from '../../api/data/map/map-options.ts'
import type {
  PaxosGetOptions as ExactPaxosGetOptions,
  PaxosScanOptions as ExactPaxosScanOptions,
  PaxosWriteOptions as ExactPaxosWriteOptions,
} from '../../api/data/map/paxos-map.ts'
import type {
  RateLimitOptions as ExactRateLimitOptions,
  TakeOptions as ExactTakeOptions,
} from '../../api/data/rate-limit.ts'
import type { EntityIdsOptions as ExactEntityIdsOptions } from '../../api/entity/definition/collection.ts'
import type { EntityOptions as ExactEntityOptions } from '../../api/entity/definition/define.ts'
import type { TimerOptions as ExactTimerOptions } from '../../api/entity/definition/entity.ts'
import type {
  FlowChildOptions as ExactFlowChildOptions,
  FlowOptions as ExactFlowOptions,
} from '../../api/message/flow.ts'
import type { HistoryOptions as ExactHistoryOptions } from '../../api/message/history.ts'
import type { DeadLetterOptions as ExactDeadLetterOptions } from '../../api/message/queue/dead-letters.ts'
import type {
  AcknowledgeOptions as ExactAcknowledgeOptions,
  PeekOptions as ExactPeekOptions,
  ReceiveOptions as ExactReceiveOptions,
  RedriveOptions as ExactRedriveOptions,
} from '../../api/message/queue/troupe-queue.ts'
import type {
  DeduplicateOptions as ExactDeduplicateOptions,
  PerKeyOptions as ExactPerKeyOptions,
  QueueOptions as ExactQueueOptions,
  QueueResultOptions as ExactQueueResultOptions,
  QueueSchemaOptions as ExactQueueSchemaOptions,
  SendOptions as ExactSendOptions,
} from '../../api/message/queue.ts'
import type {
  ExponentialDelayOptions as ExactExponentialDelayOptions,
  LinearDelayOptions as ExactLinearDelayOptions,
  RetryPolicy,
} from '../../api/message/retry.ts'
import type {
  ScheduleOptions as ExactScheduleOptions,
  ScheduleTime as ExactScheduleTime,
} from '../../api/message/schedule/schedule.ts'
import type {
  DeleteGroupOptions as ExactDeleteGroupOptions,
  PublishOptions as ExactPublishOptions,
  TopicOptions as ExactTopicOptions,
  TopicPeekOptions as ExactTopicPeekOptions,
  TopicSchemaOptions as ExactTopicSchemaOptions,
} from '../../api/message/topic.ts'
import type {
  BatchWorkOptions as ExactBatchWorkOptions,
  WorkOptions as ExactWorkOptions,
} from '../../api/message/worker/handler.ts'
import type { DeadLetterWorkOptions as ExactDeadLetterWorkOptions } from '../../api/message/worker/notice-worker.ts'
import type { ConvertOptions as ExactConvertOptions } from '../../api/runtime/conversion/convert.ts'
import type { RetireOptions as ExactRetireOptions } from '../../api/runtime/health.ts'
import type {
  ActivateOptions as ExactActivateOptions,
  RemoveNodeOptions as ExactRemoveNodeOptions,
} from '../../api/runtime/members.ts'
import type {
  ChangeMovesOptions as ExactChangeMovesOptions,
  MovesOptions as ExactMovesOptions,
} from '../../api/runtime/moves.ts'
import type { EventsOptions as ExactEventsOptions, NodesOptions as ExactNodesOptions } from '../../api/runtime/nodes.ts'
import type { PlaceOptions as ExactPlaceOptions } from '../../api/runtime/shards.ts'
import type {
  DrainOptions as ExactDrainOptions,
  MetricsOptions as ExactMetricsOptions,
} from '../../api/runtime/troupe.ts'
import type {
  ForkOptions as ExactForkOptions,
  RunListOptions as ExactRunListOptions,
  RunSignalOptions as ExactRunSignalOptions,
  StartOptions as ExactStartOptions,
  WorkflowSummaryOptions as ExactWorkflowSummaryOptions,
} from '../../api/workflow/definition/handle.ts'
import type {
  StepOptions as ExactStepOptions,
  WorkflowLimit as ExactWorkflowLimit,
  WorkflowLimits as ExactWorkflowLimits,
  WorkflowOptions as ExactWorkflowOptions,
} from '../../api/workflow/definition/workflow.ts'
import type { Duration } from '../../base/duration.ts'
import type { Unchecked } from '../../base/unchecked.ts'
import type { SignalOptions as ExactSignalOptions } from '../../platform/signals.ts'
import type { Loose } from './loose.ts'

export type ActorCallOptions = Loose<ExactActorCallOptions, 'timeout'>
export type Child = Exclude<ExactChild, ExactChildOptions> | ChildOptions
export type ChildOptions = Loose<ExactChildOptions, 'shutdown'>
export type SupervisorOptions = Loose<
  ExactSupervisorOptions,
  never,
  { children: readonly Child[]; backOff: (failures: number) => Unchecked }
>
export type DynamicSupervisorOptions = Loose<
  ExactDynamicSupervisorOptions,
  never,
  { backOff: (failures: number) => Unchecked }
>
export type CampaignOptions = Loose<ExactCampaignOptions, 'timeout' | 'ttl'>
export type LockOptions = Loose<ExactLockOptions, 'lockDelay' | 'timeout' | 'ttl'>
export type ReadWriteLockOptions = Loose<ExactReadWriteLockOptions, 'lockDelay' | 'timeout' | 'ttl'>
export type EventualCallOptions = Loose<ExactEventualCallOptions, 'timeout'>
export type EventualChangeOptions = Loose<ExactEventualChangeOptions, 'timeout' | 'ttl'>
export type EventualGetOptions = Loose<ExactEventualGetOptions, 'timeout'>
export type EventualMapOptions<Merge> = Loose<ExactEventualMapOptions<Merge>, 'ttl'>
export type EventualMapScanOptions = Loose<ExactEventualMapScanOptions, 'timeout'>
export type EventualSchemaOptions<Schema, Merge> = Loose<ExactEventualSchemaOptions<Schema, Merge>, 'ttl'>
export type EventualSetOptions = Loose<ExactEventualSetOptions, 'timeout' | 'ttl'>
export type EventualWriteOptions = Loose<ExactEventualWriteOptions, 'timeout'>
export type LeaderWriteOptions = Loose<ExactLeaderWriteOptions, 'timeout' | 'ttl'>
export type MapWriteOptions = Loose<ExactMapWriteOptions, 'timeout' | 'ttl'>
export type GetOptions = Loose<ExactGetOptions, 'read' | 'timeout'>
export type IncrementOptions = Loose<ExactIncrementOptions, 'timeout' | 'ttl'>
export type ManyWriteOptions = Loose<ExactManyWriteOptions, 'timeout' | 'ttl'>
export type MapOptions = Loose<ExactMapOptions, 'ttl'>
export type MapScanOptions = Loose<ExactMapScanOptions, 'read' | 'timeout'>
export type MapSchemaOptions<Schema> = Loose<ExactMapSchemaOptions<Schema>, 'ttl'>
export type RememberOptions = Loose<ExactRememberOptions, 'timeout' | 'ttl'>
export type SwapOptions = Loose<ExactSwapOptions, 'timeout'>
export type UpdateOptions = Loose<ExactUpdateOptions, 'timeout' | 'ttl'>
export type PaxosGetOptions = Loose<ExactPaxosGetOptions, 'timeout'>
export type PaxosScanOptions = Loose<ExactPaxosScanOptions, 'timeout'>
export type PaxosWriteOptions = Loose<ExactPaxosWriteOptions, 'timeout'>
export type TakeOptions = Loose<ExactTakeOptions, 'timeout'>
export type RateLimitOptions<Time = Duration> = Loose<ExactRateLimitOptions<Time>, 'per'>
export type EntityIdsOptions = Loose<ExactEntityIdsOptions, 'timeout'>
export type EntityOptions<State, Handlers, Queries, Event = never> = Loose<
  ExactEntityOptions<State, Handlers, Queries, Event>,
  'idle',
  { timerRetry: RetryPolicy<Unchecked> }
>
export type TimerOptions = Loose<ExactTimerOptions, 'delay'>
export type FlowChildOptions = Loose<
  ExactFlowChildOptions,
  'delay' | 'retry' | 'timeout' | 'ttl',
  { deduplicate: string | DeduplicateOptions }
>
export type FlowOptions = Loose<ExactFlowOptions, 'retry' | 'timeout' | 'ttl'>
export type HistoryOptions = Loose<ExactHistoryOptions, 'timeout'>
export type DeduplicateOptions = Loose<ExactDeduplicateOptions, 'maxDelay' | 'window'>
export type PerKeyOptions = Loose<ExactPerKeyOptions, 'rate'>
export type QueueOptions = Loose<
  ExactQueueOptions,
  'attemptTimeout' | 'lease' | 'rate',
  { retry: RetryPolicy<Unchecked>; perKey: PerKeyOptions }
>
export type QueueResultOptions<Schema> = Loose<
  ExactQueueResultOptions<Schema>,
  'attemptTimeout' | 'lease' | 'rate',
  { retry: RetryPolicy<Unchecked>; perKey: PerKeyOptions }
>
export type QueueSchemaOptions<Schema> = Loose<
  ExactQueueSchemaOptions<Schema>,
  'attemptTimeout' | 'lease' | 'rate',
  { retry: RetryPolicy<Unchecked>; perKey: PerKeyOptions }
>
export type SendOptions = Loose<
  ExactSendOptions,
  'delay' | 'retry' | 'timeout' | 'ttl',
  { deduplicate: string | DeduplicateOptions }
>
export type DeadLetterOptions = Loose<ExactDeadLetterOptions, 'timeout'>
export type AcknowledgeOptions = Loose<ExactAcknowledgeOptions, 'timeout'>
export type PeekOptions = Loose<ExactPeekOptions, 'timeout'>
export type ReceiveOptions = Loose<ExactReceiveOptions, 'attemptTimeout'>
export type RedriveOptions = Loose<ExactRedriveOptions, 'rate' | 'timeout'>
export type ExponentialDelayOptions = Loose<ExactExponentialDelayOptions, 'first' | 'most'>
export type LinearDelayOptions = Loose<ExactLinearDelayOptions, 'most'>
export type ScheduleOptions<Input> = Loose<ExactScheduleOptions<Input>, 'timeout'>
export type ScheduleTime =
  | Exclude<ExactScheduleTime, { every: unknown }>
  | Loose<Extract<ExactScheduleTime, { every: unknown }>, 'every'>
export type DeleteGroupOptions = Loose<ExactDeleteGroupOptions, 'timeout'>
export type PublishOptions = Loose<ExactPublishOptions, 'timeout'>
export type TopicOptions = Loose<ExactTopicOptions, 'retention'>
export type TopicPeekOptions = Loose<ExactTopicPeekOptions, 'timeout'>
export type TopicSchemaOptions<Schema> = Loose<ExactTopicSchemaOptions<Schema>, 'retention'>
export type BatchWorkOptions<Value = unknown> = Loose<ExactBatchWorkOptions<Value>, 'attemptTimeout' | 'linger'>
export type WorkOptions<Value = unknown> = Loose<ExactWorkOptions<Value>, 'attemptTimeout'>
export type DeadLetterWorkOptions = Loose<ExactDeadLetterWorkOptions, 'attemptTimeout'>
export type ConvertOptions = Loose<ExactConvertOptions, 'timeout'>
export type RetireOptions = Loose<ExactRetireOptions, 'notice'>
export type ActivateOptions = Loose<ExactActivateOptions, 'timeout'>
export type RemoveNodeOptions = Loose<ExactRemoveNodeOptions, 'timeout'>
export type ChangeMovesOptions = Loose<ExactChangeMovesOptions, 'timeout'>
export type MovesOptions = Loose<ExactMovesOptions, 'timeout'>
export type EventsOptions = Loose<ExactEventsOptions, 'timeout'>
export type NodesOptions = Loose<ExactNodesOptions, 'timeout'>
export type PlaceOptions = Loose<ExactPlaceOptions, 'timeout'>
export type DrainOptions = Loose<ExactDrainOptions, 'timeout'>
export type MetricsOptions = Loose<ExactMetricsOptions, 'timeout'>
export type ForkOptions = Loose<ExactForkOptions, 'timeout'>
export type RunListOptions = Loose<ExactRunListOptions, 'timeout'>
export type RunSignalOptions = Loose<ExactRunSignalOptions, 'timeout'>
export type StartOptions = Loose<ExactStartOptions, 'timeout'>
export type WorkflowSummaryOptions = Loose<ExactWorkflowSummaryOptions, 'timeout'>
export type StepOptions<Result = unknown> = Loose<ExactStepOptions<Result>, never, { retry: RetryPolicy<Unchecked> }>
export type WorkflowLimit<Time = Duration> = Loose<ExactWorkflowLimit<Time>, 'rate'>
export type WorkflowLimits<Time = Duration> = Loose<ExactWorkflowLimits<Time>, 'rate', { perKey: WorkflowLimit<Time> }>
export type WorkflowOptions<Input = never, Time = Duration> = Loose<
  ExactWorkflowOptions<Input, Time>,
  'timeout',
  { runs: WorkflowLimits<Time>; steps: WorkflowLimits<Time> }
>
export type SignalOptions = Loose<ExactSignalOptions, 'notice' | 'timeout'>
