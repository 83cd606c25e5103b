/** The operations on queues and their messages. */

import type { HistoryOptions } from '../../api/message/history.ts'
import { type DeadLetterOptions, REASONS } from '../../api/message/queue/dead-letters.ts'
import type { MessageName } from '../../api/message/queue/inspected-message.ts'
import type { TroupeQueue } from '../../api/message/queue/troupe-queue.ts'
import type { SendOptions } from '../../api/message/queue.ts'
import { defined, invalidArgument } from '../../base/argument.ts'
import type { WallMillis } from '../../base/time.ts'
import { HEADERS } from './dataset.ts'
import {
  choice,
  type Field,
  type FieldsOf,
  filled,
  optionalChoice,
  optionalInteger,
  optionalText,
  withDefault,
} from './field.ts'
import { type Method, method, type WithValue } from './operation.ts'
import { duration, time } from './time-field.ts'

type Queue = TroupeQueue<unknown>
type Sending = Pick<
  SendOptions,
  'key' | 'headers' | 'delay' | 'at' | 'ttl' | 'priority' | 'deduplicate' | 'maxAttempts' | 'retry'
>
type Named = { readonly id?: string | undefined; readonly deduplicate?: string | undefined }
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
  'Only the messages with exactly this key. An empty one selects those without a key.',
  'KEY',
)
export const DEAD_LETTERS: FieldsOf<Pick<DeadLetterOptions, 'reason' | 'error'>> = {
  reason: optionalChoice(`Only dead letters with this reason: ${REASONS.join(', ')}.`, REASONS, 'REASON'),
  error: optionalText('Only dead letters whose last error contains this text.'),
}
export const REDRIVE_TO: Field<string | undefined> = optionalText(
  'Move them to the end of this queue, which must exist.',
  'QUEUE',
)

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

export const PAUSE_QUEUE: Method<Queue, 'pause', { readonly key?: string }> = {
  summary: 'stop deliveries until the queue or key is resumed',
  fields: { key: filled(optionalText('Only this key, instead of the whole queue.', 'KEY')) },
  call: (queue, options) => queue.pause(options),
}
export const RESUME_QUEUE: Method<Queue, 'resume', { readonly key?: string }> = {
  ...PAUSE_QUEUE,
  summary: 'end a pause, or a hold of slowDown',
  call: (queue, options) => queue.resume(options),
}
export const DELETE_QUEUE: Method<Queue, 'delete'> = method('delete', 'delete a queue with its messages')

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

/** The calls with which tools select messages. */
export type QueuePart = Pick<Queue, 'name' | 'stats' | 'peek' | 'purge' | 'redrive' | 'remove'>

/** Returns a queue that seems to have only the messages of a key; the whole queue if `key` is undefined. */
export function ofKey(queue: Queue, key: string | undefined): QueuePart {
  if (key === undefined) return queue
  return {
    name: queue.name,
    stats: (options) => queue.stats({ ...options, key }),
    peek: (options) => queue.peek({ ...options, key }),
    purge: (what, options) => queue.purge(what, { ...options, key }),
    redrive: (options) => queue.redrive({ ...options, key }),
    remove: (id, options) => queue.remove(id, options),
  }
}

export function messageName({ id, deduplicate }: Named): MessageName {
  if (id !== undefined && deduplicate === undefined) return id
  if ((id ?? '') === '' && deduplicate !== undefined) return { deduplicate }
  throw invalidArgument('name the message by either `id` or `deduplicate`')
}
