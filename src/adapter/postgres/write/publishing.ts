/**
 * Publishes records to topics in PostgreSQL. Those of one process for one topic take effect in the order of their calls.
 */

import { TroupeError } from '../../../base/error.ts'
import type { CallOptions, Fence, NamedTopic, OutgoingRecord, Published } from '../../../contract/contract.ts'
import { Spread } from '../../../contract/convention/spread.ts'
import { partitionOf } from '../../../contract/convention/topic.ts'
import { fenced } from '../../../contract/errors.ts'
import { REAL_TIME } from '../../shared/time.ts'
import { PostgresBatches } from '../connection/batches.ts'
import type { Statement, Values } from '../connection/database.ts'
import { bytesArray, bytesOf, numbersArray, type StoredValues } from '../connection/encoding.ts'
import { noticesOf } from '../connection/notifier.ts'
import type { PostgresParts } from '../part/parts.ts'
import { rulesText, topicRefusalOf } from '../part/topic-rules.ts'
import type { OwnTransaction } from '../within/own-transaction.ts'
import { fenceValues } from './writes.ts'

const PUBLISH: Statement = {
  text: 'SELECT @.publish_records($1, $2, $3, $4, $5, $6, $7, $8, $9) AS offset',
  isWrite: true,
  isPrepared: true,
}

/** A record in the form that the tables have. */
export interface PlacedRecord extends OutgoingRecord {
  readonly topic: NamedTopic
  readonly partition: number
}

interface Outgoing {
  readonly record: PlacedRecord
  readonly fence: Fence | undefined
}

export class Publishing {
  readonly #parts: PostgresParts
  readonly #batches: PostgresBatches<Outgoing, bigint>
  readonly #spread = new Spread(REAL_TIME.scheduler)

  constructor(parts: PostgresParts) {
    this.#parts = parts
    this.#batches = new PostgresBatches(parts.database.calls, {
      send: (_, items, signal) => this.#send(items, signal),
      concurrency: 1,
      isWrite: true,
      bytesOf: ({ record }) => record.payload.length + record.key.length,
      uniqueOf: ({ fence }) => (fence === undefined ? '' : undefined),
    })
  }

  async publish(
    topic: NamedTopic,
    given: OutgoingRecord,
    options: CallOptions & { readonly fence?: Fence },
  ): Promise<Published> {
    const { database, own } = this.#parts
    const { partitions } = topic.rules
    const record = placed(topic, given, database.values, given.key === '' ? this.#spread.among(partitions) : 0)
    const outgoing = { record, fence: options.fence }
    if (own.current !== undefined) return this.#publishWithin(own.current, outgoing, options)
    // A definition with another number of partitions is refused, and must not share a statement with the right one.
    const offset = await this.#batches.add(`${partitions} ${topic.name}`, outgoing, options)
    return { partition: record.partition, offset, receipt: database.receipt }
  }

  async #publishWithin(own: OwnTransaction, { record, fence }: Outgoing, options: CallOptions): Promise<Published> {
    const { database, definedTopics } = this.#parts
    const { topic } = record
    const shared = { target: fence === undefined ? topic : undefined, item: record, bytes: record.payload.length }
    const row = await own.share(shared, options, async (records, ask) => {
      await own.awaitRules(definedTopics.begin(topic), ask)
      const rows = await ask(PUBLISH, [...fenceValues(fence), true, ...recordColumns(records)])
      own.notify(noticesOf(topic.name))
      return rows
    })
    if (row === undefined && fence !== undefined) throw fenced(fence)
    const published = { partition: record.partition, receipt: database.receipt }
    return Object.defineProperty(published, 'offset', { get: refuseOffset }) as Published
  }

  async #send(items: readonly Outgoing[], signal: AbortSignal): Promise<readonly (bigint | TroupeError)[]> {
    const { database, definedTopics, notifier, starts } = this.#parts
    const records = items.map(({ record }) => record)
    const fence = items[0]?.fence
    const notices = noticesOf(records[0]?.topic.name ?? '')
    const topics = new Map(records.map(({ topic }) => [topic.rules, topic]))
    for (const topic of topics.values()) await definedTopics.define(topic, signal)
    for (const notice of notices) await starts.wait(notice)
    const rows = await database
      .attempt<{ offset: bigint }>(PUBLISH, [...fenceValues(fence), false, ...recordColumns(records)], signal)
      .catch((error: unknown) => Promise.reject(topicRefusalOf(error)))
    if (rows.length === 0 && fence !== undefined) return [fenced(fence)]
    for (const notice of notices) notifier.notify(notice)
    return rows.map(({ offset }) => offset)
  }
}

function refuseOffset(): never {
  throw new TroupeError(
    'UNSUPPORTED',
    'a record gets its offset when your transaction commits: use the offsets of the records that you read',
  )
}

/**
 * Chooses the partition of a record, and encodes its value. An empty payload deletes a key, and stays empty.
 *
 * @param spare the partition for a record without a key
 */
export function placed(topic: NamedTopic, record: OutgoingRecord, values: StoredValues, spare: number): PlacedRecord {
  const { key, payload, headers } = record
  const partition = key === '' ? spare : partitionOf(key, topic.rules.partitions)
  return { topic, partition, key, payload: payload.length === 0 ? payload : values.toStored(payload), headers }
}

/** Returns an array for each property of the records. */
export function recordColumns(records: readonly PlacedRecord[]): Values {
  return [
    records.map(({ topic }) => topic.name),
    records.map(({ topic }) => rulesText(topic.rules)),
    numbersArray(records.map(({ partition }) => partition)),
    bytesArray(records.map(({ key }) => bytesOf(key))),
    bytesArray(records.map(({ payload }) => payload)),
    records.map(({ headers }) => JSON.stringify(headers)),
  ]
}
