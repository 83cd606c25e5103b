/**
 * Lists the answer of each route of the HTTP API, which the console reads too. All answers are plain JSON.
 *
 * Times are milliseconds since 1970, and durations are milliseconds, unless a name ends in `Us` (microseconds).
 */

import type { Verdict } from '../../../../contract/contract.ts'
import type { Changed, Gathered, Page } from './basic.ts'
import type { ActorsAnswer, AuditAnswer, ClusterAnswer, StatusAnswer } from './cluster.ts'
import type { EntitiesAnswer, EntityAnswer, EntityTypeItem } from './entity-state.ts'
import type { FinishedAnswer, QueueEventItem } from './history.ts'
import type { ExtendedAnswer, HeldAnswer, LockItem } from './locks.ts'
import type {
  ConflictsAnswer,
  EntriesAnswer,
  EntryChange,
  EntryItem,
  FoundAnswer,
  MapAnswer,
  MapItem,
  RangesAnswer,
  TouchedAnswer,
  TransactionAnswer,
  WrittenAnswer,
} from './maps.ts'
import type {
  CausesAnswer,
  ChangedSome,
  FlowAnswer,
  MessageAnswer,
  MessagesAnswer,
  QueueAnswer,
  QueueItem,
  SelectionAnswer,
} from './queues.ts'
import type { BackfillAnswer, ScheduleAnswer, ScheduleItem } from './schedules.ts'
import type { TasksAnswer } from './tasks.ts'
import type { LatencyAnswer, LogsAnswer, SeriesAnswer, TakenTraces, TraceAnswer, TracesAnswer } from './telemetry.ts'
import type {
  BatchAnswer,
  DeliveredRecord,
  PublishedAnswer,
  PublishedManyAnswer,
  RecordsAnswer,
  TopicAnswer,
  TopicItem,
} from './topics.ts'
import type { ReceivedAnswer, ReplyAnswer, ResultAnswer, SentAnswer, SentManyAnswer, SettledAnswer } from './work.ts'
import type {
  ChangedRunsAnswer,
  HistoryAnswer,
  LargeValueAnswer,
  OpenCallsAnswer,
  RunAnswer,
  RunItem,
  RunStreamItem,
  RunsAnswer,
  StartedAnswer,
  WorkflowItem,
} from './workflows.ts'

/** The answer of each route, by its method and path. A route cannot give another one. */
export interface Answers {
  'GET /status': StatusAnswer
  'GET /api/cluster': ClusterAnswer
  'GET /api/maps': Page<MapItem>
  'GET /api/map': MapAnswer
  'GET /api/entries': EntriesAnswer
  'GET /api/conflicts': ConflictsAnswer
  'PUT /api/conflict': Changed
  'GET /api/value': EntryItem
  'PUT /api/value': WrittenAnswer
  'DELETE /api/value': Changed
  'POST /api/map/clear': Changed
  'POST /api/value/touch': TouchedAnswer
  'POST /api/value/increment': EntryItem
  'POST /api/value/get-and-set': EntryItem
  'POST /api/value/get-and-delete': EntryItem
  'POST /api/values/get': FoundAnswer
  'POST /api/values/set': Changed
  'POST /api/values/delete': Changed
  'POST /api/transaction': TransactionAnswer
  'POST /api/rate/take': Verdict
  'POST /api/rate/reset': Changed
  'GET /api/queues': Page<QueueItem>
  'GET /api/queue': QueueAnswer
  'POST /api/queue/pause': Changed
  'POST /api/queue/resume': Changed
  'GET /api/selection': SelectionAnswer
  'POST /api/queue/purge': ChangedSome
  'POST /api/queue/redrive': ChangedSome
  'POST /api/queue/retry': Changed
  'POST /api/queue/delete': Changed
  'GET /api/tasks': TasksAnswer
  'POST /api/task/stop': Changed
  'GET /api/causes': CausesAnswer
  'GET /api/flow': FlowAnswer
  'GET /api/messages': MessagesAnswer
  'POST /api/messages': SentAnswer
  'GET /api/message': MessageAnswer
  'DELETE /api/message': Changed
  'POST /api/receive': ReceivedAnswer
  'POST /api/settle': Changed
  'POST /api/messages/send': SentManyAnswer
  'POST /api/messages/settle': SettledAnswer
  'POST /api/request': ReplyAnswer
  'GET /api/result': ResultAnswer
  'GET /api/schedule': ScheduleAnswer
  'PUT /api/schedule': Changed
  'POST /api/schedule/trigger': SentAnswer
  'POST /api/schedule/backfill': BackfillAnswer
  'GET /api/queue/history': FinishedAnswer
  'GET /api/schedules': Page<ScheduleItem>
  'POST /api/schedule/pause': Changed
  'POST /api/schedule/resume': Changed
  'POST /api/schedule/delete': Changed
  'GET /api/topics': Page<TopicItem>
  'GET /api/topic': TopicAnswer
  'POST /api/topic/delete': Changed
  'POST /api/group/delete': Changed
  'GET /api/records': RecordsAnswer
  'GET /api/records/newest': RecordsAnswer
  'POST /api/records': PublishedAnswer
  'POST /api/records/publish': PublishedManyAnswer
  'POST /api/group/receive': BatchAnswer
  'POST /api/group/commit': Changed
  'POST /api/group/leave': Changed
  'POST /api/group/reset': Changed
  'POST /api/entity/call': ReplyAnswer
  'POST /api/entity/query': ReplyAnswer
  'GET /api/locks': Page<LockItem>
  'POST /api/lock/acquire': HeldAnswer
  'POST /api/lock/extend': ExtendedAnswer
  'POST /api/lock/release': Changed
  'GET /api/workflows': Page<WorkflowItem>
  'GET /api/runs': RunsAnswer
  'POST /api/runs': StartedAnswer
  'GET /api/runs/selection': SelectionAnswer
  'POST /api/runs/cancel': ChangedRunsAnswer
  'POST /api/runs/kill': ChangedRunsAnswer
  'POST /api/runs/resume': ChangedRunsAnswer
  'POST /api/runs/delete': ChangedRunsAnswer
  'POST /api/runs/retry': ChangedRunsAnswer
  'GET /api/runs/tasks': TasksAnswer
  'POST /api/runs/task/stop': Changed
  'GET /api/run': RunAnswer
  'GET /api/run/history': HistoryAnswer
  'GET /api/run/calls': OpenCallsAnswer
  'GET /api/run/value': LargeValueAnswer
  'POST /api/run/signal': Changed
  'POST /api/run/update': ReplyAnswer
  'POST /api/run/query': ReplyAnswer
  'POST /api/run/cancel': Changed
  'POST /api/run/kill': Changed
  'POST /api/run/resume': Changed
  'POST /api/run/delete': Changed
  'POST /api/run/fork': StartedAnswer
  'GET /api/entity-types': Page<EntityTypeItem>
  'GET /api/entities': EntitiesAnswer
  'GET /api/entity': EntityAnswer
  'DELETE /api/entity': Changed
  'GET /api/actors': ActorsAnswer
  'GET /api/audit': AuditAnswer
  'GET /api/logs': LogsAnswer
  'PUT /api/log-level': Gathered
  'GET /api/traces': TracesAnswer
  'GET /api/series': SeriesAnswer
  'GET /api/latency': LatencyAnswer
  'GET /api/ranges': RangesAnswer
  'GET /api/trace': TraceAnswer
  'POST /v1/traces': TakenTraces
}

/** The events of each stream, as server-sent events whose `data` is JSON. */
export interface Streams {
  'GET /api/live': LiveEvent
  'GET /api/watch': EntryChange
  'GET /api/records/watch': DeliveredRecord
  'GET /api/queue/events': QueueEventItem
  'GET /api/runs/watch': RunItem
  'GET /api/run/stream': RunStreamItem
}

/**
 * An event of `GET /api/live?get=…`, a stream of server-sent events. The parameter `get` can be repeated. Each `get`
 * names another `GET` route with its query, relative to `/api/`: `get=cluster&get=queues%3Fsort%3Dwaiting`. The stream
 * begins with the answer of each route, and sends an answer again when it has changed, at most once a second. After 3 s
 * without an event the stream sends a comment, so that a client notices a silent connection.
 */
export interface LiveEvent {
  /** The parameter `get` of the request that this event answers. */
  readonly get: string
  /** The answer of the route that `get` names, or a `Failure`. */
  readonly answer: unknown
}
