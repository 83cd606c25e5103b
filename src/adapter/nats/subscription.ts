/**
 * Reads a topic through a consumer of JetStream. If NATS has lost the consumer, another one is created that begins at
 * the next record.
 */

import { randomBytes } from 'node:crypto'
import type { Msg } from '@nats-io/transport-node'
import { TroupeError } from '../../base/error.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { Feed } from '../../call/feed.ts'
import type { NamedTopic, Position, ReadRecord, RecordBatch, SubscribeOptions } from '../../contract/contract.ts'
import { checkOffset, reportGap } from '../../contract/convention/topic.ts'
import { Patience } from '../shared/denial.ts'
import { ERRORS, type JetStream, JetStreamRefusal } from './api.ts'
import { Deadline, pause } from './deadline.ts'
import { readHeaders, readKey } from './headers.ts'
import { originOf } from './held-message.ts'
import { type Link, NoReply } from './link.ts'
import type { Payloads } from './payloads.ts'
import { Requests } from './requests.ts'
import { type ConsumerConfig, createConsumer, nanos, streamInfo } from './streams.ts'
import type { TopicPlace, TopicPlaces } from './topic-catalog.ts'

const WAIT_MS: Millis = 5000
const PAUSE_MS: Millis = 100
const LONGEST_PAUSE_MS: Millis = 1000
/** How long NATS keeps the consumer of a reader that is gone. */
const FORGET_MS: Millis = 60_000
/** How many batches may wait for the reader. */
const MOST_WAITING = 2
/** Refusals that a server gives only while a stream is gone, or while the server starts. */
const PASSING: readonly number[] = [ERRORS.streamNotFound, ERRORS.noJetStream]

export interface SubscriptionOptions extends SubscribeOptions {
  readonly payloads: Payloads
  /** The only partition to read, for a consumer group; undefined for all. */
  readonly partition?: number
  /** Called when the subscription begins. Throws if it must not begin. */
  readonly begun: () => void
  readonly ended: () => void
}

/** The position from which reading goes on: a place of the stream, or a time. */
type Start = Pick<ConsumerConfig, 'deliver_policy' | 'opt_start_seq' | 'opt_start_time'>

export class Subscription implements AsyncIterator<RecordBatch, undefined> {
  readonly #api: JetStream
  readonly #places: TopicPlaces
  readonly #topic: NamedTopic
  readonly #options: SubscriptionOptions
  readonly #over = new AbortController()
  readonly #feed: Feed<RecordBatch>
  readonly #patience: Patience
  /** The position that the reader has asked for. */
  #from: Position
  #start: Start | undefined
  /** The position in the stream after which reading continues; 0 if `#start` says where to begin. */
  #last = 0
  #wake: () => void = () => {}

  constructor(api: JetStream, places: TopicPlaces, topic: NamedTopic, options: SubscriptionOptions) {
    this.#api = api
    this.#places = places
    this.#topic = topic
    this.#options = options
    this.#patience = new Patience(`the subscription to '${topic.name}'`)
    this.#from = options.from ?? 'latest'
    const { signal } = options
    const aborted = (): void => this.fail(signal?.reason)
    this.#feed = new Feed({
      begin: () => {
        options.begun()
        signal?.addEventListener('abort', aborted, { once: true })
        this.#run().catch((error: unknown) => this.fail(error))
      },
      end: () => {
        signal?.removeEventListener('abort', aborted)
        this.#over.abort(
          new TroupeError('LEASE_LOST', `the subscription to '${topic.name}' has ended: stop handling this batch`),
        )
        this.#wake()
        options.ended()
      },
    })
  }

  get topic(): string {
    return this.#topic.name
  }

  next(): Promise<IteratorResult<RecordBatch, undefined>> {
    const next = this.#feed.next()
    this.#wake()
    return next
  }

  return(): Promise<IteratorResult<RecordBatch, undefined>> {
    return this.#feed.return()
  }

  fail(error: unknown): void {
    this.#feed.fail(error)
  }

  async #run(): Promise<void> {
    const { signal } = this.#over
    for (let wait = PAUSE_MS; !signal.aborted; wait = Math.min(wait * 2, LONGEST_PAUSE_MS)) {
      try {
        const deadline = new Deadline({ signal })
        const place = await this.#places.find(this.#topic, deadline)
        await this.#checkStart(place, deadline)
        if (await this.#follow(await this.#api.client.connect(deadline), place, deadline)) wait = PAUSE_MS
      } catch (error) {
        // Try again later if the server is out of reach, or refuses for now.
        if (!isPassing(error) && !this.#patience.bears(error)) throw error
      }
      this.#places.forget(this.#topic.name)
      await pause(wait, signal)
    }
  }

  /**
   * Finds the position at which reading begins, once. A stream that ends before the last record is a new one, and is
   * read from its beginning.
   */
  async #checkStart(place: TopicPlace, deadline: Deadline): Promise<void> {
    const end = (await streamInfo(this.#api, place.stream, deadline))?.state.last_seq ?? 0
    if (this.#start === undefined) {
      this.#start = startOf(this.#from, end, place, this.#options.partition)
      this.#last = (this.#start.opt_start_seq ?? 1) - 1
    }
    if (this.#last <= end) return
    this.#last = 0
    this.#from = 'earliest'
    this.#start = { deliver_policy: 'all' }
  }

  /** Reads until a request for records is lost. Returns whether any request has ended well. */
  async #follow(link: Link, place: TopicPlace, deadline: Deadline): Promise<boolean> {
    const { stream, subject } = place
    const start = this.#last === 0 ? (this.#start ?? { deliver_policy: 'all' }) : atSequence(this.#last + 1)
    const config = readerConfig(`${subject}.${this.#options.partition ?? '*'}`, start)
    await createConsumer(this.#api, stream, config, deadline)
    this.#patience.begin()
    const messages: Msg[] = []
    let count = 0
    const requests: Requests = new Requests(link, { stream, consumer: config.name }, (message) => {
      // Begin again after a gap: NATS drops messages between servers that lose their connection.
      if (originOf(message).number !== count + 1) return requests.stop()
      count += 1
      messages.push(message)
    })
    const stop = (): void => requests.stop()
    this.#over.signal.addEventListener('abort', stop, { once: true })
    try {
      for (let wentWell = false; ; wentWell = true) {
        await this.#whenRoom()
        let end = await requests.next({ count: this.#options.batch, waitMs: 0 })
        while (end === 'done' && requests.missing > 0) end = await requests.next({ count: 0, waitMs: 0 })
        if (end === 'done' && messages.length === 0) end = await requests.next({ count: 1, waitMs: WAIT_MS })
        this.#push(messages.splice(0), place)
        if (end !== 'done') return wentWell
      }
    } finally {
      this.#over.signal.removeEventListener('abort', stop)
      stop()
    }
  }

  async #whenRoom(): Promise<void> {
    while (this.#feed.size >= MOST_WAITING && !this.#over.signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }

  #push(messages: readonly Msg[], { name, partitions }: TopicPlace): void {
    const batches = new Map<number, ReadRecord[]>()
    let pending = 0
    for (const message of messages) {
      const { sequence, time, pending: left } = originOf(message)
      // Only with one partition does a gap in the stream mean that records are gone.
      if (partitions === 1)
        reportGap(this.#options, { topic: name, partition: 0 }, BigInt(this.#last), BigInt(sequence) - 1n)
      this.#last = Number(sequence)
      pending = left
      const partition = Number(message.subject.slice(message.subject.lastIndexOf('.') + 1))
      const offset = BigInt(this.#last - 1)
      if (isBefore(offset, partition, this.#from)) continue
      const { headers } = message
      const payload = this.#options.payloads.read(message)
      const record = { key: readKey(headers), payload, headers: readHeaders(headers), offset, time }
      const batch = batches.get(partition)
      if (batch === undefined) batches.set(partition, [{ topic: name, partition, ...record }])
      else batch.push({ topic: name, partition, ...record })
    }
    for (const [partition, records] of batches) {
      const waited = pending === 0 ? 0 : Math.max(0, Date.now() - (records.at(-1)?.time ?? 0))
      const lag = { records: pending, ms: waited }
      this.#feed.push({ topic: name, partition, records, lag, lost: this.#over.signal, commit: async () => {} })
    }
  }
}

/** Returns the offset of the first record of a partition since a time: JetStream tells it when a consumer begins there. */
export async function offsetSince(
  api: JetStream,
  { stream, subject }: TopicPlace,
  { partition, time }: { readonly partition: number; readonly time: WallMillis },
  deadline: Deadline,
): Promise<number> {
  const start = { deliver_policy: 'by_start_time', opt_start_time: new Date(time).toISOString() } as const
  const config = readerConfig(`${subject}.${partition}`, start)
  return (await createConsumer(api, stream, config, deadline)).delivered.stream_seq
}

/** Returns the settings of a consumer for one reader. */
function readerConfig(subject: string, start: Start): ConsumerConfig {
  return {
    name: `reader-${randomBytes(9).toString('hex')}`,
    ack_policy: 'none',
    max_deliver: -1,
    filter_subject: subject,
    replay_policy: 'instant',
    inactive_threshold: nanos(FORGET_MS),
    mem_storage: true,
    num_replicas: 1,
    ...start,
  }
}

/** Whether reading may go on after this error, also because the stream is gone and will be created again. */
function isPassing(error: unknown): boolean {
  if (error instanceof JetStreamRefusal && PASSING.includes(error.number)) return true
  return error instanceof NoReply || (error instanceof TroupeError && error.retryable)
}

function atSequence(sequence: number): Start {
  return { deliver_policy: 'by_start_sequence', opt_start_seq: sequence }
}

/**
 * Returns the place in the stream at which reading begins.
 *
 * @param end the place of the newest record
 * @param only the partition to read, if it is one
 */
function startOf(from: Position, end: number, { name: topic, partitions }: TopicPlace, only?: number): Start {
  if (from === 'earliest') return { deliver_policy: 'all' }
  if (from === 'latest') return atSequence(end + 1)
  if ('time' in from) return { deliver_policy: 'by_start_time', opt_start_time: new Date(from.time).toISOString() }
  // Accept any offset that a consumer group has committed: one beyond the end belongs to a stream that was lost.
  if (only !== undefined) return atSequence(Number(from.offsets.get(only) ?? 0n) + 1)
  for (const [partition, offset] of from.offsets) checkOffset(offset, { topic, partition, end: BigInt(end) })
  // Read partitions without an offset from their first record.
  const offsets = Array.from({ length: partitions }, (_, partition) => Number(from.offsets.get(partition) ?? 0n))
  return atSequence(Math.min(...offsets) + 1)
}

/** Whether the reader has asked for a later record of the partition. */
function isBefore(offset: bigint, partition: number, from: Position): boolean {
  if (typeof from !== 'object' || !('offsets' in from)) return false
  return offset < (from.offsets.get(partition) ?? 0n)
}
