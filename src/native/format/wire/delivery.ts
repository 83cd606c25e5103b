/** Encodes what consumers and leaders of shards send each other: deliveries, settlements and extensions of leases. */

import { type ByteReader, type ByteWriter, malformed } from '../../../base/binary/bytes.ts'
import { readCommitRequest } from './commit.ts'
import { OPERATION, type Request } from './request.ts'

/** Opens a stream of deliveries from one shard of the queue. */
export interface ConsumeRequest {
  readonly queue: string
  /** The worker's name, for people who look at the queue. */
  readonly consumer: string
  /** A random number that all streams of one worker share: a node counts the credit of all of them together. */
  readonly consumption: number
  /**
   * How many unsettled messages this stream allows. All streams of the same worker to one node share the sum of their
   * credits. A settled message makes room without new credit. `credit` requests raise the credit, or lower it with a
   * negative i32. The credit ends with the stream.
   */
  readonly credit: number
  /**
   * Deliveries whose handlers run, and which the consumer wants to keep after it lost its connection or the shard
   * changed its leader. Undefined for a consumer that claims nothing, and does not say which handlers run.
   */
  readonly claims?: readonly Claim[] | undefined
  /** Whether the consumer works on suspects alone, and understands `writeLosses`. */
  readonly isolates?: boolean
  /** In a report of losses of such a consumer: how many each message had when it was delivered. */
  readonly losses?: number | undefined
  /** Counts the worker's requests to this shard, so that the leader knows a late one. Only a stream has it. */
  readonly serial?: number | undefined
}

/** A delivery that the consumer wants to keep, because its handler runs. */
export interface Claim {
  readonly token: number
  readonly id: number
  readonly attempt: number
  /** How long ago the handler began. */
  readonly begunMs?: number
}

/** Stands in the place of the number of claims when `claims` is undefined. */
const NO_CLAIMS = 2 ** 32 - 1
const ISOLATES = 2

/** Writes a request for deliveries. */
export function writeConsumeRequest(writer: ByteWriter, request: ConsumeRequest): void {
  writer.text(request.queue)
  writer.text(request.consumer)
  writer.u53(request.consumption)
  writer.u32(request.credit)
  writer.u32(request.claims?.length ?? NO_CLAIMS)
  for (const { token, id, attempt, begunMs = 0 } of request.claims ?? []) {
    writer.u53(token)
    writer.u53(id)
    writer.u32(attempt)
    writer.u53(begunMs)
  }
  writer.u8(request.isolates === true ? ISOLATES + swapLosses(request.losses ?? 0) : 1)
  if (request.serial !== undefined) writer.u53(request.serial)
}

export function readConsumeRequest(reader: ByteReader): ConsumeRequest {
  const request = { queue: reader.text(), consumer: reader.text(), consumption: reader.u53(), credit: reader.u32() }
  const claims = readClaims(reader)
  const losses = reader.u8() - ISOLATES
  const optional = {
    ...(losses >= 0 && { isolates: true, losses: swapLosses(losses) }),
    ...(reader.remaining > 0 && { serial: reader.u53() }),
  }
  return { ...request, claims, ...optional }
}

function readClaims(reader: ByteReader): readonly Claim[] | undefined {
  const count = reader.u32()
  if (count === NO_CLAIMS) return undefined
  return reader.list(count, () => ({
    token: reader.u53(),
    id: reader.u53(),
    attempt: reader.u32(),
    begunMs: reader.u53(),
  }))
}

/**
 * A `credit` request with this amount, sent before a stream ends, gives back all deliveries of the consumer at once.
 * Without such a request, the leader keeps deliveries whose handlers run for 1 s, in case the consumer reconnects.
 */
export const RELEASE_ALL: number = -(2 ** 31)

/**
 * An `event` of a consumer's stream holds deliveries, oldest first, and between them:
 *
 * - `[0 u53, token u53]`, a revocation: the lease ran out; or its message was removed, replaced, moved or expired; or
 *   the leader refuses the claim with this token;
 * - `[1 u53, sentId u53]`, before the delivery of a message that has replaced another;
 * - `[2 u53, attemptMs u53]`, before a delivery whose attempt has a time limit;
 * - `[3 u53, losses u8]`, before a delivery to a consumer that isolates suspects, if the message has lost workers.
 *
 * Other events are a {@link Signal}.
 */
export interface Delivery {
  /** The lease's token, never used twice in a shard: `term * 2^32 + count`, which has room for 2^21 terms. */
  readonly token: number
  /** The message's id in commands that settle it. */
  readonly id: number
  /** The id that `send` returned; it differs from `id` when the message has replaced another. */
  readonly sentId: number
  /**
   * The number of the attempt to handle the message, 1 for the first. Deliveries whose handler never began are not
   * counted.
   */
  readonly attempt: number
  /** How long the attempt may take; undefined for no limit. */
  readonly attemptMs?: number | undefined
  readonly losses?: number | undefined
  readonly leaseMs: number
  /** The time on the leader's clock when the message was sent, in microseconds. */
  readonly time: number
  readonly key: string
  readonly headers: Uint8Array
  readonly payload: Uint8Array
}

/**
 * A signal from a leader to a consumer, between deliveries:
 *
 * - `more-wait`: more messages wait than the credit at this node allows. Not repeated before the credit grows, the
 *   highest priority of these messages changes, or `none-waits` is sent.
 * - `none-waits`: no message waits for credit any more.
 * - `all-sent`: everything that the opening of the stream, or new credit, could bring has been sent.
 * - `claims-follow`: the leader checks claims; a claim that is not revoked after this is granted.
 */
export type Signal = (typeof SIGNALS)[number]

/** A signal is an event whose length in bytes is the signal's index in this list. */
const SIGNALS = ['more-wait', 'none-waits', 'all-sent', 'claims-follow'] as const

export function signalEvent(signal: Signal): Uint8Array {
  return new Uint8Array(SIGNALS.indexOf(signal))
}

/** Returns the signal that an event stands for; undefined if the event has deliveries or revocations. */
export function readSignal(event: Uint8Array): Signal | undefined {
  return priorityOf(event) > 0 ? 'more-wait' : SIGNALS[event.length]
}

/** The signal `more-wait` with a priority of 1 to 9 is an event of 4 to 12 bytes. Deliveries are longer. */
export function moreWaitEvent(priority: number): Uint8Array {
  return new Uint8Array(priority === 0 ? 0 : SIGNALS.length - 1 + priority)
}

/** Returns the highest priority of the messages that a `more-wait` announces. */
export function priorityOf({ length }: Uint8Array): number {
  return length >= SIGNALS.length && length < SIGNALS.length + 9 ? length - SIGNALS.length + 1 : 0
}

/** How often lower priorities get a turn while higher ones wait: each 64th, in a shard, a node and a consumer. */
export const SHARE_OF_LOWEST = 64

/** The numbers that stand in the place of a lease's token, and that no lease has. */
const REVOKED = 0
const SENT_ID = 1
const ATTEMPT_MS = 2
const LOSSES = 3

/** Writes the id that `send` returned, before the delivery of a message whose `sentId` differs from its `id`. */
export function writeSentId(writer: ByteWriter, sentId: number): void {
  writer.u53(SENT_ID)
  writer.u53(sentId)
}

/** Writes the time limit of an attempt, before its delivery. */
export function writeAttemptLimit(writer: ByteWriter, attemptMs: number): void {
  writer.u53(ATTEMPT_MS)
  writer.u53(attemptMs)
}

/** Writes how many workers a message has lost in a row, before its delivery. */
export function writeLosses(writer: ByteWriter, losses: number): void {
  writer.u53(LOSSES)
  writer.u8(swapLosses(losses))
}

/** On the wire, 2 stands for three losses and 3 for two, because 2 has always meant that the next loss costs an attempt. */
function swapLosses(losses: number): number {
  return losses < 2 ? losses : losses ^ 1
}

/**
 * Writes a delivery.
 *
 * @param delivery its `body` is the headers and the payload as the queue keeps them: `[headers blob, payload blob]`
 */
export function writeDelivery(
  writer: ByteWriter,
  delivery: Omit<Delivery, 'token' | 'sentId' | 'attempt' | 'headers' | 'payload'> & { readonly body: Uint8Array },
  lease: Pick<Delivery, 'token' | 'attempt'>,
): void {
  writer.u53(lease.token)
  writer.u53(delivery.id)
  writer.u32(lease.attempt)
  writer.u53(delivery.leaseMs)
  writer.u53(delivery.time)
  writer.text(delivery.key)
  writer.raw(delivery.body)
}

export function readDelivery(reader: ByteReader): Delivery {
  let sentId = 0
  let attemptMs: number | undefined
  let losses: number | undefined
  let token = reader.u53()
  for (; token <= LOSSES; token = reader.u53()) {
    if (token === SENT_ID) sentId = reader.u53()
    else if (token === LOSSES) losses = swapLosses(reader.u8())
    else attemptMs = reader.u53()
  }
  const id = reader.u53()
  return {
    token,
    id,
    sentId: sentId || id,
    attempt: reader.u32(),
    attemptMs,
    losses,
    leaseMs: readLease(reader),
    time: reader.u53(),
    key: reader.text(),
    headers: reader.blob(),
    payload: reader.blob(),
  }
}

export function writeRevocation(writer: ByteWriter, token: number): void {
  writer.u53(REVOKED)
  writer.u53(token)
}

/** Reads the token of a revoked lease if a revocation comes next; otherwise reads nothing and returns undefined. */
export function readRevocation(reader: ByteReader): number | undefined {
  const { at } = reader
  if (reader.u53() === REVOKED) return reader.u53()
  reader.at = at
  return undefined
}

/** Reads the length of a lease. Refuses a lease of 0 ms, which a client would have to extend without a pause. */
function readLease(reader: ByteReader): number {
  const leaseMs = reader.u53()
  if (leaseMs === 0) throw malformed('the lease of a delivery must be longer than 0 ms')
  return leaseMs
}

/**
 * The request that settles messages: `[count u16, token u53 …, machine command]`. If a token is stale, the leader
 * proposes a `refuse`.
 */
export interface SettleRequest {
  readonly tokens: readonly number[]
  /**
   * The command to execute: an acknowledgement, retry, reject, release, or a transaction with such parts; a view of the
   * request's bytes.
   */
  readonly command: Uint8Array
}

function writeTokens(writer: ByteWriter, tokens: readonly number[]): void {
  writer.u16(tokens.length)
  for (const token of tokens) writer.u53(token)
}

export function readSettleRequest(reader: ByteReader): SettleRequest {
  return { tokens: readTokens(reader), command: reader.raw(reader.remaining) }
}

/** The command of a settle request: a view, empty when the request has none. Skips the tokens without reading them. */
function settledCommand(request: Uint8Array): Uint8Array {
  return request.subarray(2 + ((request[0] ?? 0) | ((request[1] ?? 0) << 8)) * 8)
}

/**
 * Extends leases to `leaseMs` from now, all of them or none: `[count u16, token u53 …, leaseMs u53]`. One more byte
 * says that the handlers of these deliveries begin. Then stale tokens are skipped, and a `leaseMs` of 0 extends
 * nothing.
 */
export interface ExtendRequest {
  readonly tokens: readonly number[]
  readonly leaseMs: number
  readonly isBeginning?: boolean
}

export function writeExtendRequest(writer: ByteWriter, request: ExtendRequest): void {
  writeTokens(writer, request.tokens)
  writer.u53(request.leaseMs)
  if (request.isBeginning === true) writer.u8(1)
}

export function readExtendRequest(reader: ByteReader): ExtendRequest {
  return { tokens: readTokens(reader), leaseMs: reader.u53(), isBeginning: reader.remaining > 0 }
}

function readTokens(reader: ByteReader): readonly number[] {
  const count = reader.u16()
  if (count === 0)
    throw malformed('a request that settles messages or extends their leases must name at least one lease')
  // Each acknowledgement has one token, and `push` would allocate room for seventeen.
  const tokens = [reader.u53()]
  while (tokens.length < count) tokens.push(reader.u53())
  return tokens
}

/**
 * Asks the leader of a shard which consumers a queue has there; the answer is a JSON array of {@link ConsumerStatus}.
 */
export interface ConsumersRequest {
  /** The name of the queue; `''` for all queues: each consumer then comes with its `queue`. */
  readonly queue: string
  /** Whether a new leader waits with its answer until the consumers of the previous leader had time to reconnect. */
  readonly awaitsConsumers?: boolean
  /** Asks for a page of the messages that consumers hold; the answer is a JSON array of {@link HeldFacts}. */
  readonly held?: HeldPage
}

/** At most `limit` messages whose ids are above `after`. */
export interface HeldPage {
  readonly after: number
  readonly limit: number
}

export interface HeldFacts {
  readonly id: number
  readonly attempt: number
  readonly consumer: string
  /** How long ago its handler began; absent while the message waits at its consumer. */
  readonly begunMs?: number
}

export function writeConsumersRequest(writer: ByteWriter, request: ConsumersRequest): void {
  writer.text(request.queue)
  writer.u8(request.held !== undefined ? ASKS_HELD : request.awaitsConsumers === true ? AWAITS_CONSUMERS : 0)
  if (request.held === undefined) return
  writer.u53(request.held.after)
  writer.u32(request.held.limit)
}

const AWAITS_CONSUMERS = 1
const ASKS_HELD = 2

export function readConsumersRequest(reader: ByteReader): ConsumersRequest {
  const queue = reader.text()
  const how = reader.u8()
  if (how === ASKS_HELD) return { queue, held: { after: reader.u53(), limit: reader.u32() } }
  return { queue, awaitsConsumers: how === AWAITS_CONSUMERS }
}

/** Whether the bytes of a request with this operation are a machine command. */
export function isCommand(operation: number): boolean {
  return (
    operation === OPERATION.command ||
    operation === OPERATION.commandOnLeader ||
    operation === OPERATION.commandOnAll ||
    operation === OPERATION.relief
  )
}

export function commandOf({ operation, bytes }: Request): Uint8Array | undefined {
  if (isCommand(operation)) return bytes
  if (operation === OPERATION.commit) return readCommitRequest(bytes).command
  return operation === OPERATION.settle ? settledCommand(bytes) : undefined
}
