/** The entry `troupe/sse` serves a topic, or the changes of a map, as server-sent events. */

import type { EventOptions as ExactEventOptions, Followable } from '../integration/sse/options.ts'
import type { Loose } from './loose/loose.ts'

export type { FollowedMap, FollowedTopic } from '../api/message/follow.ts'
export type { EventOptions as ExactEventOptions, Followable, ItemOf, ServerEvent } from '../integration/sse/options.ts'
export type { EventReply } from '../integration/sse/serve.ts'
export { eventsResponse, serveEvents } from '../integration/sse/serve.ts'

export type EventOptions<Source extends Followable = Followable> = Loose<ExactEventOptions<Source>, 'retry'>
