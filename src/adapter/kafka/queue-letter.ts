/**
 * Writes messages of queues as records of Kafka, and reads them. Other programs can add records to the topic of a
 * queue, too.
 */

import { ValueCodec } from '../../base/value/codec.ts'
import type { DeathReason, ReadRecord } from '../../contract/contract.ts'
import type { Place } from './protocol/call.ts'
import type { FetchedRecord } from './protocol/record-batch.ts'
import type { NewRecord } from './publisher.ts'
import type { RecordFormat } from './record-format.ts'

/** A message with what the driver knows of it. */
export interface QueueLetter {
  readonly id: string
  readonly message: ReadRecord
  /** Returns the record of the message as Kafka has it, with other headers. */
  readonly copy: (headers: FetchedRecord['headers']) => NewRecord
  /** The number of the message's next attempt, apart from failures that the progress of its partition counts. */
  readonly attempt: number
  /** When the message may be handled, in milliseconds since 1970. */
  readonly dueAt: number
}

/** The headers that the driver adds. Handlers do not see them. */
export const ID = 'troupe-id'
const ATTEMPT = 'troupe-attempt'
const DUE = 'troupe-due'
const SENT = 'troupe-sent'
const OWN: ReadonlySet<string> = new Set([ID, ATTEMPT, DUE, SENT])

/** The encoded value of a message whose record has none. */
const NULL = new ValueCodec().encode(null)

export function readLetter(format: RecordFormat, original: FetchedRecord, { topic, partition }: Place): QueueLetter {
  const record = format.fromKafka(original, topic, partition)
  const { headers, offset, time } = record
  const own = Object.fromEntries(Object.entries(headers).filter(([name]) => !OWN.has(name)))
  const payload = original.value === undefined ? NULL : record.payload
  return {
    id: headers[ID] ?? `${partition}.${offset}`,
    message: { ...record, payload, time: Number(headers[SENT]) || time, headers: own },
    copy: (other) => format.copyOf(original, other),
    attempt: Number(headers[ATTEMPT]) || 1,
    dueAt: Number(headers[DUE]) || 0,
  }
}

/** Returns the record for the next attempt to handle a message. */
export function retryOf({ id, message, copy }: QueueLetter, attempt: number, dueAt: number): NewRecord {
  const headers = { [ID]: id, [ATTEMPT]: `${attempt}`, [DUE]: `${dueAt}`, [SENT]: `${message.time}` }
  return copy({ ...message.headers, ...headers })
}

/** Returns the record of a dead letter. Its headers tell the reason, and the error of the last attempt. */
export function deadLetterOf(
  { id, message, copy }: QueueLetter,
  attempt: number,
  reason: DeathReason,
  error: Uint8Array,
): NewRecord {
  const failure = new TextDecoder().decode(error)
  const headers = { [ID]: id, [ATTEMPT]: `${attempt}`, 'troupe-death': reason, 'troupe-error': failure }
  return copy({ ...message.headers, ...headers })
}
