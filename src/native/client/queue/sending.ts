/** Sends messages: chooses their shards, encodes them, and waits for room in a full queue. */

import { Backoff } from '../../../base/backoff.ts'
import { ByteReader, type ByteWriter, NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { DEFAULT_TIMEOUT_MS } from '../../../base/time.ts'
import { rejecting } from '../../../call/caller-stack.ts'
import { pause } from '../../../call/pause.ts'
import type { CallOptions, Fence, NamedQueue, OutgoingMessage, Sent } from '../../../contract/contract.ts'
import { messageId } from '../../../contract/convention/message.ts'
import { Spread } from '../../../contract/convention/spread.ts'
import type { Measured } from '../../../telemetry/metric/call-meters.ts'
import { encodeFurtherSend } from '../../format/command/bundle.ts'
import { COMMAND, STATUS } from '../../format/command/command.ts'
import {
  encodeBody,
  encodeContent,
  encodeEnvelope,
  encodeLargeHead,
  encodeSend,
  QUEUE_COMMAND,
  type SendCommand,
  SPREAD,
} from '../../format/command/queue.ts'
import type { Part } from '../../format/command/transaction.ts'
import { guarded, guardOf, keepingPlace } from '../commit/guarded.ts'
import { messageHolds } from '../commit/holds.ts'
import { answeringVerb, commandVerb, type Done, ruledVerb } from '../route/body.ts'
import { BUNDLED_BYTES, type BundleName, type Bundling, bundleVerb } from '../route/bundle.ts'
import { noRoomError } from '../route/failure.ts'
import { Caller, Operation, type Verb } from '../route/operation.ts'
import { fenceOf, shardOfLock } from '../route/parts.ts'
import { LAST_TRY_MS, ROOM_PAUSES } from '../route/retry-timer.ts'
import type { Router } from '../route/router.ts'
import { shardBundleVerb } from '../route/shard-bundles.ts'
import { orderedKey } from '../route/write-order.ts'
import { type FencedOptions, inOrder, isKeyBusy } from './key-order.ts'
import type { LargeName, LargePayloads } from './large.ts'
import type { QueueRuleBook, RuledQueue } from './rules.ts'

interface SenderPorts {
  readonly router: Router
  readonly rules: QueueRuleBook
  readonly large: LargePayloads
}

/** How many messages without a key go to one shard in a row, unless that is a large part of the queue's limit. */
const MOST_ALONE = 64
const SEND: Measured = { kind: 'queue', operation: 'send' }
const FENCED = messageVerb(commandVerb(COMMAND.transaction, SEND))
/** Bundles messages that have a key, and no other options but headers. */
const SEND_BUNDLE = messageVerb(
  shardBundleVerb(QUEUE_COMMAND.send, (writer, { value }, isFirst) =>
    isFirst ? writer.raw(value) : encodeFurtherSend(writer, value),
  ),
)

/** A message has up to four steps: upload of a large payload, wait for room, transaction with a fence, command. */
export class Sender {
  readonly #ports: SenderPorts
  readonly #sendVerb: Verb<Sent>
  readonly #sendLargeVerb: Verb<Sent>
  readonly #bundling: Bundling<Sent>
  /** Chooses the shards of messages without a key. */
  readonly #spread: Spread

  constructor(ports: SenderPorts) {
    this.#ports = ports
    this.#spread = new Spread(ports.router.scheduler)
    const unruled = (name: string): void => ports.rules.renew(name)
    this.#sendVerb = spreadingVerb(
      messageVerb(answeringVerb(ruledVerb(QUEUE_COMMAND.send, SEND, unruled), sentOf)),
      ports,
    )
    this.#sendLargeVerb = messageVerb(answeringVerb(ruledVerb(QUEUE_COMMAND.sendLarge, SEND, unruled), sentOf))
    this.#bundling = {
      one: this.#sendVerb,
      all: bundleVerb(ruledVerb(QUEUE_COMMAND.sendAll, SEND, unruled)),
      encodeHead: encodePlainHead,
      answerOf: ({ revision, shard, receipt }, later) => ({
        id: messageId(shard, revision - later),
        isDuplicate: false,
        receipt,
      }),
    }
  }

  send(queue: NamedQueue, message: OutgoingMessage, options: FencedOptions): Promise<Sent> {
    const { rules } = this.#ports
    const known = rules.known(queue)
    return known !== undefined
      ? this.#begin(known, message, options)
      : rules.prepare(queue, options).then((ruled) => this.#begin(ruled, message, options))
  }

  #begin(queue: RuledQueue, message: OutgoingMessage, options: FencedOptions): Promise<Sent> {
    const { router, large } = this.#ports
    const isLarge = large.isLarge(message)
    const isKeyed = message.key !== '' && queue.rules.order !== 'none'
    if (!isKeyed || !(isLarge || options.fence !== undefined || isKeyBusy(router, queue.name, message.key)))
      return isLarge ? this.#upload(queue, message, options) : this.#place(queue, message, options)
    return inOrder(router, { map: queue.name, key: message.key }, options, (left, leave) =>
      isLarge ? this.#upload(queue, message, left) : this.#place(queue, message, left, leave),
    )
  }

  /** @param leave called as soon as the message has its place among the writes to its shard */
  #place(queue: RuledQueue, message: OutgoingMessage, options: FencedOptions, leave?: () => void): Promise<Sent> {
    if (options.fence === undefined || queue.rules.single) {
      leave?.()
      return this.#deliver(queue, message, options)
    }
    return this.#ports.rules.placed(queue, options).then((placed) => {
      leave?.()
      return this.#deliver(placed, message, options)
    })
  }

  shardOf(queue: RuledQueue, message: OutgoingMessage): number {
    const { router } = this.#ports
    if (this.isSingle(queue)) return router.shardOf(queue.name, '')
    if (message.key !== '') return router.shardOf(queue.name, message.key)
    if (message.deduplication !== undefined) return router.shardOf(queue.name, message.deduplication.id)
    return this.#spread.among(router.shards.length, Math.min(MOST_ALONE, queue.rules.limit / MOST_ALONE), router.avoids)
  }

  async #upload(ruled: RuledQueue, whole: OutgoingMessage, { fence, ...options }: FencedOptions): Promise<Sent> {
    const queue = await this.#ports.rules.placed(ruled, options)
    const shard = this.shardOf(queue, whole)
    const fenced = fence === undefined ? {} : { fence }
    return this.#ports.large.send(whole, { queue: queue.name, shard }, options, (message, large, left) =>
      this.#deliver(queue, message, { ...left, ...fenced }, { ...large, shard }),
    )
  }

  /**
   * Sends a message to its shard.
   *
   * @param payload the message's payload, if it is in its shard already
   */
  #deliver(
    queue: RuledQueue,
    message: OutgoingMessage,
    options: FencedOptions,
    payload?: StoredPayload,
  ): Promise<Sent> {
    const { fence } = options
    const blocks = queue.rules.overflow === 'block'
    const key = fence === undefined ? undefined : this.#lineOf(queue, message)
    if (fence !== undefined && key !== undefined) {
      const { router } = this.#ports
      const shard = this.shardOf(queue, message)
      if (shard !== shardOfLock(router, fence)) {
        const ordering = { map: queue.name, key, shard, isForQueue: true, ordered: this.#roomOf(queue, message) }
        return keepingPlace(router, ordering, options, (left) =>
          blocks ? this.#awaitRoom(queue, message, left, payload) : this.#submit(queue, message, left, payload),
        )
      }
    }
    return blocks && !this.#keepsPlace(queue, message)
      ? this.#awaitRoom(queue, message, options, payload)
      : this.#submit(queue, message, options, payload)
  }

  /** Names the messages among which this one keeps its order; undefined if it keeps none. */
  #lineOf(queue: RuledQueue, { key, deduplication }: OutgoingMessage): string | undefined {
    return this.isSingle(queue) ? '' : key || deduplication?.id
  }

  /** Whether a message waits for room in the router, so that later ones cannot overtake it. */
  #keepsPlace(queue: RuledQueue, { key }: OutgoingMessage): boolean {
    return queue.rules.overflow === 'block' && (key !== '' || this.isSingle(queue))
  }

  /** Says where a message waits for room. */
  #prepare(operation: Operation<Sent> | Operation<Done>, queue: RuledQueue, message: OutgoingMessage): void {
    operation.awaitsRoom = this.#keepsPlace(queue, message)
    if (operation.awaitsRoom) operation.ordered = this.#roomOf(queue, message)
  }

  /** If the key of a message can be full, it waits in a lane of its own, so that other keys go on. */
  #roomOf({ name, rules }: RuledQueue, { key }: OutgoingMessage): readonly string[] | undefined {
    const canBeFull = rules.overflow === 'block' && key !== '' && rules.keyLimit !== undefined
    return canBeFull ? [`room ${orderedKey(name, key)}`] : undefined
  }

  /** Sends a message again while the queue has no room, until the timeout. Each attempt may choose another shard. */
  async #awaitRoom(
    queue: RuledQueue,
    message: OutgoingMessage,
    options: FencedOptions,
    payload?: StoredPayload,
  ): Promise<Sent> {
    const { router } = this.#ports
    const { clock } = router
    const backoff = new Backoff(ROOM_PAUSES, router.random)
    const deadline = clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    for (;;) {
      try {
        const left = { ...options, timeout: Math.max(0, deadline - clock.now()) }
        return await this.#submit(queue, message, left, payload)
      } catch (error) {
        if (!isTroupeError(error, 'FULL')) throw error
        if (clock.now() + LAST_TRY_MS >= deadline) throw noRoomError(queue.name, error)
      }
      await pause(router, Math.min(backoff.next(), deadline - LAST_TRY_MS - clock.now()), options.signal)
    }
  }

  #submit(queue: RuledQueue, message: OutgoingMessage, options: FencedOptions, payload?: StoredPayload): Promise<Sent> {
    const { router } = this.#ports
    const { bodies } = router
    if (options.fence !== undefined) return this.#submitFenced(queue, { message, payload }, options.fence, options)
    if (payload !== undefined) {
      const value = bodies.write((writer) => encodeLarge(writer, queue, message, payload))
      const large = new Operation(this.#sendLargeVerb, { map: queue.name, shard: payload.shard, value })
      this.#prepare(large, queue, message)
      return router.submit(large, options)
    }
    const shard = this.shardOf(queue, message)
    const isSpread = !this.isSingle(queue)
    const isPlain = isSpread && hasNoOptions(message)
    if (isPlain && mayBundle(queue, message) && router.bundler.takes(options))
      return this.#bundle({ queue: queue.name, shard, timeout: options.timeout }, message)
    encodeSend(bodies.begin(message.payload.length), sendCommand(queue, message, isSpread))
    const operation = new Operation(this.#sendVerb, { map: queue.name, shard, value: bodies.end() })
    this.#prepare(operation, queue, message)
    if (isPlain && message.key !== '' && !operation.awaitsRoom && queue.rules.keyLimit === undefined)
      return router.submitBundled(SEND_BUNDLE, operation, options)
    return router.submit(operation, options)
  }

  #bundle(name: BundleName, message: OutgoingMessage): Promise<Sent> {
    const { bundler } = this.#ports.router
    encodeBody(bundler.begin(this.#bundling, name, message.payload.length), message)
    return this.#ports.router.noted(
      new Promise((resolve, reject) => bundler.add(new Caller(0, resolve, rejecting(resolve, reject)))),
    )
  }

  async #submitFenced(
    queue: RuledQueue,
    { message, payload }: { readonly message: OutgoingMessage; readonly payload: StoredPayload | undefined },
    fence: Fence,
    options: CallOptions,
  ): Promise<Sent> {
    const { router, rules } = this.#ports
    const shard = payload?.shard ?? this.shardOf(queue, message)
    const partOf = (sent: OutgoingMessage): Part => ({
      kind: QUEUE_COMMAND.send,
      encode: (writer) => encodeSend(writer, sendCommand(queue, sent)),
    })
    const part: Part =
      payload === undefined
        ? partOf(message)
        : { kind: QUEUE_COMMAND.sendLarge, encode: (writer) => encodeLarge(writer, queue, message, payload) }
    let done: Done
    if (shard === shardOfLock(router, fence)) {
      const value = router.bodies.transaction([fenceOf(router, fence, shard), part])
      const operation = new Operation(FENCED, { map: queue.name, shard, value })
      this.#prepare(operation, queue, message)
      done = await router.submit(operation, options)
    } else {
      const copy = partOf({ ...message, payload: NO_BYTES })
      const key = this.#lineOf(queue, message)
      const holds = key === undefined ? [copy] : messageHolds(copy, { kind: 'queue', name: queue.name, key })
      const asked = { map: queue.name, key: '', shard, value: message.payload }
      done = await guarded(router, { verb: FENCED, asked, parts: [part], holds }, guardOf(router, fence), options)
    }
    if (done.status === 'unruled') rules.renew(queue.name)
    return sentOf(done)
  }

  /** Whether one shard has all messages of the queue. */
  isSingle({ name, rules }: RuledQueue): boolean {
    return rules.single || this.#ports.rules.isSingle(name)
  }
}

/** Lets the messages of a verb stand in the lane of their queue. */
function messageVerb<Answer>(verb: Verb<Answer>): Verb<Answer> {
  return { ...verb, isOrdered: true, isForQueue: true }
}

/**
 * Like `send`, for messages with a mark that says that the sender spreads the queue over all shards. If a shard refuses
 * the mark, the message is sent again without it.
 */
function spreadingVerb(send: Verb<Sent>, ports: SenderPorts): Verb<Sent> {
  return {
    ...send,
    decode(bytes, sent) {
      const again = bytes[0] === STATUS.elsewhere ? sendAgain(send, sent, ports) : undefined
      // If the message is sent again, the call settles as the second attempt does.
      return again === undefined ? send.decode(bytes, sent) : (again as unknown as Sent)
    },
  }
}

/** Sends the message again without the flag `isSpread`, to the queue's only shard. */
function sendAgain(
  verb: Verb<Sent>,
  { value, deadline, signal, awaitsRoom, ordered }: Operation<Sent>,
  { router, rules }: SenderPorts,
): Promise<Sent> | undefined {
  const body = unspread(value)
  if (body === undefined) return undefined
  const name = new ByteReader(body).text()
  rules.markSingle(name)
  const options = { timeout: Math.max(0, deadline - router.clock.now()), ...(signal && { signal }) }
  const again = new Operation(verb, { map: name, shard: router.shardOf(name, ''), value: body })
  again.awaitsRoom = awaitsRoom
  again.ordered = ordered
  return router.submit(again, options)
}

export function sentOf({ status, revision, shard, receipt }: Done): Sent {
  return { id: messageId(shard, revision), isDuplicate: status === 'duplicate', receipt }
}

/** A queue with a lower `limit` is often full. It would then get each bundle twice: whole, and message by message. */
const LEAST_BUNDLED_LIMIT = 4096
/** The fields of a message that has no options but headers. */
const PLAIN: Omit<SendCommand, 'queue' | 'headers' | 'payload'> = {
  key: '',
  priority: 0,
  due: 0,
  isDueRelative: false,
  expires: 0,
  isExpiresRelative: false,
  deduplication: '',
  mode: 'drop',
  windowMs: 0,
  isSpread: true,
}

/** A large payload that its shard has already. */
interface StoredPayload extends LargeName {
  readonly shard: number
}

function encodeLarge(
  writer: ByteWriter,
  queue: NamedQueue,
  message: OutgoingMessage,
  { upload, bytes }: LargeName,
): void {
  encodeLargeHead(writer, queue.name, upload, bytes)
  encodeContent(writer, sendCommand(queue, message))
}

/**
 * Encodes the command that sends a message.
 *
 * @param isSpread see `SendCommand`
 */
export function sendCommand(queue: NamedQueue, message: OutgoingMessage, isSpread = false): SendCommand {
  const { key, delay, ttl, priority, deduplication, headers, payload } = message
  const isDueRelative = typeof delay === 'number'
  const due = Math.round((isDueRelative ? delay : delay.at) * 1000)
  return {
    queue: queue.name,
    key,
    priority,
    due: Math.max(due, 0),
    isDueRelative: isDueRelative && due > 0,
    expires: Number.isFinite(ttl) ? Math.max(1, Math.round(ttl * 1000)) : 0,
    isExpiresRelative: Number.isFinite(ttl),
    deduplication: deduplication?.id ?? '',
    mode: deduplication?.mode ?? 'drop',
    windowMs: Number.isFinite(deduplication?.window) ? Math.ceil(deduplication?.window ?? 0) : 0,
    maxDelayMs: deduplication?.maxDelay,
    headers,
    payload,
    isSpread,
    isSuccessor: message.isSuccessor,
  }
}

/** Whether a message has no options but a key and headers. */
function hasNoOptions({ delay, ttl, priority, deduplication }: OutgoingMessage): boolean {
  return delay === 0 && ttl === Number.POSITIVE_INFINITY && priority === 0 && deduplication === undefined
}

/** Whether such a message can be a part of a `sendAll`: it is small and has no key, and its queue will probably have room. */
function mayBundle({ rules }: RuledQueue, { key, payload }: OutgoingMessage): boolean {
  const hasRoom = rules.limit >= LEAST_BUNDLED_LIMIT && rules.overflow !== 'drop-oldest'
  return key === '' && payload.length <= BUNDLED_BYTES && hasRoom
}

/** Writes the fields that a plain message has before its headers. */
function encodePlainHead(writer: ByteWriter, queue: string): void {
  writer.text(queue)
  encodeEnvelope(writer, PLAIN)
}

/** Returns the body of a `send` without the mark that its sender uses all shards; undefined if the body has no mark. */
function unspread(body: Uint8Array): Uint8Array | undefined {
  const reader = new ByteReader(body)
  reader.text()
  reader.text()
  const flags = body[reader.at] ?? 0
  if ((flags & SPREAD) === 0) return undefined
  const copy = body.slice()
  copy[reader.at] = flags & ~SPREAD
  return copy
}
