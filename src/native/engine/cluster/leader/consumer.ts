/** A stream of deliveries from a queue of this shard to one consumer, with its unsettled messages. */

import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Millis } from '../../../../base/time.ts'
import type { DeadlineList, Expiring } from '../../../../call/deadlines.ts'
import type { ConsumerStatus } from '../../../../contract/model/status.ts'
import {
  type ConsumeRequest,
  moreWaitEvent,
  signalEvent,
  writeAttemptLimit,
  writeDelivery,
  writeLosses,
  writeRevocation,
  writeSentId,
} from '../../../format/wire/delivery.ts'
import { REPLY } from '../../../format/wire/request.ts'
import type { HeldMessage } from '../../machine/table/leader-view.ts'
import type { CreditWindow, Member } from '../stream/credit-window.ts'
import type { ReplyTarget, Source } from '../stream/source.ts'

/** The length from which on an event is sent before the turn of the event loop ends. */
const EVENT_BYTES = 64 * 1024
const CREDIT_LIMIT = 65_535

/** The lease of a delivery. It is a class for the reason that `youngCopy` gives. */
export class Lease implements Expiring {
  readonly token: number
  /** The consumer of the message. It is replaced when the same client returns over another connection. */
  consumer: Consumer
  readonly message: number
  /** The id that the message's `send` returned; see `HeldMessage`. */
  readonly sentId: number
  /** The number of this delivery, from 1. */
  readonly attempt: number
  readonly bytes: number
  readonly since: Millis
  until: Millis
  deadline: Millis = 0
  /** Undefined while a command that ends the lease is under way. */
  deadlineList: DeadlineList | undefined
  earlier: Expiring | undefined
  later: Expiring | undefined
  settlement: Settlement<Lease> | undefined
  /** Whether the message was removed, moved or replaced since, so that another consumer may hold it. */
  isRevoked = false
  /** Whether the handler has begun; undefined if the consumer does not report that. */
  isBegun: boolean | undefined
  /** When the handler began. For a consumer that does not report that: when the consumer got the message. */
  begunAt: Millis | undefined
  readonly count: HeldMessage['count']

  constructor(token: number, consumer: Consumer, message: HeldMessage, since: Millis) {
    this.token = token
    this.consumer = consumer
    this.message = message.id
    this.sentId = message.sentId
    this.attempt = message.attempts + 1
    this.bytes = message.body.length
    this.count = message.count
    this.since = since
    this.until = since + message.leaseMs
    this.isBegun = consumer.reportsStarts ? false : undefined
    this.begunAt = consumer.reportsStarts ? undefined : since
  }
}

export interface ConsumerSettings {
  readonly id: number
  readonly request: ConsumeRequest
  readonly now: Millis
}

export class Consumer implements Member {
  readonly source: Source
  readonly id: number
  readonly queue: string
  readonly name: string
  readonly consumption: number
  /** See `ConsumeRequest.serial`; 0 if the client does not count. */
  readonly serial: number
  /** The limits that all streams of the same worker to this node share. */
  readonly creditWindow: CreditWindow
  readonly #serve: () => void
  #unsettled = 0
  #bytes = 0
  /** This consumer's part of the shared credit. */
  #credit: number
  #lastPoll: Millis
  readonly #event = new ByteWriter(1024)
  isClosed = false
  /** Whether the consumer reports which handlers begin. */
  readonly reportsStarts: boolean
  /** See `ConsumeRequest.isolates`. */
  readonly isolates: boolean
  /**
   * Whether a lease of the consumer has expired, and it has sent nothing since. It gets no messages until it sends
   * something.
   */
  isSilent = false
  /**
   * Whether the consumer has ended the stream itself, and gives back all messages, even those whose handlers have
   * begun.
   */
  releasesAll = false

  /** @param serve delivers the messages that wait in the consumer's queue */
  constructor(source: Source, { id, request, now }: ConsumerSettings, serve: () => void) {
    this.source = source
    this.id = id
    this.queue = request.queue
    this.name = request.consumer
    this.reportsStarts = request.claims !== undefined
    this.isolates = request.isolates === true
    this.consumption = request.consumption
    this.serial = request.serial ?? 0
    this.#credit = Math.min(request.credit, CREDIT_LIMIT)
    this.#lastPoll = now
    this.#serve = serve
    this.creditWindow = source.creditWindow(request.consumption)
    this.creditWindow.join(this.#credit)
  }

  get hasRoom(): boolean {
    return !this.isSilent && this.creditWindow.hasRoomFor(this)
  }

  polled(now: Millis): void {
    this.#lastPoll = now
    this.isSilent = false
  }

  credit(messages: number): void {
    const before = this.#credit
    this.#credit = Math.max(0, Math.min(CREDIT_LIMIT, before + messages))
    this.creditWindow.add(this.#credit - before)
  }

  take(lease: Lease): void {
    this.#unsettled++
    this.#bytes += lease.bytes
    this.creditWindow.begin(lease.bytes)
  }

  begin(lease: Lease, message: HeldMessage): void {
    this.take(lease)
    this.#announce(message)
    writeDelivery(this.#event, message, lease)
    if (this.#event.length >= EVENT_BYTES) this.flush()
  }

  #announce({ id, sentId, attemptMs, losses }: HeldMessage): void {
    if (losses > 0 && this.isolates) writeLosses(this.#event, losses)
    if (sentId !== id) writeSentId(this.#event, sentId)
    if (attemptMs !== undefined) writeAttemptLimit(this.#event, attemptMs)
  }

  revoke(token: number): void {
    writeRevocation(this.#event, token)
  }

  end(lease: Lease): void {
    this.#unsettled--
    this.#bytes -= lease.bytes
    this.creditWindow.end(1, lease.bytes)
  }

  /** Ends the deliveries to this consumer. Unsettled messages count until they are settled. */
  close(): void {
    this.isClosed = true
    this.creditWindow.leave(this, this.#credit)
    this.#credit = 0
    this.source.ended(this.id)
    this.source.leave(this.consumption)
  }

  /** Ends the deliveries to this consumer, and drops all of its leases. */
  abandon(): void {
    this.close()
    this.creditWindow.end(this.#unsettled, this.#bytes)
    this.#unsettled = 0
    this.#bytes = 0
  }

  flush(): void {
    if (this.#event.length === 0) return
    this.source.reply(this.id, REPLY.event, this.#event.bytes.subarray(0, this.#event.length))
    this.#event.length = 0
  }

  serve(): void {
    this.#serve()
  }

  /** Tells the consumer that the leader checks its claims. A claim that is not revoked right after this is granted. */
  tellClaimsFollow(): void {
    this.source.reply(this.id, REPLY.event, CLAIMS_FOLLOW)
  }

  /** Tells the client that it was sent everything that its credit allows. */
  tellAllSent(): void {
    this.source.reply(this.id, REPLY.event, ALL_SENT)
  }

  tellMoreWait(priority: number): void {
    this.source.reply(this.id, REPLY.event, priority > 0 ? moreWaitEvent(priority) : MORE_WAIT)
  }

  tellNoneWaits(): void {
    this.source.reply(this.id, REPLY.event, NONE_WAITS)
  }

  /** @param oldest the oldest unsettled lease of the consumer */
  facts(now: Millis, oldest: Lease | undefined): ConsumerStatus {
    return {
      consumer: this.name,
      lastPollMs: now - this.#lastPoll,
      unsettled: this.#unsettled,
      oldestUnsettledMs: oldest === undefined ? 0 : now - oldest.since,
    }
  }
}

const CLAIMS_FOLLOW = signalEvent('claims-follow')
const ALL_SENT = signalEvent('all-sent')
const MORE_WAIT = signalEvent('more-wait')
const NONE_WAITS = signalEvent('none-waits')

/** The name of a command, by which a copy of the command is recognised. */
interface SettlementName {
  readonly session: number
  readonly sequence: number
}

/**
 * A command that ends leases, with the source that waits for the reply. Without a source it comes from the leader
 * itself, because the lease has run out. `Lease` is a type parameter, because a lease refers to its settlement.
 */
export class Settlement<Lease> implements ReplyTarget {
  readonly leases: readonly Lease[]
  readonly session: number
  readonly sequence: number
  readonly #source: Source | undefined
  readonly #settled: (settlement: Settlement<Lease>, status: number, machineStatus: number) => void

  constructor(
    leases: readonly Lease[],
    name: SettlementName,
    source: Source | undefined,
    settled: (settlement: Settlement<Lease>, status: number, machineStatus: number) => void,
  ) {
    this.leases = leases
    this.session = name.session
    this.sequence = name.sequence
    this.#source = source
    this.#settled = settled
  }

  get isExpiry(): boolean {
    return this.#source === undefined
  }

  reply(id: number, status: number, bytes: Uint8Array): void {
    this.#source?.reply(id, status, bytes)
    this.#settled(this, status, status === REPLY.answered ? (bytes[0] ?? 0) : 0)
  }
}
