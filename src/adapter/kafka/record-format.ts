/** Translates between Troupe's records and those of Kafka, which other programs read and write too. */

import type { OutgoingRecord, ReadRecord } from '../../contract/contract.ts'
import { bytesOfText } from '../shared/value/binary-text.ts'
import { TaggedValues, type ValueTag } from '../shared/value/tagged-values.ts'
import type { FetchedRecord, KafkaHeader, KafkaRecord } from './protocol/record-batch.ts'

/** The header that says how to read a value. */
const TAG_HEADER = 'troupe-value'
const NOTHING = new Uint8Array(0)
const TAG_HEADERS: Readonly<Record<ValueTag, readonly KafkaHeader[]>> = {
  bytes: [{ name: TAG_HEADER, value: Buffer.from('bytes') }],
  payload: [{ name: TAG_HEADER, value: Buffer.from('payload') }],
  '': [],
}

export class RecordFormat {
  readonly #values: TaggedValues

  /** @param codec `'json'`: other programs can read the values */
  constructor(codec: 'troupe' | 'json') {
    this.#values = new TaggedValues(codec)
  }

  toKafka({ key, payload, headers }: OutgoingRecord): Omit<KafkaRecord, 'time'> {
    const { value, tag = '' } = payload.length === 0 ? {} : this.#values.write(payload)
    return { key: key === '' ? undefined : bytesOfText(key), value, headers: headersOf(Object.entries(headers), tag) }
  }

  /**
   * Translates a record of Kafka.
   *
   * @param topic the name that applications use
   */
  fromKafka(record: FetchedRecord, topic: string, partition: number): ReadRecord {
    const { key = '', value, headers, offset, time } = record
    const payload = value === undefined ? NOTHING : this.#values.read(value, this.#tagOf(record))
    return {
      topic,
      partition,
      offset,
      time,
      key,
      payload,
      headers: TAG_HEADER in headers ? untagged(headers) : headers,
    }
  }

  /** Returns a copy of a record with other headers. Its value has the same bytes, even if another program wrote it. */
  copyOf(record: FetchedRecord, headers: FetchedRecord['headers']): Omit<KafkaRecord, 'time'> {
    const { key, value, earlier = [] } = record
    const all = headersOf([...earlier, ...Object.entries(headers)], this.#tagOf(record))
    return { key: key === undefined ? undefined : bytesOfText(key), value, headers: all }
  }

  #tagOf({ value, headers, isForeign }: FetchedRecord): ValueTag {
    return value === undefined ? '' : this.#values.tagOf(value, headers[TAG_HEADER], isForeign === true)
  }
}

function headersOf(headers: readonly (readonly [string, string])[], tag: ValueTag): KafkaRecord['headers'] {
  if (headers.length === 0) return TAG_HEADERS[tag]
  return [...headers.map(([name, value]) => ({ name, value: bytesOfText(value) })), ...TAG_HEADERS[tag]]
}

function untagged(headers: FetchedRecord['headers']): FetchedRecord['headers'] {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => name !== TAG_HEADER))
}
