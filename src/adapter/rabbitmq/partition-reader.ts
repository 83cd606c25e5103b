/** Reads a stream from a position on, also through outages of RabbitMQ. */

import { performance } from 'node:perf_hooks'
import type { AsyncMessage, Channel } from 'rabbitmq-client'
import { Backoff } from '../../base/backoff.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { DenialRetry } from '../../call/denial.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { ReadRecord, SubscribeOptions } from '../../contract/contract.ts'
import { reportGap } from '../../contract/convention/topic.ts'
import { REAL_TIME } from '../shared/time.ts'
import { denialRetry } from '../shared/warning.ts'
import { type Envelopes, timeOf } from './envelope.ts'
import { consumerEnd, PAUSES, type RabbitmqLink } from './link.ts'
import { codeOf, denialOf } from './refusal.ts'
import { type Partition, type StreamTopology, streamOf } from './streams.ts'

/** The most records of a partition that wait in this process. */
const WINDOW = 256
/** The precision with which RabbitMQ finds a time: a second. */
const SECOND_MS: Millis = 1000

/** The position at which a reader begins: at the oldest record, at the end, at a time, or at an offset. */
export type Start = 'earliest' | 'latest' | { readonly time: WallMillis } | { readonly offset: bigint }

export interface ReaderParts extends Pick<SubscribeOptions, 'onSkipped'> {
  readonly link: RabbitmqLink
  readonly streams: StreamTopology
  readonly envelopes: Envelopes
}

interface Waiting {
  readonly record: ReadRecord
  /** Tells RabbitMQ that there is room for further records. */
  readonly done: () => void
}

export class PartitionReader {
  readonly #parts: ReaderParts
  readonly #target: Partition
  readonly #start: Start
  readonly #arrived: () => void
  readonly #denials: DenialRetry
  #waiting: Waiting[] = []
  /** The offset after the last record; undefined before the first one. */
  #next: bigint | undefined
  #startedAt: Millis | undefined
  #received = 0

  /** @param arrived called for each record */
  constructor(parts: ReaderParts, target: Partition, start: Start, arrived: () => void) {
    this.#parts = parts
    this.#target = target
    this.#start = start
    this.#arrived = arrived
    this.#denials = denialRetry(`the subscription to '${target.topic.name}'`)
    if (typeof start === 'object' && 'offset' in start) this.#next = start.offset
  }

  get partition(): number {
    return this.#target.partition
  }

  /** Takes the next records, at most `limit`. */
  take(limit: number): readonly ReadRecord[] {
    const taken = this.#waiting.splice(0, limit)
    taken.at(-1)?.done()
    return taken.map(({ record }) => record)
  }

  /** Reads until the signal aborts. Rejects with errors that do not pass by themselves. */
  async run(signal: AbortSignal): Promise<void> {
    const backoff = new Backoff(PAUSES, REAL_TIME.random)
    while (!signal.aborted) {
      try {
        const session = await this.#parts.link.lasting(signal)
        await this.#parts.streams.create(session, this.#target)
        const received = this.#received
        const end = await this.#read(await session.channel(), signal)
        if (this.#received > received) backoff.reset()
        if (end === 'idle') continue
      } catch (error) {
        const refusal = denialOf(error, `topic '${this.#target.topic.name}'`) ?? error
        if (isTroupeError(refusal) && !this.#denials.shouldRetry(refusal)) throw refusal
        if (codeOf(error) === 'NOT_FOUND') this.#parts.streams.forget()
      }
      await pauseUnlessAborted(REAL_TIME, backoff.next(), signal)
    }
  }

  async #read(channel: Channel, signal: AbortSignal): Promise<'ended' | 'idle'> {
    let failure: TroupeError | undefined
    let isOver = false
    const ended = consumerEnd(channel, signal, () => {
      const isResumable = this.#next !== undefined || this.#start === 'earliest'
      return [this.#received, isResumable && this.#waiting.length === 0]
    })
    try {
      await channel.basicQos({ prefetchCount: WINDOW })
      const receive = (message: AsyncMessage): void => {
        if (isOver) return
        failure = this.#receive(message, channel)
        if (failure !== undefined) void channel.close()
      }
      const queue = streamOf(this.#target)
      await channel.basicConsume({ queue, arguments: { 'x-stream-offset': this.#from() } }, receive)
      this.#startedAt ??= performance.now()
      this.#denials.admitted()
      const end = await ended
      if (failure !== undefined) throw failure
      return end
    } finally {
      isOver = true
      void channel.close()
    }
  }

  /**
   * Returns the value of `x-stream-offset`. After the first record, reading begins at the last one that is known, whose
   * offset then shows whether the stream is still the same.
   */
  #from(): string | number {
    if (this.#next !== undefined) return this.#next === 0n ? 'first' : Number(this.#next - 1n)
    if (this.#start === 'earliest') return 'first'
    const age = typeof this.#start === 'object' && 'time' in this.#start ? Date.now() - this.#start.time : this.#age
    return age === undefined || age <= 0 ? 'next' : `${Math.ceil(age / SECOND_MS) + 1}s`
  }

  /** How long ago this reader began at the end of the stream. */
  get #age(): Millis | undefined {
    return this.#startedAt === undefined ? undefined : performance.now() - this.#startedAt
  }

  /** Returns an error if the stream does not have the records from which reading should go on. */
  #receive(message: AsyncMessage, channel: Channel): TroupeError | undefined {
    const { topic, partition } = this.#target
    const offset = BigInt(message.headers?.['x-stream-offset'] ?? 0)
    const done = (): void => {
      if (channel.active) channel.basicAck({ deliveryTag: message.deliveryTag, multiple: true })
    }
    if (this.#next !== undefined && offset < this.#next) {
      if (offset < this.#next - 1n) return beyondEnd(this.#target, this.#next)
      done()
      return undefined
    }
    const { key, payload, headers, sentAt } = this.#parts.envelopes.unpack(message)
    if (this.#isTooOld(timeOf(message.messageId))) {
      done()
      return undefined
    }
    // RabbitMQ does not tell where a stream begins, so a new group has the offset 0 too.
    if (this.#next) reportGap(this.#parts, { topic: topic.name, partition }, this.#next, offset)
    this.#next = offset + 1n
    this.#received++
    this.#waiting.push({ record: { topic: topic.name, partition, offset, time: sentAt, key, payload, headers }, done })
    this.#arrived()
    return undefined
  }

  /**
   * Whether a record is from before the time at which reading begins: RabbitMQ also delivers some of those. Records of
   * other programs never count as too old, because their `timestamp` has whole seconds and may mean anything.
   */
  #isTooOld(time: WallMillis = Number.POSITIVE_INFINITY): boolean {
    return (
      this.#next === undefined && typeof this.#start === 'object' && 'time' in this.#start && time < this.#start.time
    )
  }
}

function beyondEnd({ topic, partition }: Partition, next: bigint): TroupeError {
  return new TroupeError(
    'INVALID_ARGUMENT',
    `partition ${partition} of '${topic.name}' ends before offset ${next}n, at which the subscription would continue: the topic was deleted since, or the offset comes from another topic. Subscribe again from 'earliest'.`,
  )
}
