/**
 * Publishes records: opens their topic, chooses their partition, and hands the records to the writer in the order of
 * the calls.
 */

import { performance } from 'node:perf_hooks'
import { invalidArgument } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { DEFAULT_TIMEOUT_MS, type Millis, type Timer } from '../../base/time.ts'
import { Aborts } from '../../call/aborts.ts'
import { atDeadline } from '../../call/deadlines.ts'
import type { CallOptions, Published } from '../../contract/contract.ts'
import { Spread } from '../../contract/convention/spread.ts'
import { closed } from '../../contract/errors.ts'
import { BACKGROUND_TIME, REAL_TIME } from '../shared/time.ts'
import type { OpenTopic, TopicCatalog, WantedTopic } from './catalog.ts'
import type { KafkaCluster } from './cluster.ts'
import { partitionOfKey } from './murmur2.ts'
import { type Outgoing, type PartitionWriter, TopicGone, tooLarge } from './partition-writer.ts'
import { BATCH_HEAD_BYTES, type KafkaRecord, sizeOfRecord } from './protocol/record-batch.ts'
import { overloaded, PENDING_LIMIT_BYTES, RecordWriter } from './writer.ts'

/** A record without its time. An undefined key lets the driver choose the partition. */
export type NewRecord = Omit<KafkaRecord, 'time'>

export class KafkaPublisher {
  readonly #catalog: TopicCatalog
  readonly #writer: RecordWriter
  readonly #spread = new Spread(BACKGROUND_TIME.scheduler)
  readonly #aborts = new Aborts<Publication>((publication) => publication.abort())
  /** The records that wait until the driver has opened their topic. */
  readonly #waiting = new Map<string, Publication[]>()
  #waitingBytes = 0
  readonly #opening = new Set<Promise<void>>()
  readonly #closing = new AbortController()

  constructor(cluster: KafkaCluster, catalog: TopicCatalog) {
    this.#catalog = catalog
    this.#writer = new RecordWriter(cluster)
  }

  publish(topic: WantedTopic, record: NewRecord, options: CallOptions): Promise<Published> {
    return new Promise((resolve, reject) => {
      options.signal?.throwIfAborted()
      this.#closing.signal.throwIfAborted()
      const end = { aborts: this.#aborts, resolve, reject, retry: this.#retry }
      this.#begin(new Publication(topic, { ...record, time: Date.now() }, options, end))
    })
  }

  /** Publishes a record again whose topic was deleted: it goes to a new topic of this name. */
  readonly #retry = (publication: Publication): void => {
    this.#catalog.forget(publication.topic.name)
    publication.revive()
    this.#begin(publication)
  }

  /** Resolves when no record is on its way any more. */
  async settled(): Promise<void> {
    while (this.#opening.size > 0) await Promise.all(this.#opening)
    await this.#writer.settled()
  }

  close(): void {
    this.#closing.abort(closed())
    for (const waiting of this.#waiting.values()) for (const each of waiting) each.reject(closed())
    this.#writer.close(closed())
  }

  #begin(publication: Publication, failure?: unknown): void {
    try {
      this.#sendOrWait(publication, failure)
    } catch (error) {
      publication.reject(error)
    }
  }

  #sendOrWait(publication: Publication, failure: unknown): void {
    const { topic } = publication
    const waiting = this.#waiting.get(topic.name)
    const open = waiting === undefined ? this.#catalog.known(topic) : undefined
    if (open !== undefined) {
      this.#send(publication, open)
      return
    }
    if (this.#waitingBytes > PENDING_LIMIT_BYTES) throw overloaded()
    this.#waitingBytes += publication.bytes
    publication.wait(failure)
    if (waiting !== undefined) waiting.push(publication)
    else {
      this.#waiting.set(topic.name, [publication])
      const opening = this.#open(topic)
      this.#opening.add(opening)
      void opening.then(() => this.#opening.delete(opening))
    }
  }

  async #open(topic: WantedTopic): Promise<void> {
    let failure: unknown
    try {
      await this.#catalog.open(topic, this.#closing.signal)
    } catch (error) {
      failure = error
    }
    const waiting = this.#waiting.get(topic.name) ?? []
    this.#waiting.delete(topic.name)
    for (const { bytes } of waiting) this.#waitingBytes -= bytes
    for (const publication of waiting) {
      if (publication.isOver) continue
      const mayRetry = isTroupeError(failure) && failure.retryable && publication.dueAt > performance.now()
      if (failure !== undefined && !mayRetry) publication.reject(failure)
      else this.#begin(publication, failure)
    }
  }

  #send(publication: Publication, open: OpenTopic): void {
    const { key } = publication.record
    if (key === undefined && open.isCompact) {
      throw invalidArgument(`records of the compacted topic '${open.name}' need a \`key\``)
    }
    if (publication.bytes + BATCH_HEAD_BYTES > open.batchBytes)
      throw tooLarge(open.name, publication.bytes, open.batchBytes)
    const { partitions } = open
    const partition = key === undefined ? this.#spread.among(partitions) : partitionOfKey(key, partitions)
    publication.leave(this.#writer.add(open, partition, publication))
  }
}

interface End {
  readonly aborts: Aborts<Publication>
  readonly resolve: (published: Published) => void
  readonly reject: (error: unknown) => void
  readonly retry: (publication: Publication) => void
}

/** A call of `publish`, with its record. */
class Publication implements Outgoing {
  readonly topic: WantedTopic
  readonly record: KafkaRecord
  readonly bytes: number
  readonly dueAt: Millis
  readonly #signal: AbortSignal | undefined
  readonly #end: End
  isInBatch = false
  isOver = false
  writer: PartitionWriter | undefined
  #timer: Timer | undefined

  constructor(
    topic: WantedTopic,
    record: KafkaRecord,
    { signal, timeout = DEFAULT_TIMEOUT_MS }: CallOptions,
    end: End,
  ) {
    this.topic = topic
    this.record = record
    this.bytes = sizeOfRecord(record)
    this.dueAt = performance.now() + timeout
    this.#signal = signal
    this.#end = end
    if (signal !== undefined) end.aborts.add(this, signal)
  }

  /**
   * Waits until the topic is open.
   *
   * @param failure why the topic could not be opened so far
   */
  wait(failure: unknown): void {
    this.#timer?.cancel()
    this.#timer = atDeadline(REAL_TIME, this.dueAt, () => this.reject(failure ?? late(this.topic.name)))
  }

  /** Only the writer knows whether the record has left when the time is over. */
  leave(writer: PartitionWriter): void {
    this.#timer?.cancel()
    this.writer = writer
  }

  resolve(published: Published): void {
    this.#finish()
    this.#end.resolve(published)
  }

  reject(error: unknown): void {
    this.#finish()
    if (error instanceof TopicGone) this.#end.retry(this)
    else this.#end.reject(error)
  }

  /** Publishes the record again, because it was not stored. */
  revive(): void {
    this.isOver = false
    this.isInBatch = false
    this.writer = undefined
    if (this.#signal !== undefined) this.#end.aborts.add(this, this.#signal)
  }

  abort(): void {
    const reason: unknown = this.#signal?.reason
    if (this.writer === undefined) this.reject(reason)
    else this.writer.abort(this, reason)
  }

  #finish(): void {
    this.isOver = true
    this.#timer?.cancel()
    if (this.#signal !== undefined) this.#end.aborts.remove(this, this.#signal)
  }
}

function late(topic: string): TroupeError {
  const message = `Kafka did not open topic '${topic}' within the \`timeout\` of the call: check Kafka, or allow more time`
  return new TroupeError('TIMEOUT', message)
}
