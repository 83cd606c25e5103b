/** Decodes and validates the records of a topic, and skips those that cannot be read, or stops before them. */

import { Backoff, type Pauses } from '../../../base/backoff.ts'
import { isTroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { youngCopy } from '../../../base/value/young-copy.ts'
import { pause } from '../../../call/pause.ts'
import type { ReadRecord, RecordBatch, SkippedRecords } from '../../../contract/contract.ts'
import { type StandardSchema, validate } from '../../data/schema.ts'
import { endOfCall, isPromise, within } from '../../data/waiting.ts'
import type { MessageParts } from '../parts.ts'
import type { TopicRecord, TopicSubscribeOptions } from '../topic.ts'
import type { Refusal, StoppedPartitions } from './stopped-partitions.ts'

/** How long a schema that throws is tried again, since it may depend on a service that is out of reach. */
const SCHEMA_RETRY_MS: Millis = 30_000
const PAUSES: Pauses = { firstMs: 100, longestMs: 5000 }
/** The least time between two warnings about skipped records. */
const WARNING_MS: Millis = 10_000

type ReaderOptions = Pick<TopicSubscribeOptions, 'signal' | 'group' | 'onInvalid' | 'onSkipped'>

type Read<Value> = TopicRecord<Value> | Refusal | undefined

interface Readable<Value> {
  readonly name: string
  readonly schema: StandardSchema<unknown, Value> | undefined
}

export class RecordReader<Value> {
  readonly #definition: Readable<Value>
  readonly #parts: MessageParts
  readonly #options: ReaderOptions
  /** The number of skipped records since the last warning. */
  #skipped = 0
  #quietUntil: Millis = Number.NEGATIVE_INFINITY
  /** The number of deleted records since the last warning about them. */
  #deleted = 0
  #warnsOfDeletedAt: Millis = Number.NEGATIVE_INFINITY
  /** The calls of `onSkipped` for which the next batch waits. */
  #telling: Promise<unknown> | undefined

  constructor(definition: Readable<Value>, parts: MessageParts, options: ReaderOptions) {
    this.#definition = definition
    this.#parts = parts
    this.#options = options
  }

  /** Counts and reports records that the retention has deleted. */
  readonly noteSkipped = (skipped: SkippedRecords): void => {
    const { onSkipped } = this.#options
    this.#parts.handlers?.skipped('deleted', skipped.topic, skipped.count)
    if (onSkipped === undefined) this.#warnOfDeleted(skipped)
    else {
      this.#telling = Promise.resolve(this.#telling).then(() => onSkipped(skipped))
      // The next batch reports the error.
      this.#telling.catch(() => undefined)
    }
  }

  #warnOfDeleted({ topic, partition, count, next }: SkippedRecords): void {
    const { clock, log } = this.#parts
    this.#deleted += count
    if (clock.now() < this.#warnsOfDeletedAt) return
    log?.add({
      level: 'warn',
      module: `topic:${topic}`,
      code: 'COMPACTED',
      message: `the retention of '${topic}' deleted ${this.#deleted} records before a subscription read them, the latest before offset ${next} of partition ${partition}. Keep records longer or read faster, and pass onSkipped to handle the loss.`,
      details: { limit: 'retention', name: topic, count: this.#deleted },
    })
    this.#deleted = 0
    this.#warnsOfDeletedAt = clock.now() + WARNING_MS
  }

  /** Returns the records that can be read; a promise only if a schema or a report of skipped records takes time. */
  read(
    batch: RecordBatch,
    stops?: StoppedPartitions,
  ): readonly TopicRecord<Value>[] | Promise<readonly TopicRecord<Value>[]> {
    const telling = this.#telling
    this.#telling = undefined
    if (telling !== undefined) return telling.then(() => this.read(batch, stops))
    if (stops?.blocks(batch) === true) return []
    const { records } = batch
    const read: (Read<Value> | Promise<Read<Value>>)[] = []
    let isAsync = false
    for (const record of records) {
      const result = this.#readOne(record)
      if (isPromise(result)) isAsync = true
      read.push(result)
    }
    return isAsync
      ? Promise.all(read.map((result) => Promise.resolve(result))).then((all) => present(all, batch, stops))
      : (read as TopicRecord<Value>[])
  }

  #readOne(record: ReadRecord): Read<Value> | Promise<Read<Value>> {
    try {
      const value = this.#valueOf(record)
      if (!isPromise(value)) return recordOf(record, value)
      return this.#wait(value).then(
        (late) => recordOf(record, late),
        (error: unknown) => this.#retry(record, error),
      )
    } catch (error) {
      return this.#retry(record, error)
    }
  }

  /**
   * Reads the value of a record. A deleted key of a compacted topic has the value null, which the schema need not
   * allow.
   */
  #valueOf({ payload, offset, partition, topic }: ReadRecord): Value | Promise<Value> {
    const { schema } = this.#definition
    const stored = payload.length === 0 ? null : this.#parts.codec.decode(payload)
    if (schema === undefined || stored === null) return stored as Value
    return validate(schema, stored, `record ${offset} of partition ${partition} of '${topic}'`)
  }

  #wait(value: Promise<Value>): Promise<Value> {
    const { signal } = this.#options
    const end = endOfCall(this.#parts, signal === undefined ? {} : { signal })
    return within(value, `the schema of '${this.#definition.name}'`, end, this.#parts)
  }

  async #retry(record: ReadRecord, failure: unknown): Promise<Read<Value>> {
    const { clock, ending, random } = this.#parts
    const { signal } = this.#options
    const until = clock.now() + SCHEMA_RETRY_MS
    let error = failure
    const backoff = new Backoff(PAUSES, random)
    for (;;) {
      signal?.throwIfAborted()
      ending.throwIfAborted()
      if (isTroupeError(error, 'VALIDATION', 'DATA_DAMAGED') || clock.now() >= until) break
      await pause(this.#parts, backoff.next(), signal ?? ending)
      try {
        const value = this.#valueOf(record)
        return recordOf(record, isPromise(value) ? await this.#wait(value) : value)
      } catch (next) {
        error = next
      }
    }
    const { group, onInvalid } = this.#options
    if (group !== undefined && onInvalid === undefined) return { record, error, isReadable: () => this.#fits(record) }
    await this.#skip(record, error)
    return undefined
  }

  async #fits(record: ReadRecord): Promise<boolean> {
    try {
      await this.#wait(Promise.resolve(this.#valueOf(record)))
      return true
    } catch {
      return false
    }
  }

  async #skip(record: ReadRecord, error: unknown): Promise<void> {
    const { topic, partition, offset, time, key, headers } = record
    this.#parts.handlers?.skipped('invalid', topic, 1)
    if (this.#options.onInvalid !== undefined) {
      await this.#options.onInvalid(error, { topic, partition, offset, time, key, headers })
      return
    }
    this.#skipped++
    const now = this.#parts.clock.now()
    if (now < this.#quietUntil) return
    const reason = this.#parts.log?.describe(error)
    const others = this.#skipped > 1 ? ` and ${this.#skipped - 1} before it` : ''
    this.#parts.log?.add({
      level: 'warn',
      module: `topic:${topic}`,
      code: 'VALIDATION',
      message: `a subscription skipped record ${offset} of partition ${partition} of '${topic}'${others}: ${reason}. Give it an onInvalid to handle such records.`,
    })
    this.#skipped = 0
    this.#quietUntil = now + WARNING_MS
  }
}

/** Returns the records before the first refusal, and stops the partition there. */
function present<Value>(
  all: readonly Read<Value>[],
  batch: RecordBatch,
  stops?: StoppedPartitions,
): TopicRecord<Value>[] {
  const records: TopicRecord<Value>[] = []
  for (const read of all) {
    if (read !== undefined && 'isReadable' in read) {
      stops?.add(batch, read)
      break
    }
    if (read !== undefined) records.push(read)
  }
  return records
}

/**
 * Makes the record that the application gets. Names each field, because a spread with further fields costs as much as all
 * other work on a record.
 */
function recordOf<Value>(record: ReadRecord, value: Value): TopicRecord<Value> {
  const { topic, partition, offset, time, key, headers } = record
  return youngCopy({ topic, partition, offset, time, key, value, headers })
}
