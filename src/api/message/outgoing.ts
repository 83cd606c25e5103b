/** Checks the options of a message, and encodes its value. */

import {
  badArgument,
  checkChoice,
  checkInteger,
  checkIntegerOrInfinity,
  invalidArgument,
  LONGEST_MS,
  refuseUnknownOptions,
  shown,
} from '../../base/argument.ts'
import {
  CHILD_HEADER,
  COLD_HEADER,
  encodeHeaders,
  FLOW_HEADER,
  HEADERS_LIMIT_BYTES,
  type Headers,
  LARGE_HEADER,
  MAX_ATTEMPTS_HEADER,
  ORIGIN_HEADER,
  PARENT_HEADER,
  RETRY_HEADER,
} from '../../base/binary/headers.ts'
import { checkedDuration, checkedDurationOrInfinity } from '../../base/duration.ts'
import { TroupeError } from '../../base/error.ts'
import type { Encoder } from '../../base/value/codec.ts'
import { youngCopy } from '../../base/value/young-copy.ts'
import type { DeduplicationMode, OutgoingMessage, OutgoingRecord } from '../../contract/contract.ts'
import { CALL_OPTIONS } from '../data/call.ts'
import { checkDate } from '../data/date.ts'
import { checkBound, isWellFormed, malformedText } from '../data/key.ts'
import { checkDefinition } from '../data/name.ts'
import { whenValid } from '../data/schema.ts'
import type { MessageParts } from './parts.ts'
import type { DeduplicateOptions, QueueDefinition, SendOptions } from './queue.ts'
import { backoffHeader } from './retry.ts'
import type { PublishOptions, TopicDefinition } from './topic.ts'

export const SEND_OPTIONS: ReadonlySet<string> = new Set([
  ...CALL_OPTIONS,
  'key',
  'delay',
  'at',
  'ttl',
  'priority',
  'maxAttempts',
  'retry',
  'deduplicate',
  'headers',
  'fence',
])
export const PUBLISH_OPTIONS: ReadonlySet<string> = new Set([...CALL_OPTIONS, 'key', 'headers', 'fence'])
const DEDUPLICATE_OPTIONS: ReadonlySet<string> = new Set(['id', 'mode', 'window', 'maxDelay'])
const MODES: readonly DeduplicationMode[] = ['drop', 'replace', 'debounce', 'requeue']
const NOTHING = new Uint8Array(0)
const WINDOW_MS = 300_000
const LEAST_TTL_MS = 1
const MOST_ATTEMPTS = 2 ** 31 - 1
/** The headers that only Troupe sets. */
const ADDED_HEADERS: readonly string[] = [
  PARENT_HEADER,
  CHILD_HEADER,
  FLOW_HEADER,
  LARGE_HEADER,
  COLD_HEADER,
  MAX_ATTEMPTS_HEADER,
  RETRY_HEADER,
  ORIGIN_HEADER,
]
export const NO_HEADERS: Readonly<Record<string, string>> = Object.freeze({})

/** Validates and encodes a message; returns a promise only if the schema is asynchronous. */
export function outgoingMessage<Value, Input>(
  definition: QueueDefinition<Value, Input>,
  value: Input,
  options: SendOptions,
  codec: Encoder,
): OutgoingMessage | Promise<OutgoingMessage> {
  checkDefinition('queue', definition, 'queue')
  const { schema, name } = definition
  const envelope = envelopeOf(options)
  if (schema === undefined) return messageOf(envelope, codec.encode(value))
  return whenValid({ schema, codec }, value, `the message for '${name}'`, (valid) =>
    messageOf(envelope, codec.encode(valid)),
  )
}

/** Validates and encodes a record; returns a promise only if the schema is asynchronous. */
export function outgoingRecord<Value, Input>(
  { name, schema, rules }: TopicDefinition<Value, Input>,
  value: Input,
  { key = '', headers = NO_HEADERS }: PublishOptions,
  codec: Encoder,
): OutgoingRecord | Promise<OutgoingRecord> {
  checkBound('key', key)
  checkHeaders(headers)
  // In a compacted topic, null deletes the key.
  const record = (valid: unknown): OutgoingRecord =>
    youngCopy({ key, headers, payload: rules.compact && valid === null ? NOTHING : codec.encode(valid) })
  if (schema === undefined || (rules.compact && value === null)) return record(value)
  return whenValid({ schema, codec }, value, `the record for '${name}'`, record)
}

/** Refuses a `ttl` or a `maxDelay` that ends before a message with these options is due. */
export function checkDueInTime(options: SendOptions, { clock }: Pick<MessageParts, 'clock'>, what = '`ttl`'): void {
  if (options.ttl === undefined && typeof options.deduplicate !== 'object') return
  const { ttl = Number.POSITIVE_INFINITY, delay = 0, at } = options
  if (at !== undefined) checkDate('at', at)
  const ttlMs = checkedDurationOrInfinity('ttl', ttl, LEAST_TTL_MS)
  const wait = at === undefined ? checkedDuration('delay', delay, -LONGEST_MS) : at - clock.wallTime()
  const { maxDelay = wait } = deduplicationOf(options.deduplicate) ?? {}
  if (wait > maxDelay)
    throw badArgument('deduplicate.maxDelay', `at least the delay of the message, ${Math.ceil(wait)} ms`, maxDelay)
  if (wait < ttlMs) return
  throw invalidArgument(
    `${what} of ${ttlMs} ms ends before the message is due in ${Math.round(wait)} ms, so it could only expire. The \`ttl\` counts from the sending: add the delay to it`,
  )
}

/** Refuses one deduplication id for several messages, which would count as one. */
export function checkDeduplicated(count: number, { deduplicate }: SendOptions): void {
  if (count < 2 || deduplicate === undefined) return
  throw invalidArgument(
    `\`deduplicate\` would give ${count} messages the same id, so they would count as one: call \`send\` with another id for each`,
  )
}

/** Names each field, because a spread with further fields takes twice as long. */
function messageOf(envelope: Omit<OutgoingMessage, 'payload'>, payload: Uint8Array): OutgoingMessage {
  const { key, headers, delay, ttl, priority, deduplication } = envelope
  return youngCopy({ key, payload, headers, delay, ttl, priority, deduplication })
}

export function checkHeaders(headers: Readonly<Record<string, string>>): void {
  if (headers === NO_HEADERS) return
  // Refuse a Map or the `Headers` of a request, which would look like an object without properties.
  if (Object.prototype.toString.call(headers) !== '[object Object]')
    throw badArgument('headers', 'a plain object of strings', headers)
  for (const [name, text] of Object.entries(headers)) {
    if (typeof text !== 'string') throw badArgument(`the header ${shown(name)}`, 'a string', text)
    if (!isWellFormed(name)) throw malformedText('the name of a header', name)
    if (!isWellFormed(text)) throw malformedText(`the header ${shown(name)}`, text)
  }
  const { length } = encodeHeaders(headers)
  if (length > HEADERS_LIMIT_BYTES)
    throw new TroupeError(
      'TOO_LARGE',
      `\`headers\` must have at most ${HEADERS_LIMIT_BYTES} bytes together, got ${length}`,
    )
}

/**
 * Returns the headers of a message without those that the engine has added. A handler that forwards the headers of its
 * message must not forward the link to its flow or to its payload, nor its attempts and backoff.
 */
export function ownHeaders(headers: Headers = NO_HEADERS): Headers {
  checkHeaders(headers)
  if (headers === NO_HEADERS || !ADDED_HEADERS.some((name) => name in headers)) return headers
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !ADDED_HEADERS.includes(name)))
}

/** Returns the headers of a message, with those for its own attempts and backoff. */
function headersOf({ headers, maxAttempts, retry }: SendOptions): Headers {
  const own = ownHeaders(headers)
  if (maxAttempts === undefined && retry === undefined) return own
  const all = { ...own }
  if (maxAttempts !== undefined) {
    checkIntegerOrInfinity('maxAttempts', maxAttempts, 1)
    all[MAX_ATTEMPTS_HEADER] = `${Math.min(maxAttempts, MOST_ATTEMPTS)}`
  }
  if (retry !== undefined) all[RETRY_HEADER] = backoffHeader(retry)
  checkHeaders(all)
  return all
}

function envelopeOf(options: SendOptions): Omit<OutgoingMessage, 'payload'> {
  const { key = '', delay = 0, at, ttl = Number.POSITIVE_INFINITY, priority = 0 } = options
  checkBound('key', key)
  const headers = headersOf(options)
  const delayMs = checkedDuration('delay', delay, -LONGEST_MS)
  if (at !== undefined && options.delay !== undefined) {
    throw invalidArgument('`delay` and `at` cannot be combined: leave one of them out')
  }
  if (at !== undefined) checkDate('at', at)
  const ttlMs = checkedDurationOrInfinity('ttl', ttl, LEAST_TTL_MS)
  checkInteger('priority', priority, 0, 9)
  const deduplication = deduplicationOf(options.deduplicate)
  return { key, headers, delay: at === undefined ? Math.max(0, delayMs) : { at }, ttl: ttlMs, priority, deduplication }
}

function deduplicationOf(given: string | DeduplicateOptions | undefined): OutgoingMessage['deduplication'] {
  if (given === undefined) return undefined
  const options = typeof given === 'string' ? { id: given } : given
  refuseUnknownOptions('deduplicate', options, DEDUPLICATE_OPTIONS)
  const { id, mode = 'drop', window = WINDOW_MS, maxDelay } = options
  if (id === '') throw badArgument('deduplicate.id', 'a string of at least 1 character', id)
  checkBound('deduplicate.id', id)
  checkChoice('deduplicate.mode', mode, MODES)
  const windowMs = checkedDuration('deduplicate.window', window)
  if (maxDelay === undefined) return { id, mode, window: windowMs }
  if (mode !== 'debounce') throw badArgument('deduplicate.mode', "'debounce' if there is a `maxDelay`", mode)
  const maxDelayMs = checkedDurationOrInfinity('deduplicate.maxDelay', maxDelay, 1)
  return {
    id,
    mode,
    window: windowMs,
    ...(maxDelayMs !== Number.POSITIVE_INFINITY && { maxDelay: Math.ceil(maxDelayMs) }),
  }
}
