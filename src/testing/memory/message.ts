import { PARENT_HEADER } from '../../base/binary/headers.ts'
import { VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import type { Clock, Millis, Timer, WallMillis } from '../../base/time.ts'
import type {
  DeathReason,
  EndOfChild,
  InspectedMessage,
  MessageState,
  OutgoingMessage,
  QueueRules,
  Sent,
} from '../../contract/contract.ts'
import { doneMessage, messageId } from '../../contract/convention/message.ts'
import { FIRING_HEADER } from '../../contract/model/rules.ts'
import type { RateCount } from '../../native/engine/machine/queue/rate.ts'
import { MEMORY_RECEIPT } from './calls.ts'

/** The flow of a message that waits for children. */
export interface MemoryFlow {
  readonly name: string
  /** A number that distinguishes this flow from earlier ones with the same name, whose children may still be left. */
  readonly instance: number
  /** How the children of the flow have ended, in their order; undefined for a child that has not ended. */
  readonly ends: (EndOfChild | undefined)[]
  /** The message of the flow. Undefined until all children are sent, because they are sent first. */
  message: MemoryMessage | undefined
}

/** A message that is being sent, with its times. */
export interface Incoming {
  readonly message: OutgoingMessage
  /** When the message is due, on the monotonic clock. */
  readonly dueAt: Millis
  readonly expiresAt: Millis
  /**
   * The shard in which an engine would keep the message. Only data in the same shard can change together with the
   * message.
   */
  readonly shard: number
}

export class MemoryMessage {
  readonly number: number
  /** The place among the messages of its key: its number, or a newer one if it has replaced another message. */
  place: number
  expiresAt: Millis
  readonly shard: number
  readonly key: string
  readonly payload: Uint8Array
  readonly headers: Readonly<Record<string, string>>
  readonly priority: number
  readonly sentAt: WallMillis
  readonly deduplicationId: string | undefined
  /** When the message is due, on the monotonic clock. */
  dueAt: Millis
  attempts = 0
  state: MessageState = 'waiting'
  death: DeathReason | undefined
  /** When the message became a dead letter, on the monotonic clock. */
  diedAt: Millis = 0
  /** When the message became a dead letter, on the wall clock. */
  diedWall: WallMillis | undefined
  firstError: Uint8Array | undefined
  lastError: Uint8Array | undefined
  progress: Uint8Array | undefined
  result: Uint8Array | undefined
  /** The flow of this message, if it waits for children. */
  flow: MemoryFlow | undefined
  /** Flows that wait for this message although it was not sent as their child. Written as in `troupe-parent`. */
  readonly parents: string[] = []
  /** Whether the last delay followed a failure. With the order `'key'`, later messages of the key wait meanwhile. */
  isRetried = false
  /** The timer that fires when the message is due. */
  delay: Timer | undefined
  /** The timer that fires when the message expires, or when the dead letter is deleted. */
  life: Timer | undefined
  /** Counts the present delivery towards its rate limits. */
  count: RateCount | undefined

  /**
   * The rank that the message's key had when a consumer took the message, and the deliveries that were left in this
   * round.
   */
  rank = 0
  left = 0

  constructor(number: number, { message, dueAt, expiresAt, shard }: Incoming, sentAt: WallMillis) {
    this.number = number
    this.place = number
    this.expiresAt = expiresAt
    this.shard = shard
    this.key = message.key
    this.payload = message.payload.slice()
    this.headers = { ...message.headers }
    this.priority = message.priority
    this.deduplicationId = message.deduplication?.id
    this.sentAt = sentAt
    this.dueAt = dueAt
  }

  /** Whether the order of the queue decides about the place of the message among the others of its key. */
  get isOrderly(): boolean {
    return this.state === 'delayed' ? this.isRetried : this.state === 'waiting' && this.key !== '' && this.priority > 0
  }

  /** Whether the message stays in its place in the order while it is delayed, so that its key waits. */
  keepsPlace({ order }: QueueRules): boolean {
    return this.isRetried && order === 'key'
  }

  get isWaitingForChildren(): boolean {
    return this.flow?.ends.includes(undefined) === true
  }

  /** Whether the message comes from a schedule. */
  get isFiring(): boolean {
    return this.deduplicationId !== undefined && this.headers[FIRING_HEADER] === this.deduplicationId
  }

  get id(): string {
    return idOf(this.number)
  }

  fail(error: Uint8Array | undefined): void {
    this.attempts += 1
    if (error !== undefined) this.note(error)
  }

  note(error: Uint8Array): void {
    if (error.length === 0) return
    this.firstError ??= error
    this.lastError = error
  }

  cancelTimers(): void {
    this.delay?.cancel()
    this.life?.cancel()
  }

  inspect(dueAt: WallMillis): InspectedMessage {
    const { id, key, state, headers, attempts, sentAt, priority, death, diedWall } = this
    const { firstError, lastError, progress, result } = this
    if (state === 'done') return doneMessage(id, result)
    // `inspect` shows no large payload: only a delivery contains it.
    const payload = this.payload.slice(0, this.payload.length > VALUE_LIMIT_BYTES ? 0 : undefined)
    return {
      id,
      key,
      state,
      payload,
      headers,
      attempts,
      sentAt,
      dueAt,
      priority,
      death,
      ...(death === undefined || diedWall === undefined ? {} : { diedAt: diedWall }),
      firstError,
      lastError,
      progress,
      result,
    }
  }
}

/** All flows that wait for a message: the one in its header, and others. */
export function parentsOf({
  headers,
  parents = [],
}: Pick<OutgoingMessage, 'headers'> & { readonly parents?: string[] }): string[] {
  const own = headers[PARENT_HEADER]
  return own === undefined ? [...parents] : [own, ...parents]
}

function idOf(number: number): string {
  return messageId(0, number)
}

export function sentAs(number: number, isDuplicate: boolean): Sent {
  return { id: idOf(number), isDuplicate, receipt: MEMORY_RECEIPT }
}

/** Returns when a message with this delay is due. */
export function dueTime(clock: Clock, delay: OutgoingMessage['delay']): Millis {
  const distance = typeof delay === 'number' ? delay : delay.at - clock.wallTime()
  return clock.now() + Math.max(0, distance)
}
