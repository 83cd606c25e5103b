/** Routes that search the history of a queue, and stream its events. */

import type { FailureRecord } from '../../../api/message/failure-record.ts'
import { followTopic } from '../../../api/message/follow.ts'
import { eventsTopicOf, type FinishedMessage } from '../../../api/message/history.ts'
import type { TopicRecord } from '../../../api/message/topic.ts'
import { defined } from '../../../base/argument.ts'
import { definitionOf, PAYLOADS, QUEUE, queueNamed } from '../../operation/dataset.ts'
import { integer, optionalText } from '../../operation/field.ts'
import { SEARCH_HISTORY } from '../../operation/queues.ts'
import type { FinishedItem, QueueEventItem } from '../schema/answer/history.ts'
import { optionalJson } from '../schema/json-value.ts'
import { errorItem, VALUE_LIMIT, valueItem } from '../schema/message.ts'
import { routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import { FROM, resumed } from './resumed.ts'
import { type Routes, route } from './route.ts'
import { onQueue } from './targets.ts'

const READ = { right: 'read', kind: 'queue', name: 'queue' } as const

/** The members that any kind of event may have. */
interface StoredEvent extends Pick<QueueEventItem, 'type' | 'id' | 'key' | 'attempt' | 'consumer' | 'death'> {
  readonly progress?: unknown
  readonly result?: unknown
  readonly error?: FailureRecord
}

export const HISTORY_ROUTES: Routes = {
  'GET /api/queue/history': routeOf(SEARCH_HISTORY, onQueue('read'), {
    note: 'Programs must define the queue with `history`.',
    query: {
      after: optionalText('Only older entries than this one: `next` of the previous page.'),
      limit: integer('The most entries to return.', 1, 1_000, 100),
      payloads: PAYLOADS,
      valueLimit: VALUE_LIMIT,
    },
    answer: ({ perform, query: { after, limit, payloads, valueLimit } }) =>
      pageOf(perform(defined({ after })), {
        limit,
        itemOf: (entry) => finishedItem(entry, payloads, valueLimit),
        cursorOf: ({ cursor }) => cursor,
      }),
  }),
  'GET /api/queue/events': route({
    summary:
      'Stream the events of a queue with `history`. An event `reset` tells when the client lacks earlier events.',
    access: READ,
    query: { queue: QUEUE, from: FROM, payloads: PAYLOADS },
    answer: async (services, call) => {
      const queue = services.troupe.queue(queueNamed(call.query.queue))
      // This read fails for a queue that keeps no history.
      await queue
        .history({ ...call.options, limit: 0 })
        [Symbol.asyncIterator]()
        .next()
      // The topic, unlike `queue.events`, tells a position before the first event.
      const topic = services.troupe.topic(definitionOf(eventsTopicOf(queue.name)))
      return resumed(services, call, {
        handle: topic,
        stream: [topic.name],
        follow: (client) => followTopic(topic, client, { from: call.query.from }),
        show: eventItem,
      })
    },
  }),
}

function finishedItem(entry: FinishedMessage, payloads: boolean, valueLimit: number | undefined): FinishedItem {
  const { value, result, headers, error, startedAt, consumer, death, ...facts } = entry
  const item = { ...facts, ...defined({ startedAt, consumer, death }), ...errorItem(error, payloads) }
  if (!payloads) return item
  const cut = (given: unknown): ReturnType<typeof valueItem> =>
    given === undefined ? {} : valueItem(given, valueLimit)
  const shown = cut(result)
  return { ...item, headers, ...cut(value), ...defined({ result: shown.value, resultStart: shown.valueStart }) }
}

function eventItem({ time, value }: TopicRecord<StoredEvent>, payloads: boolean): QueueEventItem {
  const { progress, result, error, ...facts } = value
  const values = payloads && defined({ progress: optionalJson(progress), result: optionalJson(result) })
  return { ...facts, time, ...values, ...errorItem(error, payloads) }
}
