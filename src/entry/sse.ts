/** The entry `troupe/sse` serves a topic, the changes of a map, an entity or a run as server-sent events. */

export type { EntityState } from '../api/entity/call/follow.ts'
export type { FollowedMap, FollowedTopic } from '../api/message/follow.ts'
export type { RunEnd } from '../api/workflow/call/follow.ts'
export type {
  EventOptions,
  Followable,
  FollowedEntity,
  FollowedRun,
  ItemOf,
  ServerEvent,
} from '../integration/sse/options.ts'
export type { EventReply } from '../integration/sse/serve.ts'
export { eventsResponse, serveEvents } from '../integration/sse/serve.ts'
