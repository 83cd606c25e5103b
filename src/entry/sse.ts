/** The entry `troupe/sse` serves a topic, or the changes of a map, as server-sent events. */

export type { FollowedMap, FollowedTopic } from '../api/message/follow.ts'
export type { EventOptions, Followable, ItemOf, ServerEvent } from '../integration/sse/options.ts'
export type { EventReply } from '../integration/sse/serve.ts'
export { eventsResponse, serveEvents } from '../integration/sse/serve.ts'
