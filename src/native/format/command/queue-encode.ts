import { ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { type Headers, writeHeaders } from '../../../base/binary/headers.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import type { QueueRules } from '../../../contract/model/rules.ts'
import type { LeaderMicros } from './batch.ts'
import { DEATHS, DEDUPLICATION_MODES, KEY_WEIGHT_LIMIT, KEY_WEIGHTS_LIMIT, OVERFLOWS, QUEUE_QUERY } from './queue.ts'

/** The format of settings without `attemptMs`, which version 0.1.0 reads. */
const FIRST_SETTINGS = 2
/** The format of settings with `attemptMs`. */
const LIMITED_SETTINGS = 3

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
  readonly headers: Headers
  readonly payload: Uint8Array
  /**
   * Whether the sender spreads the queue over all shards. A queue that is limited to one shard then refuses the
   * message.
   */
  readonly isSpread?: boolean
}

/** The flag of a `send` whose sender spreads the queue over all shards. */
export const SPREAD = 4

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
  const flags = (command.isDueRelative ? 1 : 0) | (command.isExpiresRelative ? 2 : 0)
  writer.u8(command.isSpread === true ? flags | SPREAD : flags)
  writer.u8(command.priority)
  writer.u53(command.due)
  writer.u53(command.expires)
  writer.text(command.deduplication)
  writer.u8(DEDUPLICATION_MODES.indexOf(command.mode))
  writer.u53(command.windowMs)
}

export function encodeBody(writer: ByteWriter, { headers, payload }: Pick<SendCommand, 'headers' | 'payload'>): void {
  writeHeaders(writer, headers)
  writer.blob(payload)
}

/** The bytes of an envelope between its key and its deduplication id. */
export const TIMES_BYTES = 18
/** The bytes after this id. */
const WINDOW_BYTES = 9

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

export function encodePause(writer: ByteWriter, queue: string, isPaused: boolean): void {
  writer.text(queue)
  writer.u8(isPaused ? 1 : 0)
}

export function encodePurge(writer: ByteWriter, queue: string, what: 'waiting' | 'dead' | 'all', limit: number): void {
  writer.text(queue)
  writer.u8(what === 'waiting' ? 0 : what === 'dead' ? 1 : 2)
  writer.u32(limit)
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
  writer.u8(settings.attemptMs === undefined ? FIRST_SETTINGS : LIMITED_SETTINGS)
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
  if (settings.attemptMs !== undefined) number(settings.attemptMs)
}

/**
 * Reads the rules of a queue.
 *
 * @param isLimited whether the settings may have an `attemptMs`, as in log entries from level 3 on
 */
export function decodeSettings(reader: ByteReader, isLimited = true): QueueRules {
  const format = reader.u8()
  if (format !== FIRST_SETTINGS && !(isLimited && format === LIMITED_SETTINGS))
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
    ...(format === LIMITED_SETTINGS ? { attemptMs: number() } : {}),
  }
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

export function decodeSettingsAnswer(answer: Uint8Array): QueueRules {
  return decodeSettings(answerReader(answer))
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
  page: { readonly after: number; readonly limit: number },
): void {
  writer.u8(QUEUE_QUERY.peek)
  writer.text(queue)
  writer.u8(['waiting', 'delayed', 'dead'].indexOf(what))
  writer.u53(page.after)
  writer.u32(page.limit)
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
  /** When the oldest waiting message was sent; 0 if none waits. */
  readonly oldest: LeaderMicros
  /** The size of the headers and payloads of all messages. */
  readonly bytes: number
  readonly isPaused: boolean
}

export function decodeStats(answer: Uint8Array): StatsAnswer {
  return readStats(answerReader(answer))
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
  return Array.from({ length: reader.u32() }, () => {
    const name = reader.text(KEY_LIMIT_BYTES)
    const isFull = reader.u8() === 1
    return { name, isFull, ...readStats(reader) }
  })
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
