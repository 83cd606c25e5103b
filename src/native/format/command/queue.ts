/** The commands and queries of queues, and their encodings. */

import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type Headers, writeHeaders } from '../../../base/binary/headers.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { HoldEnd } from '../../../contract/convention/hold.ts'
import type { QueueRules } from '../../../contract/model/rules.ts'
import type { LeaderMicros } from './batch.ts'

/**
 * Bodies of commands. `queue` is a name with its placement (text), and times are microseconds (u53). "Number" is the
 * one in the reply. `level.ts` explains levels.
 * - `send` `[queue, key text, flags u8, priority u8, due u53, expires u53, deduplication text, mode u8, windowMs u53,
 *   headers blob, payload blob]`. A `due` of 0 is now, and an `expires` of 0 never. Flags: bit 0, `due` is relative to
 *   the batch's time; bit 1, `expires` is; bit 2 (from level 3 on), the sender spreads the queue over all shards, and
 *   gets `elsewhere` if the queue is `single`; bit 3 (from level 4 on), `maxDelayMs u53` follows `windowMs`; bit 4 (from
 *   level 7 on), the message needs no room. `priority` is 0 to 9, the highest first. Number: the message's id, or with
 *   `duplicate` that of the earlier message. `full` if there is no room.
 * - `acknowledge` `[queue, id u53]`. `absent` if the message is gone; as a part `fenced`, so that the transaction
 *   fails.
 * - `sendAll`: a `send` without a deduplication id, followed by `[headers blob, payload blob]` of further messages. They
 *   get consecutive ids. Number: the last one. `full` unless all fit, whatever the queue's `overflow`.
 * - `acknowledgeAll`: an `acknowledge`, followed by further ids. `fenced` if one message is gone. Both commands change all
 *   messages or none, cannot be parts, and exist from level 3 on.
 * - `retry` `[queue, id u53, delayMs u53, error blob]` counts an attempt and delivers again after the delay, for which
 *   the key waits. After the last attempt the message dies with the reason `'attempts'`.
 * - `postpone` `[queue, id u53, delayMs u53, error blob]`: like `retry`, without counting an attempt. From level 3 on.
 * - `reject` `[queue, id u53, reason text, error blob]`: the message dies at once.
 * - `release` `[queue, id u53]`: the message waits again, without a counted attempt.
 * - `lapse` `[queue, id u53, attempts u32]`, which leaders no longer send: a `retry` without delay, if
 *   the message has exactly this number of attempts, and otherwise `conflict` with their number.
 * - `configure` `[queue, settings]` (see {@link QueueRules}). Number (from level 2 on): a bit for each setting that
 *   has changed, in their order; 0 if the queue had no rules. `confirm` `[queue, settings]`: the same if the queue has
 *   no rules, otherwise nothing.
 * - `pause` `[queue, paused u8]`. From level 7 on, `[key text]` may follow, and resuming ends holds: see `endHold`.
 * - `purge` `[queue, what u8, limit u32]` removes messages (0 waiting, 1 dead, 2 all), the oldest first. Number: how
 *   many. `purgeKey` `[queue, what u8, limit u32, key text]`: the same for one key, from level 6 on. With 2, it
 *   also deletes the results that the key got from level 7 on.
 * - `hold` `[queue, key text, durationMs u53]`: the key, or with `''` the queue, delivers nothing for at least so long.
 *   From level 6 on.
 * - `move` `[queue, id u53, key text, due u53]` changes the due time (0: now) and the key (`''`: keeps it).
 * - `redrive` `[queue, limit u32, reason text]` (`''`: any) lets dead letters wait again, the oldest first, with 0
 *   attempts and without expiry. Number: how many. `revive` `[queue, id u53]`: the same for one.
 * - `remove` `[queue, id u53]` removes a message, waiting or dead. `progress` `[queue, id u53, blob]`.
 * - `forget` `[queue, id u53, died u53]` deletes a dead letter that died at this time. Otherwise `absent`, or `fenced`
 *   as a part, so that the transaction fails. From level 3 on.
 * - As parts of a transaction, settlements, `progress` and `result` are `fenced` if the message is gone; `move`,
 *   `remove`, `revive` and `lapse` are `absent`, and `send` may be `full`. Number of `retry` and `lapse`: the attempts.
 * - `sendFlow` `[queue, flow text, children u16, then as send]`: a message that is due once all its children have
 *   arrived. The children name it by `flow`. Number: its id; `duplicate` if the flow exists.
 * - `startFlow`: like `sendFlow`, but answers `conflict` with the id of what exists instead of `duplicate`, so that the
 *   children in its transaction are not sent either. From level 3 on. `flow` is the flow's name, then `\0` and a
 *   number, which tells its children from those of an earlier flow with the same name.
 * - `arrive` `[queue, flow text, child u16, result blob]`: the result of a child, which counts once. Number: how many
 *   are missing. `absent` if the flow is gone, also as a part.
 * - `childLost` `[queue, flow text, child u16, fatal u8, loss]`: a child has ended without being done; see
 *   `child-loss.ts`. If it is fatal, the flow dies. Otherwise it counts as arrived. Only machines emit it, from level 3
 *   on. Answers like `arrive`.
 * - `upload` `[queue, upload u53, offset u53, blob]`: a piece, up to 1 MiB, of a payload that is too large for one
 *   command. `upload` is a random number. Repeating it is harmless. `full` if there are too many uploads without a
 *   message. An upload is deleted after ten minutes unless a message refers to it. `discard` `[queue, upload u53]`
 *   deletes it at once, from level 3 on.
 * - `sendLarge` `[queue, upload u53, bytes u53, then as send]`: a message whose payload is the upload; its own is
 *   empty. It cannot `requeue`. `conflict` if a piece is missing.
 * - `queueDelete` `[queue, limit u32]` deletes up to `limit` messages, the oldest first, and with the last one the
 *   queue, its rules and all else about it. A later queue of that name is a new one. Number: how many messages.
 *   `absent` if there is no queue. It cannot be a part. From level 2 on, sending to a queue without rules is answered
 *   `unruled`.
 * - `result` `[queue, id u53, keepMs u53, blob]`, a part beside `acknowledge`: keeps a result that long for `inspect`,
 *   and announces it on {@link RESULT_MAP}.
 */
export const QUEUE_COMMAND = {
  send: 64,
  acknowledge: 65,
  retry: 66,
  reject: 67,
  release: 68,
  lapse: 69,
  configure: 70,
  pause: 71,
  purge: 72,
  move: 73,
  redrive: 74,
  remove: 75,
  progress: 76,
  result: 77,
  revive: 78,
  sendFlow: 79,
  arrive: 80,
  upload: 81,
  sendLarge: 82,
  queueDelete: 83,
  confirm: 84,
  startFlow: 85,
  discard: 86,
  purgeKey: 87,
  hold: 88,
  postpone: 90,
  childLost: 91,
  forget: 92,
  sendAll: 93,
  acknowledgeAll: 94,
} as const

/** The most messages in a `sendAll` or an `acknowledgeAll`. */
export const BUNDLE_LIMIT = 1024

/**
 * Queries: `stats` `[queue]`, `peek` `[queue, what u8, after u53, limit u32]` (0 waiting, 1 delayed, 2 dead), `inspect`
 * `[queue, id u53]`, `settings` `[queue]`, `queues` `[after text, limit u32]`, `children` `[queue, id u53, from u16]`,
 * `piece` `[queue, upload u53, offset u53]`, `overview` `[after text, limit u32]`, `outcomes` `[queue, id u53, from
 * u16]`, `find` `[queue, deduplication text]`. Answers begin with `[status u8, 0 u53]`; their decoders show the rest.
 * That of `find` is `[status u8, id u53]`: the message that has the deduplication id, or the newest dead letter that had
 * it. `keyStats` and `keyPeek` are `stats` and `peek`, followed by `[key text]`.
 */
export const QUEUE_QUERY = {
  stats: 64,
  peek: 65,
  inspect: 66,
  settings: 67,
  queues: 68,
  children: 69,
  piece: 70,
  overview: 71,
  outcomes: 72,
  find: 73,
  keyStats: 74,
  keyPeek: 75,
} as const

/**
 * The treatment of a new message if an earlier one with the same deduplication id has an open window. Encoded as its
 * position. A window of 0 lasts as long as the earlier message waits, is delayed or is held. All modes answer
 * `duplicate`.
 * - `drop`: the new message is not sent, even if the earlier one is done and its window is still open. In the other
 *   modes it is then sent.
 * - `replace`: the new content takes the place of the earlier one, with its id and due time, but last in its key. A
 *   worker that has the earlier content can no longer settle the message, because the new content has a new number, its
 *   edition. (In log entries below level 3, the message gets a new id.)
 * - `debounce`: the same, but with the due time of the new message, and a new window. With `maxDelayMs`, the message
 *   keeps the time of its sending, and is due at most so long after it. From then on, the mode is `requeue`.
 * - `requeue`: not sent now. The latest such message is sent once the earlier one is acknowledged or has died.
 */
export const DEDUPLICATION_MODES = ['drop', 'replace', 'debounce', 'requeue'] as const

/**
 * The reactions of a full queue to a new message. Each is encoded as its position in this list. The machine answers a
 * `'block'` message with `full`, and the driver sends it again.
 */
const OVERFLOWS = ['reject', 'drop-oldest', 'block'] as const

/**
 * The reserved map on which the results of messages are announced, by {@link resultKey}. `inspect` returns their
 * values. From level 6 on, the announcement of a short result has its value.
 */
export const RESULT_MAP = '~results'
/** Every program that waits for a result of the queue gets each announcement. */
export const ANNOUNCED_RESULT_BYTES = 1024

export function resultKey(queue: string, id: number): string {
  return `${queue}\0${id}`
}

export function numberOfResult(key: string): number {
  return Number(key.slice(key.lastIndexOf('\0') + 1))
}

/** The reasons why a message became a dead letter, in the order of their codes. */
export const DEATHS = ['attempts', 'rejected', 'expired', 'overflow', 'validation'] as const

/**
 * The fields of {@link QueueRules}, in the order of their bits in the reply to `configure`.
 *
 * Format of the rules: `[version u8]`, then the fields in this order: numbers as u53 with 0 for Infinity; order,
 * overflow and single as u8; weights as `[count u16, (key text, weight u16) …]`. Version 2 has no `attemptMs`. Version
 * 3 has it, and needs log entries of level 3. Version 4 also has `keyLimit`, and needs level 6.
 */
export const QUEUE_SETTINGS: readonly (keyof QueueRules)[] = [
  'order',
  'maxAttempts',
  'leaseMs',
  'limit',
  'overflow',
  'concurrency',
  'keyConcurrency',
  'rate',
  'ratePeriodMs',
  'keyRate',
  'keyRatePeriodMs',
  'deadKeepMs',
  'single',
  'keyWeights',
  'attemptMs',
  'keyLimit',
]

/** The maximum number of keys with weights, and the highest weight. */
const KEY_WEIGHTS_LIMIT = 1000
const KEY_WEIGHT_LIMIT = 1000

/** The number in the answer `absent` to `inspect` if the message was removed before it was done. */
export const WAS_REMOVED = 1

/** The format of settings without `attemptMs`, which version 0.1.0 reads. */
const FIRST_SETTINGS = 2
/** The format of settings with `attemptMs`. */
const LIMITED_SETTINGS = 3
/** The format of settings with `keyLimit`. */
const KEYED_SETTINGS = 4

export interface SendCommand {
  readonly queue: string
  readonly key: string
  readonly priority: number
  /** The time at which a message is due, on the leader's clock, or its delay if `isDueRelative`; 0 for now. */
  readonly due: LeaderMicros
  readonly isDueRelative: boolean
  /** The time at which a message expires, given like `due`; 0 for never. */
  readonly expires: LeaderMicros
  readonly isExpiresRelative: boolean
  readonly deduplication: string
  readonly mode: (typeof DEDUPLICATION_MODES)[number]
  /** How long the deduplication id is in use; 0 for as long as the message exists. */
  readonly windowMs: number
  /** The longest time for which `debounce` delays the message. */
  readonly maxDelayMs?: number | undefined
  readonly headers: Headers
  readonly payload: Uint8Array
  /**
   * Whether the sender spreads the queue over all shards. A queue that is limited to one shard then refuses the
   * message.
   */
  readonly isSpread?: boolean
  readonly isSuccessor?: boolean | undefined
}

/** The flag of a `send` whose sender spreads the queue over all shards. */
export const SPREAD = 4
/** The flag of a `send` with a `maxDelayMs`. */
export const BOUNDED = 8
/** The flag of a `send` that takes the place of an acknowledged message. */
export const SUCCESSOR = 16

export function encodeSend(writer: ByteWriter, command: SendCommand): void {
  writer.text(command.queue)
  encodeContent(writer, command)
}

/** Writes the fields of a `send` after the name of the queue. */
export function encodeContent(writer: ByteWriter, command: Omit<SendCommand, 'queue'>): void {
  encodeEnvelope(writer, command)
  encodeBody(writer, command)
}

/** Writes the fields that the messages of a `sendAll` share, after the name of the queue. */
export function encodeEnvelope(writer: ByteWriter, command: Omit<SendCommand, 'queue' | 'headers' | 'payload'>): void {
  writer.text(command.key)
  const { maxDelayMs } = command
  const flags =
    (command.isDueRelative ? 1 : 0) | (command.isExpiresRelative ? 2 : 0) | (maxDelayMs === undefined ? 0 : BOUNDED)
  writer.u8(flags | (command.isSpread === true ? SPREAD : 0) | (command.isSuccessor === true ? SUCCESSOR : 0))
  writer.u8(command.priority)
  writer.u53(command.due)
  writer.u53(command.expires)
  writer.text(command.deduplication)
  writer.u8(DEDUPLICATION_MODES.indexOf(command.mode))
  writer.u53(command.windowMs)
  if (maxDelayMs !== undefined) writer.u53(maxDelayMs)
}

export function encodeBody(writer: ByteWriter, { headers, payload }: Pick<SendCommand, 'headers' | 'payload'>): void {
  writeHeaders(writer, headers)
  writer.blob(payload)
}

/** The bytes of an envelope between its key and its deduplication id. */
export const TIMES_BYTES = 18
/** The bytes after this id. */
export const WINDOW_BYTES = 9

/** Counts the messages in the body of a `sendAll`, which ends with the reader's bytes. */
export function countMessages(reader: ByteReader): number {
  reader.skipText()
  reader.skipText()
  reader.raw(TIMES_BYTES)
  reader.skipText()
  reader.raw(WINDOW_BYTES)
  let count = 0
  for (; reader.remaining > 0; count++) {
    reader.skipBlob()
    reader.skipBlob()
  }
  return count
}

/** Writes the fields that a `sendFlow` has before those of a `send`. */
export function encodeFlowHead(writer: ByteWriter, queue: string, flow: string, children: number): void {
  writer.text(queue)
  writer.text(flow)
  writer.u16(children)
}

/** Writes which piece of a large payload is meant, for an `upload` and for a `piece` query. */
export function encodePieceName(writer: ByteWriter, queue: string, upload: number, offset: number): void {
  writer.text(queue)
  writer.u53(upload)
  writer.u53(offset)
}

/** Writes the fields that a `sendLarge` has before those of a `send`. */
export function encodeLargeHead(writer: ByteWriter, queue: string, upload: number, bytes: number): void {
  encodePieceName(writer, queue, upload, bytes)
}

/** The flow to which a child's result goes, and the child's number in it. */
export interface ChildName {
  readonly queue: string
  readonly flow: string
  readonly child: number
}

export function encodeArrive(writer: ByteWriter, name: ChildName, result: Uint8Array): void {
  writer.text(name.queue)
  writer.text(name.flow)
  writer.u16(name.child)
  writer.blob(result)
}

/** Writes the body of `acknowledge`, `release`, `remove`, `revive` and the query `inspect`. */
export function encodeMessageId(writer: ByteWriter, queue: string, id: number): void {
  writer.text(queue)
  writer.u53(id)
}

export interface MessageName {
  readonly queue: string
  readonly id: number
}

export function encodeRetry(writer: ByteWriter, name: MessageName, delayMs: number, error: Uint8Array): void {
  encodeMessageId(writer, name.queue, name.id)
  writer.u53(delayMs)
  writer.blob(error)
}

export function encodeReject(
  writer: ByteWriter,
  name: MessageName,
  reason: (typeof DEATHS)[number],
  error: Uint8Array,
): void {
  encodeMessageId(writer, name.queue, name.id)
  writer.text(reason)
  writer.blob(error)
}

/** Encodes a `move`. An empty key keeps the message's key; a `due` of 0 is now. */
export function encodeMove(writer: ByteWriter, name: MessageName, key: string, due: LeaderMicros): void {
  encodeMessageId(writer, name.queue, name.id)
  writer.text(key)
  writer.u53(due)
}

export function encodeProgress(writer: ByteWriter, name: MessageName, value: Uint8Array): void {
  encodeMessageId(writer, name.queue, name.id)
  writer.blob(value)
}

export function encodeResult(writer: ByteWriter, name: MessageName, keepMs: number, value: Uint8Array): void {
  encodeMessageId(writer, name.queue, name.id)
  writer.u53(keepMs)
  writer.blob(value)
}

export function encodePause(writer: ByteWriter, queue: string, isPaused: boolean, key = ''): void {
  writer.text(queue)
  writer.u8(isPaused ? 1 : 0)
  if (key !== '') writer.text(key)
}

export function encodePurge(writer: ByteWriter, queue: string, what: 'waiting' | 'dead' | 'all', limit: number): void {
  writer.text(queue)
  writer.u8(what === 'waiting' ? 0 : what === 'dead' ? 1 : 2)
  writer.u32(limit)
}

export function encodeHold(writer: ByteWriter, queue: string, key: string, durationMs: number): void {
  writer.text(queue)
  writer.text(key)
  writer.u53(durationMs)
}

export function encodeDelete(writer: ByteWriter, queue: string, limit: number): void {
  writer.text(queue)
  writer.u32(limit)
}

/** Encodes a `redrive`. An empty reason matches dead letters of any reason. */
export function encodeRedrive(writer: ByteWriter, queue: string, limit: number, reason: string): void {
  writer.text(queue)
  writer.u32(limit)
  writer.text(reason)
}

export function encodeConfigure(writer: ByteWriter, queue: string, settings: QueueRules): void {
  writer.text(queue)
  encodeSettings(writer, settings)
}

export function encodeSettings(writer: ByteWriter, settings: QueueRules): void {
  const number = (value: number): void => writer.u53(value === Number.POSITIVE_INFINITY ? 0 : value)
  const { attemptMs, keyLimit } = settings
  writer.u8(keyLimit !== undefined ? KEYED_SETTINGS : attemptMs === undefined ? FIRST_SETTINGS : LIMITED_SETTINGS)
  writer.u8(settings.order === 'key' ? 0 : 1)
  number(settings.maxAttempts)
  number(settings.leaseMs)
  number(settings.limit)
  writer.u8(OVERFLOWS.indexOf(settings.overflow))
  number(settings.concurrency)
  number(settings.keyConcurrency)
  number(settings.rate)
  number(settings.ratePeriodMs)
  number(settings.keyRate)
  number(settings.keyRatePeriodMs)
  number(settings.deadKeepMs)
  writer.u8(settings.single ? 1 : 0)
  const weights = Object.entries(settings.keyWeights)
  writer.u16(weights.length)
  for (const [key, weight] of weights) {
    writer.text(key)
    writer.u16(weight)
  }
  if ((attemptMs ?? keyLimit) !== undefined) number(attemptMs ?? 0)
  if (keyLimit !== undefined) number(keyLimit)
}

/**
 * Reads the rules of a queue.
 *
 * @param isLimited whether the settings may have an `attemptMs`, as in log entries from level 3 on
 * @param isKeyed whether they may have a `keyLimit`, as from level 6 on
 */
export function decodeSettings(reader: ByteReader, isLimited = true, isKeyed: boolean = isLimited): QueueRules {
  const format = reader.u8()
  if (format < FIRST_SETTINGS || format > (isKeyed ? KEYED_SETTINGS : isLimited ? LIMITED_SETTINGS : FIRST_SETTINGS))
    throw malformed(`the settings of a queue have the unknown format ${format}`)
  const number = (): number => reader.u53() || Number.POSITIVE_INFINITY
  const order = reader.u8()
  if (order > 1) throw malformed(`the order of a queue must be 0 or 1, got ${order}`)
  return {
    order: order === 0 ? 'key' : 'none',
    maxAttempts: number(),
    leaseMs: number(),
    limit: number(),
    overflow: oneOf(OVERFLOWS, reader.u8()),
    concurrency: number(),
    keyConcurrency: number(),
    rate: number(),
    ratePeriodMs: number(),
    keyRate: number(),
    keyRatePeriodMs: number(),
    deadKeepMs: number(),
    single: reader.u8() === 1,
    keyWeights: readWeights(reader),
    ...(format >= LIMITED_SETTINGS && readLimit(reader, 'attemptMs')),
    ...(format >= KEYED_SETTINGS && readLimit(reader, 'keyLimit')),
  }
}

/** Reads a rule that is absent without a limit. */
function readLimit(reader: ByteReader, name: 'attemptMs' | 'keyLimit'): Partial<QueueRules> {
  const limit = reader.u53()
  return limit === 0 ? {} : { [name]: limit }
}

function readWeights(reader: ByteReader): Readonly<Record<string, number>> {
  const count = reader.u16()
  if (count > KEY_WEIGHTS_LIMIT)
    throw malformed(`a queue must have weights for at most ${KEY_WEIGHTS_LIMIT} keys, got ${count}`)
  const weights: [key: string, weight: number][] = []
  for (let left = count; left > 0; left--) weights.push([reader.text(KEY_LIMIT_BYTES), reader.u16()])
  const wrong = weights.find(([, weight]) => weight < 1 || weight > KEY_WEIGHT_LIMIT)
  if (wrong !== undefined) throw malformed(`the weight of a key must be 1 to ${KEY_WEIGHT_LIMIT}, got ${wrong[1]}`)
  return Object.fromEntries(weights)
}

/** Clients before 0.5.0 do not know the format with `keyLimit`, but ignore what follows the settings. */
export function encodeSettingsAnswer(writer: ByteWriter, { keyLimit, ...settings }: QueueRules): void {
  encodeSettings(writer, settings)
  if (keyLimit !== undefined) writer.u53(keyLimit)
}

export function decodeSettingsAnswer(answer: Uint8Array): QueueRules {
  const reader = answerReader(answer)
  return { ...decodeSettings(reader), ...(reader.remaining > 0 && readLimit(reader, 'keyLimit')) }
}

export function oneOf<Value>(values: readonly Value[], position: number): Value {
  const value = values[position]
  if (value === undefined)
    throw malformed(`a field with ${values.length} choices must be 0 to ${values.length - 1}, got ${position}`)
  return value
}

export function encodeQueueQuery(writer: ByteWriter, kind: number, queue: string): void {
  writer.u8(kind)
  writer.text(queue)
}

export function encodeStats(writer: ByteWriter, queue: string, key?: string): void {
  encodeQueueQuery(writer, key === undefined ? QUEUE_QUERY.stats : QUEUE_QUERY.keyStats, queue)
  if (key !== undefined) writer.text(key)
}

export type PeekedState = 'waiting' | 'delayed' | 'dead'

/**
 * Writes the query for a page of messages.
 *
 * @param after the last id of the previous page; 0 for the first page
 */
export function encodePeek(
  writer: ByteWriter,
  queue: string,
  what: PeekedState,
  page: { readonly after: number; readonly limit: number; readonly key?: string | undefined },
): void {
  writer.u8(page.key === undefined ? QUEUE_QUERY.peek : QUEUE_QUERY.keyPeek)
  writer.text(queue)
  writer.u8(['waiting', 'delayed', 'dead'].indexOf(what))
  writer.u53(page.after)
  writer.u32(page.limit)
  if (page.key !== undefined) writer.text(page.key)
}

export function encodeInspect(writer: ByteWriter, queue: string, id: number): void {
  writer.u8(QUEUE_QUERY.inspect)
  encodeMessageId(writer, queue, id)
}

export function encodeFind(writer: ByteWriter, queue: string, deduplication: string): void {
  writer.u8(QUEUE_QUERY.find)
  writer.text(queue)
  writer.text(deduplication)
}

/**
 * Writes the query for a page of queues.
 *
 * @param after the last name of the previous page; `''` for the first page
 */
export function encodeQueues(writer: ByteWriter, after: string, limit: number): void {
  writer.u8(QUEUE_QUERY.queues)
  writer.text(after)
  writer.u32(limit)
}

export function encodeChildrenQuery(writer: ByteWriter, name: MessageName, from: number): void {
  writer.u8(QUEUE_QUERY.children)
  encodeMessageId(writer, name.queue, name.id)
  writer.u16(from)
}

/**
 * Returns the number of a flow's children, and their results from the requested one on. The result of a child that is
 * not done is undefined. Returns undefined if the message is not a flow.
 */
export function decodeChildren(
  answer: Uint8Array,
): { readonly count: number; readonly results: readonly (Uint8Array | undefined)[] } | undefined {
  const reader = answerReader(answer)
  if (reader.remaining === 0) return undefined
  const count = reader.u16()
  const results: (Uint8Array | undefined)[] = []
  while (reader.remaining > 0) results.push(readOptional(reader))
  return { count, results }
}

/** `[waiting u53, delayed u53, leased u53, dead u53, dropped u53, oldest u53, bytes u53, paused u8]` */
export interface StatsAnswer {
  /** The number of messages that are neither delayed nor held for a consumer by the leader that answers. */
  readonly waiting: number
  readonly delayed: number
  readonly leased: number
  readonly dead: number
  /** The number of dead letters that were deleted to make room for others. */
  readonly dropped: number
  /** Since when the oldest waiting message is due; 0 if none waits. */
  readonly oldest: LeaderMicros
  /** The size of the headers and payloads of all messages. */
  readonly bytes: number
  readonly isPaused: boolean
  /** From version 0.6.0 on, `[held u53, count u32, (key text, until u53) …]` follows for each queue, after all of them. */
  readonly holds?: readonly HoldEnd[]
  /** The number of waiting messages with a held key. */
  readonly held?: number
}

export function decodeStats(answer: Uint8Array): StatsAnswer {
  const reader = answerReader(answer)
  return withHolds(readStats(reader), reader)
}

export function encodeOverview(writer: ByteWriter, after: string, limit: number): void {
  writer.u8(QUEUE_QUERY.overview)
  writer.text(after)
  writer.u32(limit)
}

/** The state of a queue in one shard. */
export interface OverviewAnswer extends StatsAnswer {
  readonly name: string
  /** Whether the queue has as many messages in this shard as its rules allow. */
  readonly isFull: boolean
}

/** Decodes the answer to `overview`: `[count u32]`, then `[queue text, full u8, stats]`. */
export function decodeOverview(answer: Uint8Array): readonly OverviewAnswer[] {
  const reader = answerReader(answer)
  return reader
    .list(reader.u32(), () => {
      const name = reader.text(KEY_LIMIT_BYTES)
      const isFull = reader.u8() === 1
      return { name, isFull, ...readStats(reader) }
    })
    .map((stats) => withHolds(stats, reader))
}

function withHolds<Stats extends StatsAnswer>(stats: Stats, reader: ByteReader): Stats {
  if (reader.remaining === 0) return stats
  const held = reader.u53()
  const holds = reader.list(reader.u32(), () => [reader.text(), reader.u53() / 1000] as const)
  return holds.length === 0 ? stats : { ...stats, held, holds }
}

function readStats(reader: ByteReader): StatsAnswer {
  return {
    waiting: reader.u53(),
    delayed: reader.u53(),
    leased: reader.u53(),
    dead: reader.u53(),
    dropped: reader.u53(),
    oldest: reader.u53(),
    bytes: reader.u53(),
    isPaused: reader.u8() === 1,
  }
}

/** The states of a message. A state is encoded as its position in this list. */
export const MESSAGE_STATES = ['waiting', 'delayed', 'leased', 'dead', 'done'] as const

/**
 * `[id u53, state u8, key text, attempts u32, time u53, due u53, priority u8, death u8, headers blob, payload blob]`,
 * then four times `[present u8, blob]`. `death` is a position in `DEATHS` plus one, 0 for none.
 */
export interface PeekedMessage {
  readonly id: number
  readonly state: (typeof MESSAGE_STATES)[number]
  readonly key: string
  readonly attempts: number
  readonly time: LeaderMicros
  readonly due: LeaderMicros
  readonly priority: number
  readonly death: (typeof DEATHS)[number] | undefined
  readonly headers: Uint8Array
  readonly payload: Uint8Array
  readonly firstError: Uint8Array | undefined
  readonly lastError: Uint8Array | undefined
  readonly progress: Uint8Array | undefined
  readonly result: Uint8Array | undefined
  /** When the message became a dead letter; 0 if it is none, or if the answer is from an old version. */
  readonly died: LeaderMicros
}

/** `[count u32, messages]`, and for dead letters `died u53` of each. The next page begins after the id of the last message. An empty page is the end. */
export function decodePeek(answer: Uint8Array): readonly PeekedMessage[] {
  const reader = answerReader(answer)
  const messages: Omit<PeekedMessage, 'died'>[] = []
  for (let left = reader.u32(); left > 0; left--) messages.push(decodeMessage(reader))
  return messages.map((message) => ({ ...message, died: readDied(reader) }))
}

/** Decodes the answer to `inspect`. Undefined if the queue does not know the message. */
export function decodeInspect(answer: Uint8Array): PeekedMessage | undefined {
  const reader = answerReader(answer)
  return reader.remaining === 0 ? undefined : { ...decodeMessage(reader), died: readDied(reader) }
}

function readDied(reader: ByteReader): LeaderMicros {
  return reader.remaining === 0 ? 0 : reader.u53()
}

/** `[count u32, names]` */
export function decodeQueues(answer: Uint8Array): readonly string[] {
  const reader = answerReader(answer)
  const names: string[] = []
  for (let left = reader.u32(); left > 0; left--) names.push(reader.text(KEY_LIMIT_BYTES))
  return names
}

function decodeMessage(reader: ByteReader): Omit<PeekedMessage, 'died'> {
  return {
    id: reader.u53(),
    state: oneOf(MESSAGE_STATES, reader.u8()),
    key: reader.text(),
    attempts: reader.u32(),
    time: reader.u53(),
    due: reader.u53(),
    priority: reader.u8(),
    death: deathOf(reader.u8()),
    headers: reader.blob(),
    payload: reader.blob(),
    firstError: readOptional(reader),
    lastError: readOptional(reader),
    progress: readOptional(reader),
    result: readOptional(reader),
  }
}

function deathOf(code: number): (typeof DEATHS)[number] | undefined {
  return code === 0 ? undefined : oneOf(DEATHS, code - 1)
}

export function writeOptional(writer: ByteWriter, bytes: Uint8Array | undefined): void {
  writer.u8(bytes === undefined ? 0 : 1)
  if (bytes !== undefined) writer.blob(bytes)
}

/** Returns a view of the reader's bytes. */
export function readOptional(reader: ByteReader): Uint8Array | undefined {
  const present = reader.u8()
  if (present > 1) throw malformed(`the byte before an optional value must be 0 or 1, got ${present}`)
  return present === 1 ? reader.blob() : undefined
}

/** Reads the content of an answer, after its head `[status u8, number u53]`. */
function answerReader(answer: Uint8Array): ByteReader {
  return new ByteReader(answer, Math.min(9, answer.length))
}
