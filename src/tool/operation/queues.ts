/** The operations on queues and their messages. */

import type { HistoryOptions } from '../../api/message/history.ts'
import { type DeadLetterOptions, REASONS } from '../../api/message/queue/dead-letters.ts'
import type { MessageName } from '../../api/message/queue/inspected-message.ts'
import type { PeekOptions, RedriveOptions, TroupeQueue } from '../../api/message/queue/troupe-queue.ts'
import type { SendOptions } from '../../api/message/queue.ts'
import { defined, invalidArgument } from '../../base/argument.ts'
import type { WallMillis } from '../../base/time.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { HEADERS, ignoreUnsupported, queueNamed } from './dataset.ts'
import {
  choice,
  type Field,
  type FieldsOf,
  filled,
  LIMIT,
  optionalChoice,
  optionalInteger,
  optionalText,
  withDefault,
} from './field.ts'
import { type ClusterList, clusterList, type Method, method, type WithValue } from './operation.ts'
import { duration, time } from './time-field.ts'

type Queue = TroupeQueue<unknown>
type Sending = Pick<
  SendOptions,
  'key' | 'headers' | 'delay' | 'at' | 'ttl' | 'priority' | 'deduplicate' | 'maxAttempts' | 'retry'
>
type Named = { readonly id?: string | undefined; readonly deduplicate?: string | undefined }
type Keyed = { readonly key?: string }
/** The selection of a purge or a redrive. */
type Selection = Pick<DeadLetterOptions, 'key' | 'reason' | 'error'> & { readonly limit?: number | undefined }
/** The parts of a selection that a route and a command read in different ways, and the report of progress. */
export type Sweep = Omit<DeadLetterOptions, keyof Selection | keyof CallOptions>
type Search = Pick<HistoryOptions, 'id' | 'key' | 'text' | 'error'> & {
  readonly state?: 'all' | 'completed' | 'dead'
  readonly from?: WallMillis
  readonly until?: WallMillis
}

export const MESSAGE_NAME: FieldsOf<Named> = {
  id: optionalText('The id of the message.'),
  deduplicate: optionalText('Name the message by the deduplication id that its sender chose.', 'ID'),
}
export const WHAT: Field<'waiting' | 'dead' | 'all'> = choice(
  'Which messages: waiting (all that are not dead), dead or all.',
  'waiting',
  'dead',
  'all',
)
export const KEY: Field<string | undefined> = optionalText(
  'Only the messages with exactly this key. Over HTTP, an empty one selects those without a key.',
  'KEY',
)
export const DEAD_LETTERS: FieldsOf<Pick<DeadLetterOptions, 'reason' | 'error'>> = {
  reason: optionalChoice(`Only dead letters with this reason: ${REASONS.join(', ')}.`, REASONS, 'REASON'),
  error: optionalText('Only dead letters whose last error contains this text.'),
}
/** A list takes an empty text as no filter, but an action would change too much. */
const SELECTION: FieldsOf<Selection> = {
  key: filled({ ...KEY, help: 'Only the messages with exactly this key.' }),
  reason: DEAD_LETTERS.reason,
  error: filled(DEAD_LETTERS.error),
  limit: LIMIT,
}

export const LIST_QUEUES: ClusterList<'queueStats'> = clusterList('queueStats', 'list the queues and their messages')

export const COUNT_MESSAGES: Method<Queue, 'stats', Keyed> = {
  summary: 'count the messages and list the workers',
  fields: { key: KEY },
  call: (queue, options) => queue.stats(options),
}

export const PEEK_MESSAGES: Method<
  Queue,
  'peek',
  Pick<PeekOptions, 'key' | 'limit'>,
  Pick<PeekOptions, 'state' | 'after'>
> = {
  summary: 'show messages without taking them',
  fields: { key: KEY, limit: { ...LIMIT, help: 'At most N. Default: 100.' } },
  call: (queue, options) => queue.peek(options),
}

export const SEND_MESSAGE: Method<Queue, 'send', Sending, WithValue> = {
  summary: 'send a message',
  fields: {
    key: optionalText('Messages with the same key are delivered one at a time, in order.', 'KEY'),
    headers: HEADERS,
    delay: duration('Deliver after this long, such as 30s or 2h.', 0),
    at: time('Deliver at this time.'),
    ttl: duration('Make it a dead letter if it is not done within this long.'),
    priority: optionalInteger('0 (default) to 9, higher first.', 0),
    deduplicate: optionalText('Drop the message if one with this id was sent in the last five minutes.', 'ID'),
    maxAttempts: optionalInteger('Make it a dead letter after N failed attempts. Default: as the queue says.', 1),
    retry: duration('Wait this long after each failed attempt. Default: as the worker says.', 0),
  },
  call: (queue, { value, ...options }) => queue.send(value, options),
}

export const INSPECT_MESSAGE: Method<Queue, 'inspect', Named> = {
  summary: 'show one message with its attempts and errors',
  fields: MESSAGE_NAME,
  call: (queue, { id, deduplicate, ...options }) => queue.inspect(messageName({ id, deduplicate }), options),
}

export const REMOVE_MESSAGE: Method<Queue, 'remove', Named> = {
  summary: 'remove a message, whatever its state',
  fields: MESSAGE_NAME,
  call: (queue, { id, deduplicate, ...options }) => queue.remove(messageName({ id, deduplicate }), options),
}

export const PAUSE_QUEUE: Method<Queue, 'pause', Keyed> = {
  summary: 'stop deliveries until the queue or key is resumed',
  fields: { key: filled(optionalText('Only this key, instead of the whole queue.', 'KEY')) },
  call: (queue, options) => queue.pause(options),
}
export const RESUME_QUEUE: Method<Queue, 'resume', Keyed> = {
  ...PAUSE_QUEUE,
  summary: 'end a pause, or a hold of slowDown',
  call: (queue, options) => queue.resume(options),
}
export const DELETE_QUEUE: Method<Queue, 'delete'> = method('delete', 'delete a queue with its messages')

export const PURGE_QUEUE: Method<Queue, 'purge', { readonly what: 'waiting' | 'dead' | 'all' } & Selection, Sweep> = {
  summary: 'remove messages for good',
  fields: { what: WHAT, ...SELECTION },
  call: async (queue, { what, onProgress, signal, timeout, ...given }) => {
    const [options, selection] = [defined({ signal, timeout }), defined(given)]
    if (what !== 'dead') return queue.purge(what, { ...options, ...selection })
    const swept = queue.purge(what, { ...options, ...selection, ...defined({ onProgress }) })
    if (Object.keys(selection).length > 0) return swept
    // Some engines can only remove all dead letters together, without a report of progress.
    return (await swept.catch(ignoreUnsupported)) ?? queue.purge(what, options)
  },
}

export const REDRIVE_QUEUE: Method<
  Queue,
  'redrive',
  { readonly to?: string } & Selection,
  Sweep & Pick<RedriveOptions, 'rate'>
> = {
  summary: 'send dead letters back to the queue, or to another one',
  fields: { to: optionalText('Move them to the end of this queue, which must exist.', 'QUEUE'), ...SELECTION },
  call: (queue, { to, ...options }) =>
    queue.redrive(defined({ ...options, to: to === undefined ? to : queueNamed(to) })),
}

export const SEARCH_HISTORY: Method<Queue, 'history', Search, Pick<HistoryOptions, 'headers' | 'after'>> = {
  summary: 'list finished messages, the newest first',
  fields: {
    state: withDefault(
      optionalChoice('Only completed or only dead ones.', ['all', 'completed', 'dead'], 'STATE'),
      'all',
    ),
    id: optionalText('Only the message with this id.', 'ID'),
    key: optionalText('Only those with this key.', 'KEY'),
    text: optionalText('Only those whose id, key, value, result or error contains this text. Case is ignored.'),
    error: optionalText('Only those whose last error contains this text. Case is ignored.'),
    from: time('Only those that finished at this time or later.'),
    until: time('Only those that finished before this time.'),
  },
  call: (queue, { state, from, until, ...options }) => {
    const range = { state: state === 'all' ? undefined : state, finishedAfter: from, finishedBefore: until }
    return queue.history({ ...options, ...defined(range) })
  },
}

export function messageName({ id, deduplicate }: Named): MessageName {
  if (id !== undefined && deduplicate === undefined) return id
  if ((id ?? '') === '' && deduplicate !== undefined) return { deduplicate }
  throw invalidArgument('name the message by either `id` or `deduplicate`')
}
