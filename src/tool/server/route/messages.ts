/** Routes about single messages. */

import type { InspectedQueueMessage } from '../../../api/message/queue/inspected-message.ts'
import { defined } from '../../../base/argument.ts'
import type { Millis } from '../../../base/time.ts'
import { notFound, PAYLOADS, QUEUE, queueNamed } from '../../operation/dataset.ts'
import { choice, integer, optionalText } from '../../operation/field.ts'
import {
  DEAD_LETTERS,
  INSPECT_MESSAGE,
  KEY,
  MESSAGE_NAME,
  messageName,
  PEEK_MESSAGES,
  REMOVE_MESSAGE,
} from '../../operation/queues.ts'
import type { MessageItem } from '../schema/answer/queues.ts'
import { messageAnswer, messageItem, VALUE_LIMIT } from '../schema/message.ts'
import { FlowTree } from '../service/flow-tree.ts'
import { ofKey } from '../service/messages.ts'
import { Causes } from './cause.ts'
import { pageByTime } from './message-order.ts'
import { changedOne, routeOf } from './operation-route.ts'
import { pageOf } from './page.ts'
import { type Routes, route } from './route.ts'
import { isSelected, SELECTION_FIELDS } from './selection.ts'
import { onQueue } from './targets.ts'

/** The most messages that one request reads to find those that fit its filter. */
const MOST_READ = 100_000
const CAUSES_MS: Millis = 1000
const FILTERS = {
  ...DEAD_LETTERS,
  key: KEY,
  filter: optionalText('Only messages whose key contains this text.'),
}

export const MESSAGE_ROUTES: Routes = {
  'GET /api/messages': routeOf(PEEK_MESSAGES, onQueue('read'), {
    query: {
      state: choice('Which messages; `leased` are those that workers have.', 'waiting', 'delayed', 'dead', 'leased'),
      ...FILTERS,
      cause: SELECTION_FIELDS.cause,
      order: choice('By shard and id, or by the time that `sortedBy` of the answer names.', 'id', 'time'),
      after: optionalText('Only messages after this one: `next` of the previous page.'),
      limit: integer('The most messages to return.', 1, 1_000, 100),
      valueLimit: VALUE_LIMIT,
      payloads: PAYLOADS,
    },
    answer: async ({ perform, subject, query, options }, { clock }) => {
      const { state, after, limit, payloads, filter, reason, error, cause } = query
      const queue = ofKey(subject, query.key)
      const isWhole = (filter ?? reason ?? error ?? cause) === undefined
      const itemOf = (message: InspectedQueueMessage): MessageItem => messageItem(message, payloads, query.valueLimit)
      const fits = isWhole ? undefined : (message: InspectedQueueMessage): boolean => isSelected(message, query)
      if (query.order === 'time') return pageByTime({ queue, state, after, limit, fits, itemOf }, options, clock)
      const range = { state, limit: isWhole ? limit + 1 : MOST_READ, ...defined({ after }) }
      let [read, total] = [0, 0]
      let last: string | undefined
      async function* selected(): AsyncGenerator<InspectedQueueMessage> {
        for await (const message of perform(range)) {
          read += 1
          last = message.id
          if (!isSelected(message, query)) continue
          total += 1
          yield message
        }
      }
      const page = await pageOf(selected(), { limit, itemOf, cursorOf: ({ id }) => id, readsAll: !isWhole })
      const isTotalMinimum = !isWhole && read === MOST_READ
      return {
        ...page,
        total: isWhole ? (await queue.stats(options))[state] : total,
        ...(isTotalMinimum && defined({ isTotalMinimum, next: page.next ?? last })),
      }
    },
  }),
  'GET /api/message': routeOf(INSPECT_MESSAGE, onQueue('read'), {
    query: { payloads: PAYLOADS },
    answer: async ({ perform, query }) => messageAnswer(existing(await perform()), query.payloads),
  }),
  'GET /api/flow': route({
    summary: 'Show a flow with its children. The message may be the flow or one of them.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: { queue: QUEUE, ...MESSAGE_NAME, payloads: PAYLOADS },
    answer: async (services, { query, options, may }) => {
      const mayRead = (queue: string): boolean => may('read', 'queue', queue)
      const message = await services.troupe.queue(queueNamed(query.queue)).inspect(messageName(query), options)
      const tree = new FlowTree(services, { options, payloads: query.payloads, mayRead })
      const id = message === undefined ? query.id : message.state === 'done' && message.id
      return (id ? await tree.ended(query.queue, id) : undefined) ?? tree.around(query.queue, existing(message))
    },
  }),
  'GET /api/causes': route({
    summary: 'Group failed messages by their cause: the reason, and the last error without its ids and numbers.',
    access: { right: 'read', kind: 'queue', name: 'queue' },
    query: {
      queue: QUEUE,
      state: choice('Dead letters, or messages that wait for their next attempt.', 'dead', 'delayed'),
      ...FILTERS,
      limit: integer('The most causes to return.', 1, MOST_READ, 50),
      payloads: PAYLOADS,
    },
    answer: async ({ troupe, clock }, { query, options }) => {
      const end = clock.now() + CAUSES_MS
      const causes = new Causes(query.payloads)
      let [read, isPartial] = [0, false]
      const queue = ofKey(troupe.queue(queueNamed(query.queue)), query.key)
      for await (const message of queue.peek({ ...options, state: query.state })) {
        isPartial = read === MOST_READ || (read > 0 && clock.now() >= end)
        if (isPartial) break
        read += 1
        if (isSelected(message, { ...query, cause: undefined })) causes.add(message)
      }
      const { items } = causes
      return { items: items.slice(0, query.limit), total: items.length, read, isPartial }
    },
  }),
  'DELETE /api/message': routeOf(REMOVE_MESSAGE, onQueue('admin'), { answer: changedOne }),
}

function existing(found: InspectedQueueMessage | undefined): InspectedQueueMessage {
  if (found === undefined) throw notFound('there is no such message: it is done, was removed, or never existed')
  return found
}
